//! The `information_schema.history_*` tables: samples, gaps, baselines, policy, retention, sampled tables and disk usage.

use std::collections::{BTreeMap, BTreeSet};

use unum_catalog::access::TableVisibility;
use unum_catalog::history::{Baseline, History, Policy, Sample, samples_of};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{Row, TableName};
use unum_proto::typed_rows;

use crate::history::HistoryTable;
use crate::history::samples::{Gap, before_delayed, gaps};
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const SAMPLE_COLUMNS;
    fn sample_row(sample: &Sample) {}
    "sample_id": UInt64, "Sample ID; consecutive, starting at 1" => sample.id;
    "sampled_at": Timestamp, "Time of the sample (leader clock)" => sample.at_us;
    "revision": UInt64, "Revision whose state the sample has" => sample.revision;
    "is_manual": Bool, "Whether CREATE SAMPLE took it" => sample.is_manual;
    "is_lost": Bool, "Whether no replica has its files, so that it cannot be read" => sample.is_lost;
}

pub(super) static SAMPLES: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_samples",
    comment: "Retained samples",
    columns: SAMPLE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| sample_rows(view).collect(),
};

/// Omits the samples that scans omit, so that a join or a subquery does not select a sample without rows.
pub(crate) fn sample_rows(view: &ReadContext) -> RowIter<'_> {
    let last = before_delayed(view).map_or(u64::MAX, |last| last.id);
    Box::new(view.state.history().samples_in(0..=last).map(sample_row))
}

typed_rows! {
    const GAP_COLUMNS;
    fn gap_row(gap: &Gap) {}
    "started_at": Timestamp, "Time of the previous sample, or else of the first lost one" => gap.start_us;
    "ended_at": Timestamp, "Time of the next sample, or else of the last lost one" => gap.end_us;
    "seconds": Float64, "Length of the gap in seconds" => gap.end_us.saturating_sub(gap.start_us) as f64 / 1e6;
    "previous_sample_id": UInt64, "Last readable sample before the gap" => gap.previous;
    "next_sample_id": UInt64, "First readable sample after the gap" => gap.next;
    "reason": Text, "Reason: lost, expired (newer than a kept baseline) or not sampled (for over two intervals)" => gap.reason;
}

pub(super) static GAPS: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_gaps",
    comment: "Periods without readable samples",
    columns: GAP_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| gaps(view.state.history()).iter().map(gap_row).collect(),
};

typed_rows! {
    const BASELINE_COLUMNS;
    fn baseline_row(history: &History, name: &str, baseline: &Baseline) {
        let time = |id: u64| history.sample(id).map(|sample| sample.at_us);
    }
    "name": Text, "Baseline name" => name;
    "first_sample_id": UInt64, "First sample" => baseline.first_sample;
    "last_sample_id": UInt64, "Last sample" => baseline.last_sample;
    "started_at": Timestamp, "Time of the first sample" => time(baseline.first_sample);
    "ended_at": Timestamp, "Time of the last sample" => time(baseline.last_sample);
    "created_at": Timestamp, "Creation time (leader clock)" => baseline.created_at_us;
}

pub(super) static BASELINES: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_baselines",
    comment: "Named ranges of samples that do not expire",
    columns: BASELINE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| {
        let history = view.state.history();
        history.baselines().map(|(name, baseline)| baseline_row(history, name, baseline)).collect()
    },
};

typed_rows! {
    const POLICY_COLUMNS;
    fn policy_row(view: &ReadContext, policy: &Policy) {
        let excluded = policy.excluded_tables.iter().filter(|table| view.rights().seen(table) != TableVisibility::Nothing);
        let excluded = excluded.map(String::as_str).collect::<Vec<_>>().join(",");
    }
    "is_enabled": Bool, "Whether samples are taken automatically" => !policy.is_paused;
    "interval_s": UInt64, "Seconds between samples" => policy.interval_s;
    "retention_s": UInt64, "Age in seconds at which samples expire" => policy.retention_s;
    "bytes_max": UInt64, "Disk space per replica above which the oldest samples expire" => policy.bytes_max;
    "excluded_tables": Text, "Comma-separated tables that are not sampled" => excluded;
}

pub(super) static POLICY: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_policy",
    comment: "Sampling and retention settings; one row",
    columns: POLICY_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| vec![policy_row(view, &view.state.history().policy())],
};

typed_rows! {
    const RETENTION_COLUMNS;
    fn retention_row(content: &str, first: &Sample, latest: &Sample) {}
    "content": Text, "samples, or totals (of the built-in counters)" => content;
    "first_sample_id": UInt64, "Sample from which the content is kept without a break by expiry" => first.id;
    "started_at": Timestamp, "Time of that sample" => first.at_us;
    "seconds": Float64, "Time from that sample to the latest" => latest.at_us.saturating_sub(first.at_us) as f64 / 1e6;
}

pub(super) static RETENTION: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_retention",
    comment: "How far back samples and totals reach; one row for each",
    columns: RETENTION_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| {
        let row = |(content, history): (&str, &History)| {
            let blocks = history.blocks();
            let run = blocks.chunk_by(|a, b| a + 1 == *b).next_back()?;
            let first = history.sample(*samples_of(run[0]).start())?;
            // The totals of a block start at the last sample of the previous one.
            let is_partial = first.is_summarized && first.id > 1;
            let first = if is_partial { history.sample(*samples_of(run[0]).end())? } else { first };
            Some(retention_row(content, first, history.latest()?))
        };
        let history = view.state.history();
        [("samples", history), ("totals", &history.with_summarized())].into_iter().filter_map(row).collect()
    },
};

typed_rows! {
    const TABLE_COLUMNS;
    fn table_row(history: &History, name: &str) {
        // The `nodes` table has no schema versions and exists in every sample, so default to the full range.
        let versions = name.parse::<TableName>().map(|name| history.versions(&name)).unwrap_or_default();
        let first = versions.first().map_or(0, |version| version.first_sample);
        let last = versions.last().map_or(u64::MAX, |version| version.last_sample);
        let ids = || history.samples_in(first..=last).map(|sample| sample.id);
    }
    "table_name": Text, "Table name in schema history" => name;
    "first_sample_id": UInt64, "First retained sample that has the table" => ids().next();
    "last_sample_id": UInt64, "Last sample that has the table" => ids().next_back();
}

pub(super) static TABLES: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_tables",
    comment: "Tables that retained samples have, including dropped ones",
    columns: TABLE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| HistoryTable::names(view).map(|name| table_row(view.state.history(), name)).collect(),
};

#[derive(Default)]
struct Usage {
    bytes: u64,
    rows: u64,
    blocks: BTreeSet<u64>,
}

typed_rows! {
    const USAGE_COLUMNS;
    fn usage_row(name: &str, usage: &Usage) {}
    "table_name": Text, "Table name in schema history" => name;
    "bytes": UInt64, "Size of the table's files in bytes" => usage.bytes;
    "stored_rows": UInt64, "Rows in these files; an unchanged row is stored about once per block" => usage.rows;
    "blocks": UInt64, "Blocks of 60 samples that have the table" => usage.blocks.len() as u64;
}

pub(super) static USAGE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "history_usage",
    comment: "Disk space that history uses on the serving replica, by table",
    columns: USAGE_COLUMNS,
    reads: Reads::Nothing,
    rows: usage_rows,
};

fn usage_rows(view: &ReadContext) -> Vec<Row> {
    let mut tables: BTreeMap<TableName, Usage> = BTreeMap::new();
    for part in view.live.history().iter().flat_map(unum_history::Store::usage) {
        // Report only fully visible tables, because sizes would leak information about hidden columns and nodes.
        if view.rights().seen(part.table.as_str()) == TableVisibility::All {
            let usage = tables.entry(part.table).or_default();
            usage.bytes += part.bytes;
            usage.rows += part.rows;
            usage.blocks.insert(part.block);
        }
    }
    tables.iter().map(|(name, usage)| usage_row(name.as_str(), usage)).collect()
}
