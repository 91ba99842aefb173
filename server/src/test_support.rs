//! What the fuzz targets, the simulation and the tests in `server/tests` need of the server's private modules.

pub mod simulated;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use unum_common::disk::DiskSpace;
use unum_common::tasks::TaskGroup;
use unum_frontend::grpc::{self, Services};
use unum_frontend::listener::Listener;
use unum_frontend::mysql::{self, Authenticator};
use unum_frontend::revocations::Revocations;
use unum_proto::model::{ClusterId, FeatureLevel};
use unum_raft::Group;
use unum_service::audit::AuditLog;
pub use unum_service::audit::COLUMNS as AUDIT_LOG_COLUMNS;
use unum_service::auth::enrollment::EnrolmentService;
use unum_service::auth::login::LogInService;
pub use unum_service::builtin_tables::raft_status::COLUMNS as RAFT_STATUS_COLUMNS;
pub use unum_service::builtin_tables::{comment, conformed, exists};
use unum_service::cluster::admin::AdminService;
use unum_service::cluster::backup::BackupService;
use unum_service::cluster::floor::Floor;
use unum_service::cluster::upgrade::UpgradeService;
use unum_service::history::HistoryService;
use unum_service::ingest::IngestService;
pub use unum_service::ingest::upload::{check_keys_label, keys_label_examples};
use unum_service::live::LiveQueries;
use unum_service::mutation::replica_settings::LocalReplica;
use unum_service::node_config::ConfigService;
use unum_service::presence::PresenceService;
use unum_service::query::{QueryService, Threads};
use unum_service::query_registry::QueryRegistry;
pub use unum_service::query_registry::processlist::COLUMNS as PROCESSLIST_COLUMNS;
pub use unum_service::query_registry::slow_query::COLUMNS as SLOW_QUERY_COLUMNS;
pub use unum_service::query_registry::statements_summary::COLUMNS as STATEMENTS_SUMMARY_COLUMNS;
use unum_storage::{Identity, MemoryEngine, Store, StoreId};

use crate::config::settings::{go_together, would_take};
use crate::config::{self, File, Flags};

/// An in-process replica with an in-memory store.
pub struct InMemoryReplica {
    group: Group,
    threads: Threads,
    stop: CancellationToken,
    /// The address of the client port.
    pub clients: SocketAddr,
    /// The address of the peer port.
    pub peers: SocketAddr,
    /// The address of the MySQL port.
    pub mysql: SocketAddr,
}

impl InMemoryReplica {
    /// Starts the only replica of a new cluster, on ports of the loopback address.
    pub async fn start(cluster_id: ClusterId) -> Self {
        let addr = "127.0.0.1:0".parse().expect("an address");
        let flags = Flags::new(1.into(), std::env::temp_dir(), addr, addr);
        let mut options = config::build(flags, File::default()).expect("the defaults are legal");
        options.consensus.founders = BTreeMap::from([(1.into(), "127.0.0.1:1".to_owned())]);
        let store = Store::start(Arc::new(MemoryEngine::default())).expect("a thread");
        let store_id = StoreId::from_u64(1).expect("no zero");
        let identity = Identity { cluster_id, replica: 1.into(), store_id };
        let (group, tasks) = Group::start(&options.consensus, identity, store).await.expect("it starts");
        for (_, task) in tasks {
            tokio::spawn(task);
        }
        let disk = DiskSpace::new(&options.data_dir, options.tunables.disk_reserve_bytes.clone());
        let (data_dir, history_tasks) = (tempfile::tempdir().expect("a directory"), TaskGroup::default());
        let reserve = options.tunables.disk_reserve_bytes.clone();
        let history = HistoryService::open(group.clone(), data_dir.path(), None, reserve, disk.clone()).await;
        let history = history.expect("an empty directory opens");
        history.start(&history_tasks);
        let (ingest, run) = IngestService::new(group.clone(), disk, options.tunables.limits.clone());
        tokio::spawn(run);
        let threads = Threads::new().expect("threads");
        let audit = AuditLog::new(None);
        let logs = (QueryRegistry::new(1.into(), options.tunables.query_log.clone()), audit.clone());
        let own =
            LocalReplica { node: options.own_node(), would_take, go_together, limits: options.tunables.limits.clone() };
        let query = QueryService::new(
            group.clone(),
            own,
            options.tunables.sql.clone(),
            logs,
            threads.clone(),
            history.clone(),
            &unum_databases::Databases,
        );
        tokio::spawn(query.oversee());
        let log_ins = LogInService::new(group.clone(), audit.clone(), None);
        let enrolments = Arc::new(EnrolmentService::new(group.clone(), audit.clone(), None));
        let admin = AdminService::new(group.clone(), audit.clone());
        let config = ConfigService::new(group.clone());
        let backups = BackupService::new(group.clone(), std::env::temp_dir(), history.clone(), false);
        let doorkeeper =
            Authenticator { certificates: None, revocations: Revocations::default(), log_ins: log_ins.clone() };
        let of_mysql = mysql::Services { queries: query.clone(), doorkeeper };
        let services = Services {
            upgrades: UpgradeService::new(group.clone(), audit),
            group: group.clone(),
            ingest,
            query,
            admin,
            backups,
            history,
            config,
            presence: PresenceService::new(group.clone()),
            log_ins,
            enrolments,
            revocations: Revocations::default(),
        };
        let clients = Listener::bind("--listen", addr).expect("a port");
        let peers = Listener::bind("--peer-listen", addr).expect("a port");
        let mysql = Listener::bind("--mysql-listen", addr).expect("a port");
        let stop = CancellationToken::new();
        let served = Self {
            group,
            threads,
            stop: stop.clone(),
            clients: clients.addr(),
            peers: peers.addr(),
            mysql: mysql.addr(),
        };
        let stopping = stop.clone();
        tokio::spawn(async move {
            stopping.cancelled().await;
            history_tasks.stop().await;
            drop(data_dir);
        });
        tokio::spawn(mysql::serve(mysql, of_mysql, stop.clone()));
        let (of_peers, stopping) = (services.clone(), stop.clone());
        tokio::spawn(async move { grpc::serve_peers(peers, of_peers, stopping).await.expect("it serves") });
        let (live, hub) = LiveQueries::new(Arc::clone(&services.query), stop.clone());
        tokio::spawn(hub);
        tokio::spawn(async move { grpc::serve_clients(clients, services, live, stop).await.expect("it serves") });
        tokio::select! {
            () = Floor::new(served.group.clone(), Some(FeatureLevel::NEWEST)).run() => {}
            () = served.group.wait_for_floor() => {}
        }
        served
    }

    /// Whether it can still commit. A membership change can lose the quorum.
    pub fn leads(&self) -> bool {
        self.group.leads()
    }

    /// Stops the replica.
    pub async fn stop(self) {
        self.stop.cancel();
        self.threads.close();
        self.group.shutdown().await;
    }
}
