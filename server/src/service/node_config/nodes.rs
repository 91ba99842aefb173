//! Delivery of configuration changes to the nodes connected to this replica, and handling of their reports.

use std::time::Duration;

use tokio::sync::watch;
use unum_catalog::change::CatalogChange;
use unum_catalog::config::Setting;
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::{ConfigReports, DesiredValue, FeatureLevel, NodeKey, Principal, ReportDetails};
use unum_proto::pki::sealed_secret::SealingKey;
use unum_raft::{Group, ProposeError};

use crate::service::auth::principal::speaks_for;

/// How long a node's key may take on its way to the leader.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Between two tries to tell the catalog a node's key, at least: not all nodes are to do it at one moment.
const KEY_PAUSE: Duration = Duration::from_secs(1);

/// What nodes hear and say of their configuration, at one replica.
#[derive(Debug, Clone)]
pub struct ConfigService {
    group: Group,
}

impl ConfigService {
    /// The service of a replica.
    pub fn new(group: Group) -> Self {
        Self { group }
    }

    /// Whether somebody may hear and speak for a node.
    ///
    /// # Errors
    /// Says that he may not.
    pub async fn permit(&self, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
        speaks_for(&self.group, who, node).await
    }

    /// The next thing that a node is to hear after what it heard at `cursor`; at first all of it. It may be late, and is
    /// never lost: what is not decided is told again.
    pub async fn next(&self, node: &NodeKey, cursor: &mut WatchCursor) -> (u64, Vec<DesiredValue>) {
        let first = cursor.updates.is_none();
        let updates = cursor.updates.get_or_insert_with(|| self.group.config_updates());
        loop {
            // Before the state is read: what comes after is updates.
            updates.mark_unchanged();
            // Nothing of the state is held while this waits, which may be for ever: all that was replaced since would stay in memory.
            let (revision, mut values, sealing) = {
                let state = self.group.state_reader().newest();
                (
                    state.revision,
                    state.config.to_be_set(node, first),
                    cursor.sealing.as_mut().map(|own| own.standing(&state, node)),
                )
            };
            if sealing.is_none() {
                // Who has told no key can read no secret, and would take it for what it looks like.
                values.retain(|value| value.value.plain().is_some());
            }
            if first || values != cursor.values {
                cursor.values.clone_from(&values);
                return (revision, values);
            }
            if let (Some(own), Some(Standing::Lacking)) = (&mut cursor.sealing, sealing) {
                own.is_told = self.seal_to(&own.by, node, own.key).await;
            }
            let is_settled = matches!(sealing, None | Some(Standing::Known));
            tokio::select! {
                changed = updates.changed() => if changed.is_err() {
                    // The replica stops, and this stream with it.
                    std::future::pending::<()>().await;
                },
                () = tokio::time::sleep(KEY_PAUSE.mul_f64(rand::random_range(1.0..2.0))), if !is_settled => {}
            }
        }
    }

    /// Has secrets that are set on a node sealed to its key from now on, if whoever names it speaks for the node; says whether they are.
    async fn seal_to(&self, by: &Principal, node: &NodeKey, key: SealingKey) -> bool {
        // What was granted may have been taken away since the stream was opened.
        if self.permit(by, node).await.is_err() {
            return false;
        }
        let change = CatalogChange::SetSealingKey { node: node.clone(), key };
        let proposal = Proposal::change(clock::now_us(), format!("seal {:032x}", rand::random::<u128>()), change);
        let why = match tokio::time::timeout(SEAL_TIMEOUT, self.group.propose_anywhere(&proposal)).await {
            Ok(Ok(Ok(_))) => return true,
            Ok(Ok(Err(why))) => why,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("not committed within {} s", SEAL_TIMEOUT.as_secs()),
        };
        tracing::info!(%node, why, "failed to register the node's sealing key; secrets cannot be encrypted with it yet");
        false
    }

    /// Takes what a node says to the log.
    pub async fn report(&self, reports: ConfigReports) -> Result<(), ProposeError> {
        let ConfigReports { node, reports } = reports;
        let proposal = Proposal::report_config(clock::now_us(), node, reports);
        self.group.propose_anywhere(&proposal).await.map(drop)
    }

    /// Like [`ConfigService::report`], with the details of each report. They are dropped below feature level 2.
    pub(crate) async fn report_with(
        &self,
        reports: ConfigReports,
        details: Vec<ReportDetails>,
    ) -> Result<(), ProposeError> {
        let is_plain = details.iter().all(|details| *details == ReportDetails::default());
        if is_plain || self.group.state_reader().newest().level() < FeatureLevel::V2 {
            return self.report(reports).await;
        }
        let ConfigReports { node, reports } = reports;
        let proposal = Proposal::detailed_reports(clock::now_us(), node, reports.into_iter().zip(details).collect());
        self.group.propose_anywhere(&proposal).await.map(drop)
    }

    /// Whether a value from [`ConfigService::next`] rolls back a change that added an override.
    pub(crate) fn removes_override(&self, node: &NodeKey, value: &DesiredValue) -> bool {
        let state = self.group.state_reader().newest();
        let details = state.target_details(value.change, &Setting::new(node, &value.key));
        details.is_some_and(|details| details.removes_override)
    }
}

/// What a node has heard.
#[derive(Debug, Default)]
pub struct WatchCursor {
    updates: Option<watch::Receiver<()>>,
    values: Vec<DesiredValue>,
    sealing: Option<Sealing>,
}

impl WatchCursor {
    /// Nothing yet. Secrets are told to somebody who has named a key for them.
    pub fn of(by: Principal, key: Option<SealingKey>) -> Self {
        Self { sealing: key.map(|key| Sealing { by, key, is_told: false }), ..Self::default() }
    }
}

/// The key that a node has named.
#[derive(Debug)]
struct Sealing {
    by: Principal,
    key: SealingKey,
    /// Whether the catalog had it since. Who came later with another one has the node's name now, and keeps it.
    is_told: bool,
}

/// What the catalog has of that key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// The key, or a later one.
    Known,
    /// Neither.
    Lacking,
    /// Not even the node, or not yet: it takes no key for it.
    Nameless,
}

impl Sealing {
    fn standing(&mut self, state: &State, node: &NodeKey) -> Standing {
        let known = state.config.sealing_keys.get(node);
        self.is_told |= known == Some(&self.key);
        match state.is_named(node) {
            _ if self.is_told && known.is_some() => Standing::Known,
            true => Standing::Lacking,
            false => Standing::Nameless,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use unum_raft::test_util::group_of_one;

    use super::*;

    #[tokio::test]
    async fn who_waits_for_news_keeps_no_state() {
        let group = group_of_one().await;
        let (service, node) = (ConfigService::new(group.clone()), NodeKey::parse("tikv", "1").unwrap());
        let mut cursor = WatchCursor::default();
        assert!(service.next(&node, &mut cursor).await.1.is_empty());
        let before = Arc::downgrade(&group.state_reader().newest());
        let mut next = Box::pin(service.next(&node, &mut cursor));
        assert!(futures::poll!(&mut next).is_pending(), "nothing is wanted of it");

        let proposal = Proposal::silences(0, Vec::new());
        let is_written = async { while group.propose(&proposal).await.is_err() {} };
        tokio::time::timeout(Duration::from_secs(10), is_written).await.unwrap();
        assert!(before.upgrade().is_none(), "the state before is still in memory");
        assert!(futures::poll!(&mut next).is_pending());
    }
}
