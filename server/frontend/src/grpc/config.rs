//! The `unum.v1.Config` and `Settings` services: nodes read their settings, watch for changes and report the results.

use futures::{StreamExt, TryStreamExt};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use unum_proto::wire;

use super::authorization::principal;
use super::service::{ResponseStream, service};
use super::status::from_propose;
use crate::publishing::Publishing;

#[derive(Debug)]
pub(super) struct ConfigApi {
    pub publishing: Publishing,
    /// Ends the streams on shutdown. They otherwise last as long as their clients.
    pub stop: CancellationToken,
}

service! {
    impl wire::config_server::Config => ConfigApi;
    type WatchStream = ResponseStream<wire::ConfigDesired>;
    fn watch(wire::ConfigWatchRequest) -> ResponseStream<wire::ConfigDesired>;
    fn report(wire::ConfigReportRequest) -> wire::ConfigReportReply;
}

service! {
    impl wire::settings_server::Settings => ConfigApi;
    fn read(wire::SettingsRequest) -> wire::SettingsReply;
}

impl ConfigApi {
    async fn read(&self, request: Request<wire::SettingsRequest>) -> Result<Response<wire::SettingsReply>, Status> {
        let who = principal(&request)?;
        self.publishing.read_settings(&who, request.into_inner()).await.map(Response::new).map_err(from_propose)
    }

    async fn watch(
        &self,
        request: Request<wire::ConfigWatchRequest>,
    ) -> Result<Response<ResponseStream<wire::ConfigDesired>>, Status> {
        let who = principal(&request)?;
        let desired = self.publishing.watch(who, request.into_inner()).await.map_err(from_propose)?;
        Ok(Response::new(Box::pin(desired.map_err(from_propose).take_until(self.stop.clone().cancelled_owned()))))
    }

    async fn report(
        &self,
        request: Request<wire::ConfigReportRequest>,
    ) -> Result<Response<wire::ConfigReportReply>, Status> {
        let who = principal(&request)?;
        self.publishing.report(&who, request.into_inner()).await.map_err(from_propose)?;
        Ok(Response::new(wire::ConfigReportReply {}))
    }
}
