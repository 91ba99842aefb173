//! Tests of configuration changes on a few nodes.
//!
//! A rejected change has no effect, an accepted one is applied once, and a state restored from its records behaves like
//! the original.

mod inheritance;

use unum_proto::model::{
    CONFIG_COLUMNS, CONFIG_TABLE, ChangeId, ConfigOutcome, ConfigReport, ConfigValue, DataType, FeatureLevel, MASK,
    NodeDescription, NodeKey, Push, Row, TableSchema, TableSnapshot, Value,
};
use unum_proto::pki::sealed_secret::OpeningKey;

use unum_proto::stored::{self, ReportDetails};

use super::*;
use crate::change::{CatalogChange, Changed};
use crate::{Command, Outcome, StampedPush, State};

fn node(id: u8) -> NodeKey {
    NodeKey::parse("tikv", &format!("tikv_{id}")).unwrap()
}

fn row(key: &str, value: &str, data_type: &str) -> Row {
    let text = |text: &str| Value::from(text);
    vec![text(key), text(value), text(data_type), Value::Null, true.into(), (value == "******").into(), text("")]
}

#[derive(Default)]
struct Cluster {
    state: State,
    sequence: u64,
}

impl Cluster {
    /// Three nodes with a level and a pool size.
    fn new() -> Self {
        let mut cluster = Self::default();
        (1..=3).for_each(|id| cluster.push(id, "warn", "4"));
        cluster
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let before = self.state.clone();
        let outcome = self.state.apply(before.revision + 1, command.clone()).outcome;
        // Replaying on a restored state must give the same result: no state may live outside the records.
        let restored = before.restored();
        assert_eq!(restored.part(), before.part());
        let mut replayed = restored;
        assert_eq!(replayed.apply(before.revision + 1, command).outcome, outcome);
        assert_eq!(replayed.part(), self.state.part());
        outcome
    }

    fn push(&mut self, id: u8, level: &str, pool: &str) {
        self.sequence += 1;
        let rows = vec![
            row("log.level", level, "enum(debug,info,warn)"),
            row("pool.size", pool, "integer"),
            row("db.password", MASK, "text"),
        ];
        let schema = TableSchema::of(CONFIG_TABLE, CONFIG_COLUMNS).unwrap();
        let table = TableSnapshot::new(schema.into(), rows, 0);
        let push = Push::new(NodeDescription::new(node(id)), 1, self.sequence, vec![table]).unwrap();
        self.apply(Command::Pushes { received_at_us: 7, pushes: vec![StampedPush::new(push)] });
    }

    fn propose(&mut self, change_key: &str, wish: ConfigIntent) -> Result<ConfigDone, ConfigRefusal> {
        let text = |text: &str| text.to_owned();
        let proposal = ConfigProposal {
            change_key: text(change_key),
            who: text("dba"),
            host: text("here"),
            statement: text("SET CONFIG"),
            wish,
        };
        match self.apply(Command::ProposeConfig { at_us: 9, proposal }) {
            Outcome::Config(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn wish(&self, key: &str, value: &str, ids: &[u8]) -> ConfigIntent {
        let nodes = ids.iter().copied().map(node).collect();
        let assignments = vec![Assignment { key: key.into(), value: value.into(), nodes }];
        ConfigIntent::Set {
            assignments,
            seen: self.state.config.version,
            canaries: None,
            if_revision: None,
            enforce: false,
        }
    }

    fn set(&mut self, key: &str, value: &str, ids: &[u8]) -> Result<ChangeId, ConfigRefusal> {
        let wish = self.wish(key, value, ids);
        let change_key = format!("key {}", self.state.revision);
        self.propose(&change_key, wish).map(|done| done.change)
    }

    fn step(&mut self, change: ChangeId, step: ConfigStep) -> Result<ConfigDone, ConfigRefusal> {
        match self.apply(Command::StepConfig { at_us: 9, change, step }) {
            Outcome::Config(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn report(&mut self, id: u8, change: ChangeId, key: &str, outcome: ConfigOutcome, attempt: u32) -> u32 {
        let reports = vec![ConfigReport::new(change, key.into(), outcome, attempt)];
        match self.apply(Command::ReportConfig { at_us: 9, node: node(id), reports }) {
            Outcome::ConfigReported { new } => new,
            other => panic!("{other:?}"),
        }
    }

    fn states(&self, change: ChangeId) -> Vec<&'static str> {
        self.state.config.targets[&change].values().map(|target| target.state.as_str()).collect()
    }

    fn wanted(&self, id: u8) -> Vec<(String, String)> {
        self.state.config.to_be_set(&node(id), false).into_iter().map(|value| (value.key, value.value.into())).collect()
    }
}

fn refusal(outcome: Result<impl std::fmt::Debug, ConfigRefusal>) -> String {
    match outcome {
        Err(ConfigRefusal::Refused(why)) => why,
        other => panic!("expected a refusal, got {other:?}"),
    }
}

fn pair(key: &str, value: &str) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

#[test]
fn change_reaches_its_nodes_and_records_their_outcomes() {
    let mut cluster = Cluster::new();
    let change = cluster.set("log.level", "info", &[1, 2]).unwrap();
    assert_eq!((cluster.wanted(1), cluster.wanted(3)), (vec![pair("log.level", "info")], vec![]));
    assert_eq!(cluster.report(1, change, "log.level", ConfigOutcome::Applied, 1), 1);
    assert_eq!(cluster.report(1, change, "log.level", ConfigOutcome::Failed("late".into()), 1), 0, "a duplicate");
    assert_eq!(cluster.report(2, change, "log.level", ConfigOutcome::Failed("no".into()), 1), 1);
    assert_eq!(cluster.states(change), ["applied", "failed"]);
    assert_eq!(cluster.wanted(2), vec![], "a failed setting is retried only after a restart");
    assert_eq!(cluster.state.config.to_be_set(&node(2), true).len(), 1);
    assert_eq!(cluster.report(2, change, "log.level", ConfigOutcome::Applied, 2), 1);
    cluster.push(1, "info", "4");
    let (from, span) = cluster.state.config.last_span(&node(1), "log.level").unwrap();
    assert_eq!((from, span.value.as_deref(), span.ended_by), (1, Some("warn"), Some(change)));
}

#[test]
fn rejected_change_leaves_the_state_unchanged() {
    let mut cluster = Cluster::new();
    let open = cluster.set("pool.size", "8", &[1]).unwrap();
    let revision = cluster.state.revision;
    cluster.push(2, "warn", "5");
    let hash = cluster.state.part();
    for (key, value, ids, part) in [
        (
            "log.level",
            "loud",
            vec![1, 2],
            "\"loud\" is not a valid enum(debug,info,warn) value for log.level of node tikv/tikv_1",
        ),
        ("pool.size", "many", vec![3], "use an integer"),
        ("pool.size", "9", vec![1, 2], "is in progress and also sets pool.size of node tikv/tikv_1"),
        ("pool.size", "9", vec![], "no node matches"),
    ] {
        let why = refusal(cluster.set(key, value, &ids));
        assert!(why.contains(part), "{why}");
    }
    let stale = |wish| match wish {
        ConfigIntent::Set { assignments, seen, .. } => {
            ConfigIntent::Set { assignments, seen, canaries: None, if_revision: Some(revision), enforce: false }
        }
        other => other,
    };
    let wish = stale(cluster.wish("pool.size", "9", &[2]));
    assert!(refusal(cluster.propose("cas", wish)).contains("was changed at revision"));
    let ConfigIntent::Set { assignments, .. } = cluster.wish("pool.size", "9", &[2]) else { unreachable!() };
    let moved = ConfigIntent::Set { assignments, seen: 1, canaries: None, if_revision: None, enforce: false };
    assert_eq!(cluster.propose("moved", moved), Err(ConfigRefusal::Moved));
    assert!(refusal(cluster.step(999.into(), ConfigStep::Cancel)).contains("unknown change 999"));
    assert_eq!(cluster.state.part(), hash);
    assert_eq!(cluster.states(open), ["pending"]);
}

#[test]
fn retries_are_deduplicated_and_the_if_revision_clause_detects_conflicts() {
    let mut cluster = Cluster::new();
    let wish = cluster.wish("log.level", "info", &[1]);
    let first = cluster.propose("k", wish.clone()).unwrap();
    assert_eq!(cluster.propose("k", wish).unwrap(), ConfigDone { duplicate: true, ..first });
    cluster.report(1, first.change, "log.level", ConfigOutcome::Applied, 1);
    let base = cluster.state.revision;
    let set = |cluster: &Cluster, value: &str| match cluster.wish("log.level", value, &[2]) {
        ConfigIntent::Set { assignments, seen, .. } => {
            ConfigIntent::Set { assignments, seen, canaries: None, if_revision: Some(base), enforce: false }
        }
        other => other,
    };
    let (a, b) = (set(&cluster, "info"), set(&cluster, "debug"));
    let winner = cluster.propose("a", a).unwrap().change;
    cluster.report(2, winner, "log.level", ConfigOutcome::Applied, 1);
    assert!(refusal(cluster.propose("b", b)).contains("was changed at revision"));
}

#[test]
fn nodes_after_the_canaries_wait_until_resumed_or_cancelled() {
    for resume in [true, false] {
        let mut cluster = Cluster::new();
        let ConfigIntent::Set { assignments, seen, .. } = cluster.wish("log.level", "info", &[1, 2, 3]) else {
            unreachable!()
        };
        let wish = ConfigIntent::Set { assignments, seen, canaries: Some(1), if_revision: None, enforce: false };
        let change = cluster.propose("c", wish).unwrap().change;
        assert_eq!(cluster.states(change), ["pending", "waiting", "waiting"]);
        assert_eq!((cluster.wanted(1).len(), cluster.wanted(2).len()), (1, 0));
        cluster.report(1, change, "log.level", ConfigOutcome::Applied, 1);
        if resume {
            cluster.step(change, ConfigStep::Resume).unwrap();
            assert!(cluster.step(change, ConfigStep::Resume).unwrap().duplicate);
            assert_eq!(cluster.states(change), ["applied", "pending", "pending"]);
            assert_eq!(cluster.wanted(3).len(), 1);
        } else {
            cluster.step(change, ConfigStep::Cancel).unwrap();
            cluster.step(change, ConfigStep::Cancel).unwrap();
            assert_eq!(cluster.states(change), ["applied", "cancelled", "cancelled"]);
            assert_eq!(cluster.wanted(3).len(), 0);
            assert!(refusal(cluster.step(change, ConfigStep::Resume)).contains("was cancelled"));
            assert!(cluster.set("log.level", "debug", &[2, 3]).is_ok(), "nothing is in progress any more");
        }
    }
}

#[test]
fn rollback_restores_old_values_and_cancels_the_change_on_unfinished_nodes() {
    let mut cluster = Cluster::new();
    let change = cluster.set("pool.size", "8", &[1, 2]).unwrap();
    cluster.report(1, change, "pool.size", ConfigOutcome::Applied, 1);
    cluster.push(1, "warn", "8");
    let back = cluster.propose("back", ConfigIntent::Rollback { of: change }).unwrap().change;
    assert_eq!(cluster.states(change), ["applied", "cancelled"]);
    assert_eq!((cluster.wanted(1), cluster.wanted(2)), (vec![pair("pool.size", "4")], vec![]));
    cluster.report(1, back, "pool.size", ConfigOutcome::Applied, 1);
    cluster.push(1, "warn", "4");
    let later = cluster.set("pool.size", "9", &[1]).unwrap();
    cluster.report(1, later, "pool.size", ConfigOutcome::Applied, 1);
    assert!(
        refusal(cluster.propose("again", ConfigIntent::Rollback { of: back })).contains("roll back that change first")
    );
}

#[test]
fn enforced_setting_is_reapplied_after_drift_and_a_restart_completes_a_pending_change() {
    let mut cluster = Cluster::new();
    let ConfigIntent::Set { assignments, seen, .. } = cluster.wish("pool.size", "8", &[1, 2]) else { unreachable!() };
    let wish = ConfigIntent::Set { assignments, seen, canaries: None, if_revision: None, enforce: true };
    let change = cluster.propose("e", wish).unwrap().change;
    cluster.report(1, change, "pool.size", ConfigOutcome::Applied, 1);
    cluster.report(2, change, "pool.size", ConfigOutcome::NeedsRestart, 1);
    cluster.push(1, "warn", "08");
    cluster.push(2, "warn", "4");
    assert_eq!(cluster.states(change), ["applied", "needs restart"], "08 is 8");
    cluster.push(2, "warn", "8");
    cluster.push(1, "warn", "3");
    assert_eq!(cluster.states(change), ["pending", "applied"]);
    assert_eq!(cluster.wanted(1), vec![pair("pool.size", "8")]);
    assert_eq!(cluster.report(1, change, "pool.size", ConfigOutcome::Applied, 2), 1);
}

#[test]
fn rejection_and_node_removal_clear_the_desired_value() {
    let mut cluster = Cluster::new();
    let change = cluster.set("log.level", "info", &[1, 2]).unwrap();
    cluster.report(1, change, "log.level", ConfigOutcome::Rejected("no".into()), 1);
    assert_eq!(cluster.state.config.desired.get(&node(1)), None);
    cluster.apply(Command::RemoveNode { at_us: 9, node: node(2) });
    assert_eq!(cluster.states(change), ["rejected", "cancelled"]);
    assert!(cluster.state.config.open.is_empty() && cluster.state.config.desired.is_empty());
}

#[test]
fn value_history_is_limited_per_key() {
    let mut cluster = Cluster::new();
    for value in 0..2 * SPANS_PER_KEY_MAX {
        cluster.push(1, "warn", &(100 + value).to_string());
    }
    let spans = &cluster.state.config.spans[&node(1)];
    assert_eq!(spans.len(), SPANS_PER_KEY_MAX);
    let values: Vec<_> = spans.values().map(|span| span.value.clone().unwrap()).collect();
    let last = 100 + 2 * SPANS_PER_KEY_MAX - 2;
    assert_eq!(values.last(), Some(&last.to_string()));
}

#[test]
fn secret_is_encrypted_for_each_node_before_it_enters_a_raft_command() {
    let mut cluster = Cluster::new();
    let keys = [(); 3].map(|()| OpeningKey::generate());
    let assignment = |key: &str, value: &str, ids: &[u8]| {
        let nodes = ids.iter().copied().map(node).collect();
        vec![Assignment { key: key.into(), value: value.into(), nodes }]
    };
    let password = || assignment("db.password", "hush", &[1, 2]);
    let seal = |state: &State, may_be_plain, assignments| Sealer { state, may_be_plain }.seal(assignments);
    assert!(
        seal(&cluster.state, false, password()).unwrap_err().contains("tikv/tikv_1 has not registered a sealing key")
    );
    let plain = [1, 2].map(|id| assignment("db.password", "hush", &[id])).concat();
    assert_eq!(seal(&cluster.state, true, password()), Ok(plain));
    for (id, key) in (1..).zip(&keys) {
        let change = CatalogChange::SetSealingKey { node: node(id), key: key.sealing() };
        for made in [Changed::Made, Changed::Nothing] {
            let command = Command::Change { at_us: 1, change_key: "k".into(), change: change.clone() };
            assert_eq!(cluster.apply(Command::decode(&command.encode().unwrap()).unwrap()), Outcome::Changed(Ok(made)));
        }
    }
    let level = assignment("log.level", "info", &[1, 2]);
    assert_eq!(seal(&cluster.state, false, level.clone()), Ok(level), "only secrets are encrypted");
    let told = seal(&cluster.state, false, assignment("pool.size", "postgres://me:hush@db/", &[1])).unwrap_err();
    assert!(told.contains("not a valid integer value") && !told.contains("hush"), "{told}");

    let assignments = seal(&cluster.state, false, password()).unwrap();
    let seen = cluster.state.config.version;
    let wish = ConfigIntent::Set { assignments, seen, canaries: None, if_revision: None, enforce: true };
    let first = cluster.propose("first", wish).unwrap().change;
    for (id, key) in (1..).zip(&keys[..2]) {
        let wanted = cluster.state.config.to_be_set(&node(id), false);
        let ConfigValue::Sealed(sealed) = &wanted[0].value else { panic!("{wanted:?}") };
        assert_eq!(key.open(&node(id), "db.password", sealed).unwrap(), "hush");
        cluster.report(id, first, "db.password", ConfigOutcome::Applied, 1);
    }
    // A masked secret never counts as drift, and a rollback can restore its sealed value.
    cluster.push(1, "warn", "4");
    assert_eq!(cluster.states(first), ["applied", "applied"]);
    let second = cluster.set("db.password", "unum_sealed_", &[1]).unwrap();
    cluster.report(1, second, "db.password", ConfigOutcome::Applied, 1);
    let back = cluster.propose("back", ConfigIntent::Rollback { of: second }).unwrap().change;
    let wanted = cluster.state.config.to_be_set(&node(1), false);
    let ConfigValue::Sealed(sealed) = &wanted[0].value else { panic!("{wanted:?}") };
    assert_eq!((wanted[0].change, keys[0].open(&node(1), "db.password", sealed).unwrap()), (back, "hush".to_owned()));
    cluster.report(1, back, "db.password", ConfigOutcome::Applied, 1);

    // A plaintext secret cannot be restored once the node has a sealing key.
    for value in ["bare", "other"] {
        let set = cluster.set("db.password", value, &[3]).unwrap();
        cluster.report(3, set, "db.password", ConfigOutcome::Applied, 1);
        if value == "other" {
            let told = refusal(cluster.propose("bare", ConfigIntent::Rollback { of: set }));
            assert!(told.contains("an unencrypted secret") && !told.contains("bare"), "{told}");
        }
    }
    let gone = Command::RemoveNode { at_us: 1, node: node(3) };
    assert_eq!(cluster.apply(gone), Outcome::NodeRemoved(Ok(())));
    assert_eq!(cluster.state.config.sealing_keys.len(), 2, "removing a node removes its key");
}

impl Cluster {
    /// Node 1 is a PostgreSQL server with a `TimeZone`, a `timeout` and a password.
    fn push_database(&mut self, zone: &str, timeout: &str) {
        self.sequence += 1;
        let rows =
            vec![row("TimeZone", zone, "text"), row("timeout", timeout, "duration"), row("password", MASK, "text")];
        let config = TableSnapshot::new(TableSchema::of(CONFIG_TABLE, CONFIG_COLUMNS).unwrap().into(), rows, 0);
        let sources = TableSchema::of("sources", &[("kind", DataType::Text, "")]).unwrap();
        let sources = TableSnapshot::new(sources.into(), vec![vec!["postgres".into()]], 0);
        let push = Push::new(NodeDescription::new(node(1)), 1, self.sequence, vec![config, sources]).unwrap();
        self.apply(Command::Pushes { received_at_us: 7, pushes: vec![StampedPush::new(push)] });
    }

    fn database(level: FeatureLevel) -> Self {
        let mut cluster = Self::default();
        cluster.push_database("UTC", "5s");
        if level > FeatureLevel::V1 {
            cluster.apply(Command::SetLevel { at_us: 9, level });
        }
        cluster
    }

    fn report_details(&mut self, change: ChangeId, key: &str, outcome: ConfigOutcome, canonical: &str) -> Outcome {
        let reports = vec![ConfigReport::new(change, key.into(), outcome, 1)];
        let canonical = Some(canonical.into());
        let details = vec![ReportDetails { canonical, added_override: true, ..ReportDetails::default() }];
        let command = Command::DetailedReports { at_us: 9, node: node(1), reports, details };
        assert_eq!(Command::decode(&command.encode().unwrap()).unwrap(), command);
        self.apply(command)
    }

    fn desired(&self, key: &str) -> &str {
        self.state.config.desired_of(&Setting::new(&node(1), key)).unwrap().value.plain().unwrap()
    }
}

#[test]
fn feature_level_1_rejects_unitless_durations_and_config_reports_with_details() {
    let mut cluster = Cluster::database(FeatureLevel::V1);
    assert!(refusal(cluster.set("timeout", "1000", &[1])).contains("not a valid duration"));
    let change = cluster.set("timeout", "5000ms", &[1]).unwrap();
    assert_eq!(cluster.states(change), ["applied"]);
    assert!(matches!(cluster.report_details(change, "timeout", ConfigOutcome::Applied, "5s"), Outcome::Illegal(_)));
}

#[test]
fn the_canonical_value_is_enforced_and_its_override_is_rolled_back() {
    let mut cluster = Cluster::database(FeatureLevel::V2);
    assert!(refusal(cluster.set("timeout", "soon", &[1])).contains("not a valid duration"));
    let mut wish = cluster.wish("timeout", "1000", &[1]);
    if let ConfigIntent::Set { enforce, .. } = &mut wish {
        *enforce = true;
    }
    let change = cluster.propose("set", wish).unwrap().change;
    cluster.push_database("UTC", "1s");
    cluster.report_details(change, "timeout", ConfigOutcome::Applied, "1s");
    cluster.push_database("UTC", "1s");
    assert_eq!(cluster.states(change), ["applied"]);
    assert_eq!(cluster.state.config.last_span(&node(1), "timeout").unwrap().1.ended_by, Some(change));
    cluster.push_database("UTC", "2s");
    assert_eq!(cluster.wanted(1), [pair("timeout", "1s")]);
    cluster.report(1, change, "timeout", ConfigOutcome::Applied, 2);

    let rollback = cluster.propose("undo", ConfigIntent::Rollback { of: change }).unwrap().change;
    assert!(cluster.state.target_details(rollback, &Setting::new(&node(1), "timeout")).unwrap().removes_override);
    cluster.state.check_invariants().unwrap();
    let key = postcard::to_extend(&(rollback, Setting::new(&node(1), "timeout")), b"g/".to_vec()).unwrap();
    assert_eq!(key, b"g/\x0a\x04tikv\x06tikv_1\x07timeout");
    assert_eq!(cluster.state.record(&key).unwrap(), [3, 0x18, 1]);
}

#[test]
fn desired_value_adopts_the_spelling_of_the_server_unless_it_is_secret() {
    let mut cluster = Cluster::database(FeatureLevel::V2);
    let change = cluster.set("TimeZone", "cet", &[1]).unwrap();
    cluster.report(1, change, "TimeZone", ConfigOutcome::NeedsRestart, 1);
    cluster.push_database("CET", "5s");
    assert_eq!((cluster.states(change), cluster.desired("TimeZone")), (vec!["applied"], "CET"));

    let change = cluster.set("password", "hush", &[1]).unwrap();
    cluster.report_details(change, "password", ConfigOutcome::Applied, "other");
    assert_eq!(cluster.desired("password"), "hush");
}

impl Cluster {
    fn purge(&mut self) -> Outcome {
        let purge = stored::HistoryChange { kind: Some(stored::history_change::Kind::Purge(CONFIG_TABLE.into())) };
        let (change_key, change) = (self.state.revision.to_string(), stored::change::Kind::History(purge));
        self.apply(Command::StoredChange { at_us: 9, change_key, change })
    }

    /// Whether a backup would contain a text.
    fn stores(&self, text: &str) -> bool {
        self.state.encoded_records().any(|(_, value)| String::from_utf8_lossy(&value).contains(text))
    }
}

#[test]
fn purge_erases_past_values_from_feature_level_3_on() {
    const LEAKED: &str = "7654321";
    let mut cluster = Cluster::new();
    cluster.apply(Command::SetLevel { at_us: 1, level: FeatureLevel::V2 });
    let leak = cluster.set("pool.size", LEAKED, &[1, 2]).unwrap();
    cluster.report(1, leak, "pool.size", ConfigOutcome::Applied, 1);
    cluster.report(2, leak, "pool.size", ConfigOutcome::Rejected(format!("{LEAKED} is too large")), 1);
    cluster.push(1, "warn", LEAKED);
    let repair = cluster.set("pool.size", "5", &[1]).unwrap();
    cluster.report(1, repair, "pool.size", ConfigOutcome::Applied, 1);
    cluster.push(1, "warn", "5");
    let open = cluster.set("log.level", "info", &[2, 3]).unwrap();
    cluster.report(2, open, "log.level", ConfigOutcome::Applied, 1);

    cluster.purge();
    assert!(cluster.stores(LEAKED));
    cluster.apply(Command::SetLevel { at_us: 1, level: FeatureLevel::V3 });
    assert_eq!(cluster.purge(), Outcome::Changed(Ok(Changed::Made)));
    assert!(!cluster.stores(LEAKED));

    assert_eq!(cluster.state.config.plain_desired(&node(1)).collect::<Vec<_>>(), [("pool.size", "5")]);
    assert!(refusal(cluster.propose("r1", ConfigIntent::Rollback { of: repair })).contains("is unknown"));
    assert_eq!(cluster.wanted(3), [pair("log.level", "info")]);
    cluster.propose("r2", ConfigIntent::Rollback { of: open }).unwrap();
    assert_eq!(cluster.wanted(2), [pair("log.level", "warn")]);
}

#[test]
fn more_than_20_000_targets_need_level_4() {
    let mut cluster = Cluster::new();
    for level in 2..=3 {
        cluster.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
    }
    let nodes = vec![1; 20_001];
    assert!(refusal(cluster.set("log.level", "info", &nodes)).contains("the limit is 20000;"));
    cluster.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::V4 });
    assert!(refusal(cluster.set("log.level", "info", &vec![1; 200_001])).contains("the limit is 200000;"));
    cluster.set("log.level", "info", &nodes).unwrap();
}
