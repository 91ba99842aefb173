//! Sends a node's reports on configuration changes.

use std::time::Duration;

use unum_proto::model::{ConfigReport, ConfigReports, NodeKey, ReportDetails};

use crate::attempt::Time;
use crate::backoff::Backoff;
use crate::retry::Repeat;
use crate::transport::{self, Endpoint, Endpoints};
use crate::{Error, retry};

/// The maximum number of reports per request. This many fit into one log entry, even with values and messages of the
/// maximum size.
const REPORTS_PER_REQUEST: usize = 64;

pub(super) type Report = (ConfigReport, ReportDetails);

#[derive(Clone)]
pub(super) struct Reporter {
    pub(super) endpoints: Endpoints,
    pub(super) node: NodeKey,
    pub(super) timeout: Duration,
    pub(super) backoff: Backoff,
}

impl Reporter {
    pub(super) async fn send(&mut self, reports: &[Report]) -> Result<(), Error> {
        for batch in reports.chunks(REPORTS_PER_REQUEST) {
            let (reports, details): (Vec<_>, Vec<_>) = batch.iter().cloned().unzip();
            let (reports, details) = (&ConfigReports { node: self.node.clone(), reports }, &details);
            let attempt = |endpoint: Endpoint, time: Time| async move {
                transport::report_config(&endpoint, reports, details, time.share).await
            };
            retry::with_backoff(&self.endpoints, self.timeout, Repeat::Idempotent, &mut self.backoff, attempt).await?;
        }
        Ok(())
    }
}
