//! The `node_info` table for nodes that represent programs. The host is read once for all of them.

use std::time::Duration;

use tokio::sync::watch;
use unum_host::Program;
use unum_host::collect::{HostTables, info_of_program};
use unum_host::process::ProcessWatch;
use unum_proto::model::limits::DESCRIPTION_CHARS_MAX;
use unum_sdk::{NodeDescription, NodeKey, TableSnapshot};

use super::feed::Feeder;
use super::push_loop::new_ip;
use super::source_state::Shared;
use super::update::FeedUpdate;

/// The host's latest `node_info`. `None` before the first read.
pub(super) type HostInfo = watch::Receiver<Option<TableSnapshot>>;

/// Returns a channel of the host's `node_info`, and the future that refreshes it every interval.
pub(super) fn host(program: &Program, every: Duration) -> (HostInfo, impl Future<Output = ()> + use<>) {
    let (sender, receiver) = watch::channel(None);
    let mut tables = HostTables::new(program, 0);
    let read = async move {
        // A placeholder identity, which each publishing node replaces with its own.
        let Ok(key) = NodeKey::parse("host", "host") else { return };
        let node = NodeDescription::new(key);
        let mut ticks = tokio::time::interval(every);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            match tables.collect_info(&node).await {
                Ok((info, _)) => drop(sender.send_replace(Some(info))),
                Err(error) => tracing::error!(%error, "collected host data is invalid or exceeds a limit"),
            }
        }
    };
    (receiver, read)
}

/// Publishes `node_info` for a node's process, including host data if it runs locally.
pub(super) async fn feed(
    mut node: NodeDescription,
    host: Option<HostInfo>,
    follows_route: bool,
    mut database: Database,
    (every, feeder): (Duration, Feeder),
) {
    let mut rounds = feeder.rounds(every);
    loop {
        rounds.next().await;
        if let Some(ip) = new_ip(&node.ip).filter(|_| follows_route) {
            node.ip = ip;
        }
        let host = host.as_ref().and_then(|host| host.borrow().clone());
        rounds.push(database.node_info(&node, host.as_ref()).await).await;
    }
}

/// The database that a node's sources monitor.
#[derive(Debug)]
pub struct Database {
    pub(super) process: ProcessWatch,
    pub(super) shared: Shared,
}

impl Database {
    /// The host's `node_info` with the database's version, start time and resource usage.
    pub(super) async fn node_info(&mut self, node: &NodeDescription, host: Option<&TableSnapshot>) -> FeedUpdate {
        let (reported, version) = self.shared.process().await;
        let version = version.map(|version| version.chars().take(DESCRIPTION_CHARS_MAX).collect::<String>());
        let described = NodeDescription { version: version.as_ref().unwrap_or(&node.version).clone(), ..node.clone() };
        let is_cpu_reported = reported.cpu_s.is_some();
        let (facts, cpu) = self.process.look(reported).await;
        let cpu = if is_cpu_reported { self.shared.cpu_percent().await } else { cpu };
        match info_of_program(&described, host, &facts, cpu) {
            // Report the detected version only if none is configured, because a configured version takes precedence in
            // the `nodes` table.
            Ok(info) => FeedUpdate {
                tables: vec![info],
                version: version.filter(|_| node.version.is_empty()),
                ..FeedUpdate::default()
            },
            Err(error) => {
                FeedUpdate { failed: vec![("node_info".to_owned(), error.to_string())], ..FeedUpdate::default() }
            }
        }
    }
}
