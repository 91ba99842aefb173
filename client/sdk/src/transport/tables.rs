//! The calls of `unum.v1.Tables`.

use std::time::Duration;

use unum_proto::wire;
use unum_proto::wire::tables_client::TablesClient;

use super::Endpoint;
use super::status::{no_answer, to_attempt};
use crate::attempt::Attempt;

pub(crate) async fn text_columns(
    endpoint: &Endpoint,
    request: wire::TextColumnsRequest,
    time: Duration,
) -> Result<Vec<String>, Attempt> {
    let mut client = TablesClient::new(endpoint.channel.clone());
    let found = tokio::time::timeout(time, client.find_text_columns(request)).await;
    match found.map_err(|_| Attempt::Retry(no_answer(endpoint, time)))? {
        Ok(reply) => Ok(reply.into_inner().columns),
        Err(status) => Err(to_attempt(endpoint, &status)),
    }
}

/// A replica of version 0.5.0 describes nothing.
pub(crate) async fn describe(
    endpoint: &Endpoint,
    request: wire::DescribeRequest,
    time: Duration,
) -> Result<wire::DescribeReply, Attempt> {
    let mut client = TablesClient::new(endpoint.channel.clone());
    let found = tokio::time::timeout(time, client.describe(request)).await;
    match found.map_err(|_| Attempt::Retry(no_answer(endpoint, time)))? {
        Ok(reply) => Ok(reply.into_inner()),
        Err(status) if status.code() == tonic::Code::Unimplemented => Ok(wire::DescribeReply::default()),
        Err(status) => Err(to_attempt(endpoint, &status)),
    }
}
