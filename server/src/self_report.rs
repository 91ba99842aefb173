//! Self-monitoring: the replica acts as a node and pushes its own tables to itself over gRPC, like any agent.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;
use unum_host::Program;
use unum_host::collect::{HostTables, host_ip};
use unum_raft::Group;
use unum_sdk::config::{config_table, push_requests};
use unum_sdk::{Client, Error, Invalid, NodeDescription, OwnInstance, Publisher, TableRefusal, TableSnapshot};
use unum_service::audit::AuditLog;
use unum_service::builtin_tables::raft_status;
use unum_service::query_registry::{HistoryMark, QueryRegistry};
use unum_storage::StoreId;

use crate::config::Options;
use crate::config::settings::Settings;

/// How long one push may take.
const PUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Push interval for the tables that change with every query.
const HISTORY_INTERVAL: Duration = Duration::from_secs(5);

/// The start of a replica's publisher instance ID, which ends with its store ID.
const INSTANCE_PREFIX: &str = "unumd-";

/// What a replica publishes besides `node_info`.
#[derive(Debug)]
pub(crate) struct OwnTables {
    group: Group,
    /// Identifies the publisher across restarts with the same data directory.
    store: StoreId,
    log: QueryRegistry,
    audit: AuditLog,
    settings: Settings,
}

impl OwnTables {
    pub(crate) fn new(
        group: Group,
        store: StoreId,
        (log, audit): (QueryRegistry, AuditLog),
        settings: Settings,
    ) -> Self {
        Self { group, store, log, audit, settings }
    }
}

/// Publishes every interval, as long as the replica runs.
pub(crate) async fn run(options: Options, addr: SocketAddr, own: OwnTables, program: Program) {
    let mut host = HostTables::new(&program, 0);
    let mut node = NodeDescription::new(options.own_node());
    let follows_route = addr.ip().is_unspecified();
    node.ip = if follows_route { host_ip() } else { addr.ip() }.to_string();
    env!("CARGO_PKG_VERSION").clone_into(&mut node.version);
    let client = match Client::builder([addr.to_string()]).certificates(options.certificates.clone()).build() {
        Ok(client) => client.with_timeout(PUSH_TIMEOUT),
        Err(error) => return tracing::error!(%error, "cannot publish this replica's tables"),
    };
    let id = format!("{INSTANCE_PREFIX}{:016x}", own.store.get());
    wait_for_restored_lease(&own.group, &options, &id).await;
    let instance = match OwnInstance::of_id(&id) {
        Ok(instance) => instance,
        Err(error) => return tracing::error!(%error, "cannot publish this replica's tables"),
    };
    // The attempts reach only this replica, and its tables must be fresh soon after an outage.
    let mut publisher = client.publisher(node).with_instance(instance).without_backoff();
    let (requester, mut push_requests) = push_requests();
    let settings = own.settings.clone();
    let _subscription = publisher.on_config(move |request| {
        let (requester, settings) = (requester.clone(), settings.clone());
        async move {
            let outcome = settings.set(&request.key, &request.value);
            requester.request_push().await;
            outcome
        }
    });
    let mut history = History::default();
    let (mut running, mut config) = (None, None);
    let mut due = Instant::now();
    loop {
        let request = tokio::select! {
            () = tokio::time::sleep_until(due) => None,
            request = push_requests.next() => Some(request),
        };
        if let Some(request) = request {
            log_failure(
                push_changed(&own.group, config_table(own.settings.entries()), &mut publisher, &mut config).await,
            );
            request.done();
            continue;
        }
        due = Instant::now() + options.tunables.publish_interval.get();
        if follows_route {
            publisher.set_ip(host_ip().to_string());
        }
        let reload_problem = own.settings.reload_problem();
        let pushed = match host.collect_info(publisher.node()).await {
            Ok((info, unread)) => {
                let unread = unread.iter().map(TableRefusal::unread);
                publisher.leave_out(unread.chain(reload_problem.iter().map(TableRefusal::unread)).collect());
                push(&own, &mut publisher, info, &mut running, &mut history).await
            }
            Err(invalid) => Err(invalid.into()),
        };
        // Reclaim the node name if another publisher took it or the node was removed.
        if matches!(pushed, Err(Error::Refused(_))) {
            log_failure(publisher.register().await.map(drop));
        }
        log_failure(pushed);
        log_failure(push_audit(&own.audit, &mut publisher).await);
        // Push settings last, so that they cannot delay the heartbeat.
        log_failure(push_changed(&own.group, config_table(own.settings.entries()), &mut publisher, &mut config).await);
        // `push_whole` reports no problems, and so has cleared the node's rows in `cluster_agents`.
        if reload_problem.is_some() {
            log_failure(publisher.push(Vec::new()).await.map(drop));
        }
    }
}

/// Waits while this replica's node is leased to another data directory, as it is after a restore until the node turns
/// stale. Until then, every push would be rejected.
async fn wait_for_restored_lease(group: &Group, options: &Options, own_id: &str) {
    let node = options.own_node();
    let is_held = || {
        let state = group.state_reader().newest();
        state.publishers.get(&node).is_some_and(|holder| {
            let (id, now_us) = (holder.instance.id(), chrono::Utc::now().timestamp_micros());
            id != own_id && id.starts_with(INSTANCE_PREFIX) && state.is_live(&node, holder, now_us)
        })
    };
    if is_held() {
        tracing::info!("this replica will publish its tables once the lease from before the restore expires");
    }
    while is_held() {
        tokio::time::sleep(options.tunables.publish_interval.get()).await;
    }
}

fn log_failure(pushed: Result<(), Error>) {
    if let Err(error) = pushed {
        tracing::warn!(%error, "cannot publish this replica's tables; retrying at the next interval");
    }
}

/// Tracks which ended queries have been published.
#[derive(Debug, Default)]
struct History {
    published: HistoryMark,
    at: Option<Instant>,
}

/// Publishes new audit entries exactly once, by resolving an unknown outcome before any other push.
async fn push_audit(audit: &AuditLog, publisher: &mut Publisher) -> Result<(), Error> {
    let Some((table, count)) = audit.waiting()? else { return Ok(()) };
    let mut pushed = publisher.push_whole(vec![table]).await.map(Some);
    while matches!(pushed, Err(Error::OutcomeUnknown { .. })) {
        pushed = publisher.settle().await;
    }
    // An incomplete multipart upload is invisible, so all its entries are pushed again.
    if pushed?.is_some() {
        audit.published(count);
    }
    Ok(())
}

/// Pushes a table if it changed or was dropped since its last acknowledged push.
async fn push_changed(
    group: &Group,
    table: Result<TableSnapshot, Invalid>,
    publisher: &mut Publisher,
    published: &mut Option<TableSnapshot>,
) -> Result<(), Error> {
    let table = table?;
    let is_kept = || group.state_reader().newest().tables.contains_key(&table.schema.name);
    if published.as_ref().is_some_and(|published| published.rows == table.rows) && is_kept() {
        return Ok(());
    }
    publisher.push_whole(vec![table.clone()]).await?;
    *published = Some(table);
    Ok(())
}

/// Pushes the heartbeat first, then each potentially large table separately, so that one cannot block the others.
async fn push(
    own: &OwnTables,
    publisher: &mut Publisher,
    info: TableSnapshot,
    running: &mut Option<TableSnapshot>,
    history: &mut History,
) -> Result<(), Error> {
    let ack = publisher.push(vec![info, raft_status::table(&own.group)?]).await?;
    if let Some(TableRefusal { table, why }) = ack.refused.into_iter().find(|refused| !refused.table.is_empty()) {
        return Err(Error::Refused(format!("table {table}: {why}")));
    }
    own.log.set_redaction(own.settings.redacts_statements());
    let running = push_changed(&own.group, own.log.running_table(), publisher, running).await;
    if history.at.is_some_and(|at| at.elapsed() < HISTORY_INTERVAL) {
        return running;
    }
    let (tables, published) = own.log.history_tables(history.published)?;
    let mut outcome = running;
    for table in tables {
        // Report the first error.
        outcome = outcome.and(publisher.push_whole(vec![table]).await.map(drop));
    }
    history.at = Some(Instant::now());
    if outcome.is_ok() {
        history.published = published;
    }
    outcome
}
