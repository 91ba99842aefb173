//! Programs that embed a `Node`, and a record of when each of their processes ran.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use unum_catalog::State;
use unum_node::{Node, Setting};
use unum_proto::model::NodeKey;
use unum_sim_kernel::{Host, Process};

use crate::trace;

pub(crate) const NODE_TYPE: &str = "app";

/// The label with the index of the [`Run`] that publishes.
const RUN_LABEL: &str = "run";

/// The nodes' only setting, a number that starts at 0.
pub(crate) const SETTING: &str = "mode";

/// The time of something that has not happened.
pub(crate) const NEVER: Duration = Duration::MAX;

#[derive(Debug, Serialize, Deserialize)]
struct Work {
    done: u64,
}

/// A node's name, and the processes that have used it.
#[derive(Debug)]
pub(crate) struct App {
    pub(crate) key: NodeKey,
    pub(crate) host: Host,
    pub(crate) interval: Duration,
    pub(crate) is_ephemeral: bool,
    pub(crate) runs: Vec<Run>,
    /// When its processes were paused or its host was cut off.
    pub(crate) outages: Vec<Range<Duration>>,
}

/// One process.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) process: Process,
    /// It ends when the process is killed or asked to stop.
    pub(crate) lifetime: Range<Duration>,
    /// Each value that the setting has taken, with its time.
    pub(crate) values: Arc<Mutex<Vec<(Duration, u64)>>>,
    /// Dropping it stops the program.
    stop: Option<mpsc::Sender<()>>,
}

impl Run {
    pub(crate) fn is_running(&self) -> bool {
        self.lifetime.end == NEVER
    }

    pub(crate) fn value(&self) -> u64 {
        self.values.lock().last().map_or(0, |(_, value)| *value)
    }

    pub(crate) fn stop(&mut self) {
        tracing::info!("stopping {}", self.process.name());
        (self.lifetime.end, self.stop) = (trace::now(), None);
    }

    pub(crate) fn kill(&mut self) {
        tracing::info!("killing {}", self.process.name());
        self.process.kill();
        self.lifetime.end = trace::now();
    }
}

impl App {
    /// The node `app/nNUMBER`, on a host of its own.
    pub(crate) fn new(number: u8, interval: Duration) -> Self {
        let key = NodeKey::parse(NODE_TYPE, &format!("n{number}")).expect("a valid name");
        let host = Host(Ipv4Addr::new(198, 51, 100, number));
        Self { key, host, interval, is_ephemeral: false, runs: Vec::new(), outages: Vec::new() }
    }

    /// Starts another process.
    pub(crate) fn start(&mut self, endpoints: &[String]) {
        let name = format!("{}.{}", self.key.id, self.runs.len());
        tracing::info!("starting {name}");
        let values = Arc::<Mutex<Vec<_>>>::default();
        let journal = Arc::clone(&values);
        let setting = Setting::new(0_u64).on_change(move |value| {
            tracing::info!("{SETTING} is {value}");
            journal.lock().push((trace::now(), *value));
        });

        let mut done = 0;
        let node = Node::builder(endpoints, NODE_TYPE, self.key.id.as_str())
            .interval(self.interval)
            .label(RUN_LABEL, self.runs.len().to_string())
            .label("unum.ephemeral", self.is_ephemeral.to_string())
            .setting(SETTING, setting)
            .settings_file(format!("./{}.settings", self.key.id))
            .table("work", move || {
                // A push of unchanged rows takes another path.
                done += u64::from(rand::random_ratio(1, 4));
                [Work { done }]
            });
        let (stop, stopping) = mpsc::channel();
        let main = move || match node.start() {
            // Nothing is sent, so this waits until the sender is dropped.
            Ok(_node) => stopping.iter().for_each(drop),
            Err(error) => trace::report(format!("a node does not start: {error}")),
        };

        self.host.power_on();
        let process = Process::spawn(&name, self.host, main);
        self.runs.push(Run { process, lifetime: trace::now()..NEVER, values, stop: Some(stop) });
    }

    /// Kills the processes, and starts another.
    pub(crate) fn restart(&mut self, endpoints: &[String]) {
        self.running().for_each(Run::kill);
        self.start(endpoints);
    }

    pub(crate) fn running(&mut self) -> impl Iterator<Item = &mut Run> {
        self.runs.iter_mut().filter(|run| run.is_running())
    }

    /// The process that made a node's last push.
    pub(crate) fn publisher_of(&self, node: &unum_catalog::Node) -> &Run {
        &self.runs[node.description.labels[RUN_LABEL].parse::<usize>().expect("a run's index")]
    }

    /// Whether the catalog shows the node as up, with a running process.
    pub(crate) fn is_listed_in(&self, state: &State) -> bool {
        let node = state.nodes.get(&self.key).filter(|node| node.status == unum_catalog::NodeStatus::Up);
        node.is_some_and(|node| self.publisher_of(node).is_running())
    }
}
