//! Active session sampling, which estimates where database time goes (as in Oracle's Active Session History).
//!
//! Each sample credits the time since the previous one to what every active session is doing. The table has
//! cumulative counts, so a reader that misses a push loses nothing.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::workload::SESSION_SAMPLES;

use super::redact::{self, Dialect};
use super::rows::{Named, Rows, now_us, rounded, text};

/// The time between two samples.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The most time that a late sample stands for. Nothing is known about the rest of a longer gap.
const GAP_MAX: Duration = Duration::from_secs(3);

/// The most active sessions in one sample.
pub(super) const SESSIONS_MAX: usize = 10_000;

/// Characters of a statement that are read to identify it.
pub(super) const STATEMENT_CHARS: usize = 2_048;

/// Rows that are not seen for this long are dropped.
const IDLE_MAX: Duration = Duration::from_secs(3600);

/// Rows that were seen this recently are not evicted, so that a reader sees their last counts.
const IDLE_MIN: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    schema: Option<String>,
    digest: Option<String>,
    wait_class: Option<String>,
    wait_event: Option<String>,
}

#[derive(Debug, Clone)]
struct Counts {
    /// The redacted statement, if the digest is the agent's own.
    statement: Option<String>,
    samples: u64,
    time: Duration,
    /// The part of `time` since the previous table.
    recent: Duration,
    per_second: Option<f64>,
    first_seen_us: i64,
    last_seen: Instant,
}

/// The samples of one server.
#[derive(Debug, Default)]
pub(super) struct Samples {
    counts: BTreeMap<Key, Counts>,
    is_running: bool,
    sampled_at: Option<Instant>,
    /// The time that the samples since the previous table stand for.
    covered: Duration,
}

impl Samples {
    /// Whether the last sample succeeded. If not, only a poll tries again, because it can report the cause.
    pub(super) fn is_running(&self) -> bool {
        self.is_running
    }

    /// Marks sampling as failed until [`Self::add`] completes the sample.
    pub(super) fn begin(&mut self) {
        self.is_running = false;
    }

    /// Adds one sample. Each row has `schema_name`, `wait_class`, `wait_event`, and `digest` or `query`.
    pub(super) fn add(&mut self, sessions: &[Named], dialect: Dialect, rows_max: usize, now: Instant) {
        self.is_running = true;
        let gap = self.sampled_at.replace(now).map(|at| now - at);
        let weight = gap.filter(|gap| *gap <= GAP_MAX).unwrap_or(SAMPLE_INTERVAL);
        self.covered += weight;
        let idle_max = if self.counts.len() >= rows_max { IDLE_MIN } else { IDLE_MAX };
        self.counts.retain(|_, counts| now - counts.last_seen < idle_max);
        for session in sessions {
            let digest = text(session, "digest");
            let mut query = text(session, "query").filter(|_| digest.is_none());
            let mut key = Key {
                schema: text(session, "schema_name"),
                digest: digest.or_else(|| query.as_deref().map(|query| redact::digest(query, dialect))),
                wait_class: text(session, "wait_class"),
                wait_event: text(session, "wait_event").filter(|event| !event.is_empty()),
            };
            if self.counts.len() >= rows_max && !self.counts.contains_key(&key) {
                (key, query) = (Key { wait_class: key.wait_class, ..Key::default() }, None);
            }
            let counts = self.counts.entry(key).or_insert_with(|| Counts {
                statement: query.map(|query| redact::without_literals(&query, dialect)),
                samples: 0,
                time: Duration::ZERO,
                recent: Duration::ZERO,
                per_second: None,
                first_seen_us: now_us(),
                last_seen: now,
            });
            counts.samples += 1;
            counts.time += weight;
            counts.recent += weight;
            counts.last_seen = now;
        }
    }

    /// The table. `digest_of` finds the server's digest for a schema and a statement.
    pub(super) fn table(&mut self, mut digest_of: impl FnMut(&str, &str) -> Option<String>) -> TableSnapshot {
        let covered = std::mem::take(&mut self.covered);
        let mut merged: BTreeMap<Key, Counts> = BTreeMap::new();
        for (key, counts) in &mut self.counts {
            if !covered.is_zero() {
                counts.per_second = Some(std::mem::take(&mut counts.recent).div_duration_f64(covered));
            }
            let schema = key.schema.as_deref().unwrap_or_default();
            let digest = counts.statement.as_deref().and_then(|statement| digest_of(schema, statement));
            let key = Key { digest: digest.or_else(|| key.digest.clone()), ..key.clone() };
            let add = |sum: &mut Counts| {
                sum.samples += counts.samples;
                sum.time += counts.time;
                sum.per_second = sum.per_second.zip(counts.per_second).map(|(a, b)| a + b);
                sum.first_seen_us = sum.first_seen_us.min(counts.first_seen_us);
            };
            merged.entry(key).and_modify(add).or_insert_with(|| Counts { statement: None, ..*counts });
        }
        let mut table = Rows::of(&SESSION_SAMPLES);
        for (key, counts) in merged {
            table.add([
                ("schema_name", key.schema.into()),
                ("digest", key.digest.into()),
                ("wait_class", key.wait_class.into()),
                ("wait_event", key.wait_event.into()),
                ("samples", counts.samples.into()),
                ("db_time_s", rounded(counts.time.as_secs_f64()).into()),
                ("db_time_per_second", counts.per_second.map(rounded).into()),
                ("first_seen", Value::Timestamp(counts.first_seen_us)),
            ]);
        }
        table.snapshot()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(column: &str, value: &str) -> Named {
        vec![(column.into(), value.into()), ("wait_class".into(), "cpu".into())]
    }

    /// Each row's digest, samples, time and rate.
    fn rows(samples: &mut Samples) -> Vec<[Value; 4]> {
        let table = samples.table(|_, statement| statement.contains(" IN ").then(|| "linked".to_owned()));
        table.rows.iter().map(|row| [1, 4, 5, 6].map(|at| row[at].clone())).collect()
    }

    #[test]
    fn a_late_sample_counts_its_gap_but_an_outage_counts_nothing() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        let two = [session("query", "SELECT a IN (1)"), session("query", "SELECT a IN (1, 2)")];
        for second in [0, 2, 100] {
            samples.add(&two, Dialect::MySql, 10, start + Duration::from_secs(second));
        }
        assert_eq!(rows(&mut samples), [["linked".into(), 6u64.into(), 8.0.into(), 2.0.into()]]);
        samples.add(&[], Dialect::MySql, 10, start + Duration::from_secs(101));
        assert_eq!(rows(&mut samples), [["linked".into(), 6u64.into(), 8.0.into(), 0.0.into()]]);
    }

    #[test]
    fn a_full_table_keeps_the_time_and_later_evicts_idle_rows() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        samples.add(&["a", "b", "c"].map(|digest| session("digest", digest)), Dialect::MySql, 1, start);
        let one = |digest: &str| [digest.into(), 1u64.into(), 1.0.into(), 1.0.into()];
        assert_eq!(rows(&mut samples), [[Value::Null, 2u64.into(), 2.0.into(), 2.0.into()], one("a")]);
        samples.add(&[session("digest", "d")], Dialect::MySql, 1, start + IDLE_MIN);
        assert_eq!(rows(&mut samples), [one("d")]);
    }
}
