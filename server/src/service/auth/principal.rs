//! The principal of a request: the caller's identity and address.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::rbac::{ActiveRoles, Denied, Rights};
use unum_proto::model::{NodeKey, Principal, QueryId, Who};
use unum_raft::{BarrierError, Group, ProposeError};

/// How long others are asked what was granted.
const FRESH_WITHIN: Duration = Duration::from_secs(1);

/// Whoever asks for something.
#[derive(Debug, Clone)]
pub struct Asker {
    /// Who, as far as he has shown it.
    pub who: Principal,
    /// His address.
    pub host: String,
    /// The connection that he asks on, if it has an id of its own.
    pub connection: Option<QueryId>,
}

impl Asker {
    /// What he may do by these of his roles, as that state says.
    ///
    /// # Errors
    /// When there is no such user.
    pub fn rights(&self, state: &State, active: &ActiveRoles) -> Result<Rights, Denied> {
        state.rights(&self.who, active)
    }
}

/// Why somebody does not get what he asks for.
#[derive(Debug)]
pub enum Ungranted {
    /// He may not.
    Denied(Denied),
    /// Nobody can say it here now.
    Unknown(BarrierError),
}

impl From<Ungranted> for ProposeError {
    fn from(ungranted: Ungranted) -> Self {
        match ungranted {
            Ungranted::Denied(denied) => denied.into(),
            Ungranted::Unknown(why) => Self::Unavailable(why.to_string()),
        }
    }
}

/// What grants say of somebody at this moment. Where most replicas cannot be reached, it does that he was allowed to when this one last heard:
/// a query is to be ended then, too. It does not do that he was not: a replica that is behind has not heard of him yet.
pub async fn granted<T>(
    group: &Group,
    who: &Principal,
    says: impl Fn(&State) -> Result<T, Denied>,
) -> Result<T, Ungranted> {
    let newest = || says(&group.state_reader().newest());
    match who {
        Principal::Known(Who::User(_)) | Principal::LoggedIn { .. } => {
            match group.read_barrier(Instant::now() + FRESH_WITHIN).await {
                Ok(fresh) => says(&fresh).map_err(Ungranted::Denied),
                Err(error) => newest().map_err(|_| Ungranted::Unknown(error)),
            }
        }
        // Nothing is granted to them.
        Principal::Anybody | Principal::Known(Who::Replica(_) | Who::Node(_)) => newest().map_err(Ungranted::Denied),
    }
}

/// Whether somebody may push in a node's name, register for it and hear how it is to be configured.
///
/// # Errors
/// Says that he may not, or that nobody can say it here now: a replica that is behind may not have heard of him yet.
pub async fn speaks_for(group: &Group, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
    let says = |state: &State| state.rights(who, &ActiveRoles::All)?.speaks_for(node);
    // Pushes are many: only what is refused is worth to be asked again, and it may have been granted a moment ago.
    if *who == Principal::Anybody || says(&group.state_reader().newest()).is_ok() {
        return Ok(());
    }
    Ok(granted(group, who, says).await?)
}
