//! Fuzzing fixture: a replica that listens on its ports, for targets that act as network clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use unum_common::disk::DiskSpace;
use unum_common::tasks::TaskGroup;
use unum_proto::model::ClusterId;
use unum_raft::Group;
use unum_server::config::settings::{go_together, would_take};
use unum_server::config::{self, File, Flags};
use unum_server::frontend::grpc::{self, Services};
use unum_server::frontend::listener::Listener;
use unum_server::frontend::mysql::{self, Authenticator};
use unum_server::frontend::revocations::Revocations;
use unum_server::service::audit::AuditLog;
use unum_server::service::auth::enrollment::EnrolmentService;
use unum_server::service::auth::login::LogInService;
use unum_server::service::cluster::admin::AdminService;
use unum_server::service::cluster::backup::BackupService;
use unum_server::service::cluster::upgrade::UpgradeService;
use unum_server::service::history::HistoryService;
use unum_server::service::ingest::IngestService;
use unum_server::service::mutation::replica_settings::LocalReplica;
use unum_server::service::node_config::ConfigService;
use unum_server::service::query::{QueryService, Threads};
use unum_server::service::query_registry::QueryRegistry;
use unum_storage::{Identity, MemoryEngine, Store, StoreId};

pub const CLUSTER: u64 = 7;

/// An in-process replica with an in-memory store.
pub struct Served {
    group: Group,
    threads: Threads,
    stop: CancellationToken,
    /// A channel to the client port.
    pub clients: Channel,
    /// A channel to the peer port.
    pub peers: Channel,
    /// The address of the MySQL port.
    pub mysql: SocketAddr,
}

impl Served {
    async fn start() -> Self {
        let addr = "127.0.0.1:0".parse().expect("an address");
        let flags = Flags::new(1.into(), std::env::temp_dir(), addr, addr);
        let mut options = config::build(flags, File::default()).expect("the defaults are legal");
        options.consensus.founders = BTreeMap::from([(1.into(), "127.0.0.1:1".to_owned())]);
        let store = Store::start(std::sync::Arc::new(MemoryEngine::default())).expect("a thread");
        let store_id = StoreId::from_u64(1).expect("no zero");
        let cluster_id = ClusterId::from_u64(CLUSTER).expect("no zero");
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
        let own = LocalReplica { node: options.own_node(), would_take, go_together };
        let query =
            QueryService::new(group.clone(), own, options.tunables.sql.clone(), logs, threads.clone(), history.clone());
        tokio::spawn(query.oversee());
        let log_ins = LogInService::new(group.clone(), audit.clone(), None);
        let enrolments = std::sync::Arc::new(EnrolmentService::new(group.clone(), audit.clone(), None));
        let admin = AdminService::new(group.clone(), audit.clone());
        let config = ConfigService::new(group.clone());
        let backups = BackupService::new(group.clone(), std::env::temp_dir()).with_history(history.clone());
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
            log_ins,
            enrolments,
            revocations: Revocations::default(),
        };
        let clients = Listener::bind("--listen", addr).expect("a port");
        let peers = Listener::bind("--peer-listen", addr).expect("a port");
        let mysql = Listener::bind("--mysql-listen", addr).expect("a port");
        let channel = |listener: &Listener| {
            Endpoint::from_shared(format!("http://{}", listener.addr())).expect("an address").connect_lazy()
        };
        let stop = CancellationToken::new();
        let served = Self {
            group,
            threads,
            stop: stop.clone(),
            clients: channel(&clients),
            peers: channel(&peers),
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
        tokio::spawn(async move { grpc::serve(clients, services, stop).await.expect("it serves") });
        while !served.group.leads() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        served
    }

    async fn end(self) {
        self.stop.cancel();
        self.threads.close();
        self.group.shutdown().await;
    }
}

/// Runs `ask` against a replica that is reused across inputs.
pub fn asked(ask: impl AsyncFnOnce(&Served)) {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));
    static SERVED: Mutex<Option<Served>> = Mutex::new(None);
    let mut served = SERVED.lock();
    RUNTIME.block_on(async {
        // A fuzzed membership change can lose quorum. Replace the replica in that case.
        if let Some(lost) = served.take_if(|served| !served.group.leads()) {
            lost.end().await;
        }
        if served.is_none() {
            *served = Some(Served::start().await);
        }
        ask(served.as_ref().expect("it was started")).await;
    });
}
