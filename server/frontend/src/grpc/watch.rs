//! The `unum.v1.QueryWatch` service: live queries whose rows are in Arrow's format.

use tonic::{Request, Response, Status};
use unum_proto::wire::{self, WatchReply};
use unum_service::live::Interval;

use super::live_encoding::ARROW;
use super::live_query::{LiveQueryApi, Opening};
use super::service::{ResponseStream, service};
use super::status::from_invalid;

service! {
    impl wire::query_watch_server::QueryWatch => LiveQueryApi;
    type WatchStream = ResponseStream<WatchReply>;
    fn watch(wire::WatchRequest) -> ResponseStream<WatchReply>;
}

impl LiveQueryApi {
    async fn watch(
        &self,
        mut call: Request<wire::WatchRequest>,
    ) -> Result<Response<ResponseStream<WatchReply>>, Status> {
        let wire::WatchRequest { query, interval_ms, resume_token, on_change } = std::mem::take(call.get_mut());
        let mut opening = Opening::of(&call, query, &resume_token)?;
        if !on_change {
            let interval = Interval::from_ms((interval_ms != 0).then_some(interval_ms)).map_err(from_invalid)?;
            opening.request.interval = Some(interval);
        }
        self.respond(opening, &ARROW).await
    }
}
