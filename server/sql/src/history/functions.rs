//! The table functions over history: their arguments and result columns.

use std::sync::Arc;

use unum_catalog::access::Denied;
use unum_catalog::history::{History, Sample};
use unum_catalog::tables::table_options::{TableOptions, keys_of};
use unum_dialect::syntax::names::cluster_table;
use unum_dialect::value::Value;
use unum_dialect::{suggest, warnings};
use unum_history::key_of;
use unum_proto::model::{Diagnostic, DiagnosticCode, TableName};
use unum_proto::schemas::collectors::RUNS;
use unum_proto::schemas::current::{MEMORY_CONSUMERS, TABLE_DEFINITIONS};

use super::counters::{Counters, Grain, has_counters, is_counter};
use super::increases::buckets::{Buckets, Step};
use super::increases::summaries::whole_blocks;
use super::increases::totals::Summing;
use super::origin::Origin;
use super::samples::{Point, Selected};
use super::signatures::{SIGNATURES, usage};
use super::table::{self, Function, HistoryTable};
use super::types::{ALL_IDS, Ids, Stored};
use super::visible_columns::Columns;
use super::{lookup, present, processes, samples, time};
use crate::tables::read_context::ReadContext;
use crate::{Error, Named};

/// Resolves a table name typed by the user. Also returns the error to report for columns that the user may not read.
fn resolve(view: &ReadContext, typed: &str) -> Result<(TableName, Denied), Error> {
    let granted_as = cluster_table(typed).unwrap_or(typed);
    let denied = view.rights().unseen(granted_as, typed);
    if !lookup::is_visible(view, granted_as) {
        return Err(Error::denied(denied));
    }
    Ok((lookup::sampled_name(view, granted_as).ok_or_else(|| unknown_table(view, typed))?, denied))
}

impl Columns {
    fn of(view: &ReadContext, table: TableName, denied: Denied, ids: &Ids) -> Self {
        let is_visible = |column: &Stored| view.rights().sees(table.as_str(), &column.name);
        let (visible, hidden) = lookup::stored_columns(view, &table, ids).into_iter().partition(is_visible);
        Self { table, visible, hidden, denied }
    }

    /// Returns the counters given by `lists` of key and counter columns, or else the table's own. A column can be a
    /// counter even if it once held a non-numeric value.
    fn counters(&mut self, options: Option<&TableOptions>, lists: Option<(String, String)>) -> Result<Counters, Error> {
        let own = options.and_then(keys_of).filter(|keys| !keys.counters.is_empty());
        let (key, counters) = match (lists, own) {
            (Some((key, counters)), _) => (self.list(&key)?, self.list(&counters)?),
            (None, Some(own)) => {
                let key = self.existing(&Vec::from_iter(own.key.iter().map(String::as_str)))?;
                (key, own.counters.iter().filter_map(|name| self.position(name)).collect())
            }
            (None, None) => {
                let counters = self.visible.iter_mut().filter(|column| is_counter(self.table.as_str(), &column.name));
                counters.for_each(Stored::read_as_number);
                return Counters::built_in(self);
            }
        };
        counters.iter().for_each(|position| self.visible[*position].read_as_number());
        let mut counters = Counters::named(self, key, counters)?;
        if options.and_then(|options| options.declared.as_ref()).is_some_and(|keys| counters.are_among(keys, self)) {
            counters.marks = Some(self.visible.len());
        }
        Ok(counters)
    }
}

/// The error for a table that no retained sample has.
pub(crate) fn unknown_table(view: &ReadContext, name: &str) -> Error {
    if view.state.history().latest().is_none() {
        let why = format!("unknown table history.{name}: the cluster has no samples; run CREATE SAMPLE");
        return Error::Unknown(Named::Table, why);
    }
    let meant = crate::hints::names::built_in_table(view, name);
    let near = match meant.as_deref() {
        // Tables of other schemas have no history, so suggest the current table instead.
        Some(own) => HistoryTable::names(view)
            .find(|sampled| *sampled == unum_dialect::syntax::names::cluster_table(own).unwrap_or(own))
            .or(Some(own).filter(|own| own.contains('.'))),
        None => suggest::nearest(name, HistoryTable::names(view)),
    };
    let list = "SHOW TABLES FROM history (counters are rows of status, and a new table appears with the next sample)";
    suggest::unknown(Named::Table, &format!("history.{name}"), near, list)
}

/// The result of a call with these argument values, in a statement that started at `now_us`.
pub(crate) fn call(
    view: &ReadContext,
    name: &str,
    arguments: &[Value<'_>],
    now_us: i64,
) -> Result<HistoryTable, Error> {
    if !SIGNATURES.iter().any(|(known, counts, ..)| *known == name && counts.contains(&arguments.len())) {
        return Err(usage(name));
    }
    let (function, is_by_version) = name.strip_suffix("_by_version").map_or((name, false), |plain| (plain, true));
    let is_summed = matches!(function, "totals" | "rates" | "node_totals");
    let text = |position: usize| match &arguments[position] {
        Value::Text(text) => Ok(text.to_lowercase()),
        Value::Bytes(bytes) => Ok(String::from_utf8_lossy(bytes).to_lowercase()),
        _ => Err(usage(name)),
    };

    // Select the samples.
    let (typed, to) = (text(0)?, time::point(view, &arguments[2]));
    let present = match to {
        Ok(to) if is_summed || function == "deltas" => {
            present::view(view, cluster_table(&typed).unwrap_or(&typed), to, now_us)
        }
        _ => None,
    };
    let view = present.as_deref().unwrap_or(view);
    let (table, denied) = resolve(view, &typed)?;
    let (from, to) = (time::point(view, &arguments[1])?, to?);
    let to = match (from, view.state.history().latest()) {
        (Point::Time(from_us), _) if matches!(to, Point::Time(to_us) if from_us > to_us) => to,
        (_, Some(latest)) if present.is_some() => Point::Time(latest.at_us),
        _ => to,
    };
    let reads_summaries = is_summed && arguments.len() <= 4 && has_counters(table.as_str());
    let samples = select_samples(view, function, &table, (from, to), reads_summaries)?;
    let ids = samples.first().zip(samples.last()).map_or(ALL_IDS, |(first, last)| first.id..=last.id);

    // A built-in table keeps its own key.
    let options = view.state.table_options(&table).filter(|_| key_of(table.as_str()).is_none());
    let mut columns = Columns::of(view, table, denied, &ids);
    let lists = |first: usize| (arguments.len() > first).then(|| Ok::<_, Error>((text(first)?, text(first + 1)?)));
    let mut summing = None;
    let (function, origins) = match function {
        "deltas" => {
            let counters = columns.counters(options, lists(3).transpose()?)?;
            deltas(&columns, counters)
        }
        _ if is_summed && lookup::is_nodes(&columns.table) => {
            return Err(Error::Invalid(format!("{name}() reads only pushed tables; use deltas() for nodes")));
        }
        _ if is_summed => {
            let is_dense = function != "totals";
            let step =
                arguments.get(3).map_or(Ok(if is_dense { Step::Samples(1) } else { Step::Whole }), Step::parse)?;
            let grain = if function == "node_totals" { Grain::Node } else { Grain::Key };
            let buckets = Buckets::new(&samples, step, grain, is_dense)?;
            let spreads = function == "rates" && !has_counters(columns.table.as_str());
            summing = Some(Arc::new(Summing { grain, buckets, is_dense, spreads }));

            let mut counters = columns.counters(options, lists(4).transpose()?)?;
            if is_by_version {
                processes::label_with_descriptions(view, name, &mut counters)?;
            }
            totals(counters, grain, if function == "rates" { Origin::Rate } else { Origin::Increase })
        }
        "diff" if arguments.len() == 4 => diff(&columns, Some(columns.list(&text(3)?)?)),
        "diff" => diff(&columns, default_key(&columns, options)),
        "changes" => {
            let mut origins = table::with_provenance(&columns.visible, &[Origin::NodeType, Origin::NodeId]);
            origins.extend([Origin::SampleId, Origin::SampledAt, Origin::ChangeType]);
            (Function::Changes { key: None }, origins)
        }
        _ => {
            let more = [Origin::RowCount, Origin::SampleId, Origin::SampledAt, Origin::Interval];
            (Function::Readings, Origin::PROVENANCE.into_iter().chain(more).collect())
        }
    };
    if matches!(&function, Function::Deltas(counters) if counters.marks.is_some()) {
        columns.visible.extend(processes::added_columns());
    }
    let table = HistoryTable::new(columns.table, columns.visible, function, origins);
    Ok(HistoryTable { samples: Some(samples), summing, present, ..table })
}

/// The table's own key. Without access to the whole key, rows can still be compared on the visible columns.
fn default_key(columns: &Columns, options: Option<&TableOptions>) -> Option<Vec<usize>> {
    if let Some(keys) = options.and_then(keys_of) {
        return columns.existing(&Vec::from_iter(keys.key.iter().map(String::as_str))).ok();
    }
    let name = columns.table.as_str();
    let has_column = |wanted: &str| columns.visible.iter().chain(&columns.hidden).any(|column| column.name == wanted);
    // These names were free in 0.3.0, and a key would change the result's columns for a user's own table.
    let is_users_table = [RUNS, MEMORY_CONSUMERS, TABLE_DEFINITIONS]
        .iter()
        .any(|table| table.name == name && !table.columns.iter().all(|(column, ..)| has_column(column)));
    columns.existing(key_of(name).filter(|_| !is_users_table)?).ok()
}

fn select_samples(
    view: &ReadContext,
    function: &str,
    table: &TableName,
    (from, to): (Point, Point),
    reads_summaries: bool,
) -> Result<Vec<Sample>, Error> {
    let history = view.state.history();
    let mut samples = match function {
        "diff" => match (samples::at(history, from)?, samples::at(history, to)?) {
            (first, last) if first.id > last.id => return Err(samples::reversed()),
            (first, last) => Ok(vec![first, last]),
        },
        _ if reads_summaries => samples::between(&history.with_summarized(), from, to)?.and_then(whole_blocks),
        _ => samples::between(history, from, to)?,
    };
    if let (Ok(samples), Point::Time(_), false) = (&mut samples, to, function == "diff") {
        samples::omit_delayed(view, samples, 2);
    }
    let is_absent = samples.as_ref().is_ok_and(|all| !all.iter().any(|sample| is_stored(history, table, sample)));
    let samples = match is_absent {
        true => Err(format!("no sample in this range has table {table}; see information_schema.history_tables")),
        false => samples.and_then(|samples| comparable(history, table, samples, function != "readings")),
    };
    // Rules get an error instead of an empty result, which would mean that no problem exists.
    let is_rule = view.reader.is_rule();
    match samples {
        Ok(samples) => Ok(samples),
        Err(why) if is_absent && (is_rule || function == "diff") => Err(Error::Unknown(Named::Table, why)),
        Err(why) if is_rule => Err(Error::Invalid(why)),
        Err(why) => {
            let code = if is_absent { DiagnosticCode::TableNotSampled } else { DiagnosticCode::HistoryIncomplete };
            warnings::add(Diagnostic::new(code, why).with_table(table));
            Ok(Vec::new())
        }
    }
}

fn totals(counters: Counters, grain: Grain, counter: fn(usize) -> Origin) -> (Function, Vec<Origin>) {
    let mut origins = vec![Origin::Bucket, Origin::NodeType, Origin::NodeId];
    origins.extend(counters.labels_of(grain).iter().copied().map(Origin::Stored));
    origins.extend((0..counters.counters.len()).map(counter));
    origins.extend([Origin::PeakRate, Origin::PeakAverage, Origin::IsLowerBound, Origin::Covered]);
    origins.extend([Origin::PreviousSampleId, Origin::SampleId, Origin::SampledAt]);
    origins.extend([Origin::FirstSampleId, Origin::LastSampleId]);
    (Function::Deltas(Arc::new(counters)), origins)
}

fn deltas(columns: &Columns, counters: Counters) -> (Function, Vec<Origin>) {
    let mut origins = table::with_provenance(&columns.visible, &Origin::PROVENANCE);
    for (counter, position) in counters.counters.iter().enumerate() {
        origins[*position] = Origin::Increase(counter);
    }
    origins.extend([Origin::SampleId, Origin::SampledAt, Origin::PreviousSampleId, Origin::Interval]);
    origins.extend([Origin::DeltaKind, Origin::IsLowerBound]);
    (Function::Deltas(Arc::new(counters)), origins)
}

fn diff(columns: &Columns, key: Option<Vec<usize>>) -> (Function, Vec<Origin>) {
    let key_columns = key.as_deref().unwrap_or_default();
    let mut origins = vec![Origin::NodeType, Origin::NodeId, Origin::ChangeType];
    origins.extend(key_columns.iter().copied().map(Origin::Stored));
    let others = (0..columns.visible.len()).filter(|position| !key_columns.contains(position));
    origins.extend(others.flat_map(|position| [Origin::Old(position), Origin::New(position)]));
    (Function::Changes { key }, origins)
}

/// Whether a sample has the table.
pub(super) fn is_stored(history: &History, table: &TableName, sample: &Sample) -> bool {
    lookup::is_nodes(table) || history.schema_at(table, sample.id).is_some()
}

/// Adds a warning about the samples that lack the table.
pub(super) fn warn_of_absence(history: &History, table: &TableName, samples: &[Sample]) {
    let absent = samples.iter().filter(|sample| !is_stored(history, table, sample)).count();
    if absent > 0 {
        let message = format!(
            "table {table} is missing from {absent} of {} samples: it did not exist, or was excluded or purged",
            samples.len()
        );
        warnings::add(Diagnostic::new(DiagnosticCode::HistoryIncomplete, message).with_table(table));
    }
}

/// Drops the samples in which the table's contents are unknown. A table that did not exist counts as empty.
pub(super) fn retain_known(history: &History, table: &TableName, samples: &mut Vec<Sample>) {
    let is_excluded = history.policy().excluded_tables.iter().any(|excluded| excluded == table.as_str());
    let purged_through = history.purged_through(table).unwrap_or(0);
    samples.retain(|sample| is_stored(history, table, sample) || (!is_excluded && sample.id > purged_through));
}

fn comparable(history: &History, table: &TableName, mut samples: Vec<Sample>, compares: bool) -> Selected {
    warn_of_absence(history, table, &samples);
    retain_known(history, table, &mut samples);
    samples.dedup_by_key(|sample| sample.id);
    match samples.as_slice() {
        [only] if compares => Err(format!(
            "the range has table {table} only in {}, but a comparison needs two samples; widen the range or run \
             CREATE SAMPLE",
            samples::describe(only)
        )),
        _ => Ok(samples),
    }
}
