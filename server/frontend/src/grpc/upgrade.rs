//! The `unum.v1.Upgrade` service: status and finalization of rolling upgrades.

use tonic::{Request, Response, Status};
use unum_proto::model::limits::DESCRIPTION_CHARS_MAX;
use unum_proto::wire;
use unum_service::cluster::upgrade::UpgradeService;

use super::admin::address;
use super::authorization::principal;
use super::service::service;
use super::status::from_propose;

#[derive(Debug)]
pub(super) struct UpgradeApi(pub UpgradeService);

service! {
    impl wire::upgrade_server::Upgrade => UpgradeApi;
    fn status(wire::UpgradeStatusRequest) -> wire::UpgradeStatusReply;
    fn finalize(wire::FinalizeRequest) -> wire::FinalizeReply;
}

impl UpgradeApi {
    async fn status(
        &self,
        request: Request<wire::UpgradeStatusRequest>,
    ) -> Result<Response<wire::UpgradeStatusReply>, Status> {
        Ok(Response::new(self.0.status(&principal(&request)?).await.map_err(from_propose)?.into()))
    }

    async fn finalize(&self, request: Request<wire::FinalizeRequest>) -> Result<Response<wire::FinalizeReply>, Status> {
        let who = principal(&request)?;
        let claimed = || request.get_ref().user.chars().take(DESCRIPTION_CHARS_MAX).collect();
        let user = who.user().map_or_else(claimed, ToString::to_string);
        let level = self.0.finalize(&who, user, address(&request)).await.map_err(from_propose)?;
        Ok(Response::new(wire::FinalizeReply { feature_level: level.get() }))
    }
}
