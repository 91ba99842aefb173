//! Publisher registration: acquiring the lease on a node's name.
//!
//! Registration is a compare-and-swap on the name's latest epoch. A request delayed by the network carries an outdated
//! epoch, so it cannot displace a newer holder. A caller that is still waiting receives the latest epoch and retries
//! with it.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::time::Instant;
use unum_proto::model::{NotRegistered, Registration};

use crate::attempt::{Attempt, Time};
use crate::backoff::Backoff;
use crate::retry::Repeat;
use crate::transport::{self, Endpoint, Endpoints};
use crate::{Error, retry};

/// The maximum number of consecutive registration requests to one endpoint. A previously registered name needs two,
/// because the first request only fetches the latest epoch.
const REQUESTS_PER_ENDPOINT: usize = 2;

/// Acquires the lease on the node and returns the new epoch.
///
/// # Errors
/// [`Error::NameHeld`] if another publisher holds the lease. The message ends with `remedy`.
pub(super) async fn register(
    endpoints: &Endpoints,
    backoff: &mut Backoff,
    wanted: &Registration,
    remedy: &str,
    deadline: Instant,
) -> Result<u64, Error> {
    let last = &AtomicU64::new(0);
    let attempt = |endpoint: Endpoint, time: Time| async move {
        let until = Instant::now() + time.share;
        for _ in 0..REQUESTS_PER_ENDPOINT {
            let registration = Registration { after: Some(last.load(Ordering::Relaxed)), ..wanted.clone() };
            let rest = until.saturating_duration_since(Instant::now());
            match transport::register(&endpoint, &registration, rest).await? {
                Err(NotRegistered::Late(newer)) => last.store(newer, Ordering::Relaxed),
                registered => return Ok(registered),
            }
        }
        Err(Attempt::Retry(format!("{}: another publisher is registering the same node", endpoint.addr)))
    };
    // Retrying is safe: if a successful reply is lost, the next attempt learns that epoch and registers after it.
    let time = deadline.saturating_duration_since(Instant::now());
    match retry::with_backoff(endpoints, time, Repeat::Read, backoff, attempt).await? {
        Ok(epoch) => Ok(epoch),
        Err(NotRegistered::Held(held)) => Err(Error::NameHeld(format!("{held}. {remedy}"))),
        Err(NotRegistered::Late(_)) => unreachable!("it is asked again"),
    }
}
