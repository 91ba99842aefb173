//! `information_schema.grants`: grants and their grantees.

use std::collections::BTreeSet;
use std::fmt::Display;

use unum_catalog::access::{Account, BUILT_IN, Privilege, Scope, Tables};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{CLUSTER_PREFIX, ROOT, Row, UserName};
use unum_proto::typed_rows;

use crate::statement::view::quoted_name;
use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(grantee: &str, what: &str, on: Option<String>, is_role: bool, statement: String) {}
    "GRANTEE": Text, "User or role name" => grantee;
    "PRIVILEGE": Text, "Granted privilege or role" => what;
    "GRANTED_ON": Text, "Tables or nodes that the grant covers; NULL if it has no scope" => on;
    "IS_ROLE": Bool, "Whether the grant is a role" => is_role;
    "STATEMENT": Text, "Equivalent GRANT statement" => statement;
}

/// The table of grants. User administrators see all grants. Other users see the grants of their own account, their
/// roles and the built-in roles.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "grants",
    comment: "Privileges and roles granted to each account",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

/// The accounts that the reader sees.
pub(super) fn shown(view: &ReadContext) -> impl Iterator<Item = (&UserName, &Account)> {
    let all = view.rights().has(&Privilege::UserAdmin);
    let own = view.state.accounts.iter().find(|(name, _)| name.as_str() == view.user);
    let roles = own.map(|(_, account)| &account.roles);
    let is_shown = move |name: &UserName| {
        all || name.as_str() == view.user || roles.is_some_and(|roles: &BTreeSet<UserName>| roles.contains(name))
    };
    let accounts = view.state.accounts.iter().filter(move |(name, _)| is_shown(name));
    accounts.map(|(name, account)| (name, account.value()))
}

fn rows(view: &ReadContext) -> Vec<Row> {
    let mut rows = Vec::new();
    for role in &BUILT_IN {
        rows.extend((role.privileges)().iter().map(|privilege| of_privilege(view, role.name, privilege)));
    }
    for (name, account) in shown(view) {
        let name = name.as_str();
        if account.privileges.is_empty() && account.roles.is_empty() {
            rows.push(row(name, "USAGE", Some("*".to_owned()), false, grant("USAGE ON *", name)));
        }
        rows.extend(account.privileges.iter().map(|privilege| of_privilege(view, name, privilege)));
        let of_role = |role: &UserName| row(name, role.as_str(), None, true, grant(quoted(role.as_str()), name));
        rows.extend(account.roles.iter().map(of_role));
    }
    // Implicit full access has no stored grant, so add a row for it.
    let is_known = view.state.accounts.keys().any(|name| name.as_str() == view.user);
    if view.user == ROOT || (!is_known && view.rights().privileges().is_none()) {
        let statement = grant("ALL ON *", &view.user);
        rows.push(row(&view.user, "ALL", Some("*".to_owned()), false, statement));
    }
    rows
}

fn of_privilege(view: &ReadContext, grantee: &str, privilege: &Privilege) -> Row {
    let shown = |text: String| match privilege {
        Privilege::Select(Tables::Named(table) | Tables::Column(table, _))
            if view.state.operator_table(table).is_some() =>
        {
            text.replace(&format!("{CLUSTER_PREFIX}{table}"), table.as_str())
        }
        _ => text,
    };
    let on = Some(shown(privilege.object())).filter(|on| !on.is_empty());
    // `Privilege`'s own text is unquoted, and cannot change because it appears in stored refusals.
    let what = match privilege {
        Privilege::Config(Scope::Type(name)) => format!("CONFIG ON TYPE {}", quoted(name.as_str())),
        Privilege::Push(Scope::Type(name)) => format!("PUSH AS TYPE {}", quoted(name.as_str())),
        _ => shown(privilege.to_string()),
    };
    row(grantee, privilege.name(), on, false, grant(what, grantee))
}

fn grant(what: impl Display, grantee: &str) -> String {
    format!("GRANT {what} TO {}", quoted(grantee))
}

/// A name, quoted unless it parses as one word.
fn quoted(name: &str) -> String {
    let is_word =
        !name.starts_with(|c: char| c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if is_word { name.to_owned() } else { quoted_name(name) }
}
