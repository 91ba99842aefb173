//! Chooses the samples to analyze and the reference to compare them with.
//!
//! The reference normally precedes the analyzed samples, so a lasting incident would become its own reference. For a
//! node with findings, it therefore stays where it was when they started. That position follows from the replicated
//! findings alone, so a new leader chooses the same one.

use unum_proto::stored::Finding;

use crate::{Nodes, Reference, Request, Timestamp};

/// The number of recent sampling intervals searched for new incidents. There are several, because evaluations can skip
/// samples.
const RECENT_INTERVALS: usize = 10;

/// The maximum number of intervals that are analyzed to follow an open finding.
const FOLLOWED_INTERVALS_MAX: usize = 60;

const REFERENCE_INTERVALS_MIN: usize = 4;
const REFERENCE_INTERVALS_MAX: usize = 30;

/// The minimum number of samples for an analysis: the shortest reference period plus one interval.
pub const SAMPLES_MIN: usize = REFERENCE_INTERVALS_MIN + 2;

/// An incident is over after this many intervals without its symptom.
const QUIET_INTERVALS: usize = 3;

/// After this time, an acknowledged or resolved finding no longer pins the reference period to before its start.
const PINNED_US_MAX: i64 = 24 * 3600 * 1_000_000;

/// The times of the readable samples.
#[derive(Debug)]
pub struct Timeline(Vec<i64>);

/// Positions in a [`Timeline`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period {
    reference_end: usize,
    start: usize,
    end: usize,
}

/// Where the analyzed intervals start if they end at `end`.
fn recent_start(end: usize) -> usize {
    end.saturating_sub(RECENT_INTERVALS).max(REFERENCE_INTERVALS_MIN)
}

impl Timeline {
    /// `times_us` are sorted oldest first.
    pub fn of(times_us: impl Iterator<Item = i64>) -> Self {
        Self(times_us.collect())
    }

    /// Omits the samples after a time.
    pub fn until(mut self, at_us: i64) -> Self {
        self.0.truncate(self.position(at_us) + 1);
        self
    }

    /// The period of nodes without findings, if there are enough samples.
    pub fn recent(&self) -> Option<Period> {
        let end = self.0.len().saturating_sub(1);
        (self.0.len() >= SAMPLES_MIN).then(|| Period {
            reference_end: recent_start(end),
            start: recent_start(end),
            end,
        })
    }

    /// The analysis period for a node with `findings`, which must be sorted oldest first.
    pub fn following(&self, recent: Period, findings: &[&Finding]) -> Period {
        let open = findings.iter().filter(|finding| finding.resolution == 0 && self.pins(finding, recent.end));
        let start = open.map(|finding| self.start_of(finding)).fold(recent.start, usize::min);
        Period {
            reference_end: self.reference_end(start, findings, recent.end),
            start: start.max(recent.end.saturating_sub(FOLLOWED_INTERVALS_MAX)),
            end: recent.end,
        }
    }

    /// Builds a request that covers a finding's whole duration, using the reference period against which the finding
    /// was detected.
    pub fn request_for_finding(&self, finding: &Finding, earlier: &[&Finding], nodes: Nodes) -> Option<Request> {
        let end = if finding.resolution > 0 { self.position(finding.last_seen_at_us) } else { self.recent()?.end };
        let start = self.start_of(finding);
        (start < end).then(|| {
            let reference_end = self.reference_end(start, earlier, self.position(finding.started_at_us));
            self.request(Period { reference_end, start, end }, nodes)
        })
    }

    pub fn request(&self, Period { reference_end, start, end }: Period, nodes: Nodes) -> Request {
        let at = |position: usize| Timestamp(self.0[position]);
        let reference = Reference::Range(at(reference_end.saturating_sub(REFERENCE_INTERVALS_MAX)), at(reference_end));
        Request { from: at(start), to: at(end), nodes, reference }
    }

    /// The time after which a symptom must have been seen for its incident to be current.
    pub fn current_after_us(&self, recent: Period) -> i64 {
        self.0[recent.end - QUIET_INTERVALS]
    }

    /// Whether `at_us` is earlier than the first analyzed sample of `period`.
    pub fn precedes(&self, period: Period, at_us: i64) -> bool {
        self.position(at_us) < period.start
    }

    /// Whether an open finding is so old that the analyzed period no longer includes its onset or the changes that
    /// preceded it.
    pub fn has_lost_onset(&self, recent: Period, finding: &Finding) -> bool {
        self.start_of(finding) + FOLLOWED_INTERVALS_MAX < recent.end
    }

    /// The last sample at or before a time, or else the oldest.
    fn position(&self, at_us: i64) -> usize {
        self.0.iter().rposition(|sample_us| *sample_us <= at_us).unwrap_or(0)
    }

    fn start_of(&self, finding: &Finding) -> usize {
        recent_start(self.position(finding.started_at_us))
    }

    fn pins(&self, finding: &Finding, now: usize) -> bool {
        let is_old = |at_us: i64| self.0[now].saturating_sub(at_us) > PINNED_US_MAX;
        match finding.acknowledged_at_us {
            Some(_) => !is_old(finding.started_at_us),
            None => finding.resolution == 0 || !is_old(finding.last_seen_at_us),
        }
    }

    /// Returns the end of the reference period, moved back until the period overlaps no finding. An earlier incident
    /// inside the reference period would hide a recurrence.
    fn reference_end(&self, start: usize, findings: &[&Finding], now: usize) -> usize {
        findings.iter().rev().filter(|finding| self.pins(finding, now)).fold(start, |end, finding| {
            let overlaps = finding.last_seen_at_us > self.0[end.saturating_sub(REFERENCE_INTERVALS_MAX)];
            if overlaps { end.min(self.start_of(finding)) } else { end }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_US: i64 = 60_000_000;

    fn minutes(through: i64) -> Timeline {
        Timeline((0..=through).map(|minute| minute * MINUTE_US).collect())
    }

    fn open(start: i64, last_seen: i64) -> Finding {
        Finding { started_at_us: start * MINUTE_US, last_seen_at_us: last_seen * MINUTE_US, ..Finding::default() }
    }

    fn resolved(start: i64, last_seen: i64) -> Finding {
        Finding { resolution: 1, ..open(start, last_seen) }
    }

    #[test]
    fn reference_period_ends_before_the_findings_of_the_node_begin() {
        let acknowledged = |last_seen| Finding { acknowledged_at_us: Some(0), ..open(100, last_seen) };
        for (case, now, findings, expected) in [
            ("healthy", 100, vec![], (90, 90)),
            ("new cluster", 5, vec![], (4, 4)),
            ("open", 130, vec![open(100, 129)], (90, 90)),
            ("open for days", 5000, vec![open(100, 4999)], (90, 4940)),
            ("unknown for days", 5000, vec![open(100, 101)], (90, 4940)),
            ("just resolved", 130, vec![resolved(100, 120)], (90, 120)),
            ("long resolved", 160, vec![resolved(100, 120)], (150, 150)),
            ("recurrence", 300, vec![resolved(100, 120), open(140, 299)], (90, 240)),
            ("acknowledged", 1540, vec![acknowledged(1539)], (90, 1480)),
            ("acknowledged and a day old", 1541, vec![acknowledged(1540)], (1531, 1531)),
            ("expired samples", 100, vec![open(-50, 99)], (4, 40)),
        ] {
            let timeline = minutes(now);
            let period = timeline.following(timeline.recent().unwrap(), &Vec::from_iter(&findings));
            assert_eq!((period.reference_end, period.start), expected, "{case}");
        }
    }

    #[test]
    fn too_short_or_expired_history_yields_no_analysis_period() {
        assert_eq!(minutes(4).recent(), None);
        for (through, finding) in [(-1, resolved(1, 2)), (4, open(1, 2)), (100, resolved(-20, -10))] {
            assert!(minutes(through).request_for_finding(&finding, &[], Nodes::default()).is_none());
        }
    }
}
