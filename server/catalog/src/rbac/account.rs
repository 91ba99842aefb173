//! Stored users and roles, and the built-in roles.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use unum_proto::model::{ROOT, UserName};

use super::password::Verifier;
use super::privilege::{KINDS, Privilege, Scope, Tables};

/// A user or a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Which of the two.
    pub kind: Kind,
    /// What it may do, without what its roles may.
    pub privileges: BTreeSet<Privilege>,
    /// Its roles.
    pub roles: BTreeSet<UserName>,
    /// What its password is known by, if it has one.
    pub password: Option<Verifier>,
    /// The revision at which it was made, or its password changed: what was given to it before counts no more.
    pub since: u64,
}

/// What an account is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// Somebody.
    User,
    /// What several have in common. Nobody is one.
    Role,
}

impl Kind {
    /// As SQL says it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Role => "role",
        }
    }
}

/// A role that is there from the start, and stays as it is.
#[derive(Debug)]
pub struct BuiltIn {
    /// Its name.
    pub name: &'static str,
    /// What it is for.
    pub about: &'static str,
    /// What it may do.
    pub privileges: fn() -> Vec<Privilege>,
}

fn reads() -> Vec<Privilege> {
    vec![Privilege::Select(Tables::All)]
}

/// All of them.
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

/// Words that stand in the place of a name in GRANT, or in SET ROLE.
const WORDS: [&str; 7] = ["all", "none", "default", "usage", "proxy", "public", "current_user"];

/// Whether an account may have a name.
///
/// # Errors
/// Says what else has it.
pub(super) fn check_name(name: &UserName) -> Result<(), String> {
    let is = |other: &str| name.as_str().eq_ignore_ascii_case(other);
    if is(ROOT) {
        return Err(format!(
            "{ROOT} is the built-in superuser and cannot be changed or granted privileges; it authenticates \
             by certificate"
        ));
    }
    if BUILT_IN.iter().any(|role| is(role.name)) {
        return Err(format!("{name} is a built-in role and cannot be changed"));
    }
    if WORDS.into_iter().chain(KINDS.iter().map(|(word, ..)| *word)).any(is) {
        return Err(format!("{name} is a reserved word in GRANT and SET ROLE; choose another name"));
    }
    Ok(())
}
