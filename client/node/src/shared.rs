//! The state that the program's threads share with the node's thread. Nothing blocks or logs while it is locked.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, watch};
use unum_sdk::{Client, Error};

use crate::panics::lock;
use crate::pending_push::Reply;
use crate::{NodeStatus, PendingPush, SettingsOrigin};

/// Whether a replica may hold a push briefly to fill a batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// Also for the pushes after a change of settings, which a whole fleet makes at once.
    #[default]
    Batched,
    Immediate,
}

#[derive(Debug, Default)]
pub(crate) struct Shared {
    state: Mutex<State>,
    push_requested: Notify,
    stop_requested: Notify,
    settings_received: Notify,
    /// Signals the end of the node, and a new origin of its settings.
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    status: NodeStatus,
    /// All requests share the next push, so they take no more memory during an outage.
    request: Option<(Reply, PendingPush)>,
    urgency: Urgency,
    /// The client of the current cluster. It is set before the program gets its node.
    client: Option<watch::Sender<Client>>,
    /// The secrets that this process could not read at its start, and has not received since.
    missing_secrets: BTreeSet<String>,
    wants_resubscription: bool,
    stop_deadline: Option<Instant>,
    has_ended: bool,
}

impl Shared {
    pub(crate) fn set_client(&self, client: Client) {
        lock(&self.state).client.get_or_insert_with(|| watch::Sender::new(client.clone())).send_replace(client);
    }

    pub(crate) fn clients(&self) -> watch::Receiver<Client> {
        lock(&self.state).client.as_ref().expect("a started node has a client").subscribe()
    }

    pub(crate) fn status(&self) -> NodeStatus {
        lock(&self.state).status.clone()
    }

    /// Changes the status, and returns it as it was before and after.
    pub(crate) fn update_status(&self, update: impl FnOnce(&mut NodeStatus)) -> (NodeStatus, NodeStatus) {
        let mut state = lock(&self.state);
        let before = state.status.clone();
        update(&mut state.status);
        (before, state.status.clone())
    }

    pub(crate) fn set_settings_origin(&self, origin: SettingsOrigin) {
        let mut state = lock(&self.state);
        let is_incomplete = origin == SettingsOrigin::Cluster && !state.missing_secrets.is_empty();
        state.status.settings_origin = if is_incomplete { SettingsOrigin::Incomplete } else { origin };
        drop(state);
        self.changed.notify_all();
        if origin == SettingsOrigin::Cluster {
            self.settings_received.notify_one();
        }
    }

    pub(crate) fn set_missing_secrets(&self, keys: BTreeSet<String>) {
        lock(&self.state).missing_secrets = keys;
    }

    pub(crate) async fn until_settings_received(&self) {
        self.settings_received.notified().await;
    }

    pub(crate) fn wait_for_settings(&self, timeout: Duration) -> SettingsOrigin {
        let waits = |state: &mut State| !state.has_ended && !state.status.settings_origin.is_cluster();
        drop(self.changed.wait_timeout_while(lock(&self.state), timeout, waits));
        self.status().settings_origin
    }

    pub(crate) fn set_setting_error(&self, key: &str, error: Option<&str>) {
        match error {
            Some(error) => {
                tracing::warn!(%key, %error, "cannot change a setting");
                lock(&self.state).status.setting_errors.insert(key.to_owned(), error.to_owned())
            }
            None => {
                let mut state = lock(&self.state);
                state.missing_secrets.remove(key);
                state.status.setting_errors.remove(key)
            }
        };
    }

    pub(crate) fn request_push(&self, urgency: Urgency) -> PendingPush {
        let mut state = lock(&self.state);
        if state.has_ended || state.stop_deadline.is_some() {
            let (reply, push) = PendingPush::channel();
            // This cannot fail while `push` exists.
            let _ = reply.send(Err(stopped()));
            return push;
        }
        state.urgency = state.urgency.max(urgency);
        self.push_requested.notify_one();
        state.request.get_or_insert_with(PendingPush::channel).1.clone()
    }

    /// Waits until [`Shared::take_request`] has a request.
    pub(crate) async fn until_push_requested(&self) {
        while !self.has_request() {
            self.push_requested.notified().await;
        }
    }

    fn has_request(&self) -> bool {
        lock(&self.state).request.is_some()
    }

    pub(crate) fn take_request(&self) -> (Option<Reply>, Urgency) {
        let mut state = lock(&self.state);
        (state.request.take().map(|(reply, _)| reply), std::mem::take(&mut state.urgency))
    }

    /// Asks for a push and then a new subscription, to which the cluster delivers the failed values again.
    pub(crate) fn request_resubscription(&self) {
        lock(&self.state).wants_resubscription = true;
        drop(self.request_push(Urgency::Batched));
    }

    pub(crate) fn take_resubscription(&self) -> bool {
        std::mem::take(&mut lock(&self.state).wants_resubscription)
    }

    /// Asks the node's thread to stop, and waits until it has, or `timeout` has passed since the first call.
    pub(crate) fn stop(&self, timeout: Duration) {
        let mut state = lock(&self.state);
        let deadline = *state.stop_deadline.get_or_insert_with(|| Instant::now() + timeout);
        self.stop_requested.notify_one();
        let rest = deadline.saturating_duration_since(Instant::now());
        drop(self.changed.wait_timeout_while(state, rest, |state| !state.has_ended));
    }

    pub(crate) async fn until_stop_requested(&self) {
        self.stop_requested.notified().await;
    }

    /// Records that the node's thread is done, and fails a push that it has not started.
    pub(crate) fn end(&self) {
        let mut state = lock(&self.state);
        (state.has_ended, state.status.error) = (true, Some(stopped()));
        drop(state);
        self.changed.notify_all();
        drop(self.take_request());
    }
}

fn stopped() -> Error {
    Error::Refused("the node has stopped".into())
}
