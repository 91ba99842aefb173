//! The `unum.v1.Admin` service: cluster status, administrative changes and backup.

use futures::Stream;
use futures::stream::{self, StreamExt};
use tonic::{Request, Response, Status};
use unum_proto::model::{ChangeRequest, Principal};
use unum_proto::wire;
use unum_service::cluster::admin::AdminService;
use unum_service::cluster::backup::{Backup, BackupError, BackupService};
use unum_service::cluster::peer_monitor::Advertised;

use super::authorization::principal;
use super::limits::PortRole;
use super::service::{ResponseStream, service};
use super::status::{from_barrier, from_invalid, from_propose};

#[derive(Debug)]
pub(super) struct AdminApi {
    /// Whether this handler serves the client port or the peer port.
    pub asks: PortRole,
    pub admin: AdminService,
    pub backups: BackupService,
}

service! {
    impl wire::admin_server::Admin => AdminApi;
    type BackupStream = ResponseStream<wire::BackupPiece>;
    fn status(wire::StatusRequest) -> wire::StatusReply;
    fn change(wire::ChangeRequest) -> wire::ChangeReply;
    fn backup(wire::BackupRequest) -> ResponseStream<wire::BackupPiece>;
}

impl AdminApi {
    async fn status(&self, _: Request<wire::StatusRequest>) -> Result<Response<wire::StatusReply>, Status> {
        let Advertised { listen, endpoints, cannot_sign } = self.admin.peers.advertised();
        let alert_destinations =
            self.admin.peers.own_destinations().map(|is_working| wire::AlertDestinations { is_working });
        let now_us = Some(unum_common::clock::now_us());
        Ok(Response::new(wire::StatusReply {
            listen,
            endpoints,
            cannot_sign,
            now_us,
            alert_destinations,
            queue_delay_ms: self.admin.peers.own_queue_delay().as_millis().try_into().unwrap_or(u32::MAX),
            ..(&self.admin.status()).into()
        }))
    }

    async fn change(&self, request: Request<wire::ChangeRequest>) -> Result<Response<wire::ChangeReply>, Status> {
        let address = address(&request);
        let caller = principal(&request)?;
        let mut request = ChangeRequest::try_from(request.into_inner()).map_err(from_invalid)?;
        // Trust `request.by` only in a request that another replica forwarded. Even then, an authenticated replica
        // cannot forward on behalf of the anonymous principal.
        let is_handed_on = self.asks == PortRole::Peers && request.forwarded;
        if !is_handed_on || (request.by == Principal::Anybody && caller != Principal::Anybody) {
            request.by = caller;
        }
        request.forwarded = is_handed_on;
        if let Some(user) = request.by.user() {
            request.user = user.to_string();
        }
        let done = self.admin.change(request, address).await.map_err(from_propose)?;
        Ok(Response::new(wire::ChangeReply { done }))
    }

    async fn backup(
        &self,
        request: Request<wire::BackupRequest>,
    ) -> Result<Response<ResponseStream<wire::BackupPiece>>, Status> {
        let (who, address) = (principal(&request)?, address(&request));
        let wire::BackupRequest { stale, history } = request.into_inner();
        let backup = self.backups.take(stale, history, &who).await;
        self.admin.audit_backup(user_name(&who), address, backup.as_ref().err().map(ToString::to_string));
        let backup = backup.map_err(from_backup)?;
        let header = serde_json::to_string(backup.header()).map_err(|e| Status::unavailable(e.to_string()))?;
        let first = wire::BackupPiece { header, ..Default::default() };
        Ok(Response::new(stream::iter([Ok(first)]).chain(pieces(backup)).boxed()))
    }
}

/// The principal's user name, or an empty string if it has none, as when authentication is disabled.
pub(super) fn user_name(who: &Principal) -> String {
    who.user().map(ToString::to_string).unwrap_or_default()
}

pub(super) fn address<T>(request: &Request<T>) -> String {
    request.remote_addr().map_or_else(String::new, |addr| addr.ip().to_string())
}

fn pieces(backup: Backup) -> impl Stream<Item = Result<wire::BackupPiece, Status>> + Send {
    stream::try_unfold(backup, |mut backup| async move {
        let data = backup.next().await.map_err(|e| from_backup(e.into()))?;
        let piece = |data: Vec<u8>| wire::BackupPiece { crc32: crc32fast::hash(&data), data, ..Default::default() };
        Ok(data.map(|data| (piece(data), backup)))
    })
}

fn from_backup(error: BackupError) -> Status {
    let message = error.to_string();
    match error {
        BackupError::Barrier(error) => Status::new(from_barrier(error).code(), message),
        BackupError::Busy | BackupError::History(_) | BackupError::Disk(_) => Status::unavailable(message),
        BackupError::Denied(_) => Status::permission_denied(message),
    }
}
