//! Creates a replica's services, and starts their background tasks.

use std::sync::Arc;

use anyhow::Context as _;
use tokio::runtime::Handle;
use unum_common::disk::DiskSpace;
use unum_common::runtime::run_on;
use unum_common::tasks::TaskGroup;
use unum_frontend::grpc::Services;
use unum_frontend::revocations::Revocations;
use unum_proto::pki::tls::PresentedCertificate;
use unum_raft::Group;
use unum_service::audit::AuditLog;
use unum_service::audit::sink::AuditSink;
use unum_service::auth::certificate_renewal;
use unum_service::auth::enrollment::EnrolmentService;
use unum_service::auth::login::LogInService;
use unum_service::cluster::admin::AdminService;
use unum_service::cluster::backup::BackupService;
use unum_service::cluster::upgrade::UpgradeService;
use unum_service::history::HistoryService;
use unum_service::ingest::IngestService;
use unum_service::live::LiveQueries;
use unum_service::maintenance::{defrag, health, liveness, narrowing, node_gc, past_gc, table_gc, upload_gc};
use unum_service::mutation::replica_settings::LocalReplica;
use unum_service::node_config::ConfigService;
use unum_service::presence::PresenceService;
use unum_service::query::{QueryService, Threads};
use unum_service::query_registry::QueryRegistry;
use unum_service::{pace, rollout, rules};
use unum_storage::DataDir;

use super::Addresses;
use crate::config::Options;
use crate::config::settings::{Settings, go_together, would_take};

/// What the services and the servers are built on.
pub(super) struct Context<'a> {
    pub(super) options: &'a Options,
    pub(super) addresses: Addresses,
    pub(super) data_dir: &'a DataDir,
    pub(super) disk: &'a DiskSpace,
    pub(super) group: &'a Group,
    pub(super) raft_thread: Handle,
    /// Raft, the servers, and the probes of this replica and its peers.
    pub(super) tasks: &'a TaskGroup,
    /// The tasks that change the catalog or the history. They begin at the floor.
    pub(super) service_tasks: &'a TaskGroup,
}

pub(super) struct Started {
    pub(super) services: Services,
    pub(super) live: LiveQueries,
    pub(super) logs: (QueryRegistry, AuditLog),
}

impl Context<'_> {
    pub(super) async fn start_services(&self, threads: Threads, settings: Settings) -> anyhow::Result<Started> {
        let Self { options, disk, group, tasks, service_tasks, .. } = *self;
        let history = self.open_history().await?;
        self.maintain_certificates();
        self.monitor_health();
        self.maintain_catalog();
        history.start(service_tasks);

        let (ingest, run_ingest) = IngestService::new(group.clone(), disk.clone(), options.tunables.limits.clone());
        // Few batches are in flight, so the write rate would fall with the time that they wait behind clients' tasks.
        tasks.spawn("ingest", run_on(self.raft_thread.clone(), run_ingest));

        let audit = self.open_audit_log()?;
        let logs = (QueryRegistry::new(group.replica(), options.tunables.query_log.clone()), audit.clone());
        let own =
            LocalReplica { node: options.own_node(), would_take, go_together, limits: options.tunables.limits.clone() };
        let limits = options.tunables.sql.clone();
        let query = QueryService::new(
            group.clone(),
            own,
            limits,
            logs.clone(),
            threads,
            history.clone(),
            &unum_databases::Databases,
        );
        tasks.spawn("queries", query.oversee());
        let (live, hub) = LiveQueries::new(query.clone(), tasks.stopping());
        tasks.spawn_graceful("live queries", hub);
        let guards = rollout::Rounds::default();
        service_tasks.spawn("rollout guard", rollout::run(group.clone(), query.clone(), guards.clone()));
        rules::start_evaluation(service_tasks, group, query.clone(), history.clone(), guards);

        let admin = AdminService::new(group.clone(), audit.clone());
        self.monitor_peers_and_load(&admin, &ingest, settings);
        let upgrades = UpgradeService::new(group.clone(), audit.clone());
        let config = ConfigService::new(group.clone());
        tasks.spawn("isolation", config.isolation.clone().run(group.clone()));
        let presence = PresenceService::new(group.clone());
        tasks.spawn("presence", presence.clone().run());
        let revocations = Revocations::of(group.clone());
        tasks.spawn("revocations", revocations.clone().run());
        let services = Services {
            group: group.clone(),
            ingest,
            query,
            admin,
            upgrades,
            backups: BackupService::new(
                group.clone(),
                options.data_dir.clone(),
                history.clone(),
                self.data_dir.store_key().is_some(),
            ),
            history,
            config,
            presence,
            log_ins: LogInService::new(group.clone(), audit.clone(), options.certificates.clone()),
            enrolments: Arc::new(EnrolmentService::new(group.clone(), audit, options.certificates.clone())),
            revocations,
        };
        Ok(Started { services, live, logs })
    }

    async fn open_history(&self) -> anyhow::Result<HistoryService> {
        let Self { options, disk, group, .. } = *self;
        let (key, reserve) = (self.data_dir.store_key().cloned(), options.tunables.disk_reserve_bytes.clone());
        let history = HistoryService::open(group.clone(), &options.data_dir, key, reserve, disk.clone()).await;
        let mut history = history.context("cannot open the history directory")?;
        history.hides_schemas = options.file.hides_history_schemas();
        Ok(history)
    }

    fn open_audit_log(&self) -> anyhow::Result<AuditLog> {
        let copy = self.options.audit_copy.as_deref().map(|target| {
            AuditSink::open(target).with_context(|| format!("cannot open the audit log destination {target}"))
        });
        Ok(AuditLog::new(copy.transpose()?))
    }

    fn maintain_certificates(&self) {
        let Some(certificates) = self.options.certificates.clone() else { return };
        let state = self.group.state_reader();
        certificates
            .refuse(move |PresentedCertificate { who, made_at_us }| state.newest().is_revoked(who, *made_at_us));
        self.tasks.spawn("certificate renewal", certificate_renewal::run(certificates.clone()));
        self.tasks.spawn("certificates", unum_sdk::keep_up(certificates));
    }

    fn monitor_health(&self) {
        let Self { options, disk, group, tasks, .. } = *self;
        tasks.spawn("disk space", disk.clone().watch());
        let (limits, certificates) = (options.tunables.limits.clone(), options.certificates.clone());
        tasks.spawn("health", health::run(group.clone(), disk.clone(), limits, certificates));
    }

    fn maintain_catalog(&self) {
        let Self { options, disk, group, service_tasks: tasks, .. } = *self;
        let tunables = &options.tunables;
        tasks.spawn("disk use", defrag::run(group.clone(), disk.clone(), tunables.disk_spare_bytes.clone()));
        tasks.spawn("liveness", liveness::run(group.clone(), disk.clone()));
        tasks.spawn("unfinished", upload_gc::run(group.clone()));
        tasks.spawn("reaper", node_gc::run(group.clone(), tunables.reap_after.clone()));
        tasks.spawn("pruner", past_gc::run(group.clone(), tunables.limits.clone(), tunables.reap_after.clone()));
        tasks.spawn("replica reaper", node_gc::run_for_replicas(group.clone()));
        tasks.spawn("ephemeral reaper", node_gc::run_for_ephemeral(group.clone(), disk.clone()));
        tasks.spawn("sweep", table_gc::run(group.clone(), disk.clone(), tunables.unused_kept.clone()));
        tasks.spawn("narrowing", narrowing::run(group.clone(), disk.clone()));
    }

    /// Both run on Raft's thread, where an overload of the clients' runtime does not delay them.
    fn monitor_peers_and_load(&self, admin: &AdminService, ingest: &IngestService, settings: Settings) {
        let Self { options, group, tasks, .. } = *self;
        let (heartbeat, certificates) = (options.consensus.timing.heartbeat_interval, options.certificates.clone());
        let monitor = admin.peers.clone().run(group.clone(), self.addresses.clients, heartbeat, certificates);
        tasks.spawn("peer monitor", run_on(self.raft_thread.clone(), monitor));
        let inputs = pace::Inputs {
            pushes: ingest.delays(),
            clients: Handle::current(),
            peers: admin.peers.clone(),
            pace_max: Box::new(move || settings.pace_max()),
        };
        self.service_tasks.spawn("pace", run_on(self.raft_thread.clone(), pace::run(group.clone(), inputs)));
    }
}
