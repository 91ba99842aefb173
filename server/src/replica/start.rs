//! The order in which a replica starts: storage, Raft, services, and then the listeners.

use anyhow::Context as _;
use tokio::sync::watch;
use unum_common::disk::DiskSpace;
use unum_common::runtime::DedicatedRuntime;
use unum_common::tasks::TaskGroup;
use unum_host::{Program, memory};
use unum_raft::{AlarmKind, Group, KnownMember, Resources, Tasks};
use unum_service::alerts;
use unum_service::cluster::floor::Floor;
use unum_service::query::Threads;
use unum_storage::{DataDir, Identity};

use super::services::{Context, Started};
use super::{Listeners, QueryThreads, Replica, log_start};
use crate::bootstrap::{Waiting, admit, join};
use crate::config::settings::{Settings, apply_settings};
use crate::config::{Entry, Options};
use crate::self_report::{self, OwnTables};
use crate::telemetry::Telemetry;

/// A data directory that belongs to a cluster.
struct Storage {
    data_dir: DataDir,
    identity: Identity,
    known_members: Vec<KnownMember>,
}

pub(super) async fn start(
    options: Options,
    listeners: Listeners,
    telemetry: Telemetry,
    program: &Program,
    waits: &(dyn Fn(String) + Sync),
) -> anyhow::Result<Replica> {
    let listeners = listeners.secured(&options);
    let addresses = listeners.addresses();
    let storage = open_storage(&options, &listeners, &telemetry, waits).await?;
    let alert_settings = watch::Sender::new(options.file.alert_settings());
    let options = with_overrides(options, &storage.data_dir).await?;

    let Listeners { clients, peers, mysql, http } = listeners;
    let raft_thread = DedicatedRuntime::start("unum-raft").context("cannot start the Raft thread")?;
    let peers = peers.moved_to(&raft_thread.handle()).context("cannot move the peer port to the Raft thread")?;
    let (group, raft_tasks) = start_raft(&options, &storage, &raft_thread).await?;
    let floor = Floor::new(group.clone(), storage.data_dir.initial_level()?);
    floor.check_members().await?;
    if options.is_insecure && !addresses.are_loopback() {
        tracing::warn!("started with --insecure: authentication is disabled and every client has full access");
        group.raise(AlarmKind::Insecure, Some(0));
    }

    let Storage { data_dir, identity, .. } = storage;
    let disk = DiskSpace::new(&options.data_dir, options.tunables.disk_reserve_bytes.clone());
    let query_threads = QueryThreads(Threads::new().context("cannot start the query threads")?);
    let (tasks, settings) = (TaskGroup::default(), Settings::new(options.clone()));
    let at_floor = group.clone();
    let service_tasks = tasks.after("feature level", async move { at_floor.wait_for_floor().await });
    let context = Context {
        options: &options,
        addresses,
        data_dir: &data_dir,
        disk: &disk,
        group: &group,
        raft_thread: raft_thread.handle(),
        tasks: &tasks,
        service_tasks: &service_tasks,
    };
    let Started { services, live, logs } = context.start_services(query_threads.0.clone(), settings.clone()).await?;

    context.serve_peers(peers, services.clone());
    group.check_fence().await.map_err(unum_raft::Failure::Stopped)?;
    let console = Some(alerts::Console { listen: addresses.http, has_tls: options.certificates.is_some() });
    tasks
        .spawn("alerts", alerts::run(group.clone(), services.admin.peers.clone(), console, alert_settings.subscribe()));
    for (name, task) in raft_tasks {
        tasks.spawn(name, task);
    }
    let own_tables = OwnTables::new(group.clone(), identity.store_id, logs, settings.clone());
    service_tasks
        .spawn("own publisher", self_report::run(options.clone(), addresses.clients, own_tables, program.clone()));
    tasks.spawn("raise to the floor", floor.clone().run());
    floor.wait_before_serving().await?;

    context.serve_http(http, &clients, &services, live.clone(), telemetry);
    if let Some(mysql) = mysql {
        context.serve_mysql(mysql, &services);
    }
    context.serve_grpc(clients, services, live);
    log_start(&options, &group, addresses);

    let replica = Replica {
        group,
        floor,
        settings,
        disk,
        tasks,
        data_dir,
        certificates: options.certificates.clone(),
        alert_settings,
        _query_threads: query_threads,
        _raft_thread: raft_thread,
    };
    if let Entry::Joiner { endpoint, advertise } = &options.entry {
        join::join(&replica.group, join::SeedMember::new(endpoint, &options), advertise).await?;
    }
    Ok(replica)
}

/// Opens the data directory, and waits until it belongs to a cluster.
async fn open_storage(
    options: &Options,
    listeners: &Listeners,
    telemetry: &Telemetry,
    waits: &(dyn Fn(String) + Sync),
) -> anyhow::Result<Storage> {
    let mut data_dir = match options.engine.clone() {
        Some(engine) => DataDir::open_on(&options.data_dir, engine)?,
        None => DataDir::open(&options.data_dir, options.key_file.as_deref()).await?,
    };
    let Listeners { clients, peers, mysql, http } = listeners;
    let waiting = Waiting { clients, peers, mysql: mysql.as_ref(), http, telemetry, told: waits };
    let (identity, known_members) = admit(options, &mut data_dir, waiting).await?;
    data_dir.keep_secured(options.certificates.is_some()).await?;
    Ok(Storage { data_dir, identity, known_members })
}

/// Applies this replica's `SET CONFIG` overrides on top of its config file.
async fn with_overrides(options: Options, data_dir: &DataDir) -> anyhow::Result<Options> {
    if options.is_safe {
        tracing::warn!("started with --safe: ignoring SET CONFIG overrides for this run");
        return Ok(options);
    }
    let store = data_dir.store.clone();
    let wanted = tokio::task::spawn_blocking(move || unum_raft::wanted_settings(&store)).await??;
    Ok(apply_settings(&options, &wanted))
}

async fn start_raft(options: &Options, storage: &Storage, thread: &DedicatedRuntime) -> anyhow::Result<(Group, Tasks)> {
    let Storage { data_dir, identity, known_members } = storage;
    let consensus = unum_raft::Options {
        told_of: known_members.clone(),
        founders: data_dir.founders()?,
        copied_to: data_dir.copied_to()?,
        ..options.consensus.clone()
    };
    let resources = Resources { runtime: thread.handle(), memory_limit_bytes: memory::limit_bytes };
    Ok(resources.start(consensus, *identity, data_dir.store.clone()).await?)
}
