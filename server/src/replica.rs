//! Replica lifecycle: wires the layers together, starts the background tasks and shuts down in order.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use futures::future::BoxFuture;
use tokio::sync::watch;
use unum_common::disk::DiskSpace;
use unum_common::runtime::{DedicatedRuntime, run_on};
use unum_common::tasks::TaskGroup;
use unum_host::{Program, memory};
use unum_proto::model::NodeKey;
use unum_proto::pki::tls::{Certificates, PresentedCertificate};
use unum_raft::{AlarmKind, Group, Member, Resources};
use unum_sdk::Invalid;
use unum_storage::{Batch, DataDir, Tree};

use crate::bootstrap::{Waiting, admit, join};
use crate::config::settings::{Settings, apply_settings, go_together, would_take};
use crate::config::{Entry, File, Options};
use crate::frontend::grpc::{self, Services};
use crate::frontend::http::{self, Probes, QueryApi, Trusted};
use crate::frontend::listener::{self, Listener};
use crate::frontend::mysql::{self, Authenticator};
use crate::frontend::publishing::Publishing;
use crate::frontend::revocations::Revocations;
use crate::self_report;
use crate::self_report::OwnTables;
use crate::service::audit::AuditLog;
use crate::service::audit::sink::AuditSink;
use crate::service::auth::certificate_renewal;
use crate::service::auth::enrollment::EnrolmentService;
use crate::service::auth::login::LogInService;
use crate::service::cluster::admin::AdminService;
use crate::service::cluster::backup::BackupService;
use crate::service::cluster::upgrade::UpgradeService;
use crate::service::history::HistoryService;
use crate::service::ingest::IngestService;
use crate::service::ingest::upload::UploadService;
use crate::service::maintenance::{defrag, health, liveness, narrowing, node_gc, past_gc, table_gc, upload_gc};
use crate::service::mutation::replica_settings::LocalReplica;
use crate::service::node_config::ConfigService;
use crate::service::query::{QueryService, Threads};
use crate::service::query_registry::QueryRegistry;
use crate::service::watch::live::LiveQueries;
use crate::service::{alerts, pace, rules};
use crate::telemetry::Telemetry;

/// How long a failed replica waits for its tasks to stop.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(3);

/// The replica counts as hung if Raft or the store takes longer to respond.
const RESPONDS_WITHIN: Duration = Duration::from_secs(5);

/// The sockets of a replica, bound before anything else so that an address in use stops the start early.
#[derive(Debug)]
pub struct Listeners {
    clients: Listener,
    peers: Listener,
    mysql: Option<Listener>,
    http: Listener,
}

impl Listeners {
    /// Enables mutual TLS if certificates are given.
    #[must_use]
    pub fn secured(self, certificates: &Option<Certificates>) -> Self {
        let secured = |listener: Listener| listener.secured(certificates.clone());
        Self {
            clients: secured(self.clients),
            peers: secured(self.peers),
            mysql: self.mysql.map(secured),
            http: secured(self.http),
        }
    }

    /// Binds all listen addresses. Port 0 selects a free port.
    pub async fn bind(
        clients: SocketAddr,
        peers: SocketAddr,
        mysql: Option<SocketAddr>,
        http: SocketAddr,
    ) -> anyhow::Result<Self> {
        let mut flags = vec![("--listen", clients), ("--peer-listen", peers), ("--http-listen", http)];
        flags.extend(mysql.map(|mysql| ("--mysql-listen", mysql)));
        listener::check_distinct(&flags)?;
        Ok(Self {
            clients: Listener::bind("--listen", clients)?,
            peers: Listener::bind("--peer-listen", peers)?,
            mysql: match mysql {
                Some(mysql) => Some(Listener::bind("--mysql-listen", mysql)?),
                None => None,
            },
            http: Listener::bind("--http-listen", http)?,
        })
    }

    /// Where clients will be served.
    pub fn client_addr(&self) -> SocketAddr {
        self.clients.addr()
    }

    /// The address of the HTTP API and the console.
    pub fn http_addr(&self) -> SocketAddr {
        self.http.addr()
    }

    /// Where the other replicas will be served.
    pub fn peer_addr(&self) -> SocketAddr {
        self.peers.addr()
    }
}

/// A running replica.
#[derive(Debug)]
pub struct Replica {
    group: Group,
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

/// Applies this replica's `SET CONFIG` overrides on top of its config file.
async fn with_wanted(options: Options, data_dir: &DataDir) -> anyhow::Result<Options> {
    if options.is_safe {
        tracing::warn!("started with --safe: ignoring SET CONFIG overrides for this run");
        return Ok(options);
    }
    let store = data_dir.store.clone();
    let wanted = tokio::task::spawn_blocking(move || unum_raft::wanted_settings(&store)).await??;
    Ok(apply_settings(&options, &wanted))
}

impl Replica {
    /// Starts a replica and returns once it is serving, possibly before it knows a leader. If the cluster is not yet
    /// bootstrapped, calls `waits` and waits for it.
    pub async fn start(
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
        Box::pin(Self::start_unboxed(options, listeners, telemetry, program, waits))
    }

    async fn start_unboxed(
        options: Options,
        listeners: Listeners,
        telemetry: Telemetry,
        program: &Program,
        waits: &(dyn Fn(String) + Sync),
    ) -> anyhow::Result<Self> {
        let Listeners { clients, peers, mysql, http } = listeners.secured(&options.certificates);
        let (client_addr, peer_addr, http_addr) = (clients.addr(), peers.addr(), http.addr());
        let mysql_addr = mysql.as_ref().map(Listener::addr);
        let mut data_dir = DataDir::open(&options.data_dir, options.key_file.as_deref()).await?;
        let waiting = Waiting {
            clients: &clients,
            peers: &peers,
            mysql: mysql.as_ref(),
            http: &http,
            telemetry: &telemetry,
            told: waits,
        };
        let (identity, told_of) = admit(&options, &mut data_dir, waiting).await?;
        data_dir.keep_secured(options.certificates.is_some()).await?;
        let alert_settings = watch::Sender::new(options.file.alert_settings());
        let options = with_wanted(options, &data_dir).await?;
        let (founders, copied_to) = (data_dir.founders()?, data_dir.copied_to()?);
        let consensus = unum_raft::Options { told_of, founders, copied_to, ..options.consensus.clone() };
        let raft_thread = DedicatedRuntime::start("unum-raft").context("cannot start the Raft thread")?;
        let peers = peers.moved_to(&raft_thread.handle()).context("cannot move the peer port to the Raft thread")?;
        let resources = Resources { runtime: raft_thread.handle(), memory_limit_bytes: memory::limit_bytes() };
        let (group, group_tasks) = resources.start(consensus.clone(), identity, data_dir.store.clone()).await?;
        let mut served = [client_addr, peer_addr, http_addr].into_iter().chain(mysql_addr);
        if options.is_insecure && !served.all(|addr| addr.ip().is_loopback()) {
            tracing::warn!("started with --insecure: authentication is disabled and every client has full access");
            group.raise(AlarmKind::Insecure, Some(0));
        }
        let disk = DiskSpace::new(&options.data_dir, options.tunables.disk_reserve_bytes.clone());
        let query_threads = QueryThreads(Threads::new().context("cannot start the query threads")?);
        let (key, reserve) = (data_dir.store_key().cloned(), options.tunables.disk_reserve_bytes.clone());
        let history = HistoryService::open(group.clone(), &options.data_dir, key, reserve, disk.clone()).await;
        let mut history = history.context("cannot open the history directory")?;
        history.hides_schemas = options.file.hides_history_schemas();

        let tasks = TaskGroup::default();
        if let Some(certificates) = options.certificates.clone() {
            let state = group.state_reader();
            certificates
                .refuse(move |PresentedCertificate { who, made_at_us }| state.newest().is_revoked(who, *made_at_us));
            tasks.spawn("certificate renewal", certificate_renewal::run(certificates.clone()));
            tasks.spawn("certificates", unum_sdk::keep_up(certificates));
        }
        tasks.spawn("disk space", disk.clone().watch());
        let spare_bytes = options.tunables.disk_spare_bytes.clone();
        tasks.spawn("disk use", defrag::run(group.clone(), disk.clone(), spare_bytes));
        tasks.spawn("liveness", liveness::run(group.clone(), disk.clone()));
        let limits = options.tunables.limits.clone();
        tasks.spawn("health", health::run(group.clone(), disk.clone(), limits, options.certificates.clone()));
        tasks.spawn("unfinished", upload_gc::run(group.clone()));
        tasks.spawn("reaper", node_gc::run(group.clone(), options.tunables.reap_after.clone()));
        tasks.spawn(
            "pruner",
            past_gc::run(group.clone(), options.tunables.limits.clone(), options.tunables.reap_after.clone()),
        );
        tasks.spawn("replica reaper", node_gc::run_for_replicas(group.clone()));
        tasks.spawn("ephemeral reaper", node_gc::run_for_ephemeral(group.clone(), disk.clone()));
        tasks.spawn("sweep", table_gc::run(group.clone(), disk.clone(), options.tunables.unused_kept.clone()));
        tasks.spawn("narrowing", narrowing::run(group.clone(), disk.clone()));
        history.start(&tasks);
        let (ingest, run_ingest) = IngestService::new(group.clone(), disk.clone(), options.tunables.limits.clone());
        // Few batches are in flight, so the write rate would fall with the time that they wait behind clients' tasks.
        tasks.spawn("ingest", run_on(raft_thread.handle(), run_ingest));
        let queries = QueryRegistry::new(identity.replica, options.tunables.query_log.clone());
        let own = LocalReplica { node: options.own_node(), would_take, go_together };
        let threads = query_threads.0.clone();
        let copy = options.audit_copy.as_deref().map(|target| {
            AuditSink::open(target).with_context(|| format!("cannot open the audit log destination {target}"))
        });
        let audit = AuditLog::new(copy.transpose()?);
        let logs = (queries.clone(), audit.clone());
        let query = QueryService::new(group.clone(), own, options.tunables.sql.clone(), logs, threads, history.clone());
        tasks.spawn("queries", query.oversee());
        let (live, hub) = LiveQueries::new(query.clone(), tasks.stopping());
        tasks.spawn_graceful("live queries", hub);
        let guards = crate::service::rollout::Rounds::default();
        tasks.spawn("rollout guard", crate::service::rollout::run(group.clone(), query.clone(), guards.clone()));
        rules::start_evaluation(&tasks, &group, query.clone(), history.clone(), guards);

        let admin = AdminService::new(group.clone(), audit.clone());
        let (heartbeat, certificates) = (consensus.timing.heartbeat_interval, options.certificates.clone());
        let peer_monitor = admin.peers.clone().run(group.clone(), client_addr, heartbeat, certificates);
        tasks.spawn("peer monitor", run_on(raft_thread.handle(), peer_monitor));
        let console = Some(alerts::Console { listen: http_addr, has_tls: options.certificates.is_some() });
        let alerts = alerts::run(group.clone(), admin.peers.clone(), console, alert_settings.subscribe());
        let upgrades = UpgradeService::new(group.clone(), audit.clone(), data_dir.initial_level()?);
        tasks.spawn("initial feature level", upgrades.clone().initialize());
        let config = ConfigService::new(group.clone());
        tasks.spawn("isolation", config.isolation.clone().run(group.clone()));
        let backups = BackupService::new(group.clone(), options.data_dir.clone()).with_history(history.clone());
        let log_ins = LogInService::new(group.clone(), audit.clone(), options.certificates.clone());
        let enrolments = EnrolmentService::new(group.clone(), audit.clone(), options.certificates.clone());
        let enrolments = std::sync::Arc::new(enrolments);
        let revocations = Revocations::of(group.clone());
        tasks.spawn("revocations", revocations.clone().run());
        let local_only = options.certificates.is_none() && !options.is_insecure;
        let of_http = QueryApi { queries: query.clone(), log_ins: log_ins.clone(), local_only };
        let publishing = Publishing::new(group.clone(), ingest.clone(), config.clone());
        let uploads = UploadService::new(ingest.clone());
        let publishers = http::Publishers {
            uploads,
            publishing,
            live: live.clone(),
            client_slots: clients.slots(),
            shed: ingest.shed(),
        };
        let revoked = revocations.clone();
        let of_mysql = mysql::Services {
            queries: query.clone(),
            doorkeeper: Authenticator {
                certificates: options.certificates.clone(),
                revocations: revocations.clone(),
                log_ins: log_ins.clone(),
            },
        };
        let settings = Settings::new(options.clone());
        let of_pace = settings.clone();
        let inputs = pace::Inputs {
            pushes: ingest.delays(),
            clients: tokio::runtime::Handle::current(),
            peers: admin.peers.clone(),
            pace_max: Box::new(move || of_pace.pace_max()),
        };
        tasks.spawn("pace", run_on(raft_thread.handle(), pace::run(group.clone(), inputs)));
        let services = Services {
            group: group.clone(),
            ingest,
            query: query.clone(),
            admin,
            upgrades,
            backups,
            history,
            config,
            log_ins,
            enrolments,
            revocations,
        };
        let (of_peers, stop) = (services.clone(), tasks.stopping());
        let peer_server = async move {
            if let Err(error) = grpc::serve_peers(peers, of_peers, stop).await {
                tracing::error!(%error, "the peer server failed");
            }
        };
        tasks.spawn_graceful("peers", run_on(raft_thread.handle(), peer_server));
        group.check_fence().await.map_err(unum_raft::Failure::Stopped)?;
        tasks.spawn("alerts", alerts);
        for (name, task) in group_tasks {
            tasks.spawn(name, task);
        }
        let certificates = options.certificates.clone();
        let own_tables = OwnTables::new(group.clone(), identity.store_id, (queries, audit), settings.clone());
        tasks.spawn("own publisher", self_report::run(options.clone(), client_addr, own_tables, program.clone()));
        services.upgrades.wait_until_initialized().await;
        let stop = tasks.stopping();
        tasks.spawn_graceful("gRPC", async move {
            if let Err(error) = grpc::serve_clients(clients, services, live, stop).await {
                tracing::error!(%error, "the gRPC server failed");
            }
        });
        if let Some(mysql) = mysql {
            tasks.spawn_graceful("MySQL", mysql::serve(mysql, of_mysql, tasks.stopping()));
        }
        let stop = tasks.stopping();
        let Telemetry { metrics, log } = telemetry;
        let probes = Probes {
            group: group.clone(),
            query,
            disk: disk.clone(),
            metrics,
            log,
            certificates: options.certificates.clone(),
        };
        let trusted = Trusted::new(options.certificates.is_some(), &options.metrics_from);
        tasks.spawn_graceful("HTTP", async move {
            http::serve_with_publishers(http, (probes, of_http), Some(publishers), trusted, revoked, stop).await;
        });
        tracing::info!(
            replica = u64::from(identity.replica),
            cluster = %identity.cluster_id,
            %client_addr,
            %peer_addr,
            mysql_addr = mysql_addr.map_or_else(|| "none".to_owned(), |addr| addr.to_string()),
            %http_addr,
            console = %format_args!("http{}://{http_addr}/", if console.is_some_and(|own| own.has_tls) { "s" } else { "" }),
            data_dir = %options.data_dir.display(),
            "replica started"
        );
        options.log_membership_warnings(&group);
        let replica = Self {
            group,
            settings,
            disk,
            tasks,
            data_dir,
            certificates,
            alert_settings,
            _query_threads: query_threads,
            _raft_thread: raft_thread,
        };
        if let Entry::Joiner { endpoint, advertise } = &options.entry {
            join::join(&replica.group, join::SeedMember::new(endpoint, &options), advertise).await?;
        }
        Ok(replica)
    }

    /// This replica's Raft group.
    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    /// Waits for a fatal error. The process must then exit, since a partly working replica is worse than none.
    pub async fn failed(&self) -> anyhow::Error {
        tokio::select! {
            biased;
            // Prefer Raft's error: other tasks may have died as a consequence.
            failure = self.group.failed() => failure.into(),
            why = self.tasks.died() => anyhow::Error::msg(why),
        }
    }

    /// Applies a reloaded config file and reloads the certificates. Returns the settings that need a restart.
    ///
    /// # Errors
    /// If the certificates are invalid or the settings conflict. The settings then stay unchanged.
    pub fn reload(&self, file: File) -> Result<Vec<&'static str>, Invalid> {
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

    /// Sets or clears the reason why the last reload is not fully in effect, which `cluster_agents` shows.
    pub(crate) fn set_reload_problem(&self, problem: Option<String>) {
        self.settings.set_reload_problem(problem);
    }

    /// A one-line description of the replica's Raft role.
    pub fn role(&self) -> String {
        let (members, own) = (self.group.members(), self.group.replica());
        match members.leader {
            Some(leader) if leader == own => format!("replica {own} leads {} replicas", members.members.len()),
            Some(leader) => format!("replica {own} follows replica {leader}"),
            None => format!("replica {own} has no leader"),
        }
    }

    /// A human-readable status of the replica, each member and the stored data.
    pub fn described(&self) -> String {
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
    pub async fn responds(&self) -> bool {
        let written = self.data_dir.store.write(Tree::Meta, Batch::default());
        let written = tokio::time::timeout(RESPONDS_WITHIN, written);
        let (answers, written) = tokio::join!(self.group.responds_within(RESPONDS_WITHIN), written);
        answers && matches!(written, Ok(Ok(())))
    }

    /// Shuts down gracefully: transfers leadership, stops serving, stops Raft, then flushes the store.
    pub async fn stop(self) -> anyhow::Result<()> {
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
}

impl Replica {
    /// Stops a failed replica on a best-effort basis, without transferring leadership.
    pub async fn abandon(self) {
        let ended = async {
            self.tasks.stop().await;
            self.group.shutdown().await;
        };
        if tokio::time::timeout(ABANDON_TIMEOUT, ended).await.is_err() {
            tracing::warn!("tasks did not stop in time; exiting without waiting for them");
        }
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
