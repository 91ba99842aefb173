//! The retry loop for all requests: failover between endpoints within one deadline.
//!
//! The caller declares whether a request is safe to repeat. Reads always are, pushes are deduplicated by sequence
//! number, and statements by change key (an idempotency key). Any other request is never resent once it may have taken
//! effect.

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use unum_proto::pki::tls::Certificates;

use crate::Error;
use crate::attempt::{Attempt, NO_TIME, Time};
use crate::backoff::Backoff;
use crate::transport::{Endpoint, Endpoints, explain_wrong_port};

/// With several endpoints, an attempt gets the remaining time divided by this, which leaves time for failover.
const ATTEMPT_TIME_DIVISOR: u32 = 3;

/// The minimum time for one attempt: two intercontinental round trips.
const ATTEMPT_MIN: Duration = Duration::from_millis(400);

/// A request that cannot be repeated is not retried with less time than this. The attempt would time out, and replace
/// a known failure with an unknown outcome.
const RETRY_ONCE_MIN: Duration = Duration::from_millis(100);

/// The call in which failures begin makes a round this long before its deadline, even if its pause would last longer.
const LAST_ROUND_MARGIN: Duration = Duration::from_secs(1);

/// A call has time for about this many pauses after rounds that reach no replica.
const UNREACHED_PAUSES_MIN: u32 = 10;

/// Whether a request can be retried after an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The request has no side effects and can always be retried.
    Read,
    /// The request is deduplicated and can be retried, but its outcome stays unknown if the retries fail.
    Idempotent,
    /// The request must not be resent once it may have taken effect.
    Once,
}

/// Runs `attempt` on each endpoint in turn until it succeeds, fails permanently or `timeout` expires.
pub(crate) async fn over_endpoints<T, F>(
    endpoints: &Endpoints,
    timeout: Duration,
    repeat: Repeat,
    attempt: impl FnMut(Endpoint, Time) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Attempt>>,
{
    with_backoff(endpoints, timeout, repeat, &mut Backoff::interactive(), attempt).await
}

/// Like [`over_endpoints`], and continues the `backoff` of earlier calls.
pub(crate) async fn with_backoff<T, F>(
    endpoints: &Endpoints,
    timeout: Duration,
    repeat: Repeat,
    backoff: &mut Backoff,
    attempt: impl FnMut(Endpoint, Time) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Attempt>>,
{
    let is_first_failure = backoff.retry_at(Instant::now()).is_none();
    let mut result = until_deadline(endpoints, timeout, repeat, backoff, attempt).await;
    match &mut result {
        Err(Error::Unreachable { last, .. } | Error::Deadline { last, .. } | Error::OutcomeUnknown { last, .. }) => {
            // A fleet must not probe a slow cluster, nor after each push of an outage. A wrong port fails at once.
            if is_first_failure && !endpoints.has_timed_out() {
                let explained = explain_wrong_port(&endpoints.all(), std::mem::take(last));
                *last = explained.await;
            }
        }
        _ => backoff.reset(),
    }
    result
}

async fn until_deadline<T, F>(
    endpoints: &Endpoints,
    timeout: Duration,
    repeat: Repeat,
    backoff: &mut Backoff,
    mut attempt: impl FnMut(Endpoint, Time) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Attempt>>,
{
    let started = Instant::now();
    let deadline = started + timeout;
    let last_round = match backoff.retry_at(started) {
        None => deadline.checked_sub(LAST_ROUND_MARGIN),
        Some(retry_at) => {
            // Leave time for a round, so that no call fails without trying.
            sleep_until(retry_at.min(started + timeout / 2)).await;
            None
        }
    };
    // The connections that failed promptly, as during an election. Later rounds reuse them, and they close at the end.
    let mut kept: Vec<Endpoint> = Vec::new();
    let mut has_tried = false;
    let mut so_far = AttemptHistory { reached: 0, unknown: false, died: false, last: NO_TIME.to_owned() };
    loop {
        // Check the certificate's validity period locally. A replica rejects an invalid certificate by closing the
        // connection, often before its TLS alert can be read.
        match endpoints.certificates().map(Certificates::check_validity) {
            Some(Err(invalid)) if so_far.unknown => {
                return Err(Error::OutcomeUnknown { timeout, last: invalid.to_string() });
            }
            Some(Err(invalid)) => return Err(Error::NotPermitted(invalid.to_string())),
            _ => {}
        }
        let (began, mut busy_for, mut unsuitable) = (Instant::now(), Duration::ZERO, None);
        let (reached_before, tries_majority) = (so_far.reached, backoff.is_in_outage(began, timeout));
        for number in 0..endpoints.len() {
            let attempted_at = Instant::now();
            let rest = deadline.saturating_duration_since(attempted_at);
            let is_retry = std::mem::replace(&mut has_tried, true);
            if rest.is_zero() || (is_retry && repeat == Repeat::Once && rest < RETRY_ONCE_MIN) {
                // Slow attempts can use up the time before a round is complete.
                if number > 0 {
                    backoff.fail(began, attempted_at, busy_for);
                }
                return Err(so_far.give_up(endpoints, timeout));
            }
            let patience = patience(timeout, endpoints.len());
            let share = match backoff.is_background() {
                _ if endpoints.len() == 1 => rest,
                true if endpoints.may_leave_silent_replica() => rest.min(patience),
                true => rest,
                false => rest.min((rest / ATTEMPT_TIME_DIVISOR).max(ATTEMPT_MIN)),
            };
            let endpoint = endpoints.current();
            // A call that is about to fail tries the other replicas, in case the overload is local.
            let can_wait =
                |delay: Duration| last_round.is_none_or(|at| at.saturating_duration_since(Instant::now()) > delay);
            let result = attempt(endpoint.clone(), Time { share, rest, after_death: so_far.died }).await;
            let took = attempted_at.elapsed();
            let stays = match result {
                Err(Attempt::Unknown(_) | Attempt::Retry(_)) if backoff.is_background() && took >= share => {
                    // The deadline may have left too little time to judge the replica.
                    share < patience.min(timeout) / 3 || !endpoints.timed_out(&endpoint, attempted_at)
                }
                _ => false,
            };
            match result {
                Ok(value) => {
                    endpoints.confirm(&endpoint, took);
                    return Ok(value);
                }
                // An earlier attempt may have taken effect, and may even have caused this error.
                Err(Attempt::Final(error)) if so_far.unknown => {
                    let last = format!("an earlier attempt got no response, and the retry failed: {error}");
                    return Err(Error::OutcomeUnknown { timeout, last });
                }
                Err(Attempt::Final(error) | Attempt::Certain(error)) => return Err(error),
                Err(Attempt::Ended(last)) => return Err(Error::OutcomeUnknown { timeout, last }),
                Err(Attempt::Died(last)) if so_far.died => {
                    let last = format!(
                        "two replicas went down while running this statement, so it was not retried on a third ({last})"
                    );
                    return Err(Error::OutcomeUnknown { timeout, last });
                }
                Err(Attempt::TooLate) => return Err(so_far.give_up(endpoints, timeout)),
                // Keep the earlier error from a replica, which is more informative than a connection failure.
                Err(Attempt::NotReached(_)) if so_far.reached > 0 => {}
                Err(Attempt::NotReached(why)) => so_far.last = why,
                Err(Attempt::Retry(why)) => {
                    so_far.reached += 1;
                    so_far.last = why;
                }
                Err(Attempt::OtherCluster(why)) => {
                    so_far.last.clone_from(&why);
                    unsuitable = Some(Error::OtherCluster(why));
                }
                Err(Attempt::Unsupported(why)) => unsuitable = Some(Error::Refused(why)),
                Err(Attempt::Overloaded { why, retry_after }) if backoff.is_background() && can_wait(retry_after) => {
                    so_far.reached += 1;
                    so_far.last = why;
                    busy_for = busy_for.max(retry_after);
                    if backoff.leaves_overloaded_replica() {
                        endpoints.advance_from(&endpoint);
                    }
                    kept.clear();
                    break;
                }
                Err(Attempt::Busy { why, retry_after } | Attempt::Overloaded { why, retry_after }) => {
                    so_far.reached += 1;
                    so_far.last = why;
                    busy_for = busy_for.max(retry_after);
                }
                // The deadline cut this attempt short, so the reason that a replica gave before is more informative.
                Err(Attempt::Unknown(_))
                    if repeat == Repeat::Read && so_far.reached > 0 && Instant::now() >= deadline => {}
                Err(attempt @ (Attempt::Unknown(_) | Attempt::Died(_))) => {
                    so_far.reached += 1;
                    so_far.unknown |= repeat != Repeat::Read;
                    so_far.died |= matches!(attempt, Attempt::Died(_));
                    let earlier = std::mem::replace(&mut so_far.last, attempt.into_message());
                    // Such a short attempt says little about the cause.
                    if earlier != NO_TIME && rest < ATTEMPT_MIN && Instant::now() >= deadline {
                        so_far.last = format!("{earlier}; the last attempt reached the deadline");
                    }
                    if repeat == Repeat::Once {
                        // The next request must not wait for the same unresponsive replica.
                        endpoints.advance_from(&endpoint);
                        return Err(so_far.give_up(endpoints, timeout));
                    }
                }
            }
            if stays {
                break;
            }
            endpoints.advance_from(&endpoint);
            kept.retain(|other| other.addr != endpoint.addr);
            kept.extend((took < ATTEMPT_MIN).then_some(endpoint));
            // Without a majority, the outage continues.
            let is_unreached = so_far.reached == reached_before && unsuitable.is_none();
            if tries_majority && is_unreached && number >= endpoints.len() / 2 {
                break;
            }
        }
        // Retrying cannot help when only replicas of another cluster or version respond.
        if let Some(error) = unsuitable.filter(|_| so_far.reached == reached_before) {
            return Err(if so_far.unknown { so_far.give_up(endpoints, timeout) } else { error });
        }
        let now = Instant::now();
        let retry_at = match so_far.reached == reached_before {
            true => {
                endpoints.expect_slow_replies();
                backoff.fail_unreached(began, now, timeout / UNREACHED_PAUSES_MIN)
            }
            false => backoff.fail(began, now, busy_for),
        };
        let last_round = last_round.filter(|at| at.saturating_duration_since(now) > busy_for);
        sleep_until(retry_at.min(last_round.unwrap_or(deadline))).await;
    }
}

/// How long background work waits before it leaves a slow replica. The call has time to leave half of them.
fn patience(timeout: Duration, replicas: usize) -> Duration {
    let attempts = u32::try_from(replicas / 2 + 1).unwrap_or(u32::MAX).min(ATTEMPT_TIME_DIVISOR);
    (timeout / attempts).max(ATTEMPT_MIN)
}

/// The accumulated results of a call's attempts.
struct AttemptHistory {
    /// The number of attempts that reached a replica of the client's cluster.
    reached: usize,
    unknown: bool,
    died: bool,
    last: String,
}

impl AttemptHistory {
    fn give_up(self, endpoints: &Endpoints, timeout: Duration) -> Error {
        let Self { reached, unknown, last, .. } = self;
        match (unknown, reached > 0) {
            (true, _) => Error::OutcomeUnknown { timeout, last },
            (false, true) => Error::Deadline { timeout, last },
            (false, false) => Error::Unreachable { endpoints: endpoints.addresses(), last },
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::transport::Dialer;

    async fn refused_after(first: fn() -> Attempt) -> Error {
        ended_after(first, || Attempt::Final(Error::Refused("a newer epoch has the name".into()))).await
    }

    async fn ended_after(first: fn() -> Attempt, then: fn() -> Attempt) -> Error {
        // A failed call probes its endpoints, so the test reserves two ports that refuse connections.
        let sockets = [(); 2].map(|()| {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
            socket
        });
        let addresses = sockets.iter().map(|socket| socket.local_addr().unwrap().to_string()).collect();
        let endpoints = Endpoints::parse(addresses, &Dialer::default()).expect("legal addresses");
        let tries = AtomicUsize::new(0);
        let attempt = |_: Endpoint, _: Time| {
            let earlier = tries.fetch_add(1, Ordering::SeqCst);
            async move {
                match earlier {
                    0 => Err::<(), _>(first()),
                    1 => Err(then()),
                    _ => panic!("it was sent again after its end"),
                }
            }
        };
        over_endpoints(&endpoints, Duration::from_secs(5), Repeat::Idempotent, attempt).await.expect_err("refused")
    }

    /// The error of a call whose second attempt lasts until the deadline.
    async fn cut_short_after(first: Attempt, timeout: Duration, repeat: Repeat) -> Error {
        let endpoints = Endpoints::parse(vec!["127.0.0.1:1".into()], &Dialer::default()).unwrap();
        let mut first = Some(first);
        let attempt = |_: Endpoint, time: Time| {
            let first = first.take();
            async move {
                if let Some(failure) = first {
                    return Err::<(), _>(failure);
                }
                tokio::time::sleep(time.share).await;
                Err(Attempt::Unknown("no answer".into()))
            }
        };
        until_deadline(&endpoints, timeout, repeat, &mut Backoff::interactive(), attempt).await.unwrap_err()
    }

    #[tokio::test]
    async fn read_that_is_cut_short_by_the_deadline_keeps_the_earlier_reason() {
        let error = cut_short_after(Attempt::Retry("no quorum".into()), Duration::from_millis(500), Repeat::Read).await;
        assert!(matches!(&error, Error::Deadline { last, .. } if last == "no quorum"), "{error}");
    }

    #[tokio::test]
    async fn write_that_is_cut_short_has_an_unknown_outcome_and_the_earlier_reason() {
        let error = cut_short_after(Attempt::NotReached("CA mismatch".into()), ATTEMPT_MIN, Repeat::Idempotent).await;
        assert!(matches!(&error, Error::OutcomeUnknown { last, .. } if last.contains("CA mismatch")), "{error}");
    }

    #[tokio::test]
    async fn rejection_after_an_unanswered_attempt_reports_unknown_outcome() {
        let unknown = refused_after(|| Attempt::Unknown("no answer".into())).await;
        assert!(matches!(unknown, Error::OutcomeUnknown { .. }), "{unknown}");
        let not_permitted = || Attempt::Final(Error::NotPermitted("the token is too old".into()));
        let unknown = ended_after(|| Attempt::Unknown("no answer".into()), not_permitted).await;
        assert!(matches!(unknown, Error::OutcomeUnknown { .. }), "{unknown}");
        let nonsense = || Attempt::Final(Error::Protocol("an answer to another question".into()));
        let unknown = ended_after(|| Attempt::Unknown("no answer".into()), nonsense).await;
        assert!(matches!(unknown, Error::OutcomeUnknown { .. }), "{unknown}");
        let refused = refused_after(|| Attempt::NotReached("no connection".into())).await;
        assert!(matches!(refused, Error::Refused(_)), "{refused}");
        let late = ended_after(|| Attempt::NotReached("no connection".into()), || Attempt::TooLate).await;
        assert!(matches!(&late, Error::Unreachable { last, .. } if last == "no connection"), "{late}");
    }

    #[tokio::test]
    async fn retries_stop_on_an_invalid_statement_a_kill_or_a_second_crash() {
        let unanswered = || Attempt::Unknown("no answer".into());
        let refused = ended_after(unanswered, || Attempt::Certain(Error::Refused("no such table".into()))).await;
        assert!(matches!(refused, Error::Refused(_)), "{refused}");
        let killed = ended_after(unanswered, || Attempt::Ended("query 7 was killed".into())).await;
        assert!(matches!(&killed, Error::OutcomeUnknown { last, .. } if last.contains("killed")), "{killed}");
        let died = || Attempt::Died("the result broke off".into());
        let fatal = ended_after(died, died).await;
        assert!(
            matches!(&fatal, Error::OutcomeUnknown { last, .. } if last.contains("not retried on a third")),
            "{fatal}"
        );
    }
}
