//! A user's effective privileges at one revision: direct grants and those inherited transitively from roles.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use unum_proto::model::{CLUSTER_PREFIX, CONFIG_TABLE, HostName, NodeKey, Principal, ROOT, UserName, Who};

use super::account::{Account, BUILT_IN, Kind};
use super::collected::{self, Collectors};
use super::privilege::{Privilege, Scope, Tables};
use crate::State;
use crate::replay::ApplyRules;

/// The name of the audit log table.
pub const AUDIT_TABLE: &str = "audit_log";

/// Tables that show how nodes are configured.
const SETTINGS: [&str; 5] = [CONFIG_TABLE, "config_changes", "config_change_nodes", "config_history", "config_drift"];

/// The role that has every privilege, including those added later.
const ADMIN: &str = "admin";

/// An authorization failure, with its message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Denied(pub String);

/// The roles that a session has enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ActiveRoles {
    /// All granted roles.
    #[default]
    All,
    /// Only these roles, if they are granted.
    Only(BTreeSet<UserName>),
}

/// How much of a table a user may read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableVisibility {
    /// All rows and columns.
    All,
    /// The rows of nodes on which the user has `CONFIG`.
    Configured,
    /// The columns of a pushed table that [`Rights::sees`] allows.
    Columns,
    /// Nothing; the table is hidden.
    Nothing,
}

/// A principal's effective privileges.
#[derive(Debug, Clone)]
pub struct Rights(Option<Arc<Granted>>);

/// The name and privileges of a principal without full access.
#[derive(Debug)]
struct Granted {
    who: String,
    privileges: BTreeSet<Privilege>,
    rules: ApplyRules,
    /// Their tables are not covered by `SELECT ON *`.
    collectors: Collectors,
    /// The identity in a node's or replica's certificate.
    node: Option<NodeKey>,
}

impl Rights {
    /// Unrestricted access.
    pub const EVERYTHING: Self = Self(None);

    fn of(who: String, privileges: BTreeSet<Privilege>, state: &State) -> Self {
        let (rules, collectors) = (state.apply_rules(), Collectors::clone(&state.collectors));
        Self(Some(Arc::new(Granted { who, privileges, rules, collectors, node: None })))
    }

    /// The individual privileges, or `None` for unrestricted access.
    pub fn privileges(&self) -> Option<&BTreeSet<Privilege>> {
        self.0.as_ref().map(|granted| &granted.privileges)
    }

    /// Whether `privilege` is held, either directly or through a broader one.
    pub fn has(&self, privilege: &Privilege) -> bool {
        let Some(granted) = &self.0 else { return true };
        match privilege {
            Privilege::Select(Tables::Named(table)) => self.seen(table.as_str()) == TableVisibility::All,
            // `CONFIG` on some nodes does not imply a column privilege, which covers all nodes.
            Privilege::Select(Tables::Column(table, _)) => {
                self.seen(table.as_str()) == TableVisibility::All || granted.privileges.contains(privilege)
            }
            Privilege::Config(scope) => {
                self.of_scopes(|own| matches!(own, Privilege::Config(own) if own.includes(scope)))
            }
            Privilege::Push(scope) => self.of_scopes(|own| matches!(own, Privilege::Push(own) if own.includes(scope))),
            // NODE_ADMIN can drop the table anyway. A write also needs SELECT, because its conditions read rows.
            Privilege::Write(table) if granted.privileges.contains(&Privilege::NodeAdmin) => {
                self.seen(table.as_str()) == TableVisibility::All
            }
            other => granted.privileges.contains(other),
        }
    }

    fn of_scopes(&self, is: impl Fn(&Privilege) -> bool) -> bool {
        self.0.as_ref().is_none_or(|granted| granted.privileges.iter().any(is))
    }

    /// Requires `privilege` for the action that `what` describes.
    ///
    /// # Errors
    ///
    /// Names the action and the missing privilege.
    pub fn need(&self, privilege: &Privilege, what: &str) -> Result<(), Denied> {
        self.need_any(std::slice::from_ref(privilege), what)
    }

    /// Like [`Self::need`], if any one of `privileges` suffices.
    pub(crate) fn need_any(&self, privileges: &[Privilege], what: &str) -> Result<(), Denied> {
        match &self.0 {
            Some(granted) if !privileges.iter().any(|privilege| self.has(privilege)) => {
                let (who, names) =
                    (&granted.who, Vec::from_iter(privileges.iter().map(Privilege::to_string)).join(", or "));
                Err(Denied(format!("{who} may not {what}; this requires {names} (see docs/operate/SECURITY.md)")))
            }
            _ => Ok(()),
        }
    }

    /// Like [`Self::need`], with a remedy. Not for `apply`, whose refusal texts are stored.
    ///
    /// # Errors
    ///
    /// If the privilege is missing.
    pub fn authorize(&self, privilege: &Privilege, what: &str) -> Result<(), Denied> {
        self.need(privilege, what).map_err(|denied| Denied(format!("{denied}; ask an administrator")))
    }

    /// How much of `table` may be read. Pushed tables are named without the `cluster_` prefix.
    pub fn seen(&self, table: &str) -> TableVisibility {
        let Some(Granted { privileges, collectors, rules, .. }) = self.0.as_deref() else {
            return TableVisibility::All;
        };
        let of_table =
            |own: &Privilege| matches!(own, Privilege::Select(Tables::Column(own, _)) if own.as_str() == table);
        let least = if privileges.iter().any(of_table) { TableVisibility::Columns } else { TableVisibility::Nothing };
        let all_if = |sees: bool| if sees { TableVisibility::All } else { least };
        if table == AUDIT_TABLE {
            return all_if(privileges.contains(&Privilege::Audit));
        }
        let is_named = |own: &Privilege| matches!(own, Privilege::Select(Tables::Named(own)) | Privilege::Write(own) if own.as_str() == table);
        if privileges.iter().any(is_named) {
            return TableVisibility::All;
        }
        if let Some(may_read) = collected::may_read(collectors, table, self) {
            return all_if(may_read);
        }
        let reads_all = privileges.contains(&Privilege::Select(Tables::All));
        if rules.restricts_as_statements(table) {
            return all_if(reads_all && privileges.contains(&Privilege::Process));
        }
        if !SETTINGS.contains(&table) {
            return all_if(reads_all);
        }
        match privileges.contains(&Privilege::Config(Scope::All)) {
            false if privileges.iter().any(|own| matches!(own, Privilege::Config(_))) => TableVisibility::Configured,
            all => all_if(all),
        }
    }

    /// Whether a column of a pushed table may be read.
    pub fn sees(&self, table: &str, column: &str) -> bool {
        let is_it = |own: &Privilege| matches!(own, Privilege::Select(Tables::Column(of, own)) if of.as_str() == table && own.as_str() == column);
        match self.seen(table) {
            TableVisibility::All | TableVisibility::Configured => true,
            TableVisibility::Columns => self.0.as_ref().is_some_and(|granted| granted.privileges.iter().any(is_it)),
            TableVisibility::Nothing => false,
        }
    }

    /// The error for reading a hidden table, which names the narrowest sufficient privilege.
    pub fn unseen(&self, table: &str, shown_as: &str) -> Denied {
        let who = self.0.as_ref().map_or("nobody", |granted| granted.who.as_str());
        let needs = match table {
            AUDIT_TABLE => "AUDIT".to_owned(),
            _ if shown_as.strip_prefix(CLUSTER_PREFIX) == Some(table) => format!("SELECT ON {shown_as}"),
            // A derived table needs the privilege on its source.
            _ => format!("SELECT ON {table}"),
        };
        Denied(format!("{who} may not read {shown_as}; ask an administrator to GRANT {needs}"))
    }

    /// Whether `CONFIG` is held on `node`.
    pub fn configures(&self, node: &NodeKey) -> bool {
        self.of_scopes(|own| matches!(own, Privilege::Config(scope) if scope.has(node)))
    }

    /// Whether `CONFIG` is held on any scope.
    pub fn configures_any(&self) -> bool {
        self.of_scopes(|own| matches!(own, Privilege::Config(_)))
    }

    /// Requires `PUSH` on `node`, or the certificate of the host that owns it.
    ///
    /// # Errors
    ///
    /// If the privilege is missing.
    pub fn speaks_for(&self, node: &NodeKey) -> Result<(), Denied> {
        let may_push = self.of_scopes(|own| matches!(own, Privilege::Push(scope) if scope.has(node)));
        let Some(granted) = self.0.as_ref().filter(|_| !may_push) else { return Ok(()) };
        let who = &granted.who;
        let remedy = match granted.node.as_ref().map(HostName::of_identity) {
            Some(Some(host)) if !host.owns(node) => host.scope(),
            Some(Some(_)) if granted.rules.accepts_host_certificates() => return Ok(()),
            Some(Some(_)) => "host certificates work after `unum upgrade finalize`".to_owned(),
            Some(None) => "to publish several nodes, enroll with `unum token create --host NAME`".to_owned(),
            None => format!("run GRANT PUSH AS TYPE '{}' TO '{who}'", node.node_type),
        };
        Err(Denied(format!("{who} is not authorized to act as node {node}; {remedy}")))
    }

    /// Whether these rights include all of `others`.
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
    /// The effective privileges of an authenticated principal with the `active` roles.
    ///
    /// # Errors
    ///
    /// If the user does not exist, or the password has changed since login.
    pub fn rights(&self, who: &Principal, active: &ActiveRoles) -> Result<Rights, Denied> {
        let own = |node: NodeKey| {
            Ok(Rights(Some(Arc::new(Granted {
                who: format!("the certificate of {node}"),
                privileges: [Privilege::Push(Scope::Node(node.clone()))].into(),
                rules: self.apply_rules(),
                collectors: Collectors::new(),
                node: Some(node),
            }))))
        };
        match who {
            Principal::Anybody => Ok(Rights::EVERYTHING),
            Principal::Known(Who::User(name)) => self.rights_of(name, active),
            Principal::LoggedIn { user, since } => {
                // Only a newer password invalidates the login. A lagging replica may still have an older one.
                if self.accounts.get(user).is_some_and(|account| account.since > *since) {
                    return Err(Denied(format!("the password of {user} has changed; log in again")));
                }
                self.rights_of(user, active)
            }
            Principal::Known(Who::Node(node)) => own(node.clone()),
            Principal::Known(Who::Replica(replica)) => own(NodeKey::of_replica(*replica)),
        }
    }

    /// Checks that all `active` roles are granted to the user.
    ///
    /// # Errors
    ///
    /// Names a role that is not granted.
    pub fn has_roles(&self, who: &Principal, active: &ActiveRoles) -> Result<(), Denied> {
        let (Some(user), ActiveRoles::Only(roles)) = (who.user(), active) else { return Ok(()) };
        let own = self.accounts.get(user).map(|account| &account.roles);
        match roles.iter().find(|role| user.as_str() != ROOT && own.is_none_or(|own| !own.contains(*role))) {
            Some(role) => Err(Denied(format!("role {role} is not granted to {user}; see SHOW GRANTS"))),
            None => Ok(()),
        }
    }

    /// The effective privileges of a user with the `active` roles.
    pub(crate) fn rights_of(&self, name: &UserName, active: &ActiveRoles) -> Result<Rights, Denied> {
        if name.as_str() == ROOT {
            return Ok(Rights::EVERYTHING);
        }
        match self.accounts.get(name).filter(|account| account.kind == Kind::User) {
            Some(account) => Ok(self.rights_by(name, account, active)),
            None => Err(Denied(format!("unknown user {name}; ask an administrator to run CREATE USER {name}"))),
        }
    }

    /// The effective privileges of any user or role, or `None` if it does not exist.
    pub(crate) fn rights_of_any(&self, name: &UserName) -> Option<Rights> {
        if name.as_str() == ROOT || name.as_str() == ADMIN {
            return Some(Rights::EVERYTHING);
        }
        if let Some(role) = BUILT_IN.iter().find(|role| role.name == name.as_str()) {
            return Some(Rights::of(name.to_string(), (role.privileges)().into_iter().collect(), self));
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
        Rights::of(name.to_string(), privileges, self)
    }

    /// The transitive closure of `roles`.
    pub(crate) fn all_roles<'a>(&'a self, roles: impl Iterator<Item = &'a UserName>) -> BTreeSet<&'a UserName> {
        let mut next: Vec<&UserName> = roles.collect();
        let mut all: BTreeSet<&UserName> = next.iter().copied().collect();
        while let Some(role) = next.pop() {
            let theirs = self.accounts.get(role).into_iter().flat_map(|role| &role.roles);
            next.extend(theirs.filter(|role| all.insert(role)));
        }
        all
    }
}
