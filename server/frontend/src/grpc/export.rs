//! The `unum.v1.HistoryExport` service.

use futures::stream::{self, StreamExt};
use tonic::{Request, Response, Status};
use unum_proto::wire;
use unum_service::cluster::admin::AdminService;
use unum_service::history::HistoryService;
use unum_service::history::export::ExportError;

use super::admin::{address, user_name};
use super::authorization::{denied, principal};
use super::service::{ResponseStream, service};
use super::status::from_barrier;

#[derive(Debug)]
pub(super) struct ExportApi {
    pub(super) history: HistoryService,
    /// Writes the audit log.
    pub(super) admin: AdminService,
}

service! {
    impl wire::history_export_server::HistoryExport => ExportApi;
    type ExportBlockStream = ResponseStream<wire::ExportPiece>;
    fn list_blocks(wire::ListBlocksRequest) -> wire::ListBlocksReply;
    fn export_block(wire::ExportBlockRequest) -> ResponseStream<wire::ExportPiece>;
}

impl ExportApi {
    async fn list_blocks(
        &self,
        request: Request<wire::ListBlocksRequest>,
    ) -> Result<Response<wire::ListBlocksReply>, Status> {
        let who = principal(&request)?;
        let blocks = self.history.exportable_blocks(&who).await;
        if let Err(error @ ExportError::Denied(_)) = &blocks {
            self.admin.audit_read(user_name(&who), address(&request), "history export".into(), Some(error.to_string()));
        }
        let blocks = blocks.map_err(to_status)?.into_iter();
        let blocks = blocks.map(|(block, marker)| wire::ExportableBlock { block, marker }).collect();
        Ok(Response::new(wire::ListBlocksReply { blocks }))
    }

    async fn export_block(
        &self,
        request: Request<wire::ExportBlockRequest>,
    ) -> Result<Response<ResponseStream<wire::ExportPiece>>, Status> {
        let (who, block) = (principal(&request)?, request.get_ref().block);
        let pieces = self.history.export(block, &who).await;
        let refused = pieces.as_ref().err().map(ToString::to_string);
        self.admin.audit_read(user_name(&who), address(&request), format!("history export of block {block}"), refused);
        let pieces = stream::try_unfold(pieces.map_err(to_status)?, |mut pieces| async move {
            let piece = pieces.recv().await.ok_or_else(|| Status::aborted("the replica abandoned the export"))?;
            let piece = piece.map_err(to_status)?;
            Ok(piece.map(|(path, data)| (wire::ExportPiece { path, crc32: crc32fast::hash(&data), data }, pieces)))
        });
        Ok(Response::new(pieces.boxed()))
    }
}

fn to_status(error: ExportError) -> Status {
    match error {
        ExportError::Barrier(error) => from_barrier(error),
        ExportError::Denied(why) => denied(why),
        ExportError::Refused(why) => Status::invalid_argument(why),
        ExportError::Unavailable(_) => Status::unavailable(error.to_string()),
    }
}
