//! Warnings for a program's own table that has the name of a database source's table.
//!
//! Tables with a fixed schema need none: they reject other columns.

use unum_catalog::State;
use unum_proto::model::{CLUSTER_PREFIX, Push, TableSchema, TableSnapshot};
use unum_proto::schemas::{self, PublishedTable, current};

use crate::builtin_tables;

/// Returns the notes for a push. Only a lease's first push and a node's first rows get one, because the SDK sends no
/// deltas after a note.
pub(super) fn notes(state: &State, push: &Push) -> Vec<String> {
    let is_first = |pushed: &&TableSnapshot| {
        push.sequence == 1
            || state.tables.get(&pushed.schema.name).is_none_or(|table| !table.snapshots.contains_key(&push.node.key))
    };
    push.tables.iter().filter(is_first).filter_map(|pushed| note(&pushed.schema)).collect()
}

/// A table is unrelated to the built-in one if it adds columns and has fewer than half of the built-in ones, as first
/// released. That leaves out sources of other versions, and publishers that fill a few columns or extend the table.
fn note(pushed: &TableSchema) -> Option<String> {
    let PublishedTable { name, comment, columns, .. } = current::table(pushed.name.as_str())?;
    let shared = columns.iter().filter(|(column, ..)| pushed.position(column).is_some()).count();
    let released = schemas::ALL.iter().find(|table| table.name == *name).map_or(*columns, |table| table.columns);
    let is_unrelated = shared < pushed.columns.len() && 2 * shared < released.len();
    (is_unrelated && !builtin_tables::has_fixed_columns(name)).then(|| {
        format!(
            "{name} is a built-in table ({comment}), so {CLUSTER_PREFIX}{name} mixes the rows and columns of this name \
             with those of the databases; push under another table name"
        )
    })
}

#[cfg(test)]
mod tests {
    use unum_proto::model::DataType;

    use super::*;

    #[test]
    fn only_a_table_that_merely_shares_the_name_gets_a_note() {
        for (table, columns, is_noted) in [
            ("transactions", "id user amount", true),
            ("status", "healthy", true),
            ("wait_events", "queue waiting", true),
            ("transactions", "id user", false),
            ("metrics", "name value unit", false),
            ("processlist", "job", false),
            ("queues", "name depth", false),
        ] {
            let columns: Vec<_> = columns.split(' ').map(|name| (name, DataType::Text, "")).collect();
            assert_eq!(note(&TableSchema::of(table, &columns).unwrap()).is_some(), is_noted, "{table} {columns:?}");
        }
    }

    #[test]
    fn sources_of_earlier_and_later_versions_get_no_note() {
        for table in schemas::ALL.iter().chain(current::ALL) {
            let later = [table.columns, &[("added_later", DataType::Text, "")][..]].concat();
            for columns in [table.columns, &later[..]] {
                assert_eq!(note(&TableSchema::of(table.name, columns).unwrap()), None);
            }
        }
    }
}
