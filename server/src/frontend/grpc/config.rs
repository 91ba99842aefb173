//! The `unum.v1.Config` service: nodes watch for configuration changes and report the results.

use futures::StreamExt;
use futures::stream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use unum_proto::model::{ConfigReports, NodeKey};
use unum_proto::pki::sealed_secret::SealingKey;
use unum_proto::wire;

use super::authorization::principal;
use super::service::{ResponseStream, service};
use super::status::{from_invalid, from_propose};
use crate::service::node_config::{ConfigService, WatchCursor};

#[derive(Debug)]
pub(super) struct ConfigApi {
    /// Supplies desired settings and commits nodes' reports.
    pub service: ConfigService,
    /// Ends the streams on shutdown. They otherwise last as long as their clients.
    pub stop: CancellationToken,
}

service! {
    impl wire::config_server::Config => ConfigApi;
    type WatchStream = ResponseStream<wire::ConfigDesired>;
    fn watch(wire::ConfigWatchRequest) -> ResponseStream<wire::ConfigDesired>;
    fn report(wire::ConfigReportRequest) -> wire::ConfigReportReply;
}

impl ConfigApi {
    async fn watch(
        &self,
        request: Request<wire::ConfigWatchRequest>,
    ) -> Result<Response<ResponseStream<wire::ConfigDesired>>, Status> {
        let who = principal(&request)?;
        let wire::ConfigWatchRequest { node, sealing_key } = request.into_inner();
        let node = node.ok_or_else(|| Status::invalid_argument("the request has no node; set it"))?;
        let node = NodeKey::try_from(node).map_err(from_invalid)?;
        self.service.permit(&who, &node).await.map_err(from_propose)?;
        let key = (!sealing_key.is_empty()).then(|| SealingKey::try_from(sealing_key.as_slice()));
        let key = key.transpose().map_err(from_invalid)?;
        let service = self.service.clone();
        let desired = stream::try_unfold(
            (service, node, who.clone(), WatchCursor::of(who, key)),
            |(service, node, who, mut cursor)| async move {
                let (revision, values) = service.next(&node, &mut cursor).await;
                // Permission may have been revoked while the stream was idle.
                service.permit(&who, &node).await.map_err(from_propose)?;
                let values = values.into_iter().map(|value| wire::ConfigDesiredValue {
                    removes_override: service.removes_override(&node, &value),
                    ..value.into()
                });
                let desired = wire::ConfigDesired { revision, values: values.collect() };
                Ok(Some((desired, (service, node, who, cursor))))
            },
        );
        Ok(Response::new(Box::pin(desired.take_until(self.stop.clone().cancelled_owned()))))
    }

    async fn report(
        &self,
        request: Request<wire::ConfigReportRequest>,
    ) -> Result<Response<wire::ConfigReportReply>, Status> {
        let who = principal(&request)?;
        let mut request = request.into_inner();
        let details =
            request.reports.iter_mut().map(|report| report.details.take().unwrap_or_default().into()).collect();
        let reports = ConfigReports::try_from(request).map_err(from_invalid)?;
        self.service.permit(&who, &reports.node).await.map_err(from_propose)?;
        self.service.report_with(reports, details).await.map_err(from_propose)?;
        Ok(Response::new(wire::ConfigReportReply {}))
    }
}
