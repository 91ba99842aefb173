//! Filters the catalog by the user's privileges.
//!
//! Planning, scans, table listings and suggestions all resolve tables through [`ReadContext::source`] and [`ReadContext::table`].
//! Objects that the user may not see are hidden from all of them, so system tables need no checks of their own.

use unum_catalog::Table;
use unum_catalog::access::{AUDIT_TABLE, Denied, Privilege, Rights, Scope, TableVisibility};
use unum_catalog::tables::columnar;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, HISTORY, LAST_KNOWN, cluster_table};
use unum_proto::model::{CLUSTER_PREFIX, CONFIG_TABLE, NodeKey, NodeName, TableName};
use unum_proto::schemas::collectors::RUNS;

use super::read_context::{ReadContext, Reads, Source, SystemTable};
use super::reader::Reader;
use super::unum::config::changes;
use super::{collectors, rollouts, target};

impl SystemTable {
    /// The table name used for privilege checks. Returns `None` for metadata and session tables, which any user may
    /// read and which filter their own rows.
    pub(crate) fn granted_as(&self) -> Option<&'static str> {
        match self.reads {
            _ if self.schema == DEFAULT_SCHEMA => Some(self.name.strip_prefix(CLUSTER_PREFIX).unwrap_or(self.name)),
            _ if rollouts::contains(self) => Some(changes::TABLE.name),
            _ if collectors::contains(self) => Some(RUNS.name),
            Reads::Nothing => None,
            Reads::Nodes => Some("nodes"),
            Reads::Pushed(table) => Some(table),
        }
    }

    pub(super) fn is_seen_by(&self, reader: &Reader) -> bool {
        // Column-level grants do not suffice, because a derived table may expose other columns.
        self.granted_as()
            .is_none_or(|name| matches!(reader.rights().seen(name), TableVisibility::All | TableVisibility::Configured))
    }
}

impl ReadContext {
    /// The reader's privileges.
    pub(crate) fn rights(&self) -> &Rights {
        self.reader.rights()
    }

    /// A pushed table, regardless of privileges. The audit log has only the rows of replicas.
    fn pushed(&self, name: &TableName) -> Option<&Table> {
        let table: &Table = self.state.tables.get(name)?.as_ref();
        Some(if name.as_str() == AUDIT_TABLE { self.reader.audit_entries(table) } else { table })
    }

    /// Returns a pushed table, filtered to the rows that the reader may see. Column-level grants do not suffice.
    pub fn table(&self, name: &TableName) -> Option<&Table> {
        let table = self.pushed(name)?;
        match self.rights().seen(name.as_str()) {
            TableVisibility::All => Some(table),
            // Only the configuration table has per-node access control.
            TableVisibility::Configured if name.as_str() == CONFIG_TABLE => Some(self.reader.configured(table)),
            TableVisibility::Configured | TableVisibility::Columns | TableVisibility::Nothing => None,
        }
    }

    /// Like `table`, but also accepts column-level grants. The caller must restrict access to [`ReadContext::positions`].
    pub(super) fn table_or_columns(&self, name: &TableName) -> Option<&Table> {
        match self.rights().seen(name.as_str()) {
            TableVisibility::Columns => self.pushed(name),
            _ => self.table(name),
        }
    }

    /// The indexes of the visible columns, or `None` if all are visible. Columns added by the catalog are always
    /// visible.
    pub(super) fn positions(&self, source: &Source<'_>) -> Option<Vec<usize>> {
        let table = match source {
            Source::Local(table) | Source::Cluster(table) => table,
            Source::History(table) => return table.visible.clone(),
            Source::System(_) | Source::Target(_) | Source::View(_) => return None,
        };
        let name = table.schema.name.as_str();
        if self.rights().seen(name) != TableVisibility::Columns {
            return None;
        }
        let is_seen = |column: &str| columnar::is_provenance(table, column) || self.rights().sees(name, column);
        let columns = source.columns();
        let seen = columns.fields().iter().enumerate().filter(|(_, field)| is_seen(field.name()));
        Some(seen.map(|(position, _)| position).collect())
    }

    /// Whether the reader may see only some nodes' rows of a table.
    pub(crate) fn is_partly_visible(&self, table: &Table) -> bool {
        self.rights().seen(table.schema.name.as_str()) == TableVisibility::Configured
    }

    /// All pushed tables that the reader may see.
    pub(crate) fn tables(&self) -> impl Iterator<Item = (&TableName, &Table)> {
        self.pushed_names().filter_map(|name| Some((name, self.table(name)?)))
    }

    /// Whether the reader may see the settings of `node` in a configuration system table.
    pub(crate) fn shows_settings_of(&self, table: &SystemTable, node: &NodeKey) -> bool {
        self.rights().seen(table.name) == TableVisibility::All || self.rights().configures(node)
    }

    /// Whether the reader may see the values of a whole node type in `table`.
    pub(crate) fn shows_type(&self, table: &str, node_type: &NodeName) -> bool {
        self.rights().seen(table) == TableVisibility::All
            || self.rights().has(&Privilege::Config(Scope::Type(node_type.clone())))
    }

    /// Whether the reader may see other users' statements.
    pub(crate) fn shows_others(&self) -> bool {
        self.rights().has(&Privilege::Process)
    }

    /// Checks that the reader may read the named table.
    ///
    /// # Errors
    /// If a privilege is missing. The error names it, without revealing whether the table exists.
    pub(crate) fn may_read(&self, schema: &str, name: &str) -> Result<(), Denied> {
        let own = self.system_table(schema, name);
        let granted_as = match own {
            Some(table) => table.granted_as(),
            // A view needs no check here, because the tables that it reads are checked when it is expanded.
            None if self.stored_view(schema, name).is_some() => None,
            // Only a write has this table, and `WRITE` includes reading.
            None if name == target::NAME => None,
            // A function call is checked when it is resolved.
            None if schema == HISTORY && self.is_call(name) => None,
            None if matches!(schema, DEFAULT_SCHEMA | HISTORY | LAST_KNOWN) => {
                Some(cluster_table(name).unwrap_or(name))
            }
            None => None,
        };
        let is_unseen = |name: &&str| match self.rights().seen(name) {
            TableVisibility::Nothing => true,
            TableVisibility::Columns => own.is_some(),
            TableVisibility::All | TableVisibility::Configured => false,
        };
        match granted_as.filter(is_unseen) {
            Some(granted_as) => Err(self.rights().unseen(granted_as, name)),
            None => Ok(()),
        }
    }
}
