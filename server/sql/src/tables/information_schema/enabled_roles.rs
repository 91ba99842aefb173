//! `information_schema.enabled_roles`: the current user's active roles.

use unum_catalog::access::ActiveRoles;
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{Row, UserName};
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(role: &UserName) {}
    "ROLE_NAME": Text, "Role name" => role.as_str();
    "ROLE_HOST": Text, "Always %: roles are not host-specific" => "%";
    "IS_DEFAULT": Text, "Always YES: all granted roles are active when a session starts" => "YES";
    "IS_MANDATORY": Text, "Always NO: mandatory roles are not supported" => "NO";
}

/// One row per role, ordered by name.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "enabled_roles",
    comment: "Roles that are active in the current session",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    let active = crate::active_roles(&view.session);
    let own = view.state.accounts.iter().find(|(name, _)| name.as_str() == view.user);
    let is_active = |role: &&UserName| match &active {
        ActiveRoles::All => true,
        ActiveRoles::Only(roles) => roles.contains(*role),
    };
    own.into_iter().flat_map(|(_, account)| &account.roles).filter(is_active).map(row).collect()
}
