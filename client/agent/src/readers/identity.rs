//! Detects that another server answers at a source's address, as after a failover behind a proxy or a virtual IP.
//!
//! The counters of two servers cannot be compared. The agent reports a change as an event, and marks it in `status`,
//! from which the history also detects a change that happened while no agent was running.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use sha2::{Digest, Sha256};

use crate::source::now_us;

/// The tolerance when an uptime, which may have whole seconds, is compared with the time between two polls.
const UPTIME_ERROR_S: f64 = 2.0;

/// What a server reports about itself.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Identity {
    /// Stays equal across restarts. It should differ between two servers, but those in containers can look alike.
    pub server: String,
    /// Identifies this start of this server, and no start of any other.
    pub run: Option<String>,
    /// The seconds since that start.
    pub uptime_s: Option<f64>,
}

impl Identity {
    /// Whether this is another server than the one that reported `before`, `elapsed_s` earlier.
    fn replaces(&self, before: &Self, elapsed_s: f64) -> bool {
        match self.run.as_ref().zip(before.run.as_ref()) {
            Some((run, run_before)) if run == run_before => false,
            // A server that was already running at the previous poll is not a restart of the one that answered then.
            Some(_) if self.uptime_s.is_some_and(|uptime_s| uptime_s > elapsed_s + UPTIME_ERROR_S) => true,
            _ => self.server != before.server,
        }
    }
}

/// The rows of `status` that identify the server. They change with every restart or replacement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Markers {
    /// Changes with the server. It includes the time of the change, so that it also reveals a switch to another
    /// server and back between two history samples.
    baseline: String,
    run: Option<String>,
    /// By the agent's clock.
    started_at_us: Option<i64>,
}

impl Markers {
    /// The name and value of each row.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let rows = [
            ("agent.baseline", Some(self.baseline.clone())),
            ("agent.server_run", self.run.clone()),
            ("agent.server_started_at_us", self.started_at_us.map(|at_us| at_us.to_string())),
        ];
        rows.into_iter().filter_map(|(name, value)| Some((name, value?)))
    }
}

/// The servers that have answered at one source's address.
#[derive(Debug, Default)]
pub(crate) struct Servers(Mutex<Option<Current>>);

#[derive(Debug)]
struct Current {
    identity: Identity,
    seen_at: Instant,
    markers: Markers,
    /// When this server replaced another.
    changed_at_us: Option<i64>,
    /// Whether the runtime has yet to take that change.
    is_change_pending: bool,
}

impl Servers {
    fn current(&self) -> MutexGuard<'_, Option<Current>> {
        // A source's panic fails only its poll.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records which server is answering. Returns true if it replaced another, whose counters, texts and positions the
    /// caller must then forget. A restart is not a replacement.
    pub(crate) fn observe(&self, identity: Identity) -> bool {
        self.observe_at(identity, Instant::now())
    }

    fn observe_at(&self, identity: Identity, seen_at: Instant) -> bool {
        let (mut current, time_us) = (self.current(), now_us());
        let mut markers = Markers {
            baseline: token(&identity.server),
            run: identity.run.as_deref().map(token),
            started_at_us: identity.uptime_s.map(|uptime_s| time_us.saturating_sub((uptime_s * 1e6) as i64)),
        };
        let (mut is_replaced, mut changed_at_us, mut is_change_pending) = (false, None, false);
        if let Some(before) = current.take() {
            is_replaced = identity.replaces(&before.identity, seen_at.duration_since(before.seen_at).as_secs_f64());
            changed_at_us = is_replaced.then_some(time_us).or(before.changed_at_us);
            is_change_pending = is_replaced || before.is_change_pending;
            if is_replaced {
                markers.baseline = format!("{}-{time_us}", markers.baseline);
            } else if markers.run == before.markers.run {
                markers = before.markers;
            } else {
                markers.baseline = before.markers.baseline;
            }
        }
        *current = Some(Current { identity, seen_at, markers, changed_at_us, is_change_pending });
        is_replaced
    }

    /// The time of the latest replacement since the previous call, if there was one.
    pub(crate) fn take_change(&self) -> Option<i64> {
        let mut guard = self.current();
        let current = guard.as_mut()?;
        let is_pending = std::mem::take(&mut current.is_change_pending);
        current.changed_at_us.filter(|_| is_pending)
    }

    /// The time of the latest replacement.
    pub(crate) fn changed_at_us(&self) -> Option<i64> {
        self.current().as_ref()?.changed_at_us
    }

    pub(crate) fn markers(&self) -> Option<Markers> {
        self.current().as_ref().map(|current| current.markers.clone())
    }
}

/// A short form of `text` that is the same in every build, so that an upgrade of the agent starts no new baseline.
fn token(text: &str) -> String {
    Sha256::digest(text)[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn identity(server: &str, run: &str, uptime_s: f64) -> Identity {
        Identity { server: server.into(), run: Some(run.into()), uptime_s: Some(uptime_s) }
    }

    #[test]
    fn only_another_server_starts_a_new_baseline() {
        let without_run = |server: &str| Identity { server: server.into(), run: None, uptime_s: None };
        for (case, after, is_replaced) in [
            ("the same run", identity("a", "1", 1015.0), false),
            ("a clock step", identity("a", "1", 3.0), false),
            ("another address of the same process", identity("b", "1", 1015.0), false),
            ("a restart", identity("a", "2", 14.0), false),
            ("an identical container that was already running", identity("a", "2", 1015.0), true),
            ("a younger identical container", identity("a", "2", 20.0), true),
            ("another server that has just started", identity("b", "2", 1.0), true),
            ("the same server without a run", without_run("a"), false),
            ("another server without a run", without_run("b"), true),
        ] {
            let (servers, start) = (Servers::default(), Instant::now());
            assert!(!servers.observe_at(identity("a", "1", 1000.0), start));
            let before = servers.markers().unwrap();
            assert_eq!(servers.observe_at(after, start + Duration::from_secs(15)), is_replaced, "{case}");
            assert_eq!(servers.markers().unwrap().baseline != before.baseline, is_replaced, "{case}");
            assert_eq!(servers.take_change().is_some(), is_replaced, "{case}");
            assert_eq!(servers.take_change(), None, "{case}");
            assert_eq!(servers.changed_at_us().is_some(), is_replaced, "{case}");
        }
    }

    #[test]
    fn a_switch_and_its_reversal_leave_a_new_baseline_and_a_pending_change() {
        let servers = Servers::default();
        servers.observe(identity("a", "1", 1000.0));
        let before = servers.markers().unwrap();
        let changes = [("b", "2"), ("a", "1"), ("a", "1")].map(|(name, run)| servers.observe(identity(name, run, 1e3)));
        assert_eq!(changes, [true, true, false]);
        assert_ne!(servers.markers().unwrap().baseline, before.baseline);
        assert!(servers.take_change().is_some());
    }
}
