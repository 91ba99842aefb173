//! Whichever step a crash interrupts, the reported state ends equal to the server's.

use futures::future::join_all;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use super::agent::{Agent, change, guarded, rollback, text};
use super::server::{Crash, Values, started_with};
use crate::source::Updated;

/// Each change, and how the outcomes of its keys begin.
const CHANGES: [&[(&str, &str, &str)]; 7] = [
    &[("plain", "2", "applied"), ("sync", "100", "applied")],
    &[("super_read_only", "on", "applied")],
    &[("static", "2", "needs restart")],
    &[("plain", "2", "applied"), ("size", "500", "rejected")],
    &[("plain", "2", "rejected"), ("locked", "on", "rejected")],
    &[("ssl", "on", "rejected")],
    &[("unreadable", "on", "rejected"), ("sync", "100", "rejected")],
];

#[derive(Debug, Clone, Copy)]
enum Ending {
    Rollback,
    /// The agent loses the cluster.
    Revert,
    /// The change is delivered once, and rolled back whether or not it was reported.
    Cancel,
}

struct Run {
    agent: Agent,
    /// The running values and entries before the change.
    before: (Values, Values),
    context: String,
}

impl Run {
    /// Checks that a key is as before the change. A restart drops a temporary value.
    fn assert_unchanged(&self, key: &str) {
        let ((running, entries), (was_running, were_entries)) = (self.agent.state(), &self.before);
        let has_restarted = self.agent.server.world().starts > 1;
        assert_eq!(entries.get(key), were_entries.get(key), "{key} in {}", self.context);
        let is_as_started = has_restarted && running[key] == started_with(were_entries)[key];
        assert!(running[key] == was_running[key] || is_as_started, "{key} = {} in {}", running[key], self.context);
    }

    fn assert_reported(&self, updates: &[ConfigUpdate], results: &[Updated]) {
        let (running, entries) = self.agent.state();
        for (ConfigUpdate { request, .. }, result) in updates.iter().zip(results) {
            if matches!(result.settled.outcome, ConfigOutcome::Rejected(_)) {
                self.assert_unchanged(&request.key);
                continue;
            }
            assert_eq!(started_with(&entries)[&request.key], request.value, "{}", self.context);
            let is_in_effect = running[&request.key] == request.value;
            assert!(is_in_effect || result.settled.outcome == ConfigOutcome::NeedsRestart, "{}", self.context);
        }
    }
}

/// Returns the number of steps.
async fn run(keys: &[(&str, &str, &str)], ending: Ending, crashes: Vec<(usize, Crash)>) -> usize {
    let agent = Agent::new();
    let context = format!("{keys:?}, {ending:?}, {crashes:?}");
    agent.server.world().crashes.extend(crashes);
    let mut run = Run { before: agent.state(), agent, context };
    let values: Vec<_> = keys.iter().map(|(key, value, _)| (*key, *value)).collect();
    let updates = guarded(change(1, &values));

    let results = match ending {
        Ending::Cancel => run.agent.try_apply(&updates).await,
        Ending::Rollback | Ending::Revert => Some(run.agent.apply(&updates).await),
    };
    if let Some(results) = &results {
        for ((.., expected), result) in keys.iter().zip(results) {
            assert!(text(result).starts_with(expected), "{} in {}", text(result), run.context);
        }
        run.assert_reported(&updates, results);
        let has_effect = keys.iter().any(|(.., expected)| *expected != "rejected");
        assert_eq!(run.agent.machine.unconfirmed.borrow().len(), usize::from(has_effect), "{}", run.context);
    }

    let undone = match ending {
        Ending::Revert => vec![run.agent.revert(1).await],
        Ending::Rollback | Ending::Cancel => {
            let undone = run.agent.apply(&rollback(&updates, &run.before.0, results.is_none())).await;
            assert!(run.agent.machine.unconfirmed.borrow().is_empty(), "{}", run.context);
            undone
        }
    };
    let is_static_restored = run.agent.state().0["static"] == "1";
    for result in &undone {
        let needs_restart = !is_static_restored && !matches!(ending, Ending::Revert);
        assert_eq!(text(result), if needs_restart { "needs restart" } else { "applied" }, "{}", run.context);
    }
    // A database that has crashed since has no running values to compare.
    run.agent.revive_database();
    for key in run.before.0.keys().filter(|key| *key != "static") {
        run.assert_unchanged(key);
    }
    assert_eq!(run.agent.state().1, run.before.1, "{}", run.context);
    run.agent.server.world().steps
}

/// Every step gets a crash of each kind. Half of the runs get a second crash from the seed, often during the recovery.
#[tokio::test]
async fn reported_state_equals_the_servers_after_a_crash_at_any_step() {
    let mut seed = 1_u64;
    let mut random = move |limit: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % limit
    };
    let (kinds, mut runs) = ([Crash::Agent, Crash::Database], Vec::new());
    for keys in CHANGES {
        for ending in [Ending::Rollback, Ending::Revert, Ending::Cancel] {
            let steps = run(keys, ending, Vec::new()).await;
            for (step, kind) in (0..steps).flat_map(|step| kinds.map(|kind| (step, kind))) {
                let second = (random(2) == 0).then(|| (step + 1 + random(30), kinds[random(2)]));
                runs.push(run(keys, ending, [(step, kind)].into_iter().chain(second).collect()));
            }
        }
    }
    // Together, so that the pauses between logins overlap.
    assert!(join_all(runs).await.len() > 1_000);
}
