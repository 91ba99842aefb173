//! Detection of unchanged tables, which a push references by name and revision instead of resending their rows.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};

use unum_proto::model::{Placement, Push, TableName, TableRefusal, TableSnapshot, UnchangedTable, Value};

/// Tables that the catalog has from this publisher. Only what was acknowledged is here: whoever does not know what came of a push
/// sends the next one whole.
#[derive(Debug, Default)]
pub(super) struct Pushed {
    /// Another one in each process, so that nobody can make rows that look like others.
    hashes: RandomState,
    tables: HashMap<TableName, Brought>,
}

#[derive(Debug, Clone, Copy)]
struct Brought {
    content: u64,
    /// Of the push that brought the rows.
    revision: u64,
}

/// A push without the tables that are as they were, and those.
#[derive(Debug, Clone)]
pub(super) struct Lean {
    pub(super) push: Push,
    pub(super) unchanged: Vec<TableSnapshot>,
}

impl From<Push> for Lean {
    fn from(push: Push) -> Self {
        Self { push, unchanged: Vec::new() }
    }
}

impl Lean {
    /// The push with all of its rows.
    pub(super) fn whole(self) -> Push {
        let Self { mut push, unchanged } = self;
        push.tables.extend(unchanged);
        push.unchanged.clear();
        push
    }
}

impl Pushed {
    /// Leaves out what the catalog has.
    pub(super) fn lean(&self, mut push: Push) -> Lean {
        let revision_of = |table: &TableSnapshot| {
            let brought = self.tables.get(&table.schema.name)?;
            (is_plain(table) && brought.content == self.content(table)).then_some(brought.revision)
        };
        let (mut tables, mut unchanged) = (Vec::new(), Vec::new());
        for table in std::mem::take(&mut push.tables) {
            match revision_of(&table) {
                Some(revision) => {
                    let (name, collected_at_us) = (table.schema.name.clone(), table.collected_at_us);
                    push.unchanged.push(UnchangedTable { table: name, revision, collected_at_us });
                    unchanged.push(table);
                }
                None => tables.push(table),
            }
        }
        push.tables = tables;
        Lean { push, unchanged }
    }

    /// A push was accepted at that revision, without these tables.
    pub(super) fn accepted(&mut self, push: &Push, revision: u64, refused: &[TableRefusal]) {
        for table in &push.tables {
            let name = &table.schema.name;
            let is_there = !refused.iter().any(|refusal| refusal.table == name.as_str());
            if is_there && is_plain(table) {
                let brought = Brought { content: self.content(table), revision };
                self.tables.insert(name.clone(), brought);
            } else {
                self.tables.remove(name);
            }
        }
    }

    fn content(&self, table: &TableSnapshot) -> u64 {
        let mut hasher = self.hashes.build_hasher();
        for column in &table.schema.columns {
            (column.name.as_str(), column.data_type.to_string(), &column.comment).hash(&mut hasher);
        }
        for row in &table.rows {
            hasher.write_usize(row.len());
            row.iter().for_each(|value| hash(value, &mut hasher));
        }
        hasher.finish()
    }
}

/// Whether it is all rows of its table.
fn is_plain(table: &TableSnapshot) -> bool {
    table.placement == Placement::WHOLE
}

fn hash(value: &Value, hasher: &mut impl Hasher) {
    std::mem::discriminant(value).hash(hasher);
    match value {
        Value::Null => {}
        Value::Bool(value) => value.hash(hasher),
        Value::Int64(value) | Value::Timestamp(value) => value.hash(hasher),
        Value::UInt64(value) => value.hash(hasher),
        Value::Float64(value) => value.to_bits().hash(hasher),
        Value::Text(value) => value.hash(hasher),
        Value::Bytes(value) => value.hash(hasher),
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, Kept, NodeDescription, NodeKey, TableSchema};

    use super::*;

    fn table(name: &str, value: i64) -> TableSnapshot {
        let schema = TableSchema::of(name, &[("a", DataType::Int64, "")]).unwrap();
        TableSnapshot::new(schema.into(), vec![vec![value.into()]], value)
    }

    fn push(tables: Vec<TableSnapshot>) -> Push {
        Push::new(NodeDescription::new(NodeKey::parse("db", "1").unwrap()), 1, 1, tables).unwrap()
    }

    fn left_out(lean: &Lean) -> Vec<(&str, u64)> {
        lean.push.unchanged.iter().map(|unchanged| (unchanged.table.as_str(), unchanged.revision)).collect()
    }

    #[test]
    fn only_what_was_acknowledged_and_is_the_same_is_left_out() {
        let (mut pushed, refused) = (Pushed::default(), [TableRefusal::new("refused", "")]);
        let log = table("log", 1).added(Kept::ALL);
        let first = push(vec![table("a", 1), table("b", 1), table("refused", 1), log.clone()]);
        assert!(left_out(&pushed.lean(first.clone())).is_empty());
        pushed.accepted(&first, 5, &refused);
        let second = push(vec![table("a", 1), table("b", 2), table("refused", 1), log]);
        let lean = pushed.lean(second.clone());
        assert_eq!(left_out(&lean), [("a", 5)]);
        assert_eq!(lean.push.tables.len(), 3);
        pushed.accepted(&lean.push, 6, &refused);
        let by_name = |mut push: Push| {
            push.tables.sort_by(|a, b| a.schema.name.cmp(&b.schema.name));
            push
        };
        assert_eq!(by_name(lean.whole()), by_name(second.clone()));
        assert_eq!(left_out(&pushed.lean(second)), [("a", 5), ("b", 6)]);
    }
}
