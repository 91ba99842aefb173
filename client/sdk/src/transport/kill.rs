//! The RPC that claims a kill request or reports its outcome.

use std::time::Duration;

use unum_proto::model::kill::KillReport;
use unum_proto::wire;
use unum_proto::wire::sessions_client::SessionsClient;

use super::Endpoint;
use super::status::{late, to_attempt};
use crate::attempt::Attempt;

/// Sends a claim or an outcome, and returns whether it was accepted.
pub(crate) async fn report_kill(endpoint: &Endpoint, report: &KillReport, time: Duration) -> Result<bool, Attempt> {
    let mut client = SessionsClient::new(endpoint.channel.clone());
    let reply = tokio::time::timeout(time, client.report_kill(wire::KillReport::from(report))).await;
    let reply = reply.map_err(|_| late(endpoint, time))?;
    Ok(reply.map_err(|status| to_attempt(endpoint, &status))?.into_inner().accepted)
}
