//! Who may read the tables that collectors fill.

use std::sync::Arc;

use imbl::OrdMap;
use unum_proto::model::NodeKey;
use unum_proto::schemas::collectors::RUNS;
use unum_proto::stored::{Collector, CollectorScope};

use super::{Privilege, Rights, Scope, Tables};
use crate::Hashed;

pub(super) type Collectors = OrdMap<String, Arc<Hashed<Collector>>>;

/// An invalid scope is the widest, so that it needs the most privileges.
pub(crate) fn scope_of(stored: Option<&CollectorScope>) -> Scope {
    match stored.map(|scope| (scope.node_type.parse(), scope.node_id.parse())) {
        Some((Ok(node_type), Ok(id))) => Scope::Node(NodeKey { node_type, id }),
        Some((Ok(node_type), Err(_))) => Scope::Type(node_type),
        _ => Scope::All,
    }
}

/// Whether a user may read `table` without a grant on it. `None` if the table has nothing to do with collectors.
pub(super) fn may_read(collectors: &Collectors, table: &str, rights: &Rights) -> Option<bool> {
    let is_admin = || rights.has(&Privilege::NodeAdmin);
    if table == RUNS.name && !collectors.is_empty() {
        return Some(is_admin() && rights.configures_any());
    }
    let scope = scope_of(collectors.get(table)?.all_targets.as_ref());
    Some(is_admin() && rights.has(&Privilege::Config(scope)) && rights.has(&Privilege::Select(Tables::All)))
}
