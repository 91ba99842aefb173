//! The `unum.v1.Collectors` service: nodes receive the queries that they must run.

use futures::{StreamExt, stream};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use unum_proto::model::NodeKey;
use unum_proto::wire;
use unum_raft::Group;
use unum_service::node_config::{CollectorWatch, NodeCollectors};

use super::authorization::principal;
use super::service::{ResponseStream, service};
use super::status::{from_invalid, from_propose};

#[derive(Debug)]
pub(super) struct CollectorsApi {
    pub group: Group,
    /// Ends the streams at shutdown.
    pub stop: CancellationToken,
}

service! {
    impl wire::collectors_server::Collectors => CollectorsApi;
    type WatchStream = ResponseStream<wire::CollectorSet>;
    fn watch(wire::WatchCollectorsRequest) -> ResponseStream<wire::CollectorSet>;
}

impl CollectorsApi {
    async fn watch(
        &self,
        request: Request<wire::WatchCollectorsRequest>,
    ) -> Result<Response<ResponseStream<wire::CollectorSet>>, Status> {
        let who = principal(&request)?;
        let node =
            request.into_inner().node.ok_or_else(|| Status::invalid_argument("the request has no node; set it"))?;
        let node = NodeKey::try_from(node).map_err(from_invalid)?;
        let watch = CollectorWatch::open(self.group.clone(), who, node).await.map_err(from_propose)?;
        let sets = stream::try_unfold(watch, |mut watch| async move {
            let set = watch.next().await.map_err(from_propose)?;
            Ok(Some((to_wire(set), watch)))
        });
        Ok(Response::new(Box::pin(sets.take_until(self.stop.clone().cancelled_owned()))))
    }
}

fn to_wire(NodeCollectors { definitions, reports_runs }: NodeCollectors) -> wire::CollectorSet {
    let collectors = definitions.into_iter().map(|(name, definition_id, definition)| wire::Collector {
        name,
        definition_id,
        query: definition.query,
        database: definition.database,
        interval_ms: definition.interval_ms,
        timeout_ms: definition.timeout_ms,
        primary_only: definition.primary_only,
    });
    wire::CollectorSet { collectors: collectors.collect(), reports_runs }
}
