//! What a configuration handler receives.

use std::time::Duration;

use unum_proto::model::{ChangeId, ClusterId};

/// A request to change one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigRequest {
    /// The ID of the change, as listed in `config_changes`.
    pub change: ChangeId,
    /// The setting's name.
    pub key: String,
    /// The new value.
    pub value: String,
    /// The attempt number, starting at 1.
    pub attempt: u32,
}

/// A [`ConfigRequest`] for a handler that returns [`ReportDetails`](super::ReportDetails).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigUpdate {
    /// The setting and its new value.
    pub request: ConfigRequest,
    /// Whether this rolls back a change that reported [`added_override`](super::ReportDetails::added_override). The
    /// handler should restore the value and remove the override.
    pub removes_override: bool,
    /// For a [transactional](super::SettingFacts::is_transactional) setting: the change that this one rolls back. The
    /// handler must restore its record of that change, and use the requested value only if it has none.
    pub undoes: Option<ChangeId>,
    /// With `undoes`: the node has not reported any effect of that change. Without a record, there is nothing to undo.
    pub may_be_unapplied: bool,
    /// Set if the value is unconfirmed. Only a [`ConfigTransactions`](super::ConfigTransactions) handler receives it,
    /// and must then list the change as [`UnconfirmedChange`](super::UnconfirmedChange).
    pub confirm_within: Option<Duration>,
    /// The cluster that sent the value. Another cluster can reuse a change ID for a different change.
    pub cluster: Option<ClusterId>,
}

impl From<ConfigRequest> for ConfigUpdate {
    fn from(request: ConfigRequest) -> Self {
        Self {
            request,
            removes_override: false,
            undoes: None,
            may_be_unapplied: false,
            confirm_within: None,
            cluster: None,
        }
    }
}
