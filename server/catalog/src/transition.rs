//! The type on which each feature implements its commands.

use unum_proto::model::UserName;

use crate::{Affected, State};

/// The context in which one command is applied.
pub(crate) struct Transition<'a> {
    pub(crate) state: &'a mut State,
    /// The leader's wall clock when it proposed the command, microseconds since the epoch.
    pub(crate) at_us: i64,
    /// The requesting user, if authentication is enabled.
    pub(crate) by: Option<UserName>,
    pub(crate) affected: &'a mut Affected,
}
