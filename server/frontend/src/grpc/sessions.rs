//! The `unum.v1.Sessions` service: nodes receive kill requests, claim them and report their outcomes.

use futures::StreamExt;
use futures::stream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use unum_proto::model::NodeKey;
use unum_proto::model::kill::KillReport;
use unum_proto::wire;
use unum_service::node_config::KillService;

use super::authorization::principal;
use super::service::{ResponseStream, service};
use super::status::{from_invalid, from_propose};

#[derive(Debug)]
pub(super) struct SessionsApi {
    /// Handles the kill requests.
    pub service: KillService,
    /// Ends the streams at shutdown.
    pub stop: CancellationToken,
}

service! {
    impl wire::sessions_server::Sessions => SessionsApi;
    type WatchKillsStream = ResponseStream<wire::SessionKill>;
    fn watch_kills(wire::WatchKillsRequest) -> ResponseStream<wire::SessionKill>;
    fn report_kill(wire::KillReport) -> wire::KillReportReply;
}

impl SessionsApi {
    async fn watch_kills(
        &self,
        request: Request<wire::WatchKillsRequest>,
    ) -> Result<Response<ResponseStream<wire::SessionKill>>, Status> {
        let who = principal(&request)?;
        let node =
            request.into_inner().node.ok_or_else(|| Status::invalid_argument("the request has no node; set it"))?;
        let node = NodeKey::try_from(node).map_err(from_invalid)?;
        self.service.permit(&who, &node).await.map_err(from_propose)?;
        let requests =
            stream::try_unfold((self.service.clone(), node, who, 0), |(service, node, who, after)| async move {
                let Some(kill) = service.next(&node, after).await else { return Ok(None) };
                // The privilege may have been revoked while the stream was idle.
                service.permit(&who, &node).await.map_err(from_propose)?;
                let id = kill.id;
                Ok(Some((kill.into(), (service, node, who, id))))
            });
        Ok(Response::new(Box::pin(requests.take_until(self.stop.clone().cancelled_owned()))))
    }

    async fn report_kill(&self, request: Request<wire::KillReport>) -> Result<Response<wire::KillReportReply>, Status> {
        let who = principal(&request)?;
        let report = KillReport::try_from(request.into_inner()).map_err(from_invalid)?;
        self.service.permit(&who, &report.node).await.map_err(from_propose)?;
        let accepted = self.service.report(report).await.map_err(from_propose)?;
        Ok(Response::new(wire::KillReportReply { accepted }))
    }
}
