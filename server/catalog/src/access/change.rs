//! Creating, altering and dropping users and roles, and changing their grants.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use unum_proto::model::UserName;

use super::account::{Account, BUILT_IN, Kind, check_name};
use super::password::Verifier;
use super::privilege::{Privilege, Tables};
use crate::State;
use crate::encoding::codec::{Postcard, Text};
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// Users and roles.
    pub struct Accounts(RecordMap<b'a', UserName, Account, Text, Postcard>);
}

/// The maximum number of users and roles.
pub(super) const ACCOUNTS_MAX: usize = 10_000;

/// The maximum number of privileges and roles granted directly to one account.
pub(super) const GRANTS_MAX: usize = 1_000;

/// The maximum number of grants to all roles together. One user can inherit them all, and every statement scans them.
pub(super) const ROLE_GRANTS_MAX: usize = 5_000;

/// The maximum number of grants to all accounts together.
pub(super) const ALL_GRANTS_MAX: usize = 100_000;

/// Starts the remedy for an unknown account, because creating it would not help a statement sent to the wrong server.
const WHICH_SERVER: &str = "for a monitored database, run the statement in that database's own client; for Unum,";

/// A change to users, roles or their grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountChange {
    /// Creates accounts without any grants.
    Create {
        /// The accounts to create.
        names: Vec<UserName>,
        /// Whether they are users or roles.
        kind: Kind,
        /// Whether to skip existing accounts.
        if_not_exists: bool,
        /// The new users' password hash.
        password: Option<Verifier>,
    },
    /// Drops accounts with their grants. Dropped roles are revoked from their holders.
    Drop {
        /// The accounts to drop.
        names: Vec<UserName>,
        /// Whether they are users or roles.
        kind: Kind,
        /// Whether to ignore missing accounts.
        if_exists: bool,
    },
    /// Changes a user's password.
    SetPassword {
        /// The user.
        name: UserName,
        /// The new password hash.
        password: Verifier,
    },
    /// Grants privileges and roles.
    Grant {
        /// The privileges and roles to add.
        granted: Granted,
        /// The accounts that receive them.
        to: Vec<UserName>,
    },
    /// Revokes privileges and roles.
    Revoke {
        /// The privileges and roles to remove. A privilege also removes the narrower ones that it includes.
        granted: Granted,
        /// The accounts that lose them.
        from: Vec<UserName>,
    },
}

/// The subject of a `GRANT` or `REVOKE` statement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted {
    /// The privileges listed in the statement.
    pub privileges: BTreeSet<Privilege>,
    /// The roles listed in the statement.
    pub roles: BTreeSet<UserName>,
}

impl AccountChange {
    /// The accounts that the change affects.
    pub fn accounts(&self) -> &[UserName] {
        match self {
            Self::Create { names, .. } | Self::Drop { names, .. } => names,
            Self::SetPassword { name, .. } => std::slice::from_ref(name),
            Self::Grant { to, .. } => to,
            Self::Revoke { from, .. } => from,
        }
    }

    /// The privileges and roles of a grant or revocation.
    pub fn granted(&self) -> Option<&Granted> {
        match self {
            Self::Grant { granted, .. } | Self::Revoke { granted, .. } => Some(granted),
            Self::Create { .. } | Self::Drop { .. } | Self::SetPassword { .. } => None,
        }
    }

    /// Whether it grants or revokes `WRITE`, which earlier releases cannot decode.
    pub(crate) fn names_write(&self) -> bool {
        let mut privileges = self.granted().into_iter().flat_map(|granted| &granted.privileges);
        privileges.any(|privilege| matches!(privilege, Privilege::Write(_)))
    }

    /// Whether the statement contained a password.
    pub fn has_password(&self) -> bool {
        matches!(self, Self::Create { password: Some(_), .. } | Self::SetPassword { .. })
    }
}

impl Privilege {
    /// Whether revoking this privilege also revokes `other`.
    fn takes(&self, other: &Self) -> bool {
        match (self, other) {
            // `WRITE` includes reading, so it cannot outlast that.
            (Self::Select(Tables::All), Self::Select(_) | Self::Write(_)) => true,
            (Self::Select(Tables::Named(mine)), Self::Select(Tables::Column(theirs, _)) | Self::Write(theirs)) => {
                mine == theirs
            }
            (Self::Config(mine), Self::Config(theirs)) | (Self::Push(mine), Self::Push(theirs)) => {
                mine.includes(theirs)
            }
            _ => self == other,
        }
    }
}

impl State {
    fn account(&self, name: &UserName, kind: Kind) -> Option<&Account> {
        self.accounts.get(name).map(|account| account.value()).filter(|account| account.kind == kind)
    }

    /// Looks up an account to modify. Fails if it is unknown or built in.
    fn known(&self, name: &UserName) -> Result<&Account, String> {
        check_name(name)?;
        let known = self.accounts.get(name).map(|account| account.value());
        known.ok_or_else(|| {
            format!("unknown user or role {name}; {WHICH_SERVER} run CREATE USER {name} or CREATE ROLE {name}")
        })
    }
}

impl Transition<'_> {
    /// Applies an account change atomically, and returns whether it had any effect.
    pub(crate) fn change_accounts(&mut self, change: AccountChange) -> Result<bool, String> {
        // Validate all accounts before storing any.
        let changed = match change {
            AccountChange::Create { names, kind, if_not_exists, password } => {
                self.created(names, kind, if_not_exists, password)?
            }
            AccountChange::Drop { names, kind, if_exists } => return self.drop_accounts(&names, kind, if_exists),
            AccountChange::SetPassword { name, password } => {
                let account = self.state.known(&name)?;
                if account.kind == Kind::Role {
                    return Err(format!("{name} is a role; roles cannot log in or have a password"));
                }
                vec![(name, Account { password: Some(password), since: self.state.revision, ..account.clone() })]
            }
            AccountChange::Grant { granted, to } => self.granted(&granted, to)?,
            AccountChange::Revoke { granted, from } => self.revoked(&granted, from)?,
        };
        let any = !changed.is_empty();
        changed.into_iter().for_each(|(name, account)| self.put_account(name, Some(account)));
        Ok(any)
    }

    fn created(
        &self,
        names: Vec<UserName>,
        kind: Kind,
        if_not_exists: bool,
        password: Option<Verifier>,
    ) -> Result<Vec<(UserName, Account)>, String> {
        let names: BTreeSet<UserName> = names.into_iter().collect();
        if self.state.accounts.len() + names.len() > ACCOUNTS_MAX {
            return Err(format!("the limit of {ACCOUNTS_MAX} users and roles would be exceeded; drop unused accounts"));
        }
        let mut created = Vec::new();
        for name in names {
            check_name(&name)?;
            match self.state.accounts.get(&name) {
                Some(_) if if_not_exists => {}
                Some(other) => {
                    let remedy = "choose another name, add IF NOT EXISTS, or change a password with ALTER USER";
                    return Err(format!("{} {name} already exists; {remedy}", other.kind.as_str()));
                }
                None => {
                    let (privileges, roles, since) = (BTreeSet::new(), BTreeSet::new(), self.state.revision);
                    created.push((name, Account { kind, privileges, roles, password: password.clone(), since }));
                }
            }
        }
        // The creator receives a new role, because only its holders may grant it.
        if kind == Kind::Role
            && let Some((user, account)) = self.by.as_ref().and_then(|user| self.state.accounts.get_key_value(user))
        {
            let mut account = account.value().clone();
            account.roles.extend(created.iter().map(|(name, _)| name.clone()));
            if account.roles.len() > GRANTS_MAX {
                return Err(format!("{user} would have more than {GRANTS_MAX} roles; drop unused roles"));
            }
            created.push((user.clone(), account));
        }
        Ok(created)
    }

    fn drop_accounts(&mut self, names: &[UserName], kind: Kind, if_exists: bool) -> Result<bool, String> {
        for name in names {
            check_name(name)?;
            if !if_exists && self.state.account(name, kind).is_none() {
                let kind = kind.as_str();
                return Err(format!("unknown {kind} {name}; see information_schema.accounts"));
            }
        }
        let names: Vec<&UserName> = names.iter().filter(|name| self.state.account(name, kind).is_some()).collect();
        if kind == Kind::User {
            self.revoke_dropped_users(&names)?;
            names.iter().for_each(|name| self.disown_rules(name.as_str()));
            names.iter().for_each(|name| self.disown_rollouts(name.as_str()));
        }
        for name in &names {
            self.put_account((*name).clone(), None);
        }
        let has_one = |account: &Account| names.iter().any(|name| account.roles.contains(*name));
        let holders: Vec<(UserName, Account)> = self
            .state
            .accounts
            .iter()
            .filter(|(_, account)| has_one(account))
            .map(|(holder, account)| (holder.clone(), account.value().clone()))
            .collect();
        for (holder, mut account) in holders {
            account.roles.retain(|role| !names.contains(&role));
            self.put_account(holder, Some(account));
        }
        Ok(!names.is_empty())
    }

    fn granted(&self, granted: &Granted, to: Vec<UserName>) -> Result<Vec<(UserName, Account)>, String> {
        for role in &granted.roles {
            let is_role = BUILT_IN.iter().any(|known| known.name == role.as_str());
            if !is_role && self.state.account(role, Kind::Role).is_none() {
                return Err(format!(
                    "unknown role {role}; {WHICH_SERVER} run CREATE ROLE {role}, or see SHOW PRIVILEGES for \
                     privilege names; the built-in roles are {}",
                    BUILT_IN.iter().map(|role| role.name).collect::<Vec<_>>().join(", "),
                ));
            }
        }
        let to: BTreeSet<UserName> = to.into_iter().collect();
        self.check_grant_limits(granted, &to)?;
        let roles = self.state.all_roles(granted.roles.iter());
        let mut changed = Vec::new();
        for name in &to {
            let before = self.state.known(name)?;
            if roles.contains(name) {
                return Err(format!("{name} would become a member of itself; role grants cannot be circular"));
            }
            let mut account = before.clone();
            account.privileges.extend(granted.privileges.iter().cloned());
            account.roles.extend(granted.roles.iter().cloned());
            if account.privileges.len() + account.roles.len() > GRANTS_MAX {
                return Err(format!("{name} would have more than {GRANTS_MAX} grants; move some of them into a role"));
            }
            if account != *before {
                changed.push((name.clone(), account));
            }
        }
        Ok(changed)
    }

    /// Checks the cluster-wide grant limits, conservatively counting every requested grant as new.
    fn check_grant_limits(&self, granted: &Granted, to: &BTreeSet<UserName>) -> Result<(), String> {
        let new = granted.privileges.len() + granted.roles.len();
        let (mut all, mut of_roles) = (0, 0);
        for (name, account) in &self.state.accounts {
            let grants = account.privileges.len() + account.roles.len() + if to.contains(name) { new } else { 0 };
            all += grants;
            of_roles += if account.kind == Kind::Role { grants } else { 0 };
        }
        match (all > ALL_GRANTS_MAX, of_roles > ROLE_GRANTS_MAX) {
            (true, _) => Err(format!(
                "the cluster would have more than {ALL_GRANTS_MAX} grants; move shared privileges into roles"
            )),
            (_, true) => Err(format!(
                "roles would have more than {ROLE_GRANTS_MAX} grants in total; use broader grants (ON TYPE or ON *)"
            )),
            _ => Ok(()),
        }
    }

    fn revoked(&self, granted: &Granted, from: Vec<UserName>) -> Result<Vec<(UserName, Account)>, String> {
        let mut changed = Vec::new();
        for name in from {
            let before = self.state.known(&name)?;
            let mut account = before.clone();
            account.privileges.retain(|own| !granted.privileges.iter().any(|taken| taken.takes(own)));
            account.roles.retain(|role| !granted.roles.contains(role));
            if account == *before {
                return Err(format!(
                    "none of these privileges or roles is granted directly to {name}; see SHOW GRANTS FOR {name}"
                ));
            }
            changed.push((name, account));
        }
        Ok(changed)
    }

    fn put_account(&mut self, name: UserName, account: Option<Account>) {
        self.state.accounts.put(name, account);
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{NodeKey, Principal, TableName, Who};

    use super::*;
    use crate::access::{ActiveRoles, Scope, TableVisibility};
    use crate::change::{CatalogChange, Changed};
    use crate::{Command, Outcome};

    fn name(text: &str) -> UserName {
        text.parse().unwrap()
    }

    /// Applies a change as user `by` through the log encoding, and checks that the state survives a restore.
    fn ask(state: &mut State, by: &str, change: AccountChange) -> Result<Changed, String> {
        let revision = state.revision + 1;
        let change =
            Command::Change { at_us: 0, change_key: format!("k{revision}"), change: CatalogChange::Account(change) };
        let command = match by {
            "" => change,
            by => Command::By { user: name(by), roles: ActiveRoles::All, command: Box::new(change) },
        };
        let bytes = command.encode().unwrap();
        assert_eq!(Command::decode(&bytes).unwrap(), command);
        let outcome = state.apply_entry(revision, &bytes).unwrap().outcome;
        let restored = state.restored();
        assert_eq!(*restored.accounts, *state.accounts);
        match outcome {
            Outcome::Changed(changed) => changed,
            Outcome::Denied(why) => Err(why),
            other => panic!("{other:?}"),
        }
    }

    fn create(kind: Kind, names: &[&str]) -> AccountChange {
        let names = names.iter().map(|text| name(text)).collect();
        AccountChange::Create { names, kind, if_not_exists: false, password: None }
    }

    fn grant(privileges: &[Privilege], roles: &[&str], to: &str) -> AccountChange {
        let roles = roles.iter().map(|text| name(text)).collect();
        AccountChange::Grant {
            granted: Granted { privileges: privileges.iter().cloned().collect(), roles },
            to: vec![name(to)],
        }
    }

    fn seen(state: &State, user: &str, table: &str) -> TableVisibility {
        let who = Principal::Known(Who::User(name(user)));
        state.rights(&who, &ActiveRoles::All).map_or(TableVisibility::Nothing, |rights| rights.seen(table))
    }

    #[test]
    fn grants_and_roles_determine_table_visibility() {
        let mut state = State::default();
        let slow = Privilege::Select(Tables::Named(TableName::of_record("slow_query").unwrap()));
        ask(&mut state, "root", create(Kind::User, &["ann", "bob"])).unwrap();
        ask(&mut state, "root", create(Kind::Role, &["r"])).unwrap();
        ask(&mut state, "root", grant(std::slice::from_ref(&slow), &[], "r")).unwrap();
        ask(&mut state, "root", grant(&[], &["r"], "ann")).unwrap();
        ask(&mut state, "root", grant(&[], &["reader"], "bob")).unwrap();
        for (user, table, expected) in [
            ("ann", "slow_query", TableVisibility::All),
            ("ann", "node_info", TableVisibility::Nothing),
            ("bob", "node_info", TableVisibility::All),
            ("bob", "slow_query", TableVisibility::Nothing),
            ("bob", "config", TableVisibility::Nothing),
            ("bob", "audit_log", TableVisibility::Nothing),
            ("root", "audit_log", TableVisibility::All),
            ("nobody", "node_info", TableVisibility::Nothing),
        ] {
            assert_eq!(seen(&state, user, table), expected, "{user} {table}");
        }
        let tikv = Privilege::Config(Scope::Type("tikv".parse().unwrap()));
        ask(&mut state, "root", grant(&[tikv], &[], "bob")).unwrap();
        assert_eq!(seen(&state, "bob", "config"), TableVisibility::Configured);
        let rights = state.rights_of(&name("bob"), &ActiveRoles::All).unwrap();
        let configures = |node_type: &str| rights.configures(&NodeKey::parse(node_type, "1").unwrap());
        assert!(configures("tikv") && !configures("tidb"));
        let drop = AccountChange::Drop { names: vec![name("r")], kind: Kind::Role, if_exists: false };
        ask(&mut state, "root", drop).unwrap();
        assert_eq!(seen(&state, "ann", "slow_query"), TableVisibility::Nothing);
    }

    #[test]
    fn user_admin_cannot_escalate_privileges() {
        let mut state = State::default();
        ask(&mut state, "root", create(Kind::User, &["ann", "bob", "eve"])).unwrap();
        ask(&mut state, "root", grant(&[Privilege::UserAdmin], &["reader"], "ann")).unwrap();
        ask(&mut state, "root", grant(&[], &["admin"], "bob")).unwrap();
        let password = |name: UserName| AccountChange::SetPassword { name, password: Verifier::native("x").unwrap() };
        let dropped = |text: &str| AccountChange::Drop { names: vec![name(text)], kind: Kind::User, if_exists: false };
        for (by, change, why) in [
            ("ann", grant(&[], &["admin"], "ann"), "has privileges that ann lacks"),
            ("ann", grant(&[Privilege::Audit], &[], "ann"), "may not grant or revoke AUDIT"),
            (
                "ann",
                grant(&[Privilege::Select(Tables::Named(TableName::of_record("config").unwrap()))], &[], "ann"),
                "config",
            ),
            ("ann", password(name("bob")), "has privileges that ann lacks"),
            ("ann", dropped("bob"), "has privileges that ann lacks"),
            ("eve", password(name("ann")), "requires USER_ADMIN"),
            ("eve", create(Kind::User, &["x"]), "requires USER_ADMIN"),
            ("mallory", create(Kind::User, &["x"]), "unknown user mallory"),
        ] {
            let refused = ask(&mut state, by, change.clone()).expect_err(why);
            assert!(refused.contains(why), "{change:?}: {refused}");
        }
        for (by, change) in [
            ("ann", grant(&[], &["reader"], "eve")),
            ("ann", create(Kind::User, &["x"])),
            ("eve", password(name("eve"))),
            ("root", create(Kind::Role, &["dba"])),
            ("ann", create(Kind::Role, &["own"])),
            ("ann", grant(&[], &["own"], "eve")),
        ] {
            assert_eq!(ask(&mut state, by, change.clone()), Ok(Changed::Made), "{change:?}");
        }
        // `CONFIG` on some nodes does not allow granting a column of all nodes' settings.
        let of_tikv = Privilege::Config(Scope::Type("tikv".parse().unwrap()));
        ask(&mut state, "root", grant(&[of_tikv], &[], "ann")).unwrap();
        let value = Tables::Column(TableName::of_record("config").unwrap(), "value".parse().unwrap());
        let refused = ask(&mut state, "ann", grant(&[Privilege::Select(value)], &[], "eve")).unwrap_err();
        assert!(refused.contains("without holding it"), "{refused}");
        // The role has no privileges yet, but may gain some.
        let early = ask(&mut state, "ann", grant(&[], &["dba"], "eve")).unwrap_err();
        assert!(early.contains("without holding it"), "{early}");
        assert_eq!(ask(&mut state, "bob", grant(&[], &["admin"], "ann")), Ok(Changed::Made));
    }

    /// A retry after a lost reply must succeed, even if the change removed the user's own privileges.
    #[test]
    fn retry_succeeds_after_a_user_drops_their_own_account() {
        let mut state = State::default();
        ask(&mut state, "", create(Kind::User, &["ann"])).unwrap();
        ask(&mut state, "", grant(&[], &["admin"], "ann")).unwrap();
        let drop = AccountChange::Drop { names: vec![name("ann")], kind: Kind::User, if_exists: false };
        let change = Command::Change { at_us: 0, change_key: "k".into(), change: CatalogChange::Account(drop) };
        let command = Command::By { user: name("ann"), roles: ActiveRoles::All, command: Box::new(change) };
        assert_eq!(state.apply(8, command.clone()).outcome, Outcome::Changed(Ok(Changed::Made)));
        assert_eq!(state.apply(9, command).outcome, Outcome::Changed(Ok(Changed::Before)));
    }

    #[test]
    fn number_of_grants_is_limited() {
        let mut state = State::default();
        let names: Vec<String> = (0..20).map(|number| format!("r{number}")).collect();
        ask(&mut state, "", create(Kind::Role, &names.iter().map(String::as_str).collect::<Vec<_>>())).unwrap();
        let table =
            |number: usize| Privilege::Select(Tables::Named(TableName::of_record(&format!("t{number}")).unwrap()));
        let many: Vec<Privilege> = (0..600).map(table).collect();
        let refused = names.iter().find_map(|name| ask(&mut state, "", grant(&many, &[], name)).err());
        assert!(refused.is_some_and(|why| why.contains("5000 grants")));
    }

    #[test]
    fn invalid_account_changes_are_rejected_without_effect() {
        let mut state = State::default();
        ask(&mut state, "", create(Kind::Role, &["a", "b"])).unwrap();
        ask(&mut state, "", grant(&[], &["a"], "b")).unwrap();
        let revoke = |privilege: Privilege| {
            let granted = Granted { privileges: [privilege].into(), ..Granted::default() };
            AccountChange::Revoke { granted, from: vec![name("a")] }
        };
        for (change, why) in [
            (grant(&[], &["b"], "a"), "a would become a member of itself"),
            (grant(&[], &["a"], "a"), "a would become a member of itself"),
            (grant(&[], &["x"], "a"), "unknown role x; for a monitored database"),
            (grant(&[], &["reader"], "x"), "unknown user or role x"),
            (create(Kind::User, &["a"]), "role a already exists"),
            (create(Kind::User, &["new", "Root"]), "built-in superuser"),
            (create(Kind::Role, &["process"]), "a reserved word in GRANT"),
            (revoke(Privilege::Audit), "none of these privileges or roles is granted"),
            (
                AccountChange::SetPassword { name: name("a"), password: Verifier::native("x").unwrap() },
                "roles cannot log in",
            ),
        ] {
            let before = state.part();
            let refused = ask(&mut state, "", change.clone()).expect_err(why);
            assert!(refused.contains(why), "{change:?}: {refused}");
            assert_eq!(state.part(), before);
        }
        ask(&mut state, "", grant(&[Privilege::Push(Scope::Type("tikv".parse().unwrap()))], &[], "a")).unwrap();
        assert_eq!(ask(&mut state, "", revoke(Privilege::Push(Scope::All))), Ok(Changed::Made));
    }
}
