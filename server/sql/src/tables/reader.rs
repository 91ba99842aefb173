//! The user running a query, and their privileges.

use std::sync::OnceLock;

use unum_catalog::Table;
use unum_catalog::rbac::Rights;

/// Who reads.
#[derive(Debug)]
pub struct Reader {
    rights: Rights,
    /// The settings of the nodes that he configures, where that is not all of them.
    configured: OnceLock<Table>,
}

impl Reader {
    /// Somebody with these rights.
    pub fn new(rights: Rights) -> Self {
        Self { rights, configured: OnceLock::new() }
    }

    pub(super) fn rights(&self) -> &Rights {
        &self.rights
    }

    /// What of all settings is there for him.
    pub(super) fn configured(&self, settings: &Table) -> &Table {
        self.configured.get_or_init(|| settings.of_nodes(|node| self.rights.configures(node)))
    }
}
