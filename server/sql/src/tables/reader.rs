//! The user running a query, and their privileges.

use std::sync::OnceLock;

use unum_catalog::Table;
use unum_catalog::rbac::Rights;
use unum_proto::stored::TableReference;

use crate::history::Past;

/// Who reads.
#[derive(Debug)]
pub struct Reader {
    rights: Rights,
    /// The settings of the nodes that he configures, where that is not all of them.
    configured: OnceLock<Table>,
    /// While a stored view is planned: its tables, with the columns that they had when it was created.
    pub(super) frozen: Vec<TableReference>,
    /// The past data that the statement reads.
    pub(super) past: Past,
    /// The value of `NOW()`, if it is not the current time.
    pub(crate) now_us: Option<i64>,
}

impl Reader {
    /// Somebody with these rights.
    pub fn new(rights: Rights) -> Self {
        Self { rights, configured: OnceLock::new(), frozen: Vec::new(), past: Past::default(), now_us: None }
    }

    pub(super) fn rights(&self) -> &Rights {
        &self.rights
    }

    /// What of all settings is there for him.
    pub(super) fn configured(&self, settings: &Table) -> &Table {
        self.configured.get_or_init(|| settings.of_nodes(|node| self.rights.configures(node)))
    }
}
