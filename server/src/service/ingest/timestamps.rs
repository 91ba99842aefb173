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
    fn out_of_range_timestamps_become_null_with_a_warning() {
        // 0001-01-01, 1969-12-31 23:59:59.999999, 1970, 9999-12-31 23:59:59.999999, 10000.
        let times = [-62_135_596_800_000_000, -1, 0, 253_402_300_799_999_999, 253_402_300_800_000_000];
        let columns = [("n", DataType::Int64, ""), ("at", DataType::Timestamp, "")];
        let schema = TableSchema::of("t", &columns).unwrap();
        let rows = times.map(|at| vec![Value::Int64(at), Value::Timestamp(at)]).to_vec();
        let table = TableSnapshot::new(schema.into(), rows, times[0]);
        let node = NodeDescription::new(NodeKey::parse("a", "b").unwrap());
        let mut push = Push::new(node, 1, 1, vec![table]).unwrap();
        let notes = without_impossible(&mut push);
        assert!(notes[0].contains("set this node's clock") && notes[1].starts_with("3 values are"), "{notes:?}");
        let left = push.tables[0].rows.iter().map(|row| row[1].clone());
        let expected = [Value::Null, Value::Null, Value::Timestamp(0), Value::Timestamp(times[3]), Value::Null];
        assert_eq!(left.collect::<Vec<_>>(), expected);
        assert_eq!(push.tables[0].collected_at_us, 0);
        assert!(without_impossible(&mut push).is_empty());
        let unchanged = UnchangedTable { table: "t".parse().unwrap(), revision: 1, collected_at_us: times[4] };
        let mut push = Push { unchanged: vec![unchanged], tables: Vec::new(), ..push };
        assert_eq!(without_impossible(&mut push).len(), 1);
        assert_eq!(push.unchanged[0].collected_at_us, 0);
    }
}
