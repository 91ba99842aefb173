//! A replica's two gRPC servers, one for clients and one for peers. Peer RPCs are not exposed on the client port.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::layer::layer_fn;
use tower::util::{MapRequestLayer, MapResponseLayer};
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::wire;
use unum_proto::wire::access_server::AccessServer;
use unum_proto::wire::admin_server::AdminServer;
use unum_proto::wire::collectors_server::CollectorsServer;
use unum_proto::wire::config_server::ConfigServer;
use unum_proto::wire::founding_server::FoundingServer;
use unum_proto::wire::history_export_server::HistoryExportServer;
use unum_proto::wire::history_transfer_server::HistoryTransferServer;
use unum_proto::wire::ingest_server::IngestServer;
use unum_proto::wire::live_query_server::LiveQueryServer;
use unum_proto::wire::query_server::QueryServer;
use unum_proto::wire::query_watch_server::QueryWatchServer;
use unum_proto::wire::replica_server::ReplicaServer;
use unum_proto::wire::sessions_server::SessionsServer;
use unum_proto::wire::settings_server::SettingsServer;
use unum_proto::wire::tables_server::TablesServer;
use unum_proto::wire::totals_transfer_server::TotalsTransferServer;
use unum_proto::wire::upgrade_server::UpgradeServer;
use unum_raft::Group;
use unum_raft::transport::REPLICA_MESSAGE_BYTES_MAX;
use unum_service::auth::enrollment::EnrolmentService;
use unum_service::auth::login::LogInService;
use unum_service::cluster::admin::AdminService;
use unum_service::cluster::backup::BackupService;
use unum_service::cluster::upgrade::UpgradeService;
use unum_service::history::HistoryService;
use unum_service::ingest::IngestService;
use unum_service::live::LiveQueries;
use unum_service::node_config::{ConfigService, KillService};
use unum_service::presence::PresenceService;
use unum_service::query::QueryService;

use super::access::AccessApi;
use super::admin::AdminApi;
use super::admission::Admission;
use super::authorization::Authorization;
use super::bootstrap::{BootstrapApi, Bootstrapped};
use super::cluster::ClusterHeader;
use super::collectors::CollectorsApi;
use super::config::ConfigApi;
use super::export::ExportApi;
use super::history::{HistoryApi, TotalsApi};
use super::ingest::IngestApi;
use super::limits::{PortRole, connections, limited};
use super::live_query::{LiveQueryApi, with_shared_body};
use super::query::QueryApi;
use super::replica::ReplicaApi;
use super::sessions::SessionsApi;
use super::upgrade::UpgradeApi;
use super::uploads::Uploads;
use super::{authorization, long_errors, status, zero_copy};
use crate::connections::MemberAddresses;
use crate::flight;
use crate::listener::Listener;
use crate::overload::Overload;
use crate::publishing::Publishing;
use crate::revocations::Revocations;
use crate::tls::Caller;

/// Size limit for unauthenticated requests, which hold only a name, password or key.
const ACCESS_MESSAGE_BYTES_MAX: usize = 4 * 1024;

/// Maximum HTTP/2 frame size on the peer port. It fits a whole batch of pushes, because each frame costs the sender a
/// system call.
const PEER_FRAME_BYTES_MAX: u32 = 256 * 1024;

/// Timeout for one DNS lookup.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The services behind the gRPC API.
#[derive(Debug, Clone)]
pub struct Services {
    /// The replica's Raft handle.
    pub group: Group,
    /// Handles pushes.
    pub ingest: IngestService,
    /// Executes SQL statements.
    pub query: Arc<QueryService>,
    /// Handles administrative requests.
    pub admin: AdminService,
    /// Rolling upgrades.
    pub upgrades: UpgradeService,
    /// Creates backups.
    pub backups: BackupService,
    /// History files, for other replicas and for exports.
    pub history: HistoryService,
    /// Handles node configuration.
    pub config: ConfigService,
    /// Presence streams.
    pub presence: PresenceService,
    /// Password authentication.
    pub log_ins: LogInService,
    /// Certificate enrollment and renewal.
    pub enrolments: Arc<EnrolmentService>,
    /// Revoked certificates.
    pub revocations: Revocations,
}

/// Serves the peer port until `stop`, then drains requests in progress.
pub async fn serve_peers(
    listener: Listener,
    services: Services,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let Services { group, ingest, query, admin, backups, history, revocations, .. } = services;
    let members = MemberAddresses::default();
    let accepted =
        connections(listener, PortRole::Peers, group.replica(), members.clone(), revocations, ingest.delays());
    let cluster = ClusterHeader::new(group.cluster_id());
    let founding = BootstrapApi { asks: PortRole::Peers, group: Bootstrapped::Already(group.cluster_id()) };
    // Resolve members' addresses, so that they are recognized before their first message.
    let look_up = look_up(group.clone(), members.clone());
    let history = HistoryApi { group: group.clone(), history };
    let totals = TotalsTransferServer::new(TotalsApi(history.clone())).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let history = HistoryTransferServer::new(history).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let replica = ReplicaServer::new(ReplicaApi { group, ingest, query, members })
        .max_decoding_message_size(REPLICA_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(REPLICA_MESSAGE_BYTES_MAX);
    // Peers use `Admin` to forward changes. Initial members that start late also use it to read the cluster status.
    let admin = AdminApi { asks: PortRole::Peers, admin, backups };
    let admin = AdminServer::new(admin).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let uploads = Uploads::default();
    let served = limited(PortRole::Peers)
        .max_frame_size(PEER_FRAME_BYTES_MAX)
        .layer(MapResponseLayer::new(long_errors::shortened))
        .layer(MapResponseLayer::new(move |answer| cluster.named(status::of_malformed(answer))))
        .layer(MapRequestLayer::new(move |request| uploads.watched(Caller::attach_caller(request))))
        .add_service(replica)
        .add_service(history)
        .add_service(totals)
        .add_service(admin)
        .add_service(FoundingServer::new(founding))
        .serve_with_incoming_shutdown(accepted, stop.cancelled_owned());
    let (served, ()) = tokio::join!(served, look_up);
    served
}

/// Serves the client port until `stop`, then drains requests in progress. The HTTP port shares `live`.
pub async fn serve_clients(
    listener: Listener,
    services: Services,
    live: LiveQueries,
    stop: CancellationToken,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let Services {
        group,
        ingest,
        query,
        admin,
        upgrades,
        backups,
        history,
        config,
        presence,
        log_ins,
        enrolments,
        revocations,
    } = services;
    let members = MemberAddresses::default();
    let accepted = connections(listener, PortRole::Clients, group.replica(), members, revocations, ingest.delays());
    let group_cluster = group.cluster_id();
    let founding = BootstrapApi { asks: PortRole::Clients, group: Bootstrapped::Already(group_cluster) };
    let sessions = SessionsServer::new(SessionsApi { service: KillService::new(group.clone()), stop: stop.clone() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let collectors = CollectorsServer::new(CollectorsApi { group: group.clone(), stop: stop.clone() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let publishing = Publishing::new(group, ingest, config, presence);
    let (health, health_service) = tonic_health::server::health_reporter();
    for service in health_names() {
        health.set_service_status(service, ServingStatus::Serving).await;
    }
    let reflection = || {
        let all =
            tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(wire::DESCRIPTORS);
        // Omit the peer services, which this port does not serve.
        authorization::services()
            .into_iter()
            .filter(|name| name.starts_with("unum."))
            .fold(all, |of, name| of.with_service_name(name))
    };
    let overload = Overload::new();
    let ingest = IngestApi { publishing: Arc::new(publishing.clone()), overload: overload.clone(), stop: stop.clone() };
    let ingest = Arc::new(ingest);
    let tables = TablesServer::from_arc(Arc::clone(&ingest));
    let ingest = IngestServer::from_arc(ingest)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let flight = flight::service(Arc::clone(&query), log_ins.clone());
    let live = LiveQueryApi { live, log_ins: log_ins.clone() };
    let watch = QueryWatchServer::new(live.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let live = LiveQueryServer::new(live).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let query = QueryServer::new(QueryApi::new(query, stop.clone()))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let config = Arc::new(ConfigApi { publishing, stop: stop.clone() });
    let settings = SettingsServer::from_arc(Arc::clone(&config)).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let config = ConfigServer::from_arc(config).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let export = HistoryExportServer::new(ExportApi { history, admin: admin.clone() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let admin = AdminApi { asks: PortRole::Clients, admin, backups };
    let admin = AdminServer::new(admin).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let uploads = Uploads::default();
    let cluster = ClusterHeader::new(group_cluster);
    let access = AccessApi { log_ins: log_ins.clone(), enrolments };
    // Callers may be unauthenticated.
    let access = AccessServer::new(access).max_decoding_message_size(ACCESS_MESSAGE_BYTES_MAX);
    let (of_cluster, permitted) = (cluster.clone(), Arc::new(log_ins.clone()));
    limited(PortRole::Clients)
        .layer(MapResponseLayer::new(long_errors::shortened))
        .layer(MapResponseLayer::new(move |answer| {
            of_cluster.named(status::of_malformed(zero_copy::filled(with_shared_body(answer))))
        }))
        .layer(MapRequestLayer::new(move |request| uploads.watched(Caller::attach_caller(request))))
        .layer(layer_fn(move |service| Admission { service, overload: overload.clone() }))
        .layer(layer_fn(move |service| Authorization::new(service, Arc::clone(&permitted))))
        .add_service(cluster.only(ingest))
        .add_service(cluster.only(tables))
        .add_service(cluster.only(query))
        .add_service(cluster.only(watch))
        .add_service(cluster.only(live))
        .add_service(cluster.only(config))
        .add_service(cluster.only(settings))
        .add_service(cluster.only(sessions))
        .add_service(cluster.only(collectors))
        .add_service(cluster.only(admin))
        .add_service(cluster.only(export))
        .add_service(
            cluster.only(UpgradeServer::new(UpgradeApi(upgrades)).max_decoding_message_size(MESSAGE_BYTES_MAX)),
        )
        .add_service(flight)
        .add_service(access)
        .add_service(FoundingServer::new(founding))
        .add_service(health_service)
        .add_service(reflection().build_v1()?)
        .add_service(reflection().build_v1alpha()?)
        .serve_with_incoming_shutdown(accepted, announce_stop(stop, health))
        .await?;
    Ok(())
}

/// The services whose health can be checked. The empty name stands for the whole server.
fn health_names() -> impl Iterator<Item = &'static str> {
    std::iter::once("").chain(authorization::services())
}

/// Waits for `stop`, and tells those who watch the server's health.
async fn announce_stop(stop: CancellationToken, mut health: HealthReporter) {
    stop.cancelled().await;
    for service in health_names() {
        health.set_service_status(service, ServingStatus::NotServing).await;
        // This ends the streams after that status. The server would otherwise wait for them.
        health.clear_service_status(service).await;
    }
}

/// Resolves the members' host names and records their IP addresses.
async fn look_up(group: Group, members: MemberAddresses) {
    for member in group.members().members {
        match tokio::time::timeout(LOOK_UP_TIMEOUT, tokio::net::lookup_host(&member.addr)).await {
            Ok(Ok(found)) => found.for_each(|addr| members.add(addr.ip())),
            // The address is learned from the member's first message instead.
            Ok(Err(error)) => tracing::debug!(%error, addr = member.addr, "cannot resolve a member's address"),
            Err(_) => tracing::debug!(addr = member.addr, "timed out resolving a member's address"),
        }
    }
}
