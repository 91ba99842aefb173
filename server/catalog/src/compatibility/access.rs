//! Recorded workloads for accounts, authorization and enrollment tokens.

use unum_proto::model::{TableName, UserName};
use unum_proto::pki::enrollment::EnrollmentScope;

use super::config::{proposal, publish, wish};
use super::recorder::{Recorder, Workload, node};
use crate::Command;
use crate::access::password::Verifier;
use crate::access::{AccountChange, ActiveRoles, EnrolmentGrant, Granted, Kind, Privilege, Scope, Tables, TokenHash};
use crate::change::{CatalogChange, Nodes};
use crate::settings::{ConfigIntent, ConfigStep};

pub(super) const WORKLOADS: &[Workload] = &[accounts, authorization, account_limits, tokens];

/// Names that are separated by spaces.
pub(super) fn names<T: FromIterator<UserName>>(list: &str) -> T {
    list.split_whitespace().map(|name| name.parse().unwrap()).collect()
}

pub(super) fn create(kind: Kind, list: &str) -> CatalogChange {
    CatalogChange::Account(AccountChange::Create { names: names(list), kind, if_not_exists: false, password: None })
}

pub(super) fn grant(privileges: &[Privilege], roles: &str, to: &str) -> CatalogChange {
    let granted = Granted { privileges: privileges.iter().cloned().collect(), roles: names(roles) };
    CatalogChange::Account(AccountChange::Grant { granted, to: names(to) })
}

fn set_password(name: &str) -> CatalogChange {
    let password = Verifier::native("password").unwrap();
    CatalogChange::Account(AccountChange::SetPassword { name: name.parse().unwrap(), password })
}

pub(super) fn select(table: &str) -> Privilege {
    Privilege::Select(Tables::Named(TableName::of_record(table).unwrap()))
}

fn token(number: u16) -> TokenHash {
    TokenHash(std::array::from_fn(|at| number.to_le_bytes().get(at).copied().unwrap_or(0)))
}

fn create_token(number: u16, whom: EnrollmentScope, uses: u32, until_us: i64, by: &str) -> CatalogChange {
    let grant = EnrolmentGrant { whom, uses, until_us, by: by.parse().ok(), used: Default::default() };
    CatalogChange::CreateToken { hash: token(number), grant }
}

pub(super) fn by(user: &str, command: Command) -> Command {
    Command::By { user: user.parse().unwrap(), roles: ActiveRoles::All, command: Box::new(command) }
}

fn accounts(log: &mut Recorder) {
    for name in ["u v", "u", "root", "Admin", "public", "backup", "history"] {
        log.change(create(Kind::User, name));
    }
    let password = Verifier::sha2("password", "0123456789abcdef").ok();
    log.change(CatalogChange::Account(AccountChange::Create {
        names: names("u w"),
        kind: Kind::User,
        if_not_exists: true,
        password,
    }));
    log.change(create(Kind::Role, "r s"));
    ["u", "r", "x"].into_iter().for_each(|name| log.change(set_password(name)));
    for (roles, to) in [("r", "s u"), ("r", "u"), ("s", "r"), ("x", "u"), ("r", "x")] {
        log.change(grant(&[], roles, to));
    }
    let column = Privilege::Select(Tables::Column("t".parse().unwrap(), "v".parse().unwrap()));
    let narrow = [
        column,
        select("u"),
        Privilege::Push(Scope::Node(node("a"))),
        Privilege::Config(Scope::Type(node("a").node_type)),
    ];
    log.change(grant(&narrow, "", "u"));
    for privilege in [select("t")].into_iter().chain(Privilege::all()) {
        let granted = Granted { privileges: [privilege].into(), roles: names("") };
        log.change(CatalogChange::Account(AccountChange::Revoke { granted, from: names("u") }));
    }
    for (name, kind, if_exists) in [("r", Kind::User, false), ("r", Kind::Role, false), ("u x", Kind::User, true)] {
        log.change(CatalogChange::Account(AccountChange::Drop { names: names(name), kind, if_exists }));
    }
}

/// Every kind of statement by a holder of each built-in role.
fn authorization(log: &mut Recorder) {
    let tables = "t audit_log processlist slow_query statements_summary statements_summary_history transactions lock_waits tidb_trx deadlocks config config_changes config_change_nodes config_history config_drift nodes replication";
    publish(log, "a", &[["k", "1", "text"]]);
    log.change(create(Kind::Role, "foreign"));
    log.change(create(Kind::User, "plain is_reader is_operator is_configurer is_admin"));
    for role in ["reader", "operator", "configurer", "admin"] {
        log.change(grant(&[Privilege::UserAdmin], role, &format!("is_{role}")));
    }
    for user in ["unknown", "plain", "is_reader", "is_operator", "is_configurer", "is_admin", "root"] {
        let own = format!("of_{user}");
        let mut changes = vec![
            create(Kind::Role, &own),
            set_password(user),
            set_password("is_admin"),
            grant(&[], "foreign", &own),
            create_token(1, EnrollmentScope::Nodes, 1, i64::MAX, user),
            create_token(2, EnrollmentScope::Replica(4.into()), 1, i64::MAX, user),
            CatalogChange::RevokeTokens,
            CatalogChange::ForgetSetting { nodes: Nodes::All, key: "k".into() },
        ];
        changes.extend(tables.split(' ').map(select).chain(Privilege::all()).map(|one| grant(&[one], "", &own)));
        changes.extend(
            ["replica/1", "node/db/a", "user/is_admin"]
                .map(|who| CatalogChange::RevokeCertificates { of: who.parse().unwrap() }),
        );
        changes.into_iter().for_each(|change| log.apply(by(user, log.keyed(change))));
        let set = proposal(log, wish(log, &["a"], "k", "2", None));
        log.apply(by(user, set.clone()));
        let change = log.state.revision.into();
        log.apply(by("unknown", set));
        log.apply(by(user, proposal(log, ConfigIntent::Rollback { of: change })));
        log.apply(by(user, Command::StepConfig { at_us: 0, change, step: ConfigStep::Cancel }));
        log.apply(by(user, Command::Release { at_us: 0, node: node("a"), epoch: 1 }));
        for roles in [ActiveRoles::All, ActiveRoles::Only(names("operator"))] {
            let command = Box::new(Command::RemoveNode { at_us: 0, node: node("x") });
            log.apply(Command::By { user: user.parse().unwrap(), roles, command });
        }
    }
}

fn account_limits(log: &mut Recorder) {
    let list = |prefix: &str, count: usize| (0..count).map(|at| format!("{prefix}{at} ")).collect::<String>();
    let privileges: Vec<_> = list("t", 1001).split_whitespace().map(select).collect();
    log.change(create(Kind::User, &list("u", 101)));
    log.change(create(Kind::Role, &list("r", 6)));
    for (count, to) in [(1001, list("u", 1)), (1000, list("u", 101)), (1000, list("r", 6)), (1000, list("r", 5))] {
        log.change(grant(&privileges[..count], "", &to));
    }
    log.change(grant(&[], "admin", "u0"));
    log.apply(by("u0", log.keyed(create(Kind::Role, &list("s", 1000)))));
    log.change(create(Kind::User, &list("v", 10_000 - 107)));
    log.change(create(Kind::User, "one_more"));
}

fn tokens(log: &mut Recorder) {
    let grants = [
        (EnrollmentScope::Nodes, 0, i64::MAX, ""),
        (EnrollmentScope::Nodes, 1001, i64::MAX, ""),
        (EnrollmentScope::Nodes, 1, 0, ""),
        (EnrollmentScope::Nodes, 1, i64::MAX, "dropped"),
        (EnrollmentScope::OfType(node("a").node_type), 1, i64::MAX, "root"),
        (EnrollmentScope::Node(node("a")), 1000, i64::MAX, ""),
        (EnrollmentScope::Replica(4.into()), 1, i64::MAX, ""),
    ];
    for (number, (whom, uses, until_us, by)) in (0..).zip(grants) {
        log.change(create_token(number, whom, uses, until_us, by));
        for (id, key) in [("a", 1), ("a", 1), ("b", 2)] {
            log.change(CatalogChange::UseToken { hash: token(number), node: node(id), by: token(key) });
        }
        log.change(CatalogChange::UseTokenOfReplica { hash: token(number), replica: 4.into(), by: token(3) });
    }
    log.change(CatalogChange::RevokeTokens);
    (0..=1000).for_each(|number| log.change(create_token(number, EnrollmentScope::Nodes, 1, i64::MAX, "root")));
}
