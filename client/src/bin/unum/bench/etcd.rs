//! The etcd baseline: a client for the few fields of `etcdserverpb.KV` that the workloads need.
//!
//! It uses the SDK's connector, which coalesces writes, and it decodes values without copying them.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;
use unum_proto::net::connector::connect_lazy;
use unum_sdk::{Consistency, Error};

/// The maximum HTTP/2 frame size, the same as the SDK's.
const FRAME_BYTES_MAX: u32 = 512 * 1024;

const PREFIX: &str = "unum_bench/";

#[derive(Message)]
struct RangeRequest {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    range_end: String,
    #[prost(bool, tag = "7")]
    serializable: bool,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

#[derive(Message)]
struct PutRequest {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

/// Compares a key's version with 0.
#[derive(Message)]
struct Compare {
    #[prost(int32, tag = "1")]
    result: i32,
    #[prost(string, tag = "3")]
    key: String,
}

/// `Compare.CompareResult.GREATER`.
const GREATER: i32 = 1;

#[derive(Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    request_put: Option<PutRequest>,
}

#[derive(Message)]
struct TxnResponse {
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

/// An etcd client. Clones share a connection.
#[derive(Debug, Clone)]
pub(super) struct Etcd {
    grpc: Grpc<Channel>,
    timeout: Duration,
    serializable: bool,
}

fn failed(why: impl std::fmt::Display) -> Error {
    Error::Refused(format!("etcd: {why}"))
}

async fn in_time<R>(timeout: Duration, call: impl Future<Output = Result<R, Error>>) -> Result<R, Error> {
    let late = |_| failed(format_args!("no answer within {}", humantime::format_duration(timeout)));
    tokio::time::timeout(timeout, call).await.map_err(late)?
}

impl Etcd {
    pub(super) fn connect(addr: &str, timeout: Duration, consistency: Consistency) -> Result<Self, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{addr}"))
            .map_err(|why| failed(format_args!("invalid address {addr}: {why}; use host:port")))?
            .max_frame_size(FRAME_BYTES_MAX);
        let grpc = Grpc::new(connect_lazy(&endpoint, timeout, None)).max_decoding_message_size(usize::MAX);
        Ok(Self { grpc, timeout, serializable: consistency != Consistency::Linearizable })
    }

    /// Reads the key of one node, or those of all nodes. Returns the number of values.
    pub(super) async fn range(&mut self, id: Option<&str>) -> Result<usize, Error> {
        let (key, range_end) = match id {
            Some(id) => (format!("{PREFIX}{id}"), String::new()),
            None => (PREFIX.to_owned(), format!("{PREFIX}~")),
        };
        let request = RangeRequest { key, range_end, serializable: self.serializable };
        let response: RangeResponse = self.call("/etcdserverpb.KV/Range", request).await?;
        Ok(response.kvs.iter().filter(|pair| !pair.value.is_empty()).count())
    }

    pub(super) async fn put(&mut self, id: &str, value: &str) -> Result<(), Error> {
        let request = PutRequest { key: format!("{PREFIX}{id}"), value: value.to_owned() };
        in_time(self.timeout, self.call("/etcdserverpb.KV/Put", request)).await
    }

    /// Sets a key in a transaction if it exists. Returns whether it does.
    pub(super) async fn update(&mut self, id: &str, value: &str) -> Result<bool, Error> {
        let key = format!("{PREFIX}{id}");
        let request = TxnRequest {
            compare: vec![Compare { result: GREATER, key: key.clone() }],
            success: vec![RequestOp { request_put: Some(PutRequest { key, value: value.to_owned() }) }],
        };
        let response: TxnResponse = in_time(self.timeout, self.call("/etcdserverpb.KV/Txn", request)).await?;
        Ok(response.succeeded)
    }

    async fn call<Q, R>(&mut self, path: &'static str, request: Q) -> Result<R, Error>
    where
        Q: Message + 'static,
        R: Message + Default + 'static,
    {
        self.grpc.ready().await.map_err(failed)?;
        let (request, path) = (tonic::Request::new(request), PathAndQuery::from_static(path));
        let response = self.grpc.unary(request, path, ProstCodec::<Q, R>::default()).await;
        response.map(tonic::Response::into_inner).map_err(|status| failed(status.message()))
    }
}
