//! Active session sampling, which estimates where database time goes (as in Oracle's Active Session History).
//!
//! Each sample credits the time since the previous one to what every active session is doing. The table has
//! cumulative counts, so a reader that misses a push loses nothing.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::PublishedTable;
use unum_proto::schemas::evidence::SESSION_ACTIVITY;
use unum_proto::schemas::workload::SESSION_SAMPLES;

use super::budget::URGENT_SLOWDOWN_MAX;
use super::redact::{self, Dialect};
use super::rows::{Named, Rows, host_of, rounded, short_name, shortened, text, text_ref};
use crate::source::{TableSelection, now_us};

/// The time between two samples, unless a source sets a longer one.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of intervals credited to a late sample, which may also have been slowed by the cost budget.
/// Activity during a longer gap is unknown.
const GAP_INTERVALS_MAX: u32 = URGENT_SLOWDOWN_MAX + 2;

/// The maximum number of active sessions in one sample.
pub(crate) const SESSIONS_MAX: usize = 10_000;

/// The maximum number of characters of a statement that are read to identify it.
pub(crate) const STATEMENT_CHARS: usize = 2_048;

/// Size limit for a published statement.
const PUBLISHED_BYTES_MAX: usize = 1_024;

/// Rows that are not seen for this long are dropped.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(3600);

/// Rows that were seen this recently are not evicted, so that a reader sees their last counts.
pub(crate) const IDLE_MIN: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    schema: Option<String>,
    digest: Option<String>,
    wait_class: Option<String>,
    wait_event: Option<String>,
    user: Option<String>,
    application: Option<String>,
    client: Option<String>,
}

impl Key {
    fn without_client(self) -> Self {
        Self { client: None, ..self }
    }

    fn without_origin(self) -> Self {
        Self { user: None, application: None, client: None, ..self }
    }

    fn only_wait_class(self) -> Self {
        Self { wait_class: self.wait_class, ..Self::default() }
    }
}

#[derive(Debug, Clone)]
struct Counts {
    /// The statement text, without literals.
    statement: Option<String>,
    /// Whether the agent computed the digest, because the server reported none.
    has_own_digest: bool,
    samples: u64,
    time: Duration,
    /// The part of `time` that accrued since the table was last built.
    recent: Duration,
    per_second: Option<f64>,
    first_seen_us: i64,
    last_seen: Instant,
}

/// The rows of one table.
#[derive(Debug, Default)]
struct Tally(BTreeMap<Key, Counts>);

/// The samples of one server.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    /// The rows of `session_samples`.
    totals: Tally,
    /// The rows of `session_activity`.
    activity: Tally,
    is_running: bool,
    /// Overrides [`SAMPLE_INTERVAL`].
    interval: Option<Duration>,
    sampled_at: Option<Instant>,
    /// The total time covered by the samples since the table was last built.
    covered: Duration,
}

impl Samples {
    /// Whether the last sample succeeded. If not, only a poll tries again, because it can report the cause.
    pub(crate) fn is_running(&self) -> bool {
        self.is_running
    }

    /// Sets an interval that is a multiple of [`SAMPLE_INTERVAL`], or restores that default.
    pub(crate) fn set_interval(&mut self, interval: Option<Duration>) {
        self.interval = interval;
    }

    /// Whether to use this chance to sample. The runtime offers at most about one per [`SAMPLE_INTERVAL`].
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        !self.is_running
            || self
                .sampled_at
                .zip(self.interval)
                .is_none_or(|(at, interval)| now - at + SAMPLE_INTERVAL / 2 >= interval)
    }

    /// Marks sampling as failed until [`Self::add`] completes the sample.
    pub(crate) fn begin(&mut self) {
        self.is_running = false;
    }

    /// Adds one sample. Each row has `query` and the key columns of `session_activity`, as far as they are known.
    pub(crate) fn add(&mut self, sessions: &[Named], dialect: Dialect, rows_max: usize, now: Instant) {
        self.is_running = true;
        let gap = self.sampled_at.replace(now).map(|at| now - at);
        let interval = self.interval.unwrap_or(SAMPLE_INTERVAL);
        let weight = gap.filter(|gap| *gap <= interval * GAP_INTERVALS_MAX).unwrap_or(interval);
        self.covered += weight;
        self.totals.expire(rows_max, now);
        self.activity.expire(rows_max / 2, now);
        for session in sessions {
            let (digest, query) = (text(session, "digest"), text_ref(session, "query"));
            let has_own_digest = digest.is_none();
            let key = Key {
                schema: text(session, "schema_name"),
                digest: digest.or_else(|| query.map(|query| redact::digest(query, dialect))),
                wait_class: text(session, "wait_class"),
                wait_event: text(session, "wait_event").filter(|event| !event.is_empty()),
                user: short_name(text_ref(session, "user")),
                application: short_name(text_ref(session, "application")),
                client: short_name(text_ref(session, "client").map(host_of)),
            };
            let total = self.totals.fit(key.clone().without_origin(), rows_max, Key::only_wait_class);
            // Many clients or application names must not displace the statements.
            let key = self.activity.fit(key, rows_max / 2, Key::without_client);
            let key = self.activity.fit(key, rows_max - rows_max / 4, Key::without_origin);
            let key = self.activity.fit(key, rows_max, Key::only_wait_class);
            for (tally, key) in [(&mut self.totals, total), (&mut self.activity, key)] {
                let query = query.filter(|_| key.digest.is_some());
                let counts = tally.0.entry(key).or_insert_with(|| Counts {
                    statement: None,
                    has_own_digest,
                    samples: 0,
                    time: Duration::ZERO,
                    recent: Duration::ZERO,
                    per_second: None,
                    first_seen_us: now_us(),
                    last_seen: now,
                });
                if counts.statement.is_none() {
                    counts.statement = query.map(|query| redact::without_literals(query, dialect));
                }
                counts.samples += 1;
                counts.time += weight;
                counts.recent += weight;
                counts.last_seen = now;
            }
        }
    }

    /// The wanted tables, while sampling works. `digest_of` finds the server's digest for a schema and a statement.
    pub(crate) fn tables(
        &mut self,
        wanted: &TableSelection,
        mut digest_of: impl FnMut(&str, &str) -> Option<String>,
    ) -> Vec<TableSnapshot> {
        if !self.is_running {
            return Vec::new();
        }
        let covered = std::mem::take(&mut self.covered);
        let tables = [(&mut self.totals, &SESSION_SAMPLES), (&mut self.activity, &SESSION_ACTIVITY)];
        let tables = tables.into_iter().filter(|(_, schema)| wanted.has(schema.name));
        tables.map(|(tally, schema)| tally.table(schema, covered, &mut digest_of)).collect()
    }
}

impl Tally {
    fn expire(&mut self, rows_max: usize, now: Instant) {
        let idle_max = if self.0.len() >= rows_max { IDLE_MIN } else { IDLE_MAX };
        self.0.retain(|_, counts| now - counts.last_seen < idle_max);
    }

    /// Replaces `key` with the less specific `reduce(key)` if it would add a row beyond `rows_max`.
    fn fit(&self, key: Key, rows_max: usize, reduce: fn(Key) -> Key) -> Key {
        if self.0.len() < rows_max || self.0.contains_key(&key) { key } else { reduce(key) }
    }

    fn table(
        &mut self,
        schema: &'static PublishedTable,
        covered: Duration,
        mut digest_of: impl FnMut(&str, &str) -> Option<String>,
    ) -> TableSnapshot {
        let mut merged: BTreeMap<Key, Counts> = BTreeMap::new();
        for (key, counts) in &mut self.0 {
            if !covered.is_zero() {
                counts.per_second = Some(std::mem::take(&mut counts.recent).div_duration_f64(covered));
            }
            let (schema, statement) = (key.schema.as_deref().unwrap_or_default(), counts.statement.as_deref());
            let digest = statement.filter(|_| counts.has_own_digest).and_then(|statement| digest_of(schema, statement));
            let key = Key { digest: digest.or_else(|| key.digest.clone()), ..key.clone() };
            let add = |sum: &mut Counts| {
                sum.samples += counts.samples;
                sum.time += counts.time;
                sum.per_second = sum.per_second.zip(counts.per_second).map(|(a, b)| a + b);
                sum.first_seen_us = sum.first_seen_us.min(counts.first_seen_us);
            };
            let first = || Counts { statement: statement.map(|sql| shortened(sql, PUBLISHED_BYTES_MAX)), ..*counts };
            merged.entry(key).and_modify(add).or_insert_with(first);
        }
        let mut table = Rows::of(schema);
        for (key, counts) in merged {
            table.add([
                ("schema_name", key.schema.into()),
                ("digest", key.digest.into()),
                ("user", key.user.into()),
                ("application", key.application.into()),
                ("client", key.client.into()),
                ("wait_class", key.wait_class.into()),
                ("wait_event", key.wait_event.into()),
                ("digest_text", counts.statement.into()),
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

    fn tables(samples: &mut Samples) -> Vec<TableSnapshot> {
        let wanted = TableSelection::of(crate::source::Kind::Mysql, None).unwrap();
        samples.tables(&wanted, |_, statement| statement.contains(" IN ").then(|| "linked".to_owned()))
    }

    #[test]
    fn many_distinct_clients_do_not_evict_statements_or_users_from_session_samples() {
        let from = |client: &str, query: &str| {
            [session("query", query), session("client", client), session("user", "ann")].concat()
        };
        let mut sessions = vec![from("[::1]:50000", "DO 1"), from("::1", "DO 2")];
        sessions.extend((0..98).map(|host| from(&format!("10.0.0.{host}:50000"), "DO 3")));
        sessions.push(from("late", "SELECT 'secret'"));
        let mut samples = Samples::default();
        samples.add(&sessions, Dialect::MySql, 5, Instant::now());
        let tables = tables(&mut samples);
        let rows: Vec<_> = tables[1].rows.iter().map(|row| [2, 4, 7, 8].map(|at| row[at].clone())).collect();
        let expected =
            [(Some("::1"), "DO ?", 2u64), (Some("10.0.0.0"), "DO ?", 1), (None, "DO ?", 97), (None, "SELECT ?", 1)];
        for (client, statement, count) in expected {
            assert!(rows.contains(&["ann".into(), client.into(), statement.into(), count.into()]), "{rows:?}");
        }
        assert_eq!((tables[0].rows.len(), rows.len()), (2, 4));
    }

    /// Each row's digest, samples, time and rate.
    fn rows(samples: &mut Samples) -> Vec<[Value; 4]> {
        tables(samples)[0].rows.iter().map(|row| [1, 4, 5, 6].map(|at| row[at].clone())).collect()
    }

    #[test]
    fn database_time_includes_the_delay_of_a_late_sample_but_not_an_outage() {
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
    fn slowed_sampling_still_credits_the_elapsed_time() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        for second in [0, 3, 7, 10] {
            samples.add(&[session("digest", "a")], Dialect::MySql, 10, start + Duration::from_secs(second));
        }
        assert_eq!(rows(&mut samples), [["a".into(), 4u64.into(), 11.0.into(), 1.0.into()]]);
    }

    #[test]
    fn longer_interval_skips_samples_and_credits_each_with_more_time() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        samples.set_interval(Some(Duration::from_secs(2)));
        for (second, is_due) in [(0, true), (1, false), (2, true), (6, true), (100, true)] {
            let now = start + Duration::from_secs(second);
            assert_eq!(samples.is_due(now), is_due, "second {second}");
            if is_due {
                samples.add(&[session("digest", "a")], Dialect::MySql, 10, now);
            }
        }
        assert_eq!(rows(&mut samples), [["a".into(), 4u64.into(), 10.0.into(), 1.0.into()]]);
    }

    #[test]
    fn full_sample_table_counts_excess_time_in_an_overflow_row_and_later_evicts_idle_rows() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        samples.add(&["a", "b", "c"].map(|digest| session("digest", digest)), Dialect::MySql, 1, start);
        let one = |digest: &str| [digest.into(), 1u64.into(), 1.0.into(), 1.0.into()];
        assert_eq!(rows(&mut samples), [[Value::Null, 2u64.into(), 2.0.into(), 2.0.into()], one("a")]);
        samples.add(&[session("digest", "d")], Dialect::MySql, 1, start + IDLE_MIN);
        assert_eq!(rows(&mut samples), [one("d")]);
    }
}
