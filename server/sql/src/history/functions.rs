//! The table functions `deltas`, `diff`, `changes` and `readings`: their arguments and result columns.

use unum_catalog::history::{History, Sample};
use unum_catalog::rbac::Denied;
use unum_proto::model::TableName;

use super::counters::Counters;
use super::keys;
use super::samples::{self, Point};
use super::table::{self, Function, HistoryTable, Origin, Stored};
use crate::mysql::functions::zone::Zone;
use crate::mysql::value::Value;
use crate::mysql::warnings;
use crate::statement::history::timestamp;
use crate::syntax::names::cluster_table;
use crate::tables::view::View;
use crate::{Error, Named, suggest, variables};

/// Each function's name, the argument counts that it accepts, and its usage.
const SIGNATURES: [(&str, &[usize], &str); 4] = [
    ("deltas", &[3, 5], "deltas('table', from, to [, 'key columns', 'counter columns'])"),
    ("diff", &[3, 4], "diff('table', from, to [, 'key columns'])"),
    ("changes", &[3], "changes('table', from, to)"),
    ("readings", &[3], "readings('table', from, to)"),
];

/// Whether a lowercase name is that of a history function.
pub(crate) fn exists(name: &str) -> bool {
    SIGNATURES.iter().any(|(known, ..)| *known == name)
}

/// The error for a call with the wrong arguments.
pub(crate) fn usage(function: &str) -> Error {
    let usage = SIGNATURES.iter().find(|(known, ..)| *known == function).map_or(function, |(.., usage)| usage);
    Error::Invalid(format!("wrong arguments for {function}(); use {usage}"))
}

/// A value as a time. Without an offset, it is in the session's zone.
pub(crate) fn time(view: &View, value: &Value<'_>) -> Result<Point, Error> {
    let zone = variables::time_zone(&view.session);
    // MySQL's conversion ignores trailing text, such as an offset, and would select another sample.
    if let Some(text) = value.to_text().filter(|_| value.is_textual()) {
        return timestamp(&text, zone).map(Point::Time);
    }
    let zone = Zone::parse(zone);
    let utc = value.to_datetime().and_then(|(local, _)| zone?.utc(local));
    utc.map(|utc| Point::Time(utc.and_utc().timestamp_micros())).ok_or_else(|| {
        Error::Invalid(format!(
            "{} is not a valid time; use '2026-01-31 03:12:00' or an expression such as NOW() - INTERVAL 10 MINUTE",
            shown(value)
        ))
    })
}

/// A value as a sample ID or revision.
pub(crate) fn number(value: &Value<'_>, what: &str) -> Result<u64, Error> {
    let number = value.to_text().and_then(|text| text.parse().ok());
    number.ok_or_else(|| {
        Error::Invalid(format!("{} is not a valid {what}; see information_schema.history_samples", shown(value)))
    })
}

fn shown(value: &Value<'_>) -> String {
    const CHARS_MAX: usize = 64;
    value.to_text().map_or_else(|| "NULL".to_owned(), |text| format!("'{text:.CHARS_MAX$}'"))
}

/// A number is a sample ID, also if a driver binds it as a string. Anything else is a time.
fn point(view: &View, value: &Value<'_>) -> Result<Point, Error> {
    match value.to_text().is_some_and(|text| text.parse::<f64>().is_ok()) {
        true => number(value, "sample ID").map(Point::Sample),
        false => time(view, value),
    }
}

/// The columns of a sampled table, split by the reader's privileges.
pub(super) struct Columns {
    pub(super) table: TableName,
    pub(super) visible: Vec<Stored>,
    hidden: Vec<Stored>,
    denied: Denied,
}

impl Columns {
    fn of(view: &View, typed: &str) -> Result<Self, Error> {
        let granted_as = cluster_table(typed).unwrap_or(typed);
        let denied = view.rights().unseen(granted_as, typed);
        if !table::is_visible(view, granted_as) {
            return Err(denied.into());
        }
        let table = table::sampled_name(view, granted_as).ok_or_else(|| unknown_table(view, typed))?;
        let is_visible = |column: &Stored| view.rights().sees(table.as_str(), &column.name);
        let (visible, hidden) = table::stored_columns(view, &table).into_iter().partition(is_visible);
        Ok(Self { table, visible, hidden, denied })
    }

    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.visible.iter().position(|column| column.name == name)
    }

    /// A column that must exist. A hidden column is unknown, as in a SELECT.
    pub(super) fn named(&self, name: &str) -> Result<usize, Error> {
        let unknown = || format!("unknown column {name} in history.{0}; see DESCRIBE history.{0}", self.table);
        self.position(name).ok_or_else(|| Error::Unknown(Named::Column, unknown()))
    }

    /// The columns of a comma-separated list.
    pub(super) fn list(&self, names: &str) -> Result<Vec<usize>, Error> {
        let mut positions = Vec::new();
        for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let position = self.named(name)?;
            if !positions.contains(&position) {
                positions.push(position);
            }
        }
        Ok(positions)
    }

    /// Those of the built-in columns that the table has. The reader must be allowed to see them all.
    pub(super) fn existing(&self, names: &[&str]) -> Result<Vec<usize>, Error> {
        match self.hidden.iter().any(|column| names.contains(&column.name.as_str())) {
            true => Err(Denied(format!("{}, or on its columns {}", self.denied, names.join(", "))).into()),
            false => Ok(names.iter().filter_map(|name| self.position(name)).collect()),
        }
    }
}

/// The error for a table that no retained sample has.
pub(crate) fn unknown_table(view: &View, name: &str) -> Error {
    if view.state.history().latest().is_none() {
        let why = format!("unknown table history.{name}: the cluster has no samples; run CREATE SAMPLE");
        return Error::Unknown(Named::Table, why);
    }
    let near = suggest::nearest(name, HistoryTable::names(view));
    suggest::unknown(Named::Table, &format!("history.{name}"), near, "SHOW TABLES FROM history")
}

/// The result of a call with these argument values.
pub(crate) fn call(view: &View, function: &str, arguments: &[Value<'_>]) -> Result<HistoryTable, Error> {
    if !SIGNATURES.iter().any(|(name, counts, _)| *name == function && counts.contains(&arguments.len())) {
        return Err(usage(function));
    }
    let text = |position: usize| match &arguments[position] {
        Value::Text(text) => Ok(text.to_lowercase()),
        Value::Bytes(bytes) => Ok(String::from_utf8_lossy(bytes).to_lowercase()),
        _ => Err(usage(function)),
    };
    let columns = Columns::of(view, &text(0)?)?;
    let (from, to) = (point(view, &arguments[1])?, point(view, &arguments[2])?);
    let history = view.state.history();
    let samples = match function {
        "diff" => vec![samples::at(history, from)?, samples::at(history, to)?],
        _ => samples::between(history, from, to)?,
    };
    if samples.first().map(|first| first.id) > samples.last().map(|last| last.id) {
        return Err(samples::reversed());
    }
    let samples = comparable(history, &columns.table, samples, function != "readings")?;
    let (function, origins) = match function {
        "deltas" if arguments.len() == 3 => deltas(&columns, Counters::built_in(&columns)?),
        "deltas" => deltas(&columns, Counters::named(&columns, &text(3)?, &text(4)?)?),
        "diff" if arguments.len() == 4 => diff(&columns, Some(columns.list(&text(3)?)?)),
        // Without access to the whole key, rows can still be compared on the visible columns.
        "diff" => diff(&columns, keys::of(columns.table.as_str()).and_then(|key| columns.existing(key).ok())),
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
    Ok(HistoryTable { samples: Some(samples), ..HistoryTable::new(columns.table, columns.visible, function, origins) })
}

fn deltas(columns: &Columns, counters: Counters) -> (Function, Vec<Origin>) {
    let mut origins = table::with_provenance(&columns.visible, &Origin::PROVENANCE);
    for (counter, position) in counters.counters.iter().enumerate() {
        origins[*position] = Origin::Increase(counter);
    }
    origins.extend([Origin::SampleId, Origin::SampledAt, Origin::PreviousSampleId, Origin::Interval]);
    origins.extend([Origin::DeltaKind, Origin::IsLowerBound]);
    (Function::Deltas(Box::new(counters)), origins)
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
    table::is_nodes(table) || history.schema_at(table, sample.id).is_some()
}

/// Declares the samples that do not have the table.
pub(super) fn warn_of_absence(history: &History, table: &TableName, samples: &[Sample]) {
    let absent = samples.iter().filter(|sample| !is_stored(history, table, sample)).count();
    if absent > 0 {
        warnings::add(format!(
            "table {table} is missing from {absent} of {} samples: it did not exist, or was excluded or purged",
            samples.len()
        ));
    }
}

/// Drops the samples in which the table's contents are unknown. A table that did not exist counts as empty.
fn comparable(
    history: &History,
    table: &TableName,
    mut samples: Vec<Sample>,
    compares: bool,
) -> Result<Vec<Sample>, Error> {
    if !samples.iter().any(|sample| is_stored(history, table, sample)) {
        let why = format!("no sample in this range has table {table}; see information_schema.history_tables");
        return Err(Error::Unknown(Named::Table, why));
    }
    warn_of_absence(history, table, &samples);
    let is_excluded = history.policy().excluded_tables.iter().any(|excluded| excluded == table.as_str());
    let purged_through = history.purged_through(table).unwrap_or(0);
    samples.retain(|sample| is_stored(history, table, sample) || (!is_excluded && sample.id > purged_through));
    samples.dedup_by_key(|sample| sample.id);
    match samples.as_slice() {
        [only] if compares => Err(Error::Invalid(format!(
            "the range has table {table} only in {}, but a comparison needs two samples; widen the range or run \
             CREATE SAMPLE",
            samples::describe(only)
        ))),
        _ => Ok(samples),
    }
}
