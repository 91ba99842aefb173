//! The user running a query, and their privileges.

use std::sync::{Arc, OnceLock};

use unum_catalog::Table;
use unum_catalog::access::{ActiveRoles, Rights};
use unum_catalog::tables::columnar::Rows;
use unum_dialect::variables;
use unum_proto::model::SqlSession;
use unum_proto::stored::TableReference;

use super::information_schema::pushed_audit_log::writes_audit_entries;
use super::past::Past;
use super::target::Target;
use crate::analysis::RuleContext;

/// The session's active roles.
pub fn active_roles(session: &SqlSession) -> ActiveRoles {
    variables::chosen_roles(session).map_or(ActiveRoles::All, ActiveRoles::Only)
}

/// The privileges and read state of the user who runs a query.
#[derive(Debug)]
pub struct Reader {
    rights: Rights,
    /// Whether the user authenticated, which implies that publishers do too.
    pub(super) is_authenticated: bool,
    /// The cached settings of the nodes that the user may configure, if that privilege is scoped.
    configured: OnceLock<Table>,
    /// The cached audit entries, if programs have also pushed rows under that name.
    audit_entries: OnceLock<Table>,
    /// The tables of the stored view that is being planned, each with the columns that it had when the view was
    /// created.
    pub(super) frozen: Vec<TableReference>,
    /// The past data that the statement reads.
    pub(super) past: Past,
    /// The rows that tables have, unless the session decides.
    pub(super) rows: Option<Rows>,
    /// The rows that the statement may change, if it is a write.
    pub(super) target: Option<Arc<Target>>,
    /// The value of `NOW()`, if it is not the current time.
    pub(crate) now_us: Option<i64>,
    /// The rule that is being evaluated.
    pub(crate) rule: Option<Arc<RuleContext>>,
}

impl Reader {
    /// Creates a reader with the given privileges.
    pub fn new(rights: Rights) -> Self {
        Self {
            rights,
            is_authenticated: false,
            configured: OnceLock::new(),
            audit_entries: OnceLock::new(),
            frozen: Vec::new(),
            past: Past::default(),
            rows: None,
            target: None,
            now_us: None,
            rule: None,
        }
    }

    /// Sets whether the user authenticated.
    #[must_use]
    pub fn authenticated(self, is_authenticated: bool) -> Self {
        Self { is_authenticated, ..self }
    }

    /// Whether the reader is a rule that is evaluated at a history sample, with `NOW()` fixed at the sample's time.
    pub(crate) fn is_rule(&self) -> bool {
        self.now_us.is_some()
    }

    pub(super) fn rights(&self) -> &Rights {
        &self.rights
    }

    /// Filters `settings` to the nodes that the user may configure.
    pub(super) fn configured(&self, settings: &Table) -> &Table {
        self.configured.get_or_init(|| settings.of_nodes(|node| self.rights.configures(node)))
    }

    /// Filters the stored `audit_log` to the rows of replicas.
    pub(super) fn audit_entries<'a>(&'a self, stored: &'a Table) -> &'a Table {
        match stored.snapshots.keys().all(writes_audit_entries) {
            true => stored,
            false => self.audit_entries.get_or_init(|| stored.of_nodes(writes_audit_entries)),
        }
    }
}
