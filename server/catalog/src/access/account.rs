//! Stored users and roles, and the built-in roles.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use unum_proto::model::{ROOT, UserName};

use super::password::Verifier;
use super::privilege::{KINDS, Privilege, Scope, Tables};

/// A user or a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Whether it is a user or a role.
    pub kind: Kind,
    /// Directly granted privileges, excluding those inherited from roles.
    pub privileges: BTreeSet<Privilege>,
    /// Directly granted roles.
    pub roles: BTreeSet<UserName>,
    /// The password hash, if a password is set.
    pub password: Option<Verifier>,
    /// The revision of its creation or last password change. Earlier logins are no longer valid.
    pub since: u64,
}

/// The kind of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// An account that can log in.
    User,
    /// A named set of grants. It cannot log in.
    Role,
}

impl Kind {
    /// The name used in SQL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Role => "role",
        }
    }
}

/// A predefined, immutable role.
#[derive(Debug)]
pub struct BuiltIn {
    /// The role's name.
    pub name: &'static str,
    /// A description for users.
    pub about: &'static str,
    /// Returns the role's privileges.
    pub privileges: fn() -> Vec<Privilege>,
}

fn reads() -> Vec<Privilege> {
    vec![Privilege::Select(Tables::All)]
}

/// The built-in roles.
pub static BUILT_IN: [BuiltIn; 4] = [
    BuiltIn { name: "reader", about: "Reads pushed tables, except statements and settings", privileges: reads },
    BuiltIn {
        name: "operator",
        about: "Operates the cluster: views and kills queries, changes membership, removes nodes",
        privileges: || {
            let own =
                [Privilege::Process, Privilege::ConnectionAdmin, Privilege::ReplicationAdmin, Privilege::NodeAdmin];
            [reads(), own.to_vec()].concat()
        },
    },
    BuiltIn {
        name: "configurer",
        about: "Views and changes the configuration of all nodes",
        privileges: || [reads(), vec![Privilege::Config(Scope::All)]].concat(),
    },
    BuiltIn { name: "admin", about: "Has all privileges", privileges: || Privilege::all().to_vec() },
];

/// Keywords that `GRANT` or `SET ROLE` accepts in place of a name.
const WORDS: [&str; 7] = ["all", "none", "default", "usage", "proxy", "public", "current_user"];

/// Rejects reserved account names: `root`, built-in roles, keywords and privilege names.
pub(super) fn check_name(name: &UserName) -> Result<(), String> {
    let is = |other: &str| name.as_str().eq_ignore_ascii_case(other);
    if is(ROOT) {
        return Err(format!(
            "{ROOT} is the built-in superuser and cannot be changed or granted privileges; it authenticates \
             by certificate"
        ));
    }
    if BUILT_IN.iter().any(|role| is(role.name)) {
        return Err(format!(
            "{name} is a built-in role and cannot be changed; use another name, or define your own role with CREATE ROLE"
        ));
    }
    if WORDS.into_iter().chain(KINDS.iter().map(|(word, ..)| *word)).any(is) {
        return Err(format!("{name} is a reserved word in GRANT and SET ROLE; choose another name"));
    }
    Ok(())
}
