//! A user's effective privileges at one revision: direct grants and those inherited transitively from roles.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use unum_proto::model::{CONFIG_TABLE, NodeKey, Principal, ROOT, UserName, Who};

use super::account::{Account, BUILT_IN, Kind};
use super::privilege::{Privilege, Scope, Tables};
use crate::State;

/// Who changed what.
pub const AUDIT_TABLE: &str = "audit_log";

/// Tables that show what others ask, or asked.
const STATEMENTS: [&str; 8] = [
    "processlist",
    "slow_query",
    "statements_summary",
    "statements_summary_history",
    "transactions",
    "lock_waits",
    "tidb_trx",
    "deadlocks",
];

/// Tables that show how nodes are configured.
const SETTINGS: [&str; 5] = [CONFIG_TABLE, "config_changes", "config_change_nodes", "config_history", "config_drift"];

/// The role whose holders may do everything, whatever comes to be granted later.
const ADMIN: &str = "admin";

/// Somebody may not do that, and why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Denied(pub String);

/// Which of his roles somebody makes use of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ActiveRoles {
    /// All that he has.
    #[default]
    All,
    /// These, as far as he has them.
    Only(BTreeSet<UserName>),
}

/// How much of a table somebody sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen {
    /// All of it.
    All,
    /// What is of nodes whose configuration he may see.
    Configured,
    /// Some columns, where nodes push the table: [`Rights::sees`] says which.
    Columns,
    /// Nothing: to him it is not there.
    Nothing,
}

/// What somebody may do.
#[derive(Debug, Clone)]
pub struct Rights(Option<Arc<Granted>>);

/// Of somebody who may not do everything.
#[derive(Debug)]
struct Granted {
    who: String,
    privileges: BTreeSet<Privilege>,
}

impl Rights {
    /// Of whoever may do everything.
    pub const EVERYTHING: Self = Self(None);

    fn of(who: String, privileges: BTreeSet<Privilege>) -> Self {
        Self(Some(Arc::new(Granted { who, privileges })))
    }

    /// What they consist of; none of whoever may do everything.
    pub fn privileges(&self) -> Option<&BTreeSet<Privilege>> {
        self.0.as_ref().map(|granted| &granted.privileges)
    }

    /// Whether this is among them.
    pub fn has(&self, privilege: &Privilege) -> bool {
        let Some(granted) = &self.0 else { return true };
        match privilege {
            Privilege::Select(Tables::Named(table)) => self.seen(table.as_str()) == Seen::All,
            // Whoever sees the settings of some nodes has no column of all of them to give away.
            Privilege::Select(Tables::Column(table, _)) => {
                self.seen(table.as_str()) == Seen::All || granted.privileges.contains(privilege)
            }
            Privilege::Config(scope) => {
                self.of_scopes(|own| matches!(own, Privilege::Config(own) if own.includes(scope)))
            }
            Privilege::Push(scope) => self.of_scopes(|own| matches!(own, Privilege::Push(own) if own.includes(scope))),
            other => granted.privileges.contains(other),
        }
    }

    fn of_scopes(&self, is: impl Fn(&Privilege) -> bool) -> bool {
        self.0.as_ref().is_none_or(|granted| granted.privileges.iter().any(is))
    }

    /// The same, or why somebody who lacks it may not do `what`.
    ///
    /// # Errors
    /// Says what it needs.
    pub fn need(&self, privilege: &Privilege, what: &str) -> Result<(), Denied> {
        match &self.0 {
            Some(granted) if !self.has(privilege) => {
                Err(Denied(format!("{} may not {what}; this requires {privilege} (see docs/SECURITY.md)", granted.who)))
            }
            _ => Ok(()),
        }
    }

    /// How much of a table he sees: of one that the server makes itself by its name, of others as they are pushed.
    pub fn seen(&self, table: &str) -> Seen {
        let Some(Granted { privileges, .. }) = self.0.as_deref() else { return Seen::All };
        let of_table =
            |own: &Privilege| matches!(own, Privilege::Select(Tables::Column(own, _)) if own.as_str() == table);
        let least = if privileges.iter().any(of_table) { Seen::Columns } else { Seen::Nothing };
        let all_if = |sees: bool| if sees { Seen::All } else { least };
        if table == AUDIT_TABLE {
            return all_if(privileges.contains(&Privilege::Audit));
        }
        let is_named = |own: &Privilege| matches!(own, Privilege::Select(Tables::Named(own)) if own.as_str() == table);
        if privileges.iter().any(is_named) {
            return Seen::All;
        }
        let reads_all = privileges.contains(&Privilege::Select(Tables::All));
        if STATEMENTS.contains(&table) {
            return all_if(reads_all && privileges.contains(&Privilege::Process));
        }
        if !SETTINGS.contains(&table) {
            return all_if(reads_all);
        }
        match privileges.contains(&Privilege::Config(Scope::All)) {
            false if privileges.iter().any(|own| matches!(own, Privilege::Config(_))) => Seen::Configured,
            all => all_if(all),
        }
    }

    /// Whether he sees that column of a table that nodes push.
    pub fn sees(&self, table: &str, column: &str) -> bool {
        let is_it = |own: &Privilege| matches!(own, Privilege::Select(Tables::Column(of, own)) if of.as_str() == table && own.as_str() == column);
        match self.seen(table) {
            Seen::All | Seen::Configured => true,
            Seen::Columns => self.0.as_ref().is_some_and(|granted| granted.privileges.iter().any(is_it)),
            Seen::Nothing => false,
        }
    }

    /// Why a table is not there for him, and what would change that.
    pub fn unseen(&self, table: &str, shown_as: &str) -> Denied {
        let who = self.0.as_ref().map_or("nobody", |granted| granted.who.as_str());
        let needs = match table {
            AUDIT_TABLE => "AUDIT".to_owned(),
            _ if SETTINGS.contains(&table) => format!("CONFIG on at least one node, or SELECT ON {shown_as}"),
            _ if STATEMENTS.contains(&table) => format!("both PROCESS and SELECT ON *, or SELECT ON {shown_as}"),
            _ => format!("SELECT ON {shown_as}"),
        };
        Denied(format!("{who} may not read {shown_as}; this requires {needs}"))
    }

    /// Whether he may see and change how a node is configured.
    pub fn configures(&self, node: &NodeKey) -> bool {
        self.of_scopes(|own| matches!(own, Privilege::Config(scope) if scope.has(node)))
    }

    /// Whether there are any nodes that he configures.
    pub fn configures_any(&self) -> bool {
        self.of_scopes(|own| matches!(own, Privilege::Config(_)))
    }

    /// Whether he may push in a node's name.
    ///
    /// # Errors
    /// Says that he may not.
    pub fn speaks_for(&self, node: &NodeKey) -> Result<(), Denied> {
        match &self.0 {
            Some(granted) if !self.of_scopes(|own| matches!(own, Privilege::Push(scope) if scope.has(node))) => {
                Err(Denied(format!("{} is not authorized to act as node {node}", granted.who)))
            }
            _ => Ok(()),
        }
    }

    /// Whether whoever has the others could do nothing more by having these.
    pub fn cover(&self, others: &Self) -> bool {
        match (&self.0, &others.0) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(_), Some(others)) => others.privileges.iter().all(|privilege| self.has(privilege)),
        }
    }
}

impl ActiveRoles {
    fn has(&self, role: &UserName) -> bool {
        match self {
            Self::All => true,
            Self::Only(roles) => roles.contains(role),
        }
    }
}

impl State {
    /// What somebody may do who has shown who he is, by these of his roles.
    ///
    /// # Errors
    /// When it is a user that there is not, or not any more.
    pub fn rights(&self, who: &Principal, active: &ActiveRoles) -> Result<Rights, Denied> {
        let own = |node: NodeKey| {
            Ok(Rights::of(format!("the certificate of {node}"), [Privilege::Push(Scope::Node(node))].into()))
        };
        match who {
            Principal::Anybody => Ok(Rights::EVERYTHING),
            Principal::Known(Who::User(name)) => self.rights_of(name, active),
            Principal::LoggedIn { user, since } => {
                // Of a password that came later this state says so; one from before the log-in knows no better.
                if self.accounts.get(user).is_some_and(|account| account.since > *since) {
                    return Err(Denied(format!("the password of {user} has changed; log in again")));
                }
                self.rights_of(user, active)
            }
            Principal::Known(Who::Node(node)) => own(node.clone()),
            Principal::Known(Who::Replica(replica)) => own(NodeKey::of_replica(*replica)),
        }
    }

    /// Whether somebody has the roles that he is to make use of.
    ///
    /// # Errors
    /// Names one that he has not.
    pub fn has_roles(&self, who: &Principal, active: &ActiveRoles) -> Result<(), Denied> {
        let (Some(user), ActiveRoles::Only(roles)) = (who.user(), active) else { return Ok(()) };
        let own = self.accounts.get(user).map(|account| &account.roles);
        match roles.iter().find(|role| user.as_str() != ROOT && own.is_none_or(|own| !own.contains(*role))) {
            Some(role) => Err(Denied(format!("role {role} is not granted to {user}; see SHOW GRANTS"))),
            None => Ok(()),
        }
    }

    /// The same of a user.
    pub(crate) fn rights_of(&self, name: &UserName, active: &ActiveRoles) -> Result<Rights, Denied> {
        if name.as_str() == ROOT {
            return Ok(Rights::EVERYTHING);
        }
        match self.accounts.get(name).filter(|account| account.kind == Kind::User) {
            Some(account) => Ok(self.rights_by(name, account, active)),
            None => Err(Denied(format!("unknown user {name}; ask an administrator to run CREATE USER {name}"))),
        }
    }

    /// What a user or a role may do; none if there is no such.
    pub(super) fn rights_of_any(&self, name: &UserName) -> Option<Rights> {
        if name.as_str() == ROOT || name.as_str() == ADMIN {
            return Some(Rights::EVERYTHING);
        }
        if let Some(role) = BUILT_IN.iter().find(|role| role.name == name.as_str()) {
            return Some(Rights::of(name.to_string(), (role.privileges)().into_iter().collect()));
        }
        self.accounts.get(name).map(|account| self.rights_by(name, account, &ActiveRoles::All))
    }

    fn rights_by(&self, name: &UserName, account: &Account, active: &ActiveRoles) -> Rights {
        let mut privileges = account.privileges.clone();
        for role in self.all_roles(account.roles.iter().filter(|role| active.has(role))) {
            if role.as_str() == ADMIN {
                return Rights::EVERYTHING;
            }
            match BUILT_IN.iter().find(|known| known.name == role.as_str()) {
                Some(built_in) => privileges.extend((built_in.privileges)()),
                None => privileges
                    .extend(self.accounts.get(role).into_iter().flat_map(|role| role.privileges.iter().cloned())),
            }
        }
        Rights::of(name.to_string(), privileges)
    }

    /// Those roles, theirs, and so on: each once.
    pub(super) fn all_roles<'a>(&'a self, roles: impl Iterator<Item = &'a UserName>) -> BTreeSet<&'a UserName> {
        let mut next: Vec<&UserName> = roles.collect();
        let mut all: BTreeSet<&UserName> = next.iter().copied().collect();
        while let Some(role) = next.pop() {
            let theirs = self.accounts.get(role).into_iter().flat_map(|role| &role.roles);
            next.extend(theirs.filter(|role| all.insert(role)));
        }
        all
    }
}
