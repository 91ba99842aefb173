//! Operator tables, whose rows SQL statements write. Part of the data format from feature level 6 on.
//!
//! Such a table is stored like a pushed table with one node, its [`owner`], and has a record with its definition.
//! `apply` runs no SQL: the leader evaluates a statement, and proposes the rows that it changes.
//!
//! - `definition`: columns, their types and the primary key.
//! - `define`: `CREATE TABLE`, `DROP TABLE` and `ALTER TABLE`.
//! - `write`: replacing rows.
//! - `receipts`: the results of recent writes, for their retries.

mod define;
mod definition;
mod receipts;
#[cfg(test)]
mod tests;
mod write;

use std::sync::LazyLock;

use unum_proto::model::{NodeKey, TableName};
use unum_proto::stored::OperatorTable;

pub use self::define::TABLES_MAX;
pub use self::definition::{Key, check_definition, data_type, default_of, encode_default, key_positions};
pub(crate) use self::receipts::Receipts;
pub use self::receipts::{RECEIPTS_MAX, Recall};
pub use self::write::{BYTES_MAX, ROWS_MAX, check_size, encode_rows};
use crate::access::{Denied, Privilege, Rights};
use crate::encoding::record_map::record_map;
use crate::encoding::records::{Records, ensure};
use crate::{Hashed, Snapshot, State, Table};

record_map! {
    /// The definitions by table.
    pub(crate) struct Definitions(RecordMap<b'B', TableName, OperatorTable>);
    invariants: check_tables
}

/// The name under which the rows of all operator tables are stored. No node can have it.
pub fn owner() -> &'static NodeKey {
    static OWNER: LazyLock<NodeKey> = LazyLock::new(NodeKey::of_operator_tables);
    &OWNER
}

/// Checks that a user may create, alter and drop operator tables.
///
/// # Errors
/// Names the missing privilege.
pub fn permit_definition(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::NodeAdmin, "create, alter or drop tables")
}

/// Checks that a user may change the rows of a table.
///
/// # Errors
/// Names the missing privilege.
pub fn permit_write(rights: &Rights, table: &TableName) -> Result<(), Denied> {
    rights.need(&Privilege::Write(table.clone()), &format!("write table {table}"))
}

impl Table {
    /// The rows, if this is an operator table.
    pub fn operator_rows(&self) -> Option<&Hashed<Snapshot>> {
        // Most pushed tables have several nodes, and need no search.
        if self.snapshots.len() != 1 {
            return None;
        }
        self.snapshots.get(owner()).map(AsRef::as_ref)
    }

    /// Whether SQL statements write this table, instead of nodes.
    pub fn is_operator_table(&self) -> bool {
        self.operator_rows().is_some()
    }
}

impl State {
    /// The definition of an operator table.
    pub fn operator_table(&self, name: &TableName) -> Option<&OperatorTable> {
        self.operator_tables.get(name).map(|definition| definition.value())
    }

    /// All operator tables, by name.
    pub fn operator_tables(&self) -> impl Iterator<Item = (&TableName, &OperatorTable)> {
        self.operator_tables.iter().map(|(name, definition)| (name, definition.value()))
    }

    /// Changes with the definition or the rows of any operator table.
    pub fn operator_tables_hash(&self) -> u64 {
        let rows = self.operator_tables.keys().filter_map(|name| self.tables.get(name)?.operator_rows());
        rows.fold(self.operator_tables.part().hash, |hash, rows| hash.wrapping_add(rows.part().hash))
    }

    /// Refuses a statement for pushed tables that names an operator table.
    pub(crate) fn check_pushed(&self, name: &TableName) -> Result<(), String> {
        if self.operator_table(name).is_some() {
            return Err(format!("{name} is an operator table, which has no form cluster_{name}; name it {name}"));
        }
        Ok(())
    }
}

fn check_tables(state: &State) -> Result<(), String> {
    for (name, definition) in state.operator_tables() {
        let table = state.tables.get(name);
        let rows = table.and_then(|table| table.operator_rows()).ok_or("an operator table has no rows record")?;
        let schema = check_definition(name, definition)?;
        ensure(table.is_some_and(|table| table.schema.columns == schema.columns), "a schema matches its definition")?;

        let (rows, key) = (rows.rows.packed(), key_positions(definition));
        let keys = rows.refs().map(|row| Key::of_stored(row, &key));
        ensure(keys.is_sorted_by(|one, next| one < next), "an operator table is in the order of its unique key")?;
    }
    Ok(())
}
