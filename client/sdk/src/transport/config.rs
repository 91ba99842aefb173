//! RPCs that watch a node's desired configuration and report the outcomes.

use std::collections::HashMap;
use std::time::Duration;

use tonic::Streaming;
use unum_proto::model::{ChangeId, ClusterId, ConfigReports, DesiredValue, NodeKey, ReportDetails};
use unum_proto::net::connector::CLUSTER;
use unum_proto::pki::sealed_secret::SealingKey;
use unum_proto::wire;
use unum_proto::wire::config_client::ConfigClient;
use unum_proto::wire::settings_client::SettingsClient;

use super::Endpoint;
use super::status::{late, no_answer, to_attempt};
use crate::Error;
use crate::attempt::Attempt;
use crate::config::{ConfigRequest, ConfigUpdate};

/// One message has all of a node's values. They fit, because the default quota for its table of settings is 32 MiB.
const SETTINGS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// What a message says about its pending values, besides the values themselves.
#[derive(Debug, Default)]
pub(crate) struct ConfigContext {
    pub(crate) unconfirmed: Vec<ChangeId>,
    confirm_within: Duration,
    cluster: Option<ClusterId>,
    /// By change and key.
    rollbacks: HashMap<(u64, String), Rollback>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Rollback {
    removes_override: bool,
    undoes: Option<u64>,
    may_be_unapplied: bool,
}

impl ConfigContext {
    fn of(message: &wire::ConfigDesired, cluster: Option<ClusterId>) -> Self {
        let rollbacks = message.values.iter().filter(|value| value.removes_override || value.undoes.is_some());
        let rollbacks = rollbacks.map(|value| {
            let wire::ConfigDesiredValue { change, removes_override, undoes, may_be_unapplied, .. } = *value;
            ((change, value.key.clone()), Rollback { removes_override, undoes, may_be_unapplied })
        });
        Self {
            unconfirmed: message.unconfirmed.iter().copied().map(ChangeId::from).collect(),
            confirm_within: Duration::from_secs(message.confirm_within_s.into()),
            cluster,
            rollbacks: rollbacks.collect(),
        }
    }

    pub(crate) fn update(&self, request: ConfigRequest) -> ConfigUpdate {
        let rollback = self.rollbacks.get(&(u64::from(request.change), request.key.clone()));
        let Rollback { removes_override, undoes, may_be_unapplied } = rollback.copied().unwrap_or_default();
        let confirm_within = self.unconfirmed.contains(&request.change).then_some(self.confirm_within);
        ConfigUpdate {
            request,
            removes_override,
            undoes: undoes.map(ChangeId::from),
            may_be_unapplied,
            confirm_within,
            cluster: self.cluster,
        }
    }
}

/// An open stream of a node's desired configuration values.
#[derive(Debug)]
pub(crate) struct ConfigWatch {
    endpoint: Endpoint,
    desired: Streaming<wire::ConfigDesired>,
    /// Of the last message.
    pub(crate) context: ConfigContext,
    /// The revision of the last message.
    pub(crate) revision: u64,
    /// The epoch that the last message is meant for, or 0 if it is unknown.
    pub(crate) epoch: u64,
    cluster: Option<ClusterId>,
    /// The current values that the last message has besides the pending ones. `None` unless the replica sends them.
    pub(crate) settled: Option<Vec<DesiredValue>>,
}

impl ConfigWatch {
    /// Opens the stream. Secrets are encrypted to `sealing_key`. `in_memory` asks for the settled values too, and
    /// `reverts` for the unconfirmed changes.
    pub(crate) async fn open(
        endpoint: &Endpoint,
        node: &NodeKey,
        sealing_key: Option<SealingKey>,
        in_memory: bool,
        reverts: bool,
        time: Duration,
    ) -> Result<Self, Attempt> {
        let sealing_key = sealing_key.map(|key| key.as_bytes().to_vec()).unwrap_or_default();
        let request = wire::ConfigWatchRequest { node: Some(node.into()), sealing_key, in_memory, reverts };
        let mut client = ConfigClient::new(endpoint.channel.clone()).max_decoding_message_size(SETTINGS_BYTES_MAX);
        let opened = tokio::time::timeout(time, client.watch(request)).await;
        let opened = opened
            .map_err(|_| Attempt::Retry(no_answer(endpoint, time)))?
            .map_err(|status| to_attempt(endpoint, &status))?;
        Ok(Self {
            endpoint: endpoint.clone(),
            cluster: opened.metadata().get(CLUSTER).and_then(|id| id.to_str().ok()?.parse().ok()),
            epoch: 0,
            desired: opened.into_inner(),
            context: ConfigContext::default(),
            revision: 0,
            settled: None,
        })
    }

    /// Waits for the next message, which lists all pending values.
    pub(crate) async fn next(&mut self) -> Result<Vec<DesiredValue>, Attempt> {
        let message = self.desired.message().await.map_err(|status| to_attempt(&self.endpoint, &status))?;
        let message = message.ok_or_else(|| Attempt::Retry(format!("{}: the stream ended", self.endpoint.addr)))?;
        self.context = ConfigContext::of(&message, self.cluster);
        self.epoch = message.epoch;
        let decode = |values: Vec<wire::ConfigDesiredValue>| {
            let values = values.into_iter().map(DesiredValue::try_from).collect::<Result<Vec<_>, _>>();
            values.map_err(|invalid| Attempt::Final(Error::Protocol(format!("{}: {invalid}", self.endpoint.addr))))
        };
        let (values, settled) = (decode(message.values)?, decode(message.settled)?);
        (self.revision, self.settled) = (message.revision, message.complete.then_some(settled));
        Ok(values)
    }
}

pub(crate) async fn read_settings(
    endpoint: &Endpoint,
    request: wire::SettingsRequest,
    time: Duration,
) -> Result<wire::SettingsReply, Attempt> {
    let mut client = SettingsClient::new(endpoint.channel.clone()).max_decoding_message_size(SETTINGS_BYTES_MAX);
    let read = tokio::time::timeout(time, client.read(request)).await;
    match read.map_err(|_| Attempt::Retry(no_answer(endpoint, time)))? {
        Ok(reply) => Ok(reply.into_inner()),
        Err(status) => Err(to_attempt(endpoint, &status)),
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
