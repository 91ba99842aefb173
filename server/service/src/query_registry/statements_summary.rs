//! The `statements_summary` table: query statistics by digest in 30-minute windows, with TiDB's columns.
//!
//! The current and previous windows are retained. A full window evicts the least recently run digest and counts the
//! eviction.

use std::collections::BTreeMap;
use std::sync::Arc;

use unum_proto::model::Row;
use unum_proto::typed_rows;
use unum_sql::Digest;

use super::end::End;
use super::handle::{Ended, QueryHandle};
use super::processlist::cut;

typed_rows! {
    /// The table has one row per window and digest.
    pub const COLUMNS;
    fn row(window: &Window, schema: &str, digest: &str, summary: &Summary, redact: bool) {
        let sample = if redact { &summary.digest_text } else { &summary.sample };
        let Summary { latency_ns, plan_ns, memory_bytes, rows, count, .. } = summary;
        let average = |spread: &Spread| spread.sum / count.max(&1);
        let int = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let statement_type = summary.digest_text.split(' ').next().unwrap_or_default();
    }
    "summary_begin_time": Timestamp, "Start of the window" => window.begin_us;
    "summary_end_time": Timestamp, "End of the window" => window.begin_us + WINDOW_US;
    "stmt_type": Text, "First keyword of the statement" => statement_type.to_uppercase();
    "schema_name": Text, "Default schema" => schema;
    "digest": Text, "Statement digest" => digest;
    "digest_text": Text, "Normalized statement text" => summary.digest_text.as_str();
    "sample_user": Text, "User who ran the sample statement" => summary.user.as_str();
    "exec_count": UInt64, "Number of executions" => *count;
    "sum_errors": UInt64, "Number of failed executions" => summary.errors;
    "sum_latency": UInt64, "Total latency in nanoseconds" => latency_ns.sum;
    "max_latency": UInt64, "Maximum latency in nanoseconds" => latency_ns.max;
    "min_latency": UInt64, "Minimum latency in nanoseconds" => latency_ns.min;
    "avg_latency": UInt64, "Average latency in nanoseconds" => average(latency_ns);
    "avg_compile_latency": UInt64, "Average planning time in nanoseconds" => average(plan_ns);
    "max_compile_latency": UInt64, "Maximum planning time in nanoseconds" => plan_ns.max;
    "avg_mem": UInt64, "Average memory usage in bytes" => average(memory_bytes);
    "max_mem": UInt64, "Maximum memory usage in bytes" => memory_bytes.max;
    "avg_result_rows": Int64, "Average number of rows returned" => int(average(rows));
    "max_result_rows": Int64, "Maximum number of rows returned" => int(rows.max);
    "min_result_rows": Int64, "Minimum number of rows returned" => rows.min.map(int);
    "first_seen": Timestamp, "End time of the first execution in the window" => summary.first_us;
    "last_seen": Timestamp, "End time of the last execution in the window" => summary.last_us;
    "query_sample_text": Text, "Text of the slowest execution, truncated to 512 bytes" => sample.as_str();
    "evicted": UInt64, "Number of digests evicted from the window" => window.evicted;
}

const WINDOW_US: i64 = 30 * 60 * 1_000_000;

/// Maximum digests per window.
const DIGESTS_MAX: usize = 100;

/// Maximum size of a sample statement or normalized text.
const TEXT_BYTES_MAX: usize = 512;

#[derive(Debug, Default)]
struct Window {
    begin_us: i64,
    /// The summaries, keyed by schema and digest.
    summaries: BTreeMap<(String, String), Summary>,
    evicted: u64,
}

#[derive(Debug, Default)]
struct Summary {
    digest_text: String,
    sample: String,
    user: String,
    count: u64,
    errors: u64,
    latency_ns: Spread,
    plan_ns: Spread,
    memory_bytes: Spread,
    rows: Spread,
    first_us: i64,
    last_us: i64,
}

/// Sum and extremes of a measure.
#[derive(Debug, Default, Clone, Copy)]
struct Spread {
    sum: u64,
    max: u64,
    min: Option<u64>,
}

impl Spread {
    /// Adds a value and returns whether it is a new maximum.
    fn add(&mut self, value: u64) -> bool {
        let is_most = self.min.is_none() || value > self.max;
        self.sum = self.sum.saturating_add(value);
        self.max = self.max.max(value);
        self.min = Some(self.min.map_or(value, |min| min.min(value)));
        is_most
    }
}

/// Statement summaries for the current and previous windows.
#[derive(Debug, Default)]
pub(crate) struct Summaries {
    current: Window,
    before: Window,
    changes: u64,
}

impl Summaries {
    pub(super) fn add(&mut self, query: &QueryHandle, ended: &Ended<'_>) {
        let begin_us = ended.at_us - ended.at_us.rem_euclid(WINDOW_US);
        if begin_us != self.current.begin_us {
            let empty = Window { begin_us, ..Window::default() };
            self.before = std::mem::replace(&mut self.current, empty);
        }
        self.changes += 1;
        self.current.add(query, ended);
    }

    pub(super) fn rows(&self, redact: bool) -> Vec<Row> {
        self.before.rows(redact).chain(self.current.rows(redact)).collect()
    }

    /// Incremented on every change.
    pub(super) fn changes(&self) -> u64 {
        self.changes
    }
}

impl Window {
    fn add(&mut self, query: &QueryHandle, ended: &Ended<'_>) {
        let digest = query.digest().cloned().unwrap_or_else(|| Arc::new(Digest::not_understood()));
        let key = (query.request.schema.clone(), digest.id.clone());
        if self.summaries.len() >= DIGESTS_MAX && !self.summaries.contains_key(&key) {
            let oldest = self.summaries.iter().min_by_key(|(_, summary)| summary.last_us).map(|(key, _)| key.clone());
            oldest.iter().for_each(|oldest| drop(self.summaries.remove(oldest)));
            self.evicted += 1;
        }
        let ns = |time: std::time::Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let summary = self.summaries.entry(key).or_insert_with(|| Summary {
            digest_text: cut(&digest.text, TEXT_BYTES_MAX).to_owned(),
            first_us: ended.at_us,
            ..Summary::default()
        });
        summary.count += 1;
        summary.errors += u64::from(*ended.end != End::Finished);
        // Sample only on a new maximum: scanning for secrets takes longer than many statements do.
        if summary.latency_ns.add(ns(ended.took)) {
            cut(query.text(), TEXT_BYTES_MAX).clone_into(&mut summary.sample);
            query.request.user.clone_into(&mut summary.user);
        }
        summary.plan_ns.add(ns(ended.times.plan));
        summary.memory_bytes.add(ended.memory_bytes);
        summary.rows.add(ended.rows);
        summary.last_us = ended.at_us;
    }

    fn rows(&self, redact: bool) -> impl Iterator<Item = Row> + '_ {
        self.summaries.iter().map(move |((schema, digest), summary)| row(self, schema, digest, summary, redact))
    }
}
