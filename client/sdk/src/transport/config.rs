//! RPCs that watch a node's desired configuration and report the outcomes.

use std::collections::HashSet;
use std::time::Duration;

use tonic::Streaming;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{ChangeId, ConfigReports, DesiredValue, NodeKey, ReportDetails};
use unum_proto::pki::sealed_secret::SealingKey;
use unum_proto::wire;
use unum_proto::wire::config_client::ConfigClient;

use super::Endpoint;
use super::status::{late, no_answer, to_attempt};
use crate::Error;
use crate::attempt::Attempt;

/// An open stream of a node's desired configuration values.
#[derive(Debug)]
pub(crate) struct ConfigWatch {
    endpoint: Endpoint,
    desired: Streaming<wire::ConfigDesired>,
    /// The values of the last message that remove an override, by change and key.
    pub(crate) removals: HashSet<(ChangeId, String)>,
    /// The revision of the last message.
    pub(crate) revision: u64,
    /// The current values that the last message has besides the pending ones. `None` unless the replica sends them.
    pub(crate) settled: Option<Vec<DesiredValue>>,
}

impl ConfigWatch {
    /// Opens the stream. Secrets are encrypted to `sealing_key`. `in_memory` asks for the settled values too.
    pub(crate) async fn open(
        endpoint: &Endpoint,
        node: &NodeKey,
        sealing_key: Option<SealingKey>,
        in_memory: bool,
        time: Duration,
    ) -> Result<Self, Attempt> {
        let sealing_key = sealing_key.map(|key| key.as_bytes().to_vec()).unwrap_or_default();
        let request = wire::ConfigWatchRequest { node: Some(node.into()), sealing_key, in_memory, reverts: false };
        let mut client = ConfigClient::new(endpoint.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let opened = tokio::time::timeout(time, client.watch(request)).await;
        let opened = opened
            .map_err(|_| Attempt::Retry(no_answer(endpoint, time)))?
            .map_err(|status| to_attempt(endpoint, &status))?;
        Ok(Self {
            endpoint: endpoint.clone(),
            desired: opened.into_inner(),
            removals: HashSet::new(),
            revision: 0,
            settled: None,
        })
    }

    /// Waits for the next message, which lists all pending values.
    pub(crate) async fn next(&mut self) -> Result<Vec<DesiredValue>, Attempt> {
        let message = self.desired.message().await.map_err(|status| to_attempt(&self.endpoint, &status))?;
        let message = message.ok_or_else(|| Attempt::Retry(format!("{}: the stream ended", self.endpoint.addr)))?;
        let removals = message.values.iter().filter(|value| value.removes_override);
        self.removals = removals.map(|value| (value.change.into(), value.key.clone())).collect();
        let decode = |values: Vec<wire::ConfigDesiredValue>| {
            let values = values.into_iter().map(DesiredValue::try_from).collect::<Result<Vec<_>, _>>();
            values.map_err(|invalid| Attempt::Final(Error::Protocol(format!("{}: {invalid}", self.endpoint.addr))))
        };
        let (values, settled) = (decode(message.values)?, decode(message.settled)?);
        (self.revision, self.settled) = (message.revision, message.complete.then_some(settled));
        Ok(values)
    }
}

/// Sends reports, with one entry of `details` for each.
pub(crate) async fn report_config(
    endpoint: &Endpoint,
    reports: &ConfigReports,
    details: &[ReportDetails],
    time: Duration,
) -> Result<(), Attempt> {
    let mut request = wire::ConfigReportRequest::from(reports);
    for (report, details) in request.reports.iter_mut().zip(details) {
        report.details = Some(details.clone().into());
    }
    let mut client = ConfigClient::new(endpoint.channel.clone());
    let reported = tokio::time::timeout(time, client.report(request)).await;
    reported.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(())
}
