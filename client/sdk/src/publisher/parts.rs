//! Splitting of oversized pushes into parts, which become visible together with the last part.

use unum_proto::model::limits::{PUSH_BYTES_MAX, SNAPSHOT_ROWS_MAX};
use unum_proto::model::{CONFIG_TABLE, Invalid, Part, Placement, Row, TableRefusal, TableSnapshot};

/// Bytes reserved in each push for the node description and the list of rejected tables.
const AROUND_BYTES: usize = 64 * 1024;

/// Bytes available for the tables of one push.
const ROOM: usize = PUSH_BYTES_MAX - AROUND_BYTES;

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
    let fits_rows = |table: &TableSnapshot| table.rows.len() <= SNAPSHOT_ROWS_MAX;
    let bytes: usize = tables.iter().map(TableSnapshot::wire_bytes_at_most).sum();
    if bytes + reserved <= ROOM && tables.iter().all(fits_rows) {
        return Pushes { last: tables, ..Pushes::default() };
    }
    // Each table gets an equal share of the final push.
    let share = (ROOM - reserved) / tables.len().max(1);
    let mut pushes = Pushes::default();
    for mut table in tables {
        let bytes = table.wire_bytes_at_most();
        if bytes <= share && fits_rows(&table) {
            pushes.last.push(table);
        } else if table.schema.name.as_str() == CONFIG_TABLE {
            if bytes <= ROOM && fits_rows(&table) {
                // SET CONFIG validates against this table, so it cannot be split. Send it in a separate push.
                pushes.before.push(table);
            } else {
                pushes.refused.push(TableRefusal::new(CONFIG_TABLE, config_too_large(bytes)));
            }
        } else {
            let rows = std::mem::take(&mut table.rows);
            for part in cut(table, rows.into_iter(), share) {
                let list = if part.placement.is_visible() { &mut pushes.last } else { &mut pushes.before };
                list.push(part);
            }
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

/// Like [`split_table`] for `table` followed by `rows`, but reads only about one part ahead.
pub fn split_rows(
    mut table: TableSnapshot,
    mut rows: impl Iterator<Item = Row> + Send + Sync + 'static,
) -> Result<Box<dyn Iterator<Item = TableSnapshot> + Send + Sync>, Invalid> {
    let mut bytes = table.wire_bytes_at_most();
    while bytes <= ROOM && table.rows.len() <= SNAPSHOT_ROWS_MAX {
        let Some(row) = rows.next() else { return Ok(Box::new(std::iter::once(table))) };
        bytes += TableSnapshot::row_wire_bytes_at_most(&row);
        table.rows.push(row);
    }
    if table.schema.name.as_str() == CONFIG_TABLE {
        bytes += rows.map(|row| TableSnapshot::row_wire_bytes_at_most(&row)).sum::<usize>();
        return Err(Invalid::new(format!("table {CONFIG_TABLE} is too large"), config_too_large(bytes)));
    }
    let first = std::mem::take(&mut table.rows);
    Ok(Box::new(cut(table, first.into_iter().chain(rows), ROOM)))
}

fn config_too_large(bytes: usize) -> String {
    format!("the table has about {bytes} bytes and the limit is {ROOM}; publish fewer keys")
}

/// Fills numbered copies of the table `empty` with `rows`. The last part has at most `share` bytes, or no rows.
fn cut(empty: TableSnapshot, rows: impl Iterator<Item = Row>, share: usize) -> impl Iterator<Item = TableSnapshot> {
    let head = empty.wire_bytes_at_most();
    let room = ROOM - head.min(PUSH_BYTES_MAX / 4);
    let mut rows = rows.map(|row| (TableSnapshot::row_wire_bytes_at_most(&row), row)).peekable();
    let mut part = Part { number: 0, is_last: false };
    std::iter::from_fn(move || {
        if part.is_last {
            return None;
        }
        let (mut taken, mut left) = (Vec::<Row>::new(), room);
        while let Some((bytes, row)) =
            rows.next_if(|(bytes, _)| taken.is_empty() || (*bytes <= left && taken.len() < SNAPSHOT_ROWS_MAX))
        {
            left = left.saturating_sub(bytes);
            taken.push(row);
        }
        let is_last = rows.peek().is_none() && (taken.is_empty() || room - left + head <= share);
        part = Part { number: part.number.saturating_add(1), is_last };
        let placement = Placement { part: Some(part), ..empty.placement };
        Some(TableSnapshot { rows: taken, placement, ..empty.clone() })
    })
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
    fn streamed_rows_are_split_like_a_whole_table() {
        let sizes = [(0, 0), (3, 10), (10_000, 1), (10_001, 1), (2_000, 1_000), (30, 60_000)];
        for (name, (rows, chars)) in ["a", CONFIG_TABLE].into_iter().flat_map(|name| sizes.map(|size| (name, size))) {
            let whole = table(name, rows, chars);
            let streamed = split_rows(table(name, 0, 0), whole.rows.clone().into_iter());
            let streamed = streamed.map(|parts| parts.map(|part| vec![part]).collect::<Vec<_>>());
            assert_eq!(streamed, split_table(Some(whole)), "{rows} rows of {name}");
        }
    }

    #[test]
    fn first_part_needs_only_its_own_rows() {
        let row = |number: i64| {
            assert!(number < 1_000, "a part has fewer than 500 such rows");
            vec![Value::Int64(number), Value::Text("x".repeat(1_000))]
        };
        let first = split_rows(table("a", 0, 0), (0..).map(row)).unwrap().next().unwrap();
        assert_eq!(first.placement.part, Some(Part { number: 1, is_last: false }));
    }

    #[test]
    fn oversized_config_table_is_rejected_instead_of_split() {
        let pushes = of(vec![table(CONFIG_TABLE, 9, 60_000), table("b", 1, 1)], 0);
        assert!(pushes.refused[0].why.contains("publish fewer keys"), "{pushes:?}");
        assert_eq!((pushes.before.len(), pushes.last.len()), (0, 1));
    }
}
