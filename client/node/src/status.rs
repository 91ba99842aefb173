//! A node's problems, as its program sees them and as they are logged.

use std::collections::BTreeMap;
use std::mem::discriminant;

use unum_sdk::{Error, NodeKey};

use crate::SettingsOrigin;

/// The state of a [`Node`](crate::Node). Each problem is also logged when it begins and when it ends.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct NodeStatus {
    /// The revision of the latest successful push, or `None` before the first.
    pub revision: Option<u64>,
    /// Why the latest push failed, if it did. The node keeps trying until it is stopped.
    ///
    /// An outage is [`Error::Unreachable`], [`Error::Deadline`] or [`Error::OutcomeUnknown`], and so is a failed TLS
    /// handshake. Other causes are [`Error::NameHeld`], [`Error::NotPermitted`] and [`Error::Refused`].
    pub error: Option<Error>,
    /// The tables that the latest successful push left out, with the causes. Their provider failed, or the cluster
    /// rejected them.
    pub table_errors: BTreeMap<String, String>,
    /// Why the changed certificate files could not be loaded. The earlier certificates stay in use.
    pub certificate_error: Option<String>,
    /// Where the settings have their values from.
    pub settings_origin: SettingsOrigin,
    /// The settings that did not take the newest value sent to them, with the causes: a rejection, or a missing secret.
    pub setting_errors: BTreeMap<String, String>,
    /// Why the [settings file](crate::NodeBuilder::settings_file) could not be read or written.
    pub settings_file_error: Option<String>,
}

impl NodeStatus {
    /// Whether the node is running and its latest push was committed.
    pub fn is_publishing(&self) -> bool {
        self.revision.is_some() && self.error.is_none()
    }

    /// Logs the problems that have begun or ended since `before`. The wording of a problem may vary while it lasts. Its
    /// end has the level of its start, or a log of warnings would show a problem that never ends.
    pub(crate) fn log_changes(&self, before: &Self, node: &NodeKey) {
        match (&before.error, &self.error) {
            (Some(before), Some(error)) if is_same_problem(before, error) => {}
            (_, Some(error)) => tracing::warn!(%node, %error, "cannot push; retrying in the background"),
            (Some(_), None) => tracing::warn!(%node, "pushes succeed again"),
            (None, None) => {}
        }
        for (table, error) in self.table_errors.iter().filter(|(table, _)| !before.table_errors.contains_key(*table)) {
            tracing::warn!(%node, %table, %error, "cannot publish a table");
        }
        for table in before.table_errors.keys().filter(|table| !self.table_errors.contains_key(*table)) {
            tracing::warn!(%node, %table, "table is published again");
        }
        match (&before.certificate_error, &self.certificate_error) {
            (None, Some(error)) => {
                tracing::warn!(%node, %error, "cannot reload the certificates; keeping the current ones");
            }
            (Some(_), None) => tracing::warn!(%node, "certificates are valid again"),
            _ => {}
        }
    }
}

fn is_same_problem(a: &Error, b: &Error) -> bool {
    discriminant(a) == discriminant(b) || (a.is_outage() && b.is_outage())
}
