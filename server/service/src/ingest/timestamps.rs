//! Checks of the times in a push.
//!
//! A table with a timestamp outside the years 1 to 9999 is refused. A collection time from an unset clock is stored as 1970.

use unum_proto::model::limits::{TIMES_US, TIMESTAMPS_US};
use unum_proto::model::{Column, DataType, Push, TableRefusal, TableSnapshot, Value};

/// Maximum warnings per push.
const NOTES_MAX: usize = 16;

/// Removes impossible times from a push, and returns warnings about its collection times.
pub(crate) fn without_impossible(push: &mut Push) -> Vec<String> {
    let mut notes = Vec::new();
    let pushed = push.tables.iter_mut().map(|table| (&table.schema.name, &mut table.collected_at_us));
    let unchanged = push.unchanged.iter_mut().map(|unchanged| (&unchanged.table, &mut unchanged.collected_at_us));
    for (name, collected_at_us) in pushed.chain(unchanged).filter(|(_, at)| !TIMES_US.contains(at)) {
        notes.push(format!(
            "the collection time of {name} is outside the years 1970 to 9999 and was stored as 1970; set this node's \
             clock"
        ));
        *collected_at_us = *TIMES_US.start();
    }
    notes.truncate(NOTES_MAX);

    push.tables.retain(|table| {
        let Some(column) = column_out_of_range(table) else { return true };
        let (table, column) = (table.schema.name.as_str(), &column.name);
        let why = format!("{table}.{column} has a time outside the years 1 to 9999; push NULL, or check its unit");
        push.refused.push(TableRefusal::new(table, why));
        false
    });
    notes
}

fn column_out_of_range(table: &TableSnapshot) -> Option<&Column> {
    let is_impossible = |value: &Value| matches!(value, Value::Timestamp(at) if !TIMESTAMPS_US.contains(at));
    let mut times =
        table.schema.columns.iter().enumerate().filter(|(_, column)| column.data_type == DataType::Timestamp);
    let found = times.find(|(position, _)| table.rows.iter().filter_map(|row| row.get(*position)).any(is_impossible));
    found.map(|(_, column)| column)
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{NodeDescription, NodeKey, TableSchema, UnchangedTable};

    use super::*;

    #[test]
    fn timestamps_are_stored_or_refused_and_collection_times_are_corrected() {
        // Before 0001-01-01, that day, 1969-07-20 20:17:00, 9999-12-31 23:59:59.999999, 10000.
        let times = [
            -62_135_596_800_000_001,
            -62_135_596_800_000_000,
            -14_182_980_000_000,
            253_402_300_799_999_999,
            253_402_300_800_000_000,
        ];
        let table = |(number, at): (usize, i64)| {
            let schema = TableSchema::of(&format!("t{number}"), &[("at", DataType::Timestamp, "")]).unwrap();
            TableSnapshot::new(schema.into(), vec![vec![Value::Timestamp(at)]], if number == 1 { at } else { 1 })
        };
        let node = NodeDescription::new(NodeKey::parse("a", "b").unwrap());
        let mut push = Push::new(node, 1, 1, times.into_iter().enumerate().map(table).collect()).unwrap();

        let notes = without_impossible(&mut push);
        assert!(notes.len() == 1 && notes[0].contains("set this node's clock"), "{notes:?}");
        let left = push.tables.iter().map(|table| table.rows[0][0].clone());
        assert!(left.eq(times[1..4].iter().map(|at| Value::Timestamp(*at))));
        assert!(push.refused.iter().map(|refusal| &refusal.table).eq(["t0", "t4"]));
        assert_eq!(push.tables[0].collected_at_us, 0);
        assert!(without_impossible(&mut push).is_empty());

        let unchanged = UnchangedTable { table: "t".parse().unwrap(), revision: 1, collected_at_us: times[4] };
        let mut push = Push { unchanged: vec![unchanged], tables: Vec::new(), ..push };
        assert_eq!(without_impossible(&mut push).len(), 1);
        assert_eq!(push.unchanged[0].collected_at_us, 0);
    }
}
