//! `information_schema.accounts`: users and roles.

use unum_catalog::access::{Account, BUILT_IN, Kind};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use super::grants::shown;
use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str, kind: Kind, account: Option<&Account>, about: &str) {
        let password = account.and_then(|account| account.password.as_ref()).map(|password| password.method());
    }
    "NAME": Text, "User or role name" => name;
    "KIND": Text, "Account type: user or role" => kind.as_str();
    "PASSWORD": Text, "MySQL authentication plugin; NULL if the account has no password" => password;
    "SINCE_REVISION": UInt64, "Revision at which the account was created or its password last changed; NULL for built-in accounts" => account.map(|account| account.since);
    "COMMENT": Text, "Description of a built-in account" => about;
}

/// The table of users and roles. User administrators see all accounts. Other users see their own accounts and the
/// built-in roles.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "accounts",
    comment: "Users and roles",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    let built_in = BUILT_IN.iter().map(|role| row(role.name, Kind::Role, None, role.about));
    let made = shown(view).map(|(name, account)| row(name.as_str(), account.kind, Some(account), ""));
    built_in.chain(made).collect()
}
