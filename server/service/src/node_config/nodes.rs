//! Delivery of configuration changes to the nodes connected to this replica, and handling of their reports.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::change::CatalogChange;
use unum_catalog::settings::Setting;
use unum_catalog::{Proposal, State, TTLS_UNTIL_DOWN};
use unum_common::clock;
use unum_proto::model::{ChangeId, ConfigReports, DesiredValue, FeatureLevel, NodeKey, Principal, ReportDetails};
use unum_proto::pki::sealed_secret::SealingKey;
use unum_raft::{Group, NodeUpdates, ProposeError};

use super::isolation::Isolation;
use crate::auth::principal::speaks_for;

/// Timeout for sending a node's sealing key to the leader.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The limits of a read of settings.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const READ_KEYS_MAX: usize = 10_000;

/// Minimum delay between attempts to register a sealing key. Jitter keeps nodes from retrying together.
const KEY_PAUSE: Duration = Duration::from_secs(1);

/// The shortest time without contact after which a node reverts an unconfirmed value. It outlasts an election, and a
/// replica's restart followed by the node's backoff.
const CONFIRM_WITHIN_MIN_S: u32 = 60;

/// Sends desired settings to nodes and receives their reports.
#[derive(Debug, Clone)]
pub struct ConfigService {
    group: Group,
    pub isolation: Isolation,
}

impl ConfigService {
    /// Creates the service for the local replica.
    pub fn new(group: Group) -> Self {
        Self { group, isolation: Isolation::default() }
    }

    /// Checks that `who` may act as the node.
    ///
    /// # Errors
    /// If permission is denied or cannot be checked.
    pub async fn permit(&self, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
        speaks_for(&self.group, who, node).await
    }

    /// Waits for a node's desired values to differ from `cursor`. The first call returns them immediately. Updates may
    /// be delayed but are never lost, because pending values are sent again.
    pub(crate) async fn next(&self, node: &NodeKey, cursor: &mut WatchCursor) -> (u64, Vec<DesiredValue>) {
        let first = cursor.updates.is_none();
        let updates = cursor.updates.get_or_insert_with(|| self.group.setting_updates(node));
        loop {
            // The key comes first, because the catalog accepts a report on a secret only from a node that can read it.
            if let Some(own) = &mut cursor.sealing
                && own.key_status(&self.group.state_reader().newest(), node) == KeyStatus::Lacking
            {
                own.is_told = self.seal_to(&own.by, node, own.key).await;
            }

            let previous = cursor.process;
            // Drop the state before the unbounded wait, or it would keep replaced data in memory.
            let (revision, mut values, mut settled, unconfirmed, sealing) = {
                let state = self.group.state_reader().newest();
                let sealing = cursor.sealing.as_mut().map(|own| own.key_status(&state, node));
                let state = as_seen_with(state, node, cursor.sealing.as_ref().map(|own| own.key));
                cursor.process = Process::of(&state, node);
                let mut values = state.requested_values(node, first);
                values.retain(|value| !state.is_target_held(value.change, &Setting::new(node, &value.key)));
                (
                    state.revision,
                    values,
                    cursor.settled.is_some().then(|| state.current_values(node)),
                    cursor.unconfirmed.is_some().then(|| state.unconfirmed_changes(node)),
                    sealing,
                )
            };
            // A node without a sealing key cannot decrypt secrets and would apply them literally.
            let is_readable = |value: &DesiredValue| sealing.is_some() || value.value.plain().is_some();
            values.retain(is_readable);
            if let Some(settled) = &mut settled {
                settled.retain(|value| is_readable(value) && values.iter().all(|pending| pending.key != value.key));
            }
            let has_moved = cursor.settled.is_some() && cursor.process != previous;
            if first
                || has_moved
                || values != cursor.values
                || settled != cursor.settled
                || unconfirmed != cursor.unconfirmed
            {
                cursor.values.clone_from(&values);
                (cursor.settled, cursor.unconfirmed) = (settled, unconfirmed);
                return (revision, values);
            }
            let is_settled = matches!(sealing, None | Some(KeyStatus::Known));
            tokio::select! {
                () = updates.changed() => {}
                () = tokio::time::sleep(KEY_PAUSE.mul_f64(rand::random_range(1.0..2.0))), if !is_settled => {}
            }
        }
    }

    /// Like [`ConfigService::next`], for a client's stream. Fails when the stream must end.
    pub async fn next_for_stream(
        &self,
        node: &NodeKey,
        cursor: &mut WatchCursor,
    ) -> Result<(u64, Vec<DesiredValue>), ProposeError> {
        let previous = cursor.process;
        let next = tokio::select! {
            biased;
            () = self.isolation.wait() => return Err(ProposeError::Unavailable("this replica has no quorum".into())),
            next = self.next(node, cursor) => next,
        };
        // The lists now describe no process or another one, and would reset this one's settings.
        if cursor.settled.is_some() && previous.has_settings && cursor.process != previous {
            return Err(ProposeError::Unavailable(format!("node {node} was removed, or has a new publisher")));
        }
        Ok(next)
    }

    /// The values with which a process starts, and the keys whose secrets it lacks.
    pub async fn read(
        &self,
        node: &NodeKey,
        keys: &[String],
        sealing_key: Option<SealingKey>,
    ) -> Result<(u64, Vec<DesiredValue>, Vec<String>), ProposeError> {
        if keys.len() > READ_KEYS_MAX {
            return Err(ProposeError::Refused(format!(
                "the request has {} keys; the limit is {READ_KEYS_MAX}",
                keys.len()
            )));
        }
        let state = self.group.read_barrier(Instant::now() + READ_TIMEOUT).await;
        let state = state.map_err(|error| ProposeError::Unavailable(error.to_string()))?;
        let state = as_seen_with(state, node, sealing_key);
        let values = state.initial_values(node, keys.iter().map(String::as_str).collect());
        let missing = keys.iter().filter(|key| state.missing_secret(&Setting::new(node, key)).is_some());
        Ok((state.revision, values, missing.cloned().collect()))
    }

    /// Registers the key that encrypts a node's future secrets, if `by` may act as the node. Returns whether it
    /// succeeded.
    async fn seal_to(&self, by: &Principal, node: &NodeKey, key: SealingKey) -> bool {
        // Permission may have been revoked since the stream was opened.
        if self.permit(by, node).await.is_err() {
            return false;
        }
        let change = CatalogChange::SetSealingKey { node: node.clone(), key };
        let proposal = Proposal::change(clock::now_us(), format!("seal {:032x}", rand::random::<u128>()), change);
        let why = match tokio::time::timeout(SEAL_TIMEOUT, self.group.propose_for_node(&proposal)).await {
            Ok(Ok(Ok(_))) => return true,
            Ok(Ok(Err(why))) => why,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("not committed within {} s", SEAL_TIMEOUT.as_secs()),
        };
        tracing::info!(%node, why, "failed to register the node's sealing key; secrets cannot be encrypted with it yet");
        false
    }

    /// Commits a node's configuration reports.
    pub(crate) async fn report(&self, reports: ConfigReports) -> Result<(), ProposeError> {
        let ConfigReports { node, reports } = reports;
        let proposal = Proposal::report_config(clock::now_us(), node, reports);
        self.group.propose_for_node(&proposal).await.map(drop)
    }

    /// Like [`ConfigService::report`], with the details of each report.
    pub async fn report_with(&self, reports: ConfigReports, details: Vec<ReportDetails>) -> Result<(), ProposeError> {
        let is_plain = details.iter().all(|details| *details == ReportDetails::default());
        if is_plain {
            return self.report(reports).await;
        }
        let ConfigReports { node, reports } = reports;
        let proposal = Proposal::detailed_reports(clock::now_us(), node, reports.into_iter().zip(details).collect());
        self.group.propose_for_node(&proposal).await.map(drop)
    }

    /// Whether a value from [`ConfigService::next`] rolls back a change that added an override.
    pub fn removes_override(&self, node: &NodeKey, value: &DesiredValue) -> bool {
        let state = self.group.state_reader().newest();
        let details = state.target_details(value.change, &Setting::new(node, &value.key));
        details.is_some_and(|details| details.removes_override)
    }

    /// The change whose record the node must restore for such a value, and whether it has reported an effect of it.
    pub fn undone_by(&self, node: &NodeKey, value: &DesiredValue) -> Option<(ChangeId, bool)> {
        self.group.state_reader().newest().undone_by(value.change, &Setting::new(node, &value.key))
    }

    /// The time without contact after which a node reverts an unconfirmed value.
    pub fn confirm_within_s(&self, node: &NodeKey) -> u32 {
        let state = self.group.state_reader().newest();
        let ttl_s = state.nodes.get(node).map_or(0, |node| node.description.ttl_ms.div_ceil(1_000));
        // Pushes are the contact, so a node that pushes rarely gets as long as it takes to go down.
        CONFIRM_WITHIN_MIN_S.max(ttl_s * TTLS_UNTIL_DOWN)
    }

    pub fn feature_level(&self) -> FeatureLevel {
        self.group.state_reader().newest().level()
    }
}

/// The state with `key` as the node's sealing key, which decides what secrets it inherits.
fn as_seen_with(state: Arc<State>, node: &NodeKey, key: Option<SealingKey>) -> Arc<State> {
    match key {
        Some(key) if state.config.sealing_keys.get(node) != Some(&key) => Arc::new(state.with_sealing_key(node, key)),
        _ => state,
    }
}

/// The desired values last sent to a node. A cursor serves one node.
#[derive(Debug, Default)]
pub struct WatchCursor {
    updates: Option<NodeUpdates>,
    values: Vec<DesiredValue>,
    /// The current values of the other keys, if the node keeps its settings in memory.
    settled: Option<Vec<DesiredValue>>,
    /// The unconfirmed changes, if the node reverts them.
    unconfirmed: Option<Vec<ChangeId>>,
    sealing: Option<Sealing>,
    pub process: Process,
}

/// The process that a node's lists are meant for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Process {
    pub epoch: u64,
    /// Whether it has published its settings. Until then, the lists lack its type's values.
    pub has_settings: bool,
}

impl Process {
    fn of(state: &State, node: &NodeKey) -> Self {
        Self {
            epoch: state.nodes.get(node).map_or(0, |node| node.epoch),
            has_settings: state.config.since.contains_key(node),
        }
    }
}

impl WatchCursor {
    /// Creates a cursor for a new stream. Secrets are sent only if `key` is given.
    pub fn of(by: Principal, key: Option<SealingKey>) -> Self {
        Self { sealing: key.map(|key| Sealing { by, key, is_told: false }), ..Self::default() }
    }

    /// Also follows the values that are not pending, for a node that keeps its settings in memory.
    pub fn with_settled(self) -> Self {
        Self { settled: Some(Vec::new()), ..self }
    }

    /// The settled values as of the last call of [`ConfigService::next`].
    pub fn settled(&self) -> Option<&[DesiredValue]> {
        self.settled.as_deref()
    }

    /// Also follows which changes are unconfirmed.
    pub fn with_unconfirmed(self) -> Self {
        Self { unconfirmed: Some(Vec::new()), ..self }
    }

    /// The unconfirmed changes as of the last call of [`ConfigService::next`].
    pub fn unconfirmed(&self) -> &[ChangeId] {
        self.unconfirmed.as_deref().unwrap_or_default()
    }
}

/// The sealing key that a node supplied.
#[derive(Debug)]
struct Sealing {
    by: Principal,
    key: SealingKey,
    /// Whether the key has reached the catalog. A different key after that belongs to a newer publisher and must stay.
    is_told: bool,
}

/// Whether a sealing key is registered in the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyStatus {
    /// This key or a later one is registered.
    Known,
    /// The node exists, but the key is not registered.
    Lacking,
    /// The node is not in the catalog, so no key can be registered.
    Nameless,
}

impl Sealing {
    fn key_status(&mut self, state: &State, node: &NodeKey) -> KeyStatus {
        let known = state.config.sealing_keys.get(node);
        self.is_told |= known == Some(&self.key);
        match state.is_named(node) {
            _ if self.is_told && known.is_some() => KeyStatus::Known,
            true => KeyStatus::Lacking,
            false => KeyStatus::Nameless,
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_raft::test_util::group_of_one;

    use super::*;

    #[tokio::test]
    async fn idle_config_watch_does_not_retain_old_state() {
        let group = group_of_one().await;
        let (service, node) = (ConfigService::new(group.clone()), NodeKey::parse("tikv", "1").unwrap());
        let mut cursor = WatchCursor::default();
        assert!(service.next(&node, &mut cursor).await.1.is_empty());
        let before = Arc::downgrade(&group.state_reader().newest());
        let mut next = Box::pin(service.next(&node, &mut cursor));
        assert!(futures::poll!(&mut next).is_pending(), "the node has no desired settings");

        let proposal = Proposal::silences(0, Vec::new());
        let is_written = async { while group.propose(&proposal).await.is_err() {} };
        tokio::time::timeout(Duration::from_secs(10), is_written).await.unwrap();
        assert!(before.upgrade().is_none(), "the state before is still in memory");
        assert!(futures::poll!(&mut next).is_pending());
    }
}
