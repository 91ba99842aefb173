//! A running replica: its state, reloading and shutdown. `start` creates it.

mod listeners;
mod services;
mod start;

use std::convert::Infallible;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::watch;
use unum_common::disk::DiskSpace;
use unum_common::runtime::DedicatedRuntime;
use unum_common::tasks::TaskGroup;
use unum_host::Program;
use unum_host::memory;
use unum_proto::model::NodeKey;
use unum_proto::pki::tls::Certificates;
use unum_raft::{Group, Member};
use unum_sdk::Invalid;
use unum_service::alerts;
use unum_service::cluster::floor::Floor;
use unum_service::query::Threads;
use unum_storage::{Batch, DataDir, Tree};

pub(crate) use self::listeners::Addresses;
pub(crate) use self::listeners::Listeners;
use crate::config::settings::Settings;
use crate::config::{File, Options};
use crate::telemetry::Telemetry;

/// How long a failed replica waits for its tasks to stop.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(3);

/// The replica counts as hung if Raft or the store takes longer to respond.
const RESPONDS_WITHIN: Duration = Duration::from_secs(5);

const MEMORY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A running replica.
#[derive(Debug)]
pub(crate) struct Replica {
    group: Group,
    floor: Floor,
    settings: Settings,
    disk: DiskSpace,
    tasks: TaskGroup,
    data_dir: DataDir,
    certificates: Option<Certificates>,
    alert_settings: watch::Sender<alerts::Settings>,
    _query_threads: QueryThreads,
    /// Runs Raft, the peer port and the batching of writes, so that clients' tasks cannot delay them.
    _raft_thread: DedicatedRuntime,
}

/// Owns the query threads. Shutdown does not wait for them, since their queries no longer have clients.
#[derive(Debug)]
struct QueryThreads(Threads);

impl Drop for QueryThreads {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Replica {
    /// Starts a replica and returns once it is serving, possibly before it knows a leader. If the cluster is not yet
    /// bootstrapped, calls `waits` and waits for it.
    pub(crate) async fn start(
        options: Options,
        listeners: Listeners,
        telemetry: Telemetry,
        program: &Program,
        waits: &(dyn Fn(String) + Sync),
    ) -> anyhow::Result<Self> {
        Self::start_boxed(options, listeners, telemetry, program, waits).await
    }

    /// An `async fn` is compiled in each crate that polls it. This function keeps the replica's tasks in this one.
    fn start_boxed<'a>(
        options: Options,
        listeners: Listeners,
        telemetry: Telemetry,
        program: &'a Program,
        waits: &'a (dyn Fn(String) + Sync),
    ) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(start::start(options, listeners, telemetry, program, waits))
    }

    /// This replica's Raft group.
    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    /// Waits for a fatal error. The process must then exit, since a partly working replica is worse than none.
    pub(crate) async fn failed(&self) -> anyhow::Error {
        tokio::select! {
            biased;
            // Prefer Raft's error: other tasks may have died as a consequence.
            failure = self.group.failed() => failure.into(),
            refusal = self.floor.refusal() => refusal.into(),
            why = self.tasks.died() => anyhow::Error::msg(why),
        }
    }

    /// Applies a reloaded config file and reloads the certificates. Returns the settings that need a restart.
    ///
    /// # Errors
    /// If the certificates are invalid or the settings conflict. The settings then stay unchanged.
    pub(crate) fn reload(&self, file: File) -> Result<Vec<&'static str>, Invalid> {
        self.certificates.iter().try_for_each(Certificates::read_again)?;
        if let Some(defect) = self.certificates.as_ref().and_then(Certificates::defect) {
            tracing::warn!("{defect}");
        }
        let state = self.group.state_reader().newest();
        let own = NodeKey::of_replica(self.group.replica());
        let wanted = state.config.plain_desired(&own).map(|(key, value)| (key.to_owned(), value.to_owned()));
        let wanted: Vec<_> = wanted.collect();
        let after_restart = self.settings.reload(&file, &wanted)?;
        self.alert_settings.send_replace(file.alert_settings());
        Ok(after_restart)
    }

    /// Adjusts the limits that depend on the memory, which a container can gain or lose while it runs.
    pub(crate) fn follow_memory_limit(&self) -> impl Future<Output = Infallible> + use<> {
        let (settings, mut known) = (self.settings.clone(), memory::limit_bytes());
        async move {
            loop {
                tokio::time::sleep(MEMORY_CHECK_INTERVAL).await;
                let bytes = memory::limit_bytes();
                if std::mem::replace(&mut known, bytes) != bytes {
                    tracing::info!(bytes, "the memory limit has changed");
                    settings.apply_again();
                }
            }
        }
    }

    /// Sets or clears the reason why the last reload is not fully in effect, which `cluster_agents` shows.
    pub(crate) fn set_reload_problem(&self, problem: Option<String>) {
        self.settings.set_reload_problem(problem);
    }

    /// A one-line description of the replica's Raft role.
    pub(crate) fn role(&self) -> String {
        let (members, own) = (self.group.members(), self.group.replica());
        match members.leader {
            Some(leader) if leader == own => format!("replica {own} leads {} replicas", members.members.len()),
            Some(leader) => format!("replica {own} follows replica {leader}"),
            None => format!("replica {own} has no leader"),
        }
    }

    /// A human-readable status of the replica, each member and the stored data.
    pub(crate) fn described(&self) -> String {
        let (members, state) = (self.group.members(), self.group.state_reader().newest());
        let count = |count: Option<u64>| count.map_or("not known".to_owned(), |count| count.to_string());
        let member = |member: &Member| {
            let (last, lag) = (count(member.last_log), count(member.lag));
            format!("replica {} at {}: {}, last entry {last}, lag {lag}", member.id, member.addr, member.role.as_str())
        };
        let own = format!(
            "{}, term {}, cluster {}, version {}",
            self.role(),
            members.term,
            self.group.cluster_id(),
            env!("CARGO_PKG_VERSION")
        );
        let catalog = format!(
            "catalog: revision {}, state hash {:016x}, {} nodes, {} tables, {} bytes",
            state.revision,
            state.hash(),
            state.nodes.len(),
            state.tables.len(),
            state.bytes(),
        );
        let alarms: Vec<_> = self.group.alarm_lines().iter().map(|line| format!("alarm {line}")).collect();
        let disk = match self.disk.exhausted() {
            None => format!("{} bytes free", self.disk.free_bytes()),
            Some(why) => format!("rejecting pushes: {why}"),
        };
        let disk = format!("disk: {} bytes used, log {} bytes, {disk}", self.disk.used_bytes(), self.group.log_bytes());
        let members: Vec<_> = members.members.iter().map(member).collect();
        [vec![own, members.join("\n"), catalog, disk], alarms].concat().join("\n")
    }

    /// Liveness check: Raft responds and the store accepts a write.
    pub(crate) async fn responds(&self) -> bool {
        let written = self.data_dir.store.write(Tree::Meta, Batch::default());
        let written = tokio::time::timeout(RESPONDS_WITHIN, written);
        let (answers, written) = tokio::join!(self.group.responds_within(RESPONDS_WITHIN), written);
        answers && matches!(written, Ok(Ok(())))
    }

    /// Shuts down gracefully: transfers leadership, stops serving, stops Raft, then flushes the store.
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        self.hand_over().await;
        self.stop_without_transfer().await
    }

    /// Like [`Self::stop`], for when the whole cluster stops and no replica could take over.
    pub(crate) async fn stop_without_transfer(self) -> anyhow::Result<()> {
        let replica = self.group.replica();
        self.tasks.stop().await;
        self.group.shutdown().await;
        self.data_dir.close().await?;
        tracing::info!(replica = u64::from(replica), "replica stopped");
        Ok(())
    }

    /// Stops a failed replica on a best-effort basis, without transferring leadership.
    pub(crate) async fn abandon(self) {
        let ended = async {
            self.tasks.stop().await;
            self.group.shutdown().await;
        };
        if tokio::time::timeout(ABANDON_TIMEOUT, ended).await.is_err() {
            tracing::warn!("tasks did not stop in time; exiting without waiting for them");
        }
    }

    /// Stops Raft first and syncs nothing, so that the others learn of it only by their timeouts, as after a crash.
    pub(crate) async fn crash(self) {
        self.group.shutdown().await;
        self.tasks.stop().await;
    }

    /// Transfers leadership before shutdown, so that clients need not wait for an election.
    async fn hand_over(&self) {
        if !self.group.leads() || self.group.members().members.len() == 1 {
            return;
        }
        match self.group.hand_over().await {
            Ok(leader) => tracing::info!(leader = u64::from(leader), "leadership transferred"),
            Err(error) => {
                tracing::warn!(%error, "leadership transfer failed; the remaining replicas will elect a leader")
            }
        }
    }
}

fn log_start(options: &Options, group: &Group, addresses: Addresses) {
    let scheme = if options.certificates.is_some() { "https" } else { "http" };
    tracing::info!(
        replica = u64::from(group.replica()),
        cluster = %group.cluster_id(),
        client_addr = %addresses.clients,
        peer_addr = %addresses.peers,
        mysql_addr = addresses.mysql.map_or_else(|| "none".to_owned(), |addr| addr.to_string()),
        http_addr = %addresses.http,
        console = %format_args!("{scheme}://{}/", addresses.http),
        data_dir = %options.data_dir.display(),
        "replica started"
    );
    options.log_membership_warnings(group);
}
