//! The services `unum.v1.HistoryTransfer` and `unum.v1.TotalsTransfer`, with which replicas copy history files from each other.

use tonic::{Request, Response, Status};
use unum_proto::wire;
use unum_raft::Group;
use unum_service::history::{BLOCKS_PER_LIST_MAX, HistoryService};

use super::authorization::principal;
use super::replica::check_identity;
use super::service::service;
use super::status::from_inbound;

#[derive(Debug, Clone)]
pub(super) struct HistoryApi {
    pub(super) group: Group,
    pub(super) history: HistoryService,
}

impl HistoryApi {
    /// The files contain every table, so only current members may read them.
    fn authorize<T>(&self, request: &Request<T>, cluster_id: u64, from: u64, to: u64) -> Result<(), Status> {
        check_identity(&principal(request)?, from)?;
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        self.group.inbound().check_me(to.into()).map_err(from_inbound)?;
        match self.group.has_member(from.into()) {
            true => Ok(()),
            false => Err(Status::permission_denied(format!("replica {from} is not a member of this cluster"))),
        }
    }
}

service! {
    impl wire::history_transfer_server::HistoryTransfer => HistoryApi;
    fn list(wire::ListHistoryRequest) -> wire::ListHistoryReply;
    fn read(wire::ReadHistoryRequest) -> wire::ReadHistoryReply;
}

impl HistoryApi {
    async fn list(
        &self,
        request: Request<wire::ListHistoryRequest>,
    ) -> Result<Response<wire::ListHistoryReply>, Status> {
        let wire::ListHistoryRequest { cluster_id, from, to, blocks } = request.get_ref();
        self.authorize(&request, *cluster_id, *from, *to)?;
        if blocks.len() > BLOCKS_PER_LIST_MAX {
            let why = format!("the request names {} blocks; the limit is {BLOCKS_PER_LIST_MAX}", blocks.len());
            return Err(Status::invalid_argument(why));
        }
        let inventory = self.history.inventory(blocks);
        let files = inventory.files.into_iter().map(Into::into).collect();
        let (settled_through, is_low_on_space) = (inventory.settled_through, self.history.is_low_on_space());
        Ok(Response::new(wire::ListHistoryReply { settled_through, files, is_low_on_space }))
    }

    async fn read(
        &self,
        request: Request<wire::ReadHistoryRequest>,
    ) -> Result<Response<wire::ReadHistoryReply>, Status> {
        let wire::ReadHistoryRequest { cluster_id, from, to, file, offset } = request.get_ref().clone();
        self.authorize(&request, cluster_id, from, to)?;
        let file = file.ok_or_else(|| Status::invalid_argument("the request names no file"))?;
        let data = self.history.read(&file.into(), offset).await;
        let data = data.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(wire::ReadHistoryReply { data }))
    }
}

#[derive(Debug)]
pub(super) struct TotalsApi(pub(super) HistoryApi);

service! {
    impl wire::totals_transfer_server::TotalsTransfer => TotalsApi;
    fn list(wire::ListTotalsRequest) -> wire::ListTotalsReply;
    fn read(wire::ReadTotalsRequest) -> wire::ReadHistoryReply;
}

impl TotalsApi {
    async fn list(&self, request: Request<wire::ListTotalsRequest>) -> Result<Response<wire::ListTotalsReply>, Status> {
        let wire::ListTotalsRequest { cluster_id, from, to } = *request.get_ref();
        self.0.authorize(&request, cluster_id, from, to)?;
        // There can be thousands, and this is Raft's thread.
        let history = self.0.history.clone();
        let files =
            tokio::task::spawn_blocking(move || history.totals_files().into_iter().map(Into::into).collect()).await;
        Ok(Response::new(wire::ListTotalsReply { files: files.map_err(|error| Status::internal(error.to_string()))? }))
    }

    async fn read(
        &self,
        request: Request<wire::ReadTotalsRequest>,
    ) -> Result<Response<wire::ReadHistoryReply>, Status> {
        let wire::ReadTotalsRequest { cluster_id, from, to, file, offset } = request.get_ref().clone();
        self.0.authorize(&request, cluster_id, from, to)?;
        let file = file.ok_or_else(|| Status::invalid_argument("the request names no file"))?;
        let data = self.0.history.read_totals(&file.into(), offset).await;
        let data = data.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(wire::ReadHistoryReply { data }))
    }
}
