//! Reports outages, restarts, role changes and server changes from successive polls, because history samples can miss
//! them.

use std::time::{Duration, Instant};

use unum_proto::model::Value;
use unum_proto::schemas::evidence::TOPOLOGY;

use crate::readers::evidence::{Event, EventKind};
use crate::source::{Reading, now_us};

/// How much a server's start time may vary between polls without counting as a restart. It varies because it is
/// computed from the uptime.
const START_JITTER: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    was_up: bool,
    outage: Option<(Instant, Event)>,
    run: Option<Run>,
    is_primary: Option<bool>,
}

/// One run of the monitored server, from its start until it stops.
#[derive(Debug)]
struct Run {
    started_at_us: i64,
    first_seen: Instant,
    /// A lower bound on how long the server has been running.
    observed: Duration,
}

impl Lifecycle {
    /// Records a failed poll and returns the current outage event. Returns `None` for a source that has never worked,
    /// which is more likely misconfigured than down.
    pub(super) fn failed(&mut self, why: &str, began: Instant) -> Option<Event> {
        if std::mem::take(&mut self.was_up) {
            let time_us = now_us() - began.elapsed().as_micros() as i64;
            let message = format!("The agent could not read the database: {why}");
            self.outage = Some((began, Event { time_us, kind: EventKind::Outage, message, ..Event::default() }));
        }
        self.outage.as_ref().map(|(_, event)| event.clone())
    }

    /// Records that another server began to answer. Call it before [`Self::succeeded`], so that the other server's
    /// start time and role do not look like a restart or a role change.
    pub(super) fn replaced(&mut self, time_us: i64) -> Event {
        (self.run, self.is_primary) = (None, None);
        let message = "Another server began to answer at the database's address".into();
        Event { time_us, kind: EventKind::ServerChange, message, ..Event::default() }
    }

    pub(super) fn succeeded(&mut self, reading: &Reading, began: Instant) -> Vec<Event> {
        self.was_up = true;
        let ended =
            |(since, event): (Instant, Event)| Event { duration_s: Some((began - since).as_secs_f64()), ..event };
        [self.outage.take().map(ended), self.restart(reading, began), self.role_change(reading)]
            .into_iter()
            .flatten()
            .collect()
    }

    fn restart(&mut self, reading: &Reading, began: Instant) -> Option<Event> {
        let started_at_us = reading.process.started_at_us?;
        let new = Run { started_at_us, first_seen: began.max(Instant::now()), observed: Duration::ZERO };
        let run = self.run.get_or_insert(Run { ..new });
        let shift = Duration::from_micros(started_at_us.saturating_sub(run.started_at_us).try_into().unwrap_or(0));
        // A restart advances the start time by at least the observed uptime. A clock step or a late reply advances it
        // less.
        if shift <= START_JITTER.max(run.observed.saturating_sub(START_JITTER)) {
            (run.started_at_us, run.observed) = (started_at_us, began.saturating_duration_since(run.first_seen));
            return None;
        }
        *run = new;
        let message = "The server restarted".into();
        Some(Event { time_us: started_at_us, kind: EventKind::Restart, message, ..Event::default() })
    }

    fn role_change(&mut self, reading: &Reading) -> Option<Event> {
        let table = reading.tables.iter().find(|table| table.schema.name.as_str() == TOPOLOGY.name)?;
        let Value::Text(role) = &table.rows.first()?[table.schema.position("server_role")?] else { return None };
        let is_primary = role == "primary";
        let (kind, message) = match (self.is_primary.replace(is_primary)?, is_primary) {
            (false, true) => (EventKind::Promotion, "The replica became a primary"),
            (true, false) => (EventKind::Demotion, "The primary became a replica"),
            _ => return None,
        };
        Some(Event { kind, message: message.into(), ..Event::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use unum_host::process::ProcessFacts;

    #[test]
    fn outages_and_restarts_are_events_but_a_clock_step_or_another_server_is_no_restart() {
        let (mut lifecycle, start) = (Lifecycle::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let started = |second: i64| {
            let process = ProcessFacts { started_at_us: Some(second * 1_000_000), ..ProcessFacts::default() };
            Reading { process, ..Reading::default() }
        };
        assert_eq!(lifecycle.failed("wrong password", at(0)), None);
        for (started_s, second) in [(0, 1), (1, 100), (30, 105)] {
            assert_eq!(lifecycle.succeeded(&started(started_s), at(second)), []);
        }
        assert_eq!(lifecycle.failed("reset", at(110)), lifecycle.failed("refused", at(115)));
        let events = lifecycle.succeeded(&started(148), at(120));
        let events: Vec<_> = events.iter().map(|event| (event.kind, event.duration_s)).collect();
        assert_eq!(events, [(EventKind::Outage, Some(10.0)), (EventKind::Restart, None)]);
        assert_eq!(lifecycle.replaced(1).kind, EventKind::ServerChange);
        assert_eq!(lifecycle.succeeded(&started(160), at(125)), []);
    }
}
