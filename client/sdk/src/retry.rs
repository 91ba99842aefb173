//! The retry loop for all requests: failover between endpoints within one deadline.
//!
//! The caller declares whether a request is safe to repeat. Reads always are, pushes are deduplicated by sequence
//! number, and statements by change key (an idempotency key). Any other request is never resent once it may have taken
//! effect.

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use unum_proto::model::DiagnosticCode;
use unum_proto::pki::tls::Certificates;

use crate::Error;
use crate::attempt::{Attempt, NO_TIME, Time};
use crate::backoff::Backoff;
use crate::link::{Link, Reaction};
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
            if is_first_failure && !endpoints.with_link(|link| link.is_slow()) {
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
    let last_round = match backoff.retry_at(started) {
        None => (started + timeout).checked_sub(LAST_ROUND_MARGIN),
        Some(retry_at) => {
            // Leave time for a round, so that no call fails without trying.
            sleep_until(retry_at.min(started + timeout / 2)).await;
            None
        }
    };
    let mut call = Call::new(endpoints, started, timeout, repeat);
    // The connections that failed promptly, as during an election. Later rounds reuse them, and they close at the end.
    let mut kept: Vec<Endpoint> = Vec::new();
    let mut has_tried = false;
    loop {
        call.check_certificates()?;
        let mut round = Round::default();
        let began = Instant::now();
        let tries_majority =
            backoff.has_time_for_rounds(began, timeout) && endpoints.with_link(|link| link.is_unreachable());
        for number in 0..endpoints.len() {
            let attempted_at = Instant::now();
            let rest = call.deadline.saturating_duration_since(attempted_at);
            let is_retry = std::mem::replace(&mut has_tried, true);
            if rest.is_zero() || (is_retry && repeat == Repeat::Once && rest < RETRY_ONCE_MIN) {
                // Slow attempts can use up the time before a round is complete. While only a minority of the replicas has
                // failed, the next call tries another without a pause.
                if number > endpoints.len() / 2 {
                    backoff.fail(began, attempted_at, round.busy_for);
                }
                return Err(call.give_up());
            }
            let (time, endpoint) = (call.time_of_attempt(rest, backoff), endpoints.current());
            let failure = match attempt(endpoint.clone(), time).await {
                Ok(value) => {
                    endpoints.confirm(&endpoint, attempted_at.elapsed());
                    return Ok(value);
                }
                Err(failure) => failure,
            };
            let took = attempted_at.elapsed();
            // A call that is about to fail tries the other replicas, in case the overload is local.
            let can_wait =
                |delay: Duration| last_round.is_none_or(|at| at.saturating_duration_since(Instant::now()) > delay);
            let (ends_round, leaves) = match &failure {
                _ if !backoff.is_background() => (false, true),
                Attempt::Unknown(_) | Attempt::Retry(_) | Attempt::Unavailable { .. } if took >= time.share => {
                    let reaction = if call.can_judge(time) {
                        endpoints.timed_out(&endpoint, attempted_at)
                    } else {
                        Reaction::Stay
                    };
                    (reaction != Reaction::Leave, reaction != Reaction::Stay)
                }
                Attempt::Busy { .. } | Attempt::Unavailable { .. } => {
                    endpoints.with_link(Link::refused);
                    (false, true)
                }
                Attempt::Overloaded { retry_after, .. } if can_wait(*retry_after) => {
                    endpoints.with_link(Link::overloaded);
                    kept.clear();
                    (true, backoff.leaves_overloaded_replica())
                }
                _ => (false, true),
            };
            call.record(failure, &endpoint, rest, &mut round)?;
            if leaves {
                endpoints.advance_from(&endpoint);
            }
            if ends_round {
                break;
            }
            kept.retain(|other| other.addr != endpoint.addr);
            kept.extend((took < ATTEMPT_MIN).then_some(endpoint));
            // Without a majority, the outage continues.
            if tries_majority && !round.has_reached && round.unsuitable.is_none() && number >= endpoints.len() / 2 {
                break;
            }
        }
        let now = Instant::now();
        let retry_at = match round.unsuitable {
            _ if round.has_reached => backoff.fail(began, now, round.busy_for),
            // Retrying cannot help when only replicas of another cluster respond.
            Some(error) => return Err(if call.unknown { call.give_up() } else { error }),
            None => backoff.fail_unreached(began, now, timeout / UNREACHED_PAUSES_MIN),
        };
        endpoints.round_failed(round.has_reached, backoff.is_background());
        let last_round = last_round.filter(|at| at.saturating_duration_since(now) > round.busy_for);
        sleep_until(retry_at.min(last_round.unwrap_or(call.deadline))).await;
    }
}

/// The results of one attempt at each endpoint.
#[derive(Default)]
struct Round {
    /// Whether an attempt reached a replica of the client's cluster.
    has_reached: bool,
    /// The longest delay that a replica asked for.
    busy_for: Duration,
    /// The reply of a replica of another cluster.
    unsuitable: Option<Error>,
}

/// A call's limits, and the accumulated results of its attempts.
struct Call<'a> {
    endpoints: &'a Endpoints,
    timeout: Duration,
    deadline: Instant,
    repeat: Repeat,
    has_reached: bool,
    unknown: bool,
    died: bool,
    last: String,
    cause: DiagnosticCode,
}

impl<'a> Call<'a> {
    fn new(endpoints: &'a Endpoints, started: Instant, timeout: Duration, repeat: Repeat) -> Self {
        let (deadline, last) = (started + timeout, NO_TIME.to_owned());
        Self {
            endpoints,
            timeout,
            deadline,
            repeat,
            has_reached: false,
            unknown: false,
            died: false,
            last,
            cause: DiagnosticCode::Timeout,
        }
    }

    /// Checks the validity period locally. A replica rejects an invalid certificate by closing the connection, often
    /// before its TLS alert can be read.
    fn check_certificates(&self) -> Result<(), Error> {
        match self.endpoints.certificates().map(Certificates::check_validity) {
            Some(Err(invalid)) if self.unknown => Err(self.outcome_unknown(invalid.to_string())),
            Some(Err(invalid)) => Err(Error::NotPermitted(invalid.to_string())),
            _ => Ok(()),
        }
    }

    /// How long background work waits before it leaves a slow replica. The call has time to leave half of them.
    fn patience(&self) -> Duration {
        // A single address can lead to several replicas.
        let attempts = u32::try_from(self.endpoints.len() / 2 + 1).unwrap_or(u32::MAX).clamp(2, ATTEMPT_TIME_DIVISOR);
        (self.timeout / attempts).max(ATTEMPT_MIN)
    }

    fn time_of_attempt(&self, rest: Duration, backoff: &Backoff) -> Time {
        let share = match backoff.is_background() {
            true if self.endpoints.with_link(|link| link.may_leave_early()) => rest.min(self.patience()),
            true => rest.min(self.endpoints.with_link(|link| link.wait_max()).max(self.patience())),
            false if self.endpoints.len() == 1 => rest,
            false => rest.min((rest / ATTEMPT_TIME_DIVISOR).max(ATTEMPT_MIN)),
        };
        Time { share, rest, after_death: self.died }
    }

    /// Whether the deadline left an attempt enough time for its timeout to count against the replica.
    fn can_judge(&self, time: Time) -> bool {
        time.share >= self.patience().min(self.timeout) / 3
    }

    /// Records an attempt that began `rest` before the deadline. Fails if the call must end.
    fn record(&mut self, failure: Attempt, at: &Endpoint, rest: Duration, round: &mut Round) -> Result<(), Error> {
        let is_over = Instant::now() >= self.deadline;
        match failure {
            // An earlier attempt may have taken effect, and may even have caused this error.
            Attempt::Final(error) if self.unknown => {
                let last = format!("an earlier attempt got no response, and the retry failed: {error}");
                return Err(self.outcome_unknown(last));
            }
            Attempt::Final(error) | Attempt::Certain(error) => return Err(error),
            Attempt::Ended(last) => return Err(self.outcome_unknown(last)),
            Attempt::Died(last) if self.died => {
                return Err(self.outcome_unknown(format!(
                    "two replicas went down while running this statement, so it was not retried on a third ({last})"
                )));
            }
            Attempt::TooLate => return Err(self.give_up()),
            // Keep the earlier error from a replica, which is more informative than a connection failure.
            Attempt::NotReached(_) if self.has_reached => {}
            Attempt::NotReached(why) => self.last = why,
            Attempt::OtherCluster(why) => {
                self.last.clone_from(&why);
                round.unsuitable = Some(Error::OtherCluster(why));
            }
            Attempt::Retry(why) => self.record_reply(why, DiagnosticCode::Timeout, round),
            Attempt::Unavailable { why, code } => self.record_reply(why, code, round),
            Attempt::Busy { why, retry_after } => {
                self.record_reply(why, DiagnosticCode::Unavailable, round);
                round.busy_for = round.busy_for.max(retry_after);
            }
            Attempt::Overloaded { why, retry_after } => {
                self.record_reply(why, DiagnosticCode::Overloaded, round);
                round.busy_for = round.busy_for.max(retry_after);
            }
            // The deadline cut this attempt short, so the reason that a replica gave before is more informative.
            Attempt::Unknown(_) if self.repeat == Repeat::Read && self.has_reached && is_over => {}
            Attempt::Unknown(_) | Attempt::Died(_) => {
                (self.has_reached, round.has_reached) = (true, true);
                self.unknown |= self.repeat != Repeat::Read;
                self.cause = DiagnosticCode::Timeout;
                self.died |= matches!(failure, Attempt::Died(_));
                let earlier = std::mem::replace(&mut self.last, failure.into_message());
                // Such a short attempt says little about the cause.
                if earlier != NO_TIME && rest < ATTEMPT_MIN && is_over {
                    self.last = format!("{earlier}; the last attempt reached the deadline");
                }
                if self.repeat == Repeat::Once {
                    // The next request must not wait for the same unresponsive replica.
                    self.endpoints.advance_from(at);
                    return Err(self.give_up());
                }
            }
        }
        self.has_reached |= round.has_reached;
        Ok(())
    }

    /// Records that a replica did nothing, and asked for a retry.
    fn record_reply(&mut self, why: String, cause: DiagnosticCode, round: &mut Round) {
        self.last = why;
        self.cause = cause;
        round.has_reached = true;
    }

    fn outcome_unknown(&self, last: String) -> Error {
        Error::OutcomeUnknown { timeout: self.timeout, last }
    }

    fn give_up(&self) -> Error {
        let last = self.last.clone();
        match (self.unknown, self.has_reached) {
            (true, _) => self.outcome_unknown(last),
            (false, true) => Error::Deadline { timeout: self.timeout, last, cause: self.cause },
            (false, false) => Error::Unreachable { endpoints: self.endpoints.addresses(), last },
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
