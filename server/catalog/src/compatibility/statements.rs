//! Recorded workloads for views, kill requests, the audit log, their authorization, and finalizing an upgrade.

use unum_proto::model::{FeatureLevel, NodeKey};
use unum_proto::stored::change::Kind;
use unum_proto::stored::history_change::Kind as HistoryChange;
use unum_proto::stored::rule_change::Kind as RuleChange;
use unum_proto::stored::{
    AuditEntry, CreateBaseline, CreateSample, CreateView, DropViews, KillState, KillStep, KillTarget, RecordEvent,
    RuleStatus, TableReference, View, ViewColumn,
};

use super::access::{by, create, grant, names, select};
use super::pushes::one;
use super::recorder::{Recorder, Workload, table};
use super::{config, history, rules};
use crate::access::{self, AccountChange, ActiveRoles, Privilege};
use crate::change::CatalogChange;
use crate::{Command, State};

pub(super) const WORKLOADS: &[Workload] = &[views, kills, audit_log, events, authorization, upgrade];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[too_many_views, too_many_kills, audit_retention];

fn view(name: &str, reads: &str) -> CreateView {
    let view = View {
        dialect: 0,
        definition: format!("SELECT v FROM {reads}"),
        default_schema: "unum".into(),
        columns: vec![ViewColumn { name: "w".into(), source: "v".into(), sql_type: "BIGINT".into() }],
        reads: vec![TableReference { schema: "unum".into(), table: reads.into(), columns: vec!["v".into()] }],
        definer: "dba".into(),
    };
    CreateView { name: name.into(), view: Some(view), or_replace: true }
}

fn kill() -> Kind {
    let (node, user, host) = ("db/a".into(), "app".into(), "host".into());
    Kind::Kill(KillTarget { node, query_only: true, session_id: 75, user, host, collected_at_us: 5 })
}

fn audited(statement: &str, is_intent: bool, command: Command) -> Command {
    let entry =
        AuditEntry { replica: 1, user: "dba".into(), host: "host".into(), statement: statement.into(), is_intent };
    Command::Audited { entry, command: Box::new(command) }
}

fn views(log: &mut Recorder) {
    log.push("a", one("t", 1));
    for depth in 1..=9 {
        log.statement(Kind::CreateView(view(&format!("v{depth}"), &format!("v{}", depth - 1))));
    }
    for (name, reads) in [("v0", "t"), ("v1", "v3"), ("w", "w"), ("t", "nodes"), ("not a name", "t"), ("v1", "t")] {
        log.statement(Kind::CreateView(view(name, reads)));
    }
    log.statement(Kind::CreateView(CreateView { or_replace: false, ..view("v1", "t") }));
    log.statement(Kind::CreateView(CreateView { view: None, ..view("empty", "t") }));
    for (definition, definer) in [(16_384, 0), (16_385, 0), (0, 65_532), (0, 65_533)] {
        let large = View { definition: "d".repeat(definition), definer: "d".repeat(definer), ..View::default() };
        log.statement(Kind::CreateView(CreateView { view: Some(large), ..view("large", "t") }));
    }
    log.push("a", one("v1", 1));
    for if_exists in [false, true] {
        log.statement(Kind::DropViews(DropViews { names: vec!["v2".into(), "missing".into()], if_exists }));
    }
}

/// Applies every state transition of a kill request, from both the claim's holder and a competitor, on time and late.
fn kills(log: &mut Recorder) {
    use KillState::{Claimed, Expired, Failed, Killed, NoSession, Pending, Unknown};
    let step = |log: &mut Recorder, id, node: &str, state: KillState, token| {
        let step = KillStep { id, node: node.into(), state: state.into(), token, message: format!("{state:?}") };
        log.apply(Command::StepKill { at_us: 0, step });
    };
    for first in [Claimed, Expired, Killed] {
        for second in [Pending, Claimed, Killed, NoSession, Failed, Unknown, Expired] {
            log.statement(kill());
            let id = log.state.revision;
            for (state, token) in [(first, 1), (second, 2), (second, 1), (second, 1)] {
                step(log, id, "db/a", state, token);
            }
        }
    }
    for seconds in [3, 4] {
        log.statement(kill());
        let id = log.state.revision;
        (0..seconds).for_each(|_| step(log, id, "db/b", Claimed, 1));
        step(log, id, "db/a", Claimed, 1);
    }
}

fn audit_log(log: &mut Recorder) {
    let role = audited("CREATE ROLE", false, log.keyed(create(access::Kind::Role, "r")));
    (0..2).for_each(|_| log.apply(role.clone()));
    log.apply(audited("refused", false, log.keyed(create(access::Kind::Role, "r"))));
    log.apply(audited("denied", false, by("unknown", log.stored(kill()))));
    log.apply(audited("KILL", true, by("root", log.stored(kill()))));
    config::publish(log, "a", &[["k", "1", "text"]]);
    log.apply(audited("SET CONFIG", false, config::proposal(log, config::wish(log, &["a"], "k", "2", None))));
    // Audit entries are kept after their replica's node is removed.
    let replica = NodeKey::of_replica(1.into());
    let mut push = log.next_push("a", vec![one("t", 1)]);
    push.node.key = replica.clone();
    log.send(push);
    log.apply(audited("remove", false, Command::RemoveNode { at_us: 0, node: replica }));
    log.change(CatalogChange::DropTable { table: "audit_log".parse().unwrap(), if_exists: false });
}

fn events(log: &mut Recorder) {
    let event = |kind: &str, bytes: usize, target: &str| {
        Kind::RecordEvent(RecordEvent {
            node_type: String::new(),
            replica: 1,
            kind: kind.into(),
            message: "m".repeat(bytes),
            target: target.into(),
        })
    };
    log.statement(event("no_replica", 1, ""));
    let mut push = log.next_push("a", vec![one("t", 1)]);
    log.send(push.clone());
    push.node.key = NodeKey::of_replica(1.into());
    log.send(push);
    for (kind, bytes, target) in [("k", 1_024, "db/a"), ("k", 1_025, ""), ("K", 1, ""), ("k", 1, "db/unknown")] {
        log.apply(audited("RECORD EVENT", false, by("root", log.stored(event(kind, bytes, target)))));
    }
    (0..1_000).for_each(|_| log.statement(event("k", 1, "")));
}

/// Every statement of level 2 by users with different privileges.
fn authorization(log: &mut Recorder) {
    log.change(create(access::Kind::User, "plain is_reader is_operator is_admin of_nodes of_connections of_table"));
    for role in ["reader", "operator", "admin"] {
        log.change(grant(&[], role, &format!("is_{role}")));
    }
    log.change(grant(&[Privilege::NodeAdmin], "", "of_nodes"));
    log.change(grant(&[Privilege::ConnectionAdmin], "", "of_connections"));
    log.change(grant(&[Privilege::NodeAdmin, select("t")], "", "of_table"));
    log.statement(rules::creation(rules::rule("r"), false));
    (0..2).for_each(|_| rules::evaluate(log, rules::result(log, "r", RuleStatus::Ok, 0..9)));
    let users = "unknown plain is_reader is_operator is_admin of_nodes of_connections of_table root";
    for (finding, user) in (1..).zip(users.split(' ')) {
        let baseline = CreateBaseline { name: user.into(), first_sample: 1, last_sample: 2 };
        for change in [
            Kind::CreateView(view(user, "t")),
            Kind::DropViews(DropViews { names: vec![user.into()], if_exists: true }),
            kill(),
            history::statement(HistoryChange::CreateSample(CreateSample {})),
            history::statement(HistoryChange::CreateBaseline(baseline)),
            rules::creation(rules::rule(user), false),
            rules::statement(RuleChange::Acknowledge(finding)),
        ] {
            log.apply(by(user, log.stored(change)));
        }
    }
    for roles in ["", "admin"] {
        let (roles, command) = (ActiveRoles::Only(names(roles)), Box::new(log.stored(kill())));
        log.apply(Command::By { user: "is_admin".parse().unwrap(), roles, command });
    }
    let drop = AccountChange::Drop { names: names("of_table"), kind: access::Kind::User, if_exists: false };
    log.change(CatalogChange::Account(drop));
}

/// Writes catalog records at feature level 1, finalizes the upgrade, and then overwrites them.
fn upgrade(log: &mut Recorder) {
    log.state = State::default();
    log.push("a", one("t", 1));
    for _ in 0..2 {
        log.push("b", one("t", "n/a"));
        log.push("c", table("t", &["status"], vec![vec!["ok".into()]]));
        log.statement(kill());
        log.finalize();
        log.push("b", one("t", 2));
    }
    log.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::V2 });
}

fn too_many_views(log: &mut Recorder) {
    for number in 0..=1000 {
        log.statement(Kind::CreateView(CreateView { view: Some(View::default()), ..view(&format!("v{number}"), "") }));
    }
}

fn too_many_kills(log: &mut Recorder) {
    (0..=256).for_each(|_| log.statement(kill()));
}

/// Writes enough audit entries to exceed the retention limit of 16 MiB per replica.
fn audit_retention(log: &mut Recorder) {
    let statement = "s".repeat(60_000);
    (0..290).for_each(|_| log.apply(audited(&statement, false, log.stored(kill()))));
}
