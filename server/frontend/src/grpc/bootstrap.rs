//! The `unum.v1.Founding` service, and the gRPC server that runs until the cluster is bootstrapped.
//!
//! That server also reports the replica's status, and tells all other callers to wait.

use hyper::Response;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::{Request, Status};
use tower::util::{MapRequestLayer, MapResponseLayer};
use unum_proto::model::{ClusterId, FeatureLevel, Principal, ROOT};
use unum_proto::wire;
use unum_proto::wire::admin_server::{Admin, AdminServer};
use unum_proto::wire::founding_server::{Founding, FoundingServer};
use unum_service::cluster::init::{Error, InitialMember};
use unum_service::ingest::PushDelays;

use super::authorization::principal;
use super::limits::{PortRole, connections, limited};
use super::long_errors;
use super::replica::check_identity;
use super::service::{ResponseStream, service};
use super::status::{from_founding, from_invalid, is_unimplemented};
use crate::connections::MemberAddresses;
use crate::listener::Listener;
use crate::revocations::Revocations;
use crate::tls::Caller;

type Reply<T> = Result<tonic::Response<T>, Status>;

#[derive(Debug)]
pub(super) struct BootstrapApi {
    /// Whether this handler serves the client port or the peer port.
    pub asks: PortRole,
    /// Whether the cluster has been bootstrapped.
    pub group: Bootstrapped,
}

/// Whether the cluster has been bootstrapped.
#[derive(Debug)]
pub(super) enum Bootstrapped {
    /// The replica is waiting for bootstrap.
    NotYet(InitialMember),
    /// The cluster exists and cannot be bootstrapped again.
    Already(ClusterId),
}

service! {
    impl Founding => BootstrapApi;
    fn init(wire::InitRequest) -> wire::InitReply;
    fn found(wire::FoundRequest) -> wire::FoundReply;
}

impl BootstrapApi {
    async fn init(&self, request: Request<wire::InitRequest>) -> Reply<wire::InitReply> {
        // No grants exist before bootstrap, so only root is authorized.
        let who = principal(&request)?;
        if who != Principal::Anybody && who.user().is_none_or(|user| user.as_str() != ROOT) {
            return Err(Status::permission_denied(format!(
                "only {ROOT} can bootstrap a cluster, but the client is {who}; use the profile from `unum setup`, or \
                 --certs from `unum cert issue user/{ROOT}`"
            )));
        }
        match &self.group {
            Bootstrapped::NotYet(founder) => {
                let done = founder.init().await.map_err(from_founding)?;
                Ok(tonic::Response::new(wire::InitReply { done }))
            }
            Bootstrapped::Already(cluster_id) => Err(from_founding(Error::Refused(format!(
                "cluster {cluster_id} is already bootstrapped; check it with `unum status`, or add a replica with \
                 `unumd serve --join`"
            )))),
        }
    }

    async fn found(&self, request: Request<wire::FoundRequest>) -> Reply<wire::FoundReply> {
        if self.asks == PortRole::Clients {
            let why = "this is a client port; --initial-cluster must list the --peer-listen addresses";
            return Err(Status::permission_denied(why));
        }
        check_identity(&principal(&request)?, request.get_ref().from)?;
        let founding = request.into_inner().try_into().map_err(from_invalid)?;
        match &self.group {
            Bootstrapped::NotYet(founder) => founder.asked(founding).await.map_err(from_founding)?,
            Bootstrapped::Already(cluster_id) if *cluster_id == founding.cluster_id => {}
            Bootstrapped::Already(cluster_id) => {
                let why = format!(
                    "cluster {cluster_id} is already bootstrapped on another initial member; the remaining members \
                     join it automatically"
                );
                return Err(from_founding(Error::Refused(why)));
            }
        }
        Ok(tonic::Response::new(wire::FoundReply { feature_level_max: FeatureLevel::NEWEST.get() }))
    }
}

/// The `unum.v1.Admin` service before bootstrap.
#[derive(Debug)]
struct WaitingAdmin(InitialMember);

service! {
    impl Admin => WaitingAdmin;
    type BackupStream = ResponseStream<wire::BackupPiece>;
    fn status(wire::StatusRequest) -> wire::StatusReply;
    fn change(wire::ChangeRequest) -> wire::ChangeReply;
    fn backup(wire::BackupRequest) -> ResponseStream<wire::BackupPiece>;
}

impl WaitingAdmin {
    async fn status(&self, request: Request<wire::StatusRequest>) -> Reply<wire::StatusReply> {
        principal(&request)?;
        Ok(tonic::Response::new((&self.0.status()).into()))
    }

    async fn change(&self, _: Request<wire::ChangeRequest>) -> Reply<wire::ChangeReply> {
        Err(Status::unavailable(self.0.waiting_message()))
    }

    async fn backup(&self, _: Request<wire::BackupRequest>) -> Reply<ResponseStream<wire::BackupPiece>> {
        Err(Status::unavailable(self.0.waiting_message()))
    }
}

/// Serves a gRPC port of a replica that is waiting for cluster bootstrap, until `stop` is cancelled.
pub async fn serve_founder(
    listener: Listener,
    asks: PortRole,
    founder: InitialMember,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let (members, revocations, delays) = (MemberAddresses::default(), Revocations::default(), PushDelays::default());
    let accepted = connections(listener, asks, founder.replica(), members, revocations, delays);
    let waits = founder.clone();
    // Other methods become available after bootstrap, so return a retryable status.
    let not_yet = move |response: Response<Body>| match is_unimplemented(&response) {
        true => Status::unavailable(waits.waiting_message()).into_http(),
        false => response,
    };
    limited(asks)
        .layer(MapResponseLayer::new(long_errors::shortened))
        .layer(MapResponseLayer::new(not_yet))
        .layer(MapRequestLayer::new(Caller::attach_caller))
        .add_service(FoundingServer::new(BootstrapApi { asks, group: Bootstrapped::NotYet(founder.clone()) }))
        .add_service(AdminServer::new(WaitingAdmin(founder)))
        .serve_with_incoming_shutdown(accepted, stop.cancelled_owned())
        .await
}
