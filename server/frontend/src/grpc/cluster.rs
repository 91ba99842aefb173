//! Cluster id check: a request meant for another cluster is rejected before it is processed.

use hyper::Response;
use hyper::header::HeaderValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};
use unum_proto::model::ClusterId;
use unum_proto::net::connector::CLUSTER;

/// The cluster ID as a header value.
#[derive(Debug, Clone)]
pub(super) struct ClusterHeader(HeaderValue);

impl ClusterHeader {
    pub(super) fn new(cluster_id: ClusterId) -> Self {
        Self(HeaderValue::from_str(&cluster_id.to_string()).expect("digits"))
    }

    /// Adds the cluster ID to a response.
    pub(super) fn named<B>(&self, mut answer: Response<B>) -> Response<B> {
        answer.headers_mut().insert(CLUSTER, self.0.clone());
        answer
    }

    /// Wraps `service` to reject requests addressed to another cluster.
    pub(super) fn only<S>(&self, service: S) -> InterceptedService<S, Self> {
        InterceptedService::new(service, self.clone())
    }
}

impl Interceptor for ClusterHeader {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        match request.metadata().get(CLUSTER) {
            Some(meant) if meant.as_bytes() != self.0.as_bytes() => {
                let (meant, own) =
                    (String::from_utf8_lossy(meant.as_bytes()), String::from_utf8_lossy(self.0.as_bytes()));
                Err(Status::failed_precondition(format!(
                    "the request is for cluster {meant}, but this is a replica of cluster {own}; check the endpoints"
                )))
            }
            _ => Ok(request),
        }
    }
}
