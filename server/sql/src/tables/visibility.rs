//! Filters the catalog by the user's privileges.
//!
//! Planning, scans, table listings and suggestions all resolve tables through [`View::source`] and [`View::table`].
//! Objects that the user may not see are hidden from all of them, so system tables need no checks of their own.

use unum_catalog::rbac::{Denied, Privilege, Rights, Seen};
use unum_catalog::{Table, columnar};
use unum_proto::model::{CLUSTER_PREFIX, CONFIG_TABLE, NodeKey, TableName};

use super::reader::Reader;
use super::view::{Reads, Source, SystemTable, View};
use crate::syntax::names::{DEFAULT_SCHEMA, HISTORY, cluster_table};

impl SystemTable {
    /// The name under which a privilege on it is granted. What tells of tables and sessions is there for everybody, and shows each his own.
    pub(crate) fn granted_as(&self) -> Option<&'static str> {
        match self.reads {
            _ if self.schema == DEFAULT_SCHEMA => Some(self.name.strip_prefix(CLUSTER_PREFIX).unwrap_or(self.name)),
            Reads::Nothing => None,
            Reads::Nodes => Some("nodes"),
            Reads::Pushed(table) => Some(table),
        }
    }

    pub(super) fn is_seen_by(&self, reader: &Reader) -> bool {
        // What is made of a table has more than some of its columns.
        self.granted_as().is_none_or(|name| matches!(reader.rights().seen(name), Seen::All | Seen::Configured))
    }
}

impl View {
    /// What whoever reads may do.
    pub(crate) fn rights(&self) -> &Rights {
        self.reader.rights()
    }

    /// A pushed table, with as much of it as its reader sees; none if that is some columns only.
    pub(crate) fn table(&self, name: &TableName) -> Option<&Table> {
        let table = self.state.tables.get(name)?;
        match self.rights().seen(name.as_str()) {
            Seen::All => Some(table),
            // The one table whose rows are told apart by node.
            Seen::Configured if name.as_str() == CONFIG_TABLE => Some(self.reader.configured(table)),
            Seen::Configured | Seen::Columns | Seen::Nothing => None,
        }
    }

    /// The same also where its reader sees some columns only, which are those at [`View::positions`].
    pub(super) fn table_or_columns(&self, name: &TableName) -> Option<&Table> {
        match self.rights().seen(name.as_str()) {
            Seen::Columns => self.state.tables.get(name).map(AsRef::as_ref),
            _ => self.table(name),
        }
    }

    /// Where those of a table's columns are that its reader sees, if these are not all; the catalog's own are always there.
    pub(super) fn positions(&self, source: &Source<'_>) -> Option<Vec<usize>> {
        let table = match source {
            Source::Local(table) | Source::Cluster(table) => table,
            Source::History(table) => return table.visible.clone(),
            Source::System(_) | Source::View(_) => return None,
        };
        let name = table.schema.name.as_str();
        if self.rights().seen(name) != Seen::Columns {
            return None;
        }
        let is_seen = |column: &str| columnar::is_provenance(table, column) || self.rights().sees(name, column);
        let columns = source.columns();
        let seen = columns.fields().iter().enumerate().filter(|(_, field)| is_seen(field.name()));
        Some(seen.map(|(position, _)| position).collect())
    }

    /// Whether its reader sees the rows of some nodes only, by the name of the view over all nodes.
    pub(crate) fn shows_a_part_of(&self, name: &str) -> bool {
        cluster_table(name).is_some_and(|pushed| self.rights().seen(pushed) == Seen::Configured)
    }

    /// All pushed tables that its reader sees.
    pub(crate) fn tables(&self) -> impl Iterator<Item = (&TableName, &Table)> {
        self.state.tables.keys().filter_map(|name| Some((name, self.table(name)?)))
    }

    /// Whether a system table about settings shows those of a node.
    pub(crate) fn shows_settings_of(&self, table: &SystemTable, node: &NodeKey) -> bool {
        self.rights().seen(table.name) == Seen::All || self.rights().configures(node)
    }

    /// Whether the statements of others are shown.
    pub(crate) fn shows_others(&self) -> bool {
        self.rights().has(&Privilege::Process)
    }

    /// Whether a table may be read, if there is one of that name.
    ///
    /// # Errors
    /// Says what it needs, whether there is such a table or not.
    pub(crate) fn may_read(&self, schema: &str, name: &str) -> Result<(), Denied> {
        let own = self.system_tables.iter().find(|table| table.schema == schema && table.name == name);
        let granted_as = match own {
            Some(table) => table.granted_as(),
            // The tables that it reads are checked when it is expanded.
            None if self.stored_view(schema, name).is_some() => None,
            // A function call is checked when it is resolved.
            None if schema == HISTORY && self.history_call(name).is_some() => None,
            None if schema == DEFAULT_SCHEMA || schema == HISTORY => Some(cluster_table(name).unwrap_or(name)),
            None => None,
        };
        let is_unseen = |name: &&str| match self.rights().seen(name) {
            Seen::Nothing => true,
            Seen::Columns => own.is_some(),
            Seen::All | Seen::Configured => false,
        };
        match granted_as.filter(is_unseen) {
            Some(granted_as) => Err(self.rights().unseen(granted_as, name)),
            None => Ok(()),
        }
    }
}
