//! Splitting of oversized pushes into parts, which become visible together with the last part.

use std::collections::VecDeque;

use unum_proto::model::limits::{PUSH_BYTES_MAX, SNAPSHOT_ROWS_MAX};
use unum_proto::model::{CONFIG_TABLE, Invalid, Part, Placement, Row, TableRefusal, TableSnapshot};

/// Bytes reserved in each push for the node description and the list of rejected tables.
const AROUND_BYTES: usize = 64 * 1024;

/// A set of tables, split into pushes.
#[derive(Debug, Default)]
pub(super) struct Pushes {
    /// Sent first, one per push: the leading parts of large tables, and a large `config` table.
    pub(super) before: Vec<TableSnapshot>,
    /// The final push, with small tables and the last part of each large one. It makes all the parts visible.
    pub(super) last: Vec<TableSnapshot>,
    /// Tables that exceed the push size limit and cannot be split.
    pub(super) refused: Vec<TableRefusal>,
}

/// Splits tables into as few pushes as possible, usually one. The last push leaves `reserved` bytes for other content.
pub(super) fn of(tables: Vec<TableSnapshot>, reserved: usize) -> Pushes {
    const ROOM: usize = PUSH_BYTES_MAX - AROUND_BYTES;
    let fits_rows = |table: &TableSnapshot| table.rows.len() <= SNAPSHOT_ROWS_MAX;
    let bytes: usize = tables.iter().map(TableSnapshot::wire_bytes_at_most).sum();
    if bytes + reserved <= ROOM && tables.iter().all(fits_rows) {
        return Pushes { last: tables, ..Pushes::default() };
    }
    // Each table gets an equal share of the final push.
    let share = (ROOM - reserved) / tables.len().max(1);
    let mut pushes = Pushes::default();
    for table in tables {
        let bytes = table.wire_bytes_at_most();
        if bytes <= share && fits_rows(&table) {
            pushes.last.push(table);
        } else if table.schema.name.as_str() == CONFIG_TABLE {
            if bytes <= ROOM && fits_rows(&table) {
                // SET CONFIG validates against this table, so it cannot be split. Send it in a separate push.
                pushes.before.push(table);
            } else {
                let why = format!("the table has about {bytes} bytes and the limit is {ROOM}; publish fewer keys");
                pushes.refused.push(TableRefusal::new(CONFIG_TABLE, why));
            }
        } else {
            cut(table, share, &mut pushes);
        }
    }
    pushes
}

/// Splits `table` into pushes and returns the content of each. `None` yields one empty push. Fails if the table is too
/// large and cannot be split.
pub fn split_table(table: Option<TableSnapshot>) -> Result<Vec<Vec<TableSnapshot>>, Invalid> {
    let Pushes { before, last, mut refused } = of(table.into_iter().collect(), 0);
    match refused.pop() {
        Some(TableRefusal { table, why }) => Err(Invalid::new(format!("table {table} is too large"), why)),
        None => Ok(before.into_iter().map(|part| vec![part]).chain([last]).collect()),
    }
}

fn cut(table: TableSnapshot, share: usize, pushes: &mut Pushes) {
    let TableSnapshot { schema, rows, collected_at_us, placement } = table;
    let part = |rows: Vec<Row>, number: usize, is_last| {
        let part = Some(Part { number: u32::try_from(number).unwrap_or(u32::MAX), is_last });
        TableSnapshot { schema: schema.clone(), rows, collected_at_us, placement: Placement { part, ..placement } }
    };
    let head = part(Vec::new(), 1, false).wire_bytes_at_most();
    let room = PUSH_BYTES_MAX - AROUND_BYTES - head.min(PUSH_BYTES_MAX / 4);
    let mut cut: VecDeque<Vec<Row>> = VecDeque::new();
    let mut left = 0;
    for row in rows {
        let bytes = TableSnapshot::row_wire_bytes_at_most(&row);
        match cut.back_mut() {
            Some(rows) if bytes <= left && rows.len() < SNAPSHOT_ROWS_MAX => rows.push(row),
            _ => {
                cut.push_back(vec![row]);
                left = room;
            }
        }
        left = left.saturating_sub(bytes);
    }
    // The last part must fit in this table's share of the final push. If it does not, end with an empty part.
    let last = match cut.pop_back() {
        Some(rows) if room - left + head <= share => rows,
        Some(rows) => {
            cut.push_back(rows);
            Vec::new()
        }
        None => Vec::new(),
    };
    let parts = cut.len();
    pushes.before.extend(cut.into_iter().zip(1..).map(|(rows, number)| part(rows, number, false)));
    pushes.last.push(part(last, parts + 1, true));
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, NodeKey, Push, TableSchema, Value};

    use super::*;

    fn table(name: &str, rows: usize, chars: usize) -> TableSnapshot {
        let schema = TableSchema::of(name, &[("a", DataType::Int64, ""), ("b", DataType::Text, "")]).unwrap();
        let row = |number: usize| vec![(number as i64).into(), Value::Text("x".repeat(chars))];
        TableSnapshot::new(schema.into(), (0..rows).map(row).collect(), 7)
    }

    #[test]
    fn split_pushes_respect_limits_and_preserve_all_rows_in_order() {
        for tables in [
            vec![table("a", 3, 10)],
            vec![table("a", 100_001, 1)],
            vec![table("a", 2_000, 1_000), table("b", 5, 10), table("c", 30, 60_000)],
            (0..64).map(|number| table(&format!("t{number}"), 20, 1_000)).collect(),
            vec![table("a", 0, 0)],
        ] {
            let pushes = of(tables.clone(), 0);
            let node = NodeDescription::new(NodeKey::parse("db", "1").unwrap());
            let alone = pushes.before.iter().map(|table| vec![table.clone()]);
            for push in alone.chain([pushes.last.clone()]) {
                Push::new(node.clone(), 1, 1, push).unwrap().check_size().unwrap();
            }
            for table in &tables {
                let name = &table.schema.name;
                let parts = pushes.before.iter().chain(&pushes.last).filter(|part| part.schema.name == *name);
                let parts: Vec<_> = parts.cloned().collect();
                let is_last: Vec<_> = parts.iter().map(|part| part.placement.is_visible()).collect();
                assert_eq!(is_last.iter().position(|last| *last), Some(parts.len() - 1), "{name}");
                assert_eq!(parts.into_iter().flat_map(|part| part.rows).collect::<Vec<_>>(), table.rows);
            }
        }
    }

    #[test]
    fn oversized_config_table_is_rejected_instead_of_split() {
        let pushes = of(vec![table(CONFIG_TABLE, 9, 60_000), table("b", 1, 1)], 0);
        assert!(pushes.refused[0].why.contains("publish fewer keys"), "{pushes:?}");
        assert_eq!((pushes.before.len(), pushes.last.len()), (0, 1));
    }
}
