//! Tests of what each entry causes on a replica: the streams that it wakes, and the settings that it stores.

use std::sync::Arc;

use futures::{FutureExt, stream};
use openraft::EntryPayload;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use unum_catalog::settings::{Assignment, ConfigIntent, ConfigProposal, ConfigStep};
use unum_catalog::{Command, StampedPush};
use unum_proto::model::{
    CONFIG_TABLE, ChangeId, ConfigOutcome, ConfigReport, DataType, FeatureLevel, NodeDescription, NodeKey, Push,
    TableSchema, TableSnapshot,
};
use unum_proto::stored::KillTarget;
use unum_proto::stored::change::Kind;
use unum_storage::{MemoryEngine, Store};

use super::StateMachine;
use crate::log::codec::log_id;
use crate::node_streams::{NodeUpdates, Topic};
use crate::types::{CommandBytes, Entry};

fn web(number: usize) -> NodeKey {
    NodeKey::parse("web", &format!("n{number:04}")).unwrap()
}

fn entry(index: u64, command: &Command) -> Entry {
    Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(CommandBytes(command.encode().unwrap().into())) }
}

/// A replica at level 4 whose nodes have the setting `k`, and a stream of each topic.
struct Fleet {
    machine: StateMachine,
    streams: Vec<(Topic, NodeKey, NodeUpdates)>,
}

impl Fleet {
    async fn of(nodes: &[NodeKey]) -> Self {
        let store = Store::start(Arc::new(MemoryEngine::default())).unwrap();
        let machine = StateMachine::open(1.into(), store, std::env::temp_dir()).unwrap();
        let newest = machine.newest();
        let topics = nodes.iter().flat_map(|node| [(Topic::Settings, node), (Topic::Kills, node)]);
        let streams = topics.map(|(topic, node)| (topic, node.clone(), newest.streams().subscribe(topic, node)));
        let mut fleet = Self { machine, streams: streams.collect() };
        for level in 2..=4 {
            fleet.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) }).await;
        }
        let columns = [("key", DataType::Text, ""), ("value", DataType::Text, "")];
        let schema = Arc::new(TableSchema::of(CONFIG_TABLE, &columns).unwrap());
        let push = |node: &NodeKey| {
            let table = TableSnapshot::new(Arc::clone(&schema), vec![vec!["k".into(), "1".into()]], 0);
            StampedPush::new(Push::new(NodeDescription::new(node.clone()), 1, 1, vec![table]).unwrap())
        };
        let pushes = nodes.iter().map(push).collect();
        // Their first settings make the lists of their streams complete.
        assert_eq!(fleet.apply(Command::Pushes { received_at_us: 0, pushes }).await, settings_of(nodes));
        fleet
    }

    /// Applies a command, and returns the streams that it woke.
    async fn apply(&mut self, command: Command) -> Vec<(Topic, NodeKey)> {
        let entry = entry(self.machine.state.revision + 1, &command);
        self.machine.apply(stream::iter([Ok((entry, None))])).await.unwrap();
        self.woken()
    }

    fn woken(&mut self) -> Vec<(Topic, NodeKey)> {
        let mut woken = Vec::new();
        for (topic, node, updates) in &mut self.streams {
            if updates.changed().now_or_never().is_some() {
                woken.push((*topic, node.clone()));
            }
        }
        woken
    }

    fn set(&self, nodes: &[NodeKey], canaries: Option<u32>) -> ConfigIntent {
        let assignments = vec![Assignment { key: "k".into(), value: "2".into(), nodes: nodes.to_vec() }];
        let seen = self.machine.state.config.version;
        ConfigIntent::Set { assignments, seen, canaries, if_revision: None, enforce: false }
    }

    fn proposal(&self, wish: ConfigIntent) -> Command {
        let change_key = self.machine.state.revision.to_string();
        let (who, host, statement) = (String::new(), String::new(), String::new());
        Command::ProposeConfig { at_us: 0, proposal: ConfigProposal { change_key, who, host, statement, wish } }
    }

    async fn propose(&mut self, wish: ConfigIntent) -> (ChangeId, Vec<(Topic, NodeKey)>) {
        let command = self.proposal(wish);
        let woken = self.apply(command).await;
        (self.machine.state.revision.into(), woken)
    }
}

fn settings_of(nodes: &[NodeKey]) -> Vec<(Topic, NodeKey)> {
    nodes.iter().map(|node| (Topic::Settings, node.clone())).collect()
}

#[tokio::test]
async fn change_wakes_its_targets_and_a_report_only_its_node() {
    for count in [5, 2_500] {
        let nodes: Vec<_> = (0..count).map(web).collect();
        let (mut fleet, targets) = (Fleet::of(&nodes).await, &nodes[1..]);
        let (change, woken) = fleet.propose(fleet.set(targets, None)).await;
        assert_eq!(woken, settings_of(targets));
        for node in &targets[..3] {
            let reports = vec![ConfigReport::new(change, "k".into(), ConfigOutcome::Applied, 1)];
            let report = Command::ReportConfig { at_us: 0, node: node.clone(), reports };
            assert_eq!(fleet.apply(report.clone()).await, [(Topic::Settings, node.clone())]);
            assert!(fleet.apply(report).await.is_empty(), "a repeated report");
        }
    }
}

#[tokio::test]
async fn released_type_value_wakes_the_type_and_no_other() {
    let nodes = [web(0), web(1), web(2), NodeKey::parse("worker", "a").unwrap()];
    let mut fleet = Fleet::of(&nodes).await;
    let (change, _) = fleet.propose(fleet.set(&nodes[..2], Some(1)).for_types()).await;
    for step in [ConfigStep::Resume, ConfigStep::Cancel] {
        let woken = fleet.apply(Command::StepConfig { at_us: 0, change, step }).await;
        assert_eq!(woken, settings_of(&nodes[..3]), "{step:?}: the third node is no target, but inherits the value");
    }
}

#[tokio::test]
async fn kill_request_wakes_only_the_kill_stream_of_its_node() {
    let mut fleet = Fleet::of(&[web(0), web(1)]).await;
    let change = Kind::Kill(KillTarget { node: web(1).to_string(), ..KillTarget::default() });
    let woken = fleet.apply(Command::StoredChange { at_us: 0, change_key: "k".into(), change }).await;
    assert_eq!(woken, [(Topic::Kills, web(1))]);
}

#[tokio::test]
async fn installed_snapshot_wakes_every_stream() {
    let nodes = [web(0), web(1)];
    let (mut leader, mut follower) = (Fleet::of(&nodes).await, Fleet::of(&nodes).await);
    leader.propose(leader.set(&nodes[..1], None)).await;
    let built = leader.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    follower.machine.install_snapshot(&built.meta, built.snapshot).await.unwrap();
    assert_eq!(follower.woken().len(), 4);
}

#[tokio::test]
async fn only_changes_of_the_replicas_own_settings_are_stored_even_if_they_cancel_out() {
    let nodes = [NodeKey::of_replica(1.into()), web(0)];
    let mut fleet = Fleet::of(&nodes).await;
    let before = fleet.machine.wanted.revision;
    fleet.propose(fleet.set(&nodes[1..], None)).await;
    assert_eq!(fleet.machine.wanted.revision, before);

    let index = fleet.machine.state.revision + 1;
    let set = entry(index, &fleet.proposal(fleet.set(&nodes[..1], None)));
    let cancel = entry(index + 1, &Command::StepConfig { at_us: 0, change: index.into(), step: ConfigStep::Cancel });
    fleet.machine.apply(stream::iter([Ok((set, None)), Ok((cancel, None))])).await.unwrap();
    let stored = &fleet.machine.wanted;
    assert_eq!((stored.revision, stored.settings.len()), (index + 1, 0));
}
