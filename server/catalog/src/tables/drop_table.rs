//! Dropping a pushed table.

use unum_proto::model::{CONFIG_TABLE, TableName};

use super::unused::Unused;
use crate::transition::Transition;

impl Transition<'_> {
    /// Executes `DROP TABLE`, which rejects the configuration table. Returns whether the table existed.
    pub(crate) fn drop_table(&mut self, name: &TableName, if_exists: bool) -> Result<bool, String> {
        if name.as_str() == CONFIG_TABLE {
            return Err(format!(
                "cluster_{name} cannot be dropped because SET CONFIG depends on it; to delete a node's rows, \
                 remove the node"
            ));
        }
        self.state.check_pushed(name)?;
        if self.state.collector(name.as_str()).is_some() {
            return Err(format!("cluster_{name} belongs to a collector; use DROP COLLECTOR {name}"));
        }
        match self.remove_table(name) {
            true => Ok(true),
            false if if_exists => Ok(false),
            false => Err(format!("unknown table cluster_{name}; see SHOW TABLES")),
        }
    }

    /// Deletes any table with its schema and rows. Returns whether it existed.
    pub(crate) fn remove_table(&mut self, name: &TableName) -> bool {
        let Some(table) = self.state.tables.by_name.remove(name) else { return false };
        self.put_unused(name, Unused::default());
        for node in table.snapshots.keys() {
            self.put_omitted_columns(node, name, Vec::new());
            self.put_producer(node, name, None);
            self.set_appended(node, name, false);
        }
        self.forget_ended_rows(name);
        self.forget_declared_types(name, None);
        self.forget_unused_table_keys(name);
        table.snapshots.values().for_each(|snapshot| self.state.tables.part.replace(Some(snapshot.part()), None));
        table.pieces.values().for_each(|pieces| self.forget_pieces(pieces));
        self.abandon_all(|_, table| table == name);
        self.state.tables.part.replace(Some(table.schema.part()), None);
        true
    }
}
