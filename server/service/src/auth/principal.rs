//! The principal of a request: the caller's identity and address.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::access::{ActiveRoles, Denied, Rights};
use unum_proto::model::{NodeKey, Principal, QueryId, Who};
use unum_raft::{BarrierError, Group, ProposeError};

/// Timeout of the read barrier before an authorization check.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);

/// The client that made a request.
#[derive(Debug, Clone)]
pub struct Requester {
    /// The authenticated identity.
    pub who: Principal,
    /// The client's address.
    pub host: String,
    /// The ID of the client's connection, if it has one.
    pub connection: Option<QueryId>,
    /// Whether the client's next statement runs in the session that this one leaves.
    pub keeps_session: bool,
}

impl Requester {
    /// The client's permissions in `state` with the given active roles.
    ///
    /// # Errors
    /// When there is no such user.
    pub(crate) fn rights(&self, state: &State, active: &ActiveRoles) -> Result<Rights, Denied> {
        state.rights(&self.who, active)
    }
}

/// Why authorization failed.
#[derive(Debug)]
pub enum AuthorizationError {
    /// The principal lacks permission.
    Denied(Denied),
    /// This replica cannot read the current grants.
    Unknown(BarrierError),
}

impl From<AuthorizationError> for ProposeError {
    fn from(ungranted: AuthorizationError) -> Self {
        match ungranted {
            AuthorizationError::Denied(denied) => denied.into(),
            AuthorizationError::Unknown(why) => Self::Unavailable(why.to_string()),
        }
    }
}

/// Runs an authorization check against the current grants. Without quorum, permission in the local state is enough, so
/// that queries can still be killed. A local denial is not final, because a lagging replica may not know the user yet.
pub(crate) async fn granted<T>(
    group: &Group,
    who: &Principal,
    says: impl Fn(&State) -> Result<T, Denied>,
) -> Result<T, AuthorizationError> {
    let newest = || says(&group.state_reader().newest());
    match who {
        Principal::Known(Who::User(_)) | Principal::LoggedIn { .. } => {
            match group.read_barrier(Instant::now() + BARRIER_TIMEOUT).await {
                Ok(fresh) => says(&fresh).map_err(AuthorizationError::Denied),
                Err(error) => newest().map_err(|_| AuthorizationError::Unknown(error)),
            }
        }
        // These principals have no grants, so they need no read barrier.
        Principal::Anybody | Principal::Known(Who::Replica(_) | Who::Node(_)) => {
            newest().map_err(AuthorizationError::Denied)
        }
    }
}

/// Checks that `who` may act as a node: push, register and read its desired settings.
///
/// # Errors
/// If permission is denied, or if this replica cannot tell because its grants may be stale.
pub(crate) async fn speaks_for(group: &Group, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
    let says = |state: &State| state.rights(who, &ActiveRoles::All)?.speaks_for(node);
    // Pushes are frequent, so only a denial is rechecked against fresh state, in case the grant is recent.
    if *who == Principal::Anybody || says(&group.state_reader().newest()).is_ok() {
        return Ok(());
    }
    // Boxed to keep the future of every push small.
    Ok(Box::pin(granted(group, who, says)).await?)
}
