//! `mysql.user`: accounts, for compatibility with MySQL tools.

use unum_catalog::access::{Account, Kind, Privilege};
use unum_dialect::syntax::names::MYSQL;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str, account: &Account) {
        let is_role = if account.kind == Kind::Role { "Y" } else { "N" };
        let plugin = account.password.as_ref().map(|password| password.method());
    }
    "Host": Text, "Always %: accounts are not host-specific" => "%";
    "User": Text, "User or role name" => name;
    "plugin": Text, "MySQL authentication plugin; NULL if the account has no password" => plugin;
    "authentication_string": Text, "Always empty: password hashes are not exposed" => "";
    "password_expired": Text, "Always N" => "N";
    "account_locked": Text, "Y for a role; roles cannot log in" => is_role;
}

/// The `mysql.user` table. Only user administrators see its rows. `information_schema.accounts` has more detail.
pub static TABLE: SystemTable = SystemTable {
    schema: MYSQL,
    name: "user",
    comment: "Users and roles, for user administrators",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    let accounts = view.state.accounts.iter().filter(|_| view.rights().has(&Privilege::UserAdmin));
    accounts.map(|(name, account)| row(name.as_str(), account.value())).collect()
}
