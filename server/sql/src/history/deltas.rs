//! The increase of cumulative counters between two consecutive samples.
//!
//! An increase is either exact or marked as a lower bound. Where the rules cannot tell whether a value accrued in the
//! interval, they leave it out.
//!
//! Derived files store the results, so a change to these rules needs a new `increases::stored::VERSION`.

use std::cell::OnceCell;
use std::collections::HashSet;

use datafusion::common::HashMap;
use unum_proto::model::ValueRef;

use super::column::{from_integer, hash, integer};
use super::counters::Counters;
use super::output::{Event, Events};
use super::processes::{self, Processes};
use super::resets::{Cause, Reset};
use super::timeline::{RowId, Timeline};

/// MySQL counts picoseconds in 64 bits, so its sums wrap at this many nanoseconds.
const WRAP_NS: i128 = (u64::MAX / 1000) as i128;

/// Older agents, which report no `is_top_level`, may have silently truncated a statement list of this length.
const SILENT_LIMIT_ROWS: usize = 1000;

/// How far a database's clock may be behind its agent's.
const CLOCK_SKEW_US: i64 = 60_000_000;

/// The Prometheus metric with the start time of the process that is scraped.
const PROCESS_START: &str = "process_start_time_seconds";

/// How much that start time varies within one run, because exporters compute it from the host's boot time.
const PROCESS_START_JITTER_S: f64 = 2.0;

/// The rows that share a key in one sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Slot {
    #[default]
    Empty,
    One(RowId),
    /// The key is not unique. Holds one of the rows.
    Several(RowId),
}

/// Computes the increases within one timeline.
#[derive(Debug)]
pub(super) struct Deltas {
    /// For each row, the index of its key, or `None` if the row is not a counter.
    keys: Vec<Option<usize>>,
    key_count: usize,
    resets: Vec<Reset>,
}

/// The comparison of a node's rows at one sample with those at the previous sample.
struct Interval<'a> {
    timeline: &'a Timeline,
    rules: &'a Counters,
    step: usize,
    /// The rows of the previous step, and the names of their variables.
    before: &'a [RowId],
    names_before: OnceCell<HashSet<&'a str>>,
    /// Whether a row in `before` belongs to no process that has declared it.
    has_unmarked: OnceCell<bool>,
    /// The two readings may come from different servers.
    is_replaced: bool,
    /// All counters are known to have restarted.
    was_reset: bool,
    /// Some counters may have restarted.
    is_uncertain: bool,
    /// A row that was first seen after this time started in the interval.
    new_after_us: i64,
    /// The time at which the previous sample's rows were read, if that list of rows was complete.
    complete_at_us: Option<i64>,
}

fn timestamp(value: ValueRef<'_>) -> Option<i64> {
    if let ValueRef::Timestamp(at_us) = value { Some(at_us) } else { None }
}

fn text(timeline: &Timeline, column: Option<usize>, row: RowId) -> &str {
    if let Some(ValueRef::Text(text)) = column.map(|column| timeline.value(column, row)) { text } else { "" }
}

/// `new - old`; `None` if either is NULL or the counter decreased.
fn difference(old: ValueRef<'_>, new: ValueRef<'_>) -> Option<ValueRef<'static>> {
    match (old, new) {
        // An unchanged NaN or infinity is idle too.
        (ValueRef::Float64(old), ValueRef::Float64(new)) if old.to_bits() == new.to_bits() => {
            Some(ValueRef::Float64(0.0))
        }
        (ValueRef::Float64(old), ValueRef::Float64(new)) => (new >= old).then_some(ValueRef::Float64(new - old)),
        _ => Some(integer(new)? - integer(old)?).filter(|increase| *increase >= 0).map(from_integer),
    }
}

fn from_zero(value: ValueRef<'_>) -> ValueRef<'static> {
    match value {
        ValueRef::Float64(value) => ValueRef::Float64(value),
        _ => integer(value).map_or(ValueRef::Null, from_integer),
    }
}

pub(super) fn is_positive(value: &ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Float64(value) if *value > 0.0) || integer(*value).is_some_and(|value| value > 0)
}

impl Deltas {
    pub(super) fn new(timeline: &Timeline, rules: &Counters, resets: Vec<Reset>) -> Self {
        let mut numbers: HashMap<_, usize> = HashMap::default();
        let number = |row: RowId| {
            if let Some(columns) = &rules.variables
                && !columns.is_counter(text(timeline, columns.name, row), text(timeline, Some(columns.kind), row))
            {
                return None;
            }
            let process = processes::mark(timeline, rules, row).map_or(0, |mark| mark.since_revision);
            let key =
                rules.key.iter().fold(process, |seed, column| hash(key_value(timeline, rules, *column, row), seed));
            let next = numbers.len();
            Some(*numbers.entry(key).or_insert(next))
        };
        let keys = (0..timeline.rows() as RowId).map(number).collect();
        Self { keys, key_count: numbers.len(), resets }
    }

    pub(super) fn is_counter(&self, row: RowId) -> bool {
        self.keys[row as usize].is_some()
    }

    fn slots(&self, rows: &[RowId]) -> Vec<Slot> {
        let mut slots = vec![Slot::Empty; self.key_count];
        for &row in rows {
            if let Some(key) = self.keys[row as usize] {
                slots[key] = if slots[key] == Slot::Empty { Slot::One(row) } else { Slot::Several(row) };
            }
        }
        slots
    }

    /// Adds to `events` the counter increases between `before`, the rows at the previous timeline position, and
    /// `after`, the rows at `step`.
    pub(super) fn compare(
        &self,
        timeline: &Timeline,
        rules: &Counters,
        step: usize,
        (before, after): (&[RowId], &[RowId]),
        events: &mut Events,
    ) {
        let first_event = events.rows.len();
        let interval = Interval::new(timeline, rules, step, before, &self.resets);
        let slots: Vec<(Slot, Slot)> = self.slots(before).into_iter().zip(self.slots(after)).collect();
        let vanished = slots.iter().filter_map(|slots| match slots {
            (Slot::One(old) | Slot::Several(old), Slot::Empty) => Some(*old),
            _ => None,
        });
        let vanished: Vec<RowId> = vanished.collect();
        // A statement whose database or user was renamed reappears under another key, with its old totals.
        let vanished_digests: HashSet<&str> = vanished.iter().filter_map(|row| interval.digest(*row)).collect();
        let (mut unknown, mut remainder) = (Vec::new(), None);
        // If several rows lack a digest, choose the remainder row independently of their order in the file.
        let candidates = after.iter().copied().filter(|row| interval.is_remainder(*row));
        let chosen = candidates.min_by_key(|row| timeline.encode(rules.key.iter().copied(), *row));
        let is_replaced = interval.is_replaced || interval.is_other_process(after);
        for slots in slots {
            match slots {
                (Slot::Empty, Slot::Empty) => {}
                (Slot::One(old) | Slot::Several(old), Slot::Empty) => interval.vanished(old, events),
                (_, Slot::One(new)) if is_replaced => interval.without_values(None, Some(new), "unknown", events),
                (Slot::Empty, Slot::One(new)) if Some(new) == chosen => {
                    remainder = Some((None, new));
                }
                (Slot::One(old), Slot::One(new)) if Some(new) == chosen => {
                    remainder = Some((Some(old), new));
                }
                (Slot::One(old), Slot::One(new)) => interval.continued(old, new, events),
                (Slot::Empty, Slot::One(new)) => {
                    let was_renamed = interval.digest(new).is_some_and(|digest| vanished_digests.contains(digest));
                    if interval.started_from_zero(new, was_renamed) || interval.is_new_variable(new, &vanished) {
                        interval.whole(new, "new", false, events);
                    } else if !interval.moved(new, &vanished, events) {
                        unknown.push(new);
                        interval.without_values(None, Some(new), "unknown", events);
                    }
                }
                (_, Slot::One(new) | Slot::Several(new)) => interval.without_values(None, Some(new), "unknown", events),
            }
        }
        if let Some((old, new)) = remainder {
            interval.remainder(old, new, &unknown, &vanished, events);
        }
        if rules.marks.is_some() {
            Processes { timeline, rules, step }.combine(after, events, first_event);
        }
    }
}

/// A key column's value, normalized so that a statement keeps its key.
fn key_value<'a>(timeline: &'a Timeline, rules: &Counters, column: usize, row: RowId) -> ValueRef<'a> {
    let value = timeline.value(column, row);
    let Some(statements) = &rules.statements else { return value };
    let has_window = || statements.window_start.is_some_and(|start| timeline.value(start, row) != ValueRef::Null);
    match value {
        ValueRef::Null if statements.is_top_level == Some(column) => ValueRef::Bool(true),
        // PostgreSQL has separate counters per user. TiDB and Unum, which have summary windows, report only an example
        // user, so it is not part of their key.
        _ if statements.sample_user == Some(column) && has_window() => ValueRef::Null,
        _ => value,
    }
}

impl<'a> Interval<'a> {
    fn new(timeline: &'a Timeline, rules: &'a Counters, step: usize, before: &'a [RowId], resets: &[Reset]) -> Self {
        let previous = &timeline.steps[step - 1];
        let (start_us, end_us) = (previous.collected_at_us(), timeline.steps[step].collected_at_us());
        let happened = |cause: Cause| {
            let is_inside = |at_us: i64| match start_us.zip(end_us) {
                // Any reading before that of `status` may still be the old server's, whenever the next one was made.
                Some((start, end)) if cause == Cause::Replacement => start < at_us && start != end,
                Some((start, end)) => start < at_us && at_us <= end,
                None => false,
            };
            let is_known = |reset: &&Reset| reset.is_known_between(&previous.sample, &timeline.steps[step].sample);
            resets.iter().filter(is_known).any(|reset| reset.cause == cause && is_inside(reset.at_us))
        };
        let is_statements = rules.statements.is_some();
        let mut interval = Self {
            timeline,
            rules,
            step,
            before,
            names_before: OnceCell::new(),
            has_unmarked: OnceCell::new(),
            is_replaced: happened(Cause::Replacement),
            was_reset: happened(Cause::Restart) || (is_statements && happened(Cause::StatementsReset)),
            is_uncertain: !is_statements && happened(Cause::PartialReset),
            new_after_us: start_us.unwrap_or(previous.sample.at_us),
            complete_at_us: None,
        };
        if let Some(statements) = &rules.statements {
            // `last_seen` comes from the same clock as `first_seen`, which may be ahead of the agent's.
            let last_seen = before.iter().filter_map(|row| timestamp(interval.get(statements.last_seen, *row))).max();
            let is_unmarked = before.iter().all(|row| interval.get(statements.is_top_level, *row) == ValueRef::Null);
            let is_cut = before.is_empty() || (is_unmarked && before.len() >= SILENT_LIMIT_ROWS);
            let is_complete = !is_cut && !before.iter().any(|row| interval.is_remainder(*row));
            interval.new_after_us = interval.new_after_us.max(last_seen.unwrap_or(i64::MIN));
            interval.complete_at_us = start_us.filter(|_| is_complete);
        }
        interval
    }

    fn get(&self, column: Option<usize>, row: RowId) -> ValueRef<'a> {
        column.map_or(ValueRef::Null, |column| self.timeline.value(column, row))
    }

    fn first_seen(&self, row: RowId) -> Option<i64> {
        timestamp(self.get(self.rules.first_seen, row))
    }

    fn digest(&self, row: RowId) -> Option<&'a str> {
        match self.get(self.rules.statements.as_ref()?.digest, row) {
            ValueRef::Text(digest) => Some(digest),
            _ => None,
        }
    }

    /// Whether this is the row that sums up the statements that are not listed.
    fn is_remainder(&self, row: RowId) -> bool {
        self.rules.statements.is_some() && self.digest(row).is_none()
    }

    /// Whether the metrics in `after` come from another process that was already running at the previous reading.
    fn is_other_process(&self, after: &[RowId]) -> bool {
        let Some(columns) = self.rules.variables.as_ref().filter(|columns| columns.is_prometheus) else { return false };
        // An endpoint with several start times relays the metrics of other processes.
        let started_s = |rows: &[RowId]| {
            let mut found = rows.iter().filter(|row| text(self.timeline, columns.name, **row) == PROCESS_START);
            match (self.get(self.rules.main, *found.next()?), found.next()) {
                (ValueRef::Float64(seconds), None) => Some(seconds),
                _ => None,
            }
        };
        let read_at_s = self.new_after_us.saturating_sub(CLOCK_SKEW_US) as f64 / 1e6;
        let starts = started_s(self.before).zip(started_s(after));
        starts.is_some_and(|(old, new)| (new - old).abs() > PROCESS_START_JITTER_S && new < read_at_s)
    }

    /// Whether a row that was absent from the previous sample accumulated all of its counts in this interval.
    fn started_from_zero(&self, row: RowId, was_renamed: bool) -> bool {
        if let Some(mark) = processes::mark(self.timeline, self.rules, row) {
            let Self { timeline, rules, step, before, .. } = *self;
            let is_unmarked = |row: &RowId| processes::mark(timeline, rules, *row).is_none();
            let has_unmarked = || *self.has_unmarked.get_or_init(|| before.iter().any(is_unmarked));
            return Processes { timeline, rules, step }.started_from_zero(mark, has_unmarked);
        }
        match self.first_seen(row) {
            Some(first_seen) if first_seen > self.new_after_us => true,
            Some(first_seen) => self.complete_at_us.is_some_and(|at| first_seen >= at.saturating_sub(CLOCK_SKEW_US)),
            None => self.was_reset || (self.complete_at_us.is_some() && !was_renamed),
        }
    }

    /// Whether a newly listed variable was absent before because its value was zero. A variable can also appear with
    /// existing totals, either after a collector failure or by replacing a `vanished` row in a truncated list.
    fn is_new_variable(&self, row: RowId, vanished: &[RowId]) -> bool {
        let Some(columns) = &self.rules.variables else { return false };
        let name = |row: &RowId| text(self.timeline, columns.name, *row);
        if !columns.is_prometheus {
            return name(&row).starts_with("errorstat_") && !self.before.is_empty();
        }
        vanished.is_empty()
            && self.names_before.get_or_init(|| self.before.iter().map(name).collect()).contains(name(&row))
    }

    fn push(
        &self,
        old: Option<RowId>,
        new: Option<RowId>,
        kind: &'static str,
        is_lower_bound: bool,
        events: &mut Events,
    ) {
        events.rows.push(Event { step: self.step, old, new, kind, is_lower_bound });
    }

    fn without_values(&self, old: Option<RowId>, new: Option<RowId>, kind: &'static str, events: &mut Events) {
        events.increases.extend(self.rules.counters.iter().map(|_| ValueRef::Null));
        self.push(old, new, kind, true, events);
    }

    /// Reports the row's full counter values as its increase, as if they had started at zero.
    fn whole(&self, row: RowId, kind: &'static str, is_lower_bound: bool, events: &mut Events) {
        events.increases.extend(self.rules.counters.iter().map(|column| from_zero(self.timeline.value(*column, row))));
        self.push(None, Some(row), kind, is_lower_bound || self.was_reset, events);
    }

    fn vanished(&self, old: RowId, events: &mut Events) {
        if processes::mark(self.timeline, self.rules, old).is_some_and(|mark| mark.is_final || mark.has_ended) {
            return;
        }
        // A window that had ended by the previous reading was counted in full.
        let window_end =
            self.rules.statements.as_ref().and_then(|columns| timestamp(self.get(columns.window_end, old)));
        let read_at = self.timeline.steps[self.step - 1].collected_at_us();
        if window_end.zip(read_at).is_none_or(|(end, read_at)| end > read_at) {
            self.without_values(Some(old), None, "vanished", events);
        }
    }

    /// Computes the increase of a new key relative to the totals of the `vanished` rows whose counts may have moved to
    /// it. Returns false if there are no such rows.
    fn moved(&self, new: RowId, vanished: &[RowId], events: &mut Events) -> bool {
        let Some(movable) = self.rules.movable_key else { return false };
        let value = |column: usize, row: RowId| self.timeline.value(column, row);
        let is_source = |old: &RowId| {
            self.rules.key.iter().all(|&column| column == movable || value(column, *old) == value(column, new))
        };
        let sources: Vec<RowId> = vanished.iter().copied().filter(is_source).collect();
        if sources.is_empty() {
            return false;
        }
        for &column in &self.rules.counters {
            let total = from_zero(value(column, new));
            let increase = sources.iter().try_fold(total, |rest, old| difference(value(column, *old), rest));
            events.increases.push(increase.unwrap_or(ValueRef::Null));
        }
        self.push(None, Some(new), "growth", true, events);
        true
    }

    /// Computes the increase of a key that is present in both samples.
    fn continued(&self, old: RowId, new: RowId, events: &mut Events) {
        if old == new && !self.was_reset {
            return;
        }
        let first_seen = self.first_seen(old).zip(self.first_seen(new));
        if self.rules.movable_key.is_some()
            && first_seen.is_some_and(|(old, new)| old != new && new <= self.new_after_us)
        {
            // Counts from before the interval were added to or removed from the row, so its increase is unknown.
            return self.without_values(None, Some(new), "unknown", events);
        }
        if first_seen.map_or(self.was_reset, |(old, new)| new > old) {
            return self.whole(new, "reset", true, events);
        }
        let start = events.increases.len();
        let (mut kind, mut is_partial, mut is_reset) = ("growth", false, false);
        for (position, &column) in self.rules.counters.iter().enumerate() {
            let (before, after) = (self.timeline.value(column, old), self.timeline.value(column, new));
            let increase = match difference(before, after) {
                Some(increase) => increase,
                None if before == ValueRef::Null || after == ValueRef::Null => {
                    is_partial |= before != after;
                    ValueRef::Null
                }
                None => match self.wrapped(column, before, after).filter(|_| first_seen.is_some()) {
                    Some(increase) => {
                        kind = "wrap";
                        increase
                    }
                    None => {
                        // If `first_seen` is unchanged, only a decrease of the event counter proves a reset.
                        is_reset |= !self.rules.can_shrink && (first_seen.is_none() || position == 0);
                        is_partial = true;
                        ValueRef::Null
                    }
                },
            };
            events.increases.push(increase);
        }
        if is_reset {
            events.increases.truncate(start);
            self.whole(new, "reset", true, events);
        } else if is_partial || events.increases[start..].iter().any(is_positive) {
            self.push(Some(old), Some(new), kind, is_partial || self.is_uncertain, events);
        } else {
            events.increases.truncate(start);
        }
    }

    /// The increase of a sum that decreased because it overflowed.
    fn wrapped(&self, column: usize, before: ValueRef<'_>, after: ValueRef<'_>) -> Option<ValueRef<'static>> {
        let (before, after) = (integer(before)?, integer(after)?);
        let can_wrap = self.rules.statements.as_ref()?.wrapping.contains(&column);
        (can_wrap && before <= WRAP_NS && before - after > WRAP_NS / 2).then(|| from_integer(after + WRAP_NS - before))
    }

    /// Computes the increase of the remainder row, which sums all statements that are not listed individually.
    ///
    /// A statement's lifetime totals move with it between the list and the remainder, so the result is corrected by the
    /// totals of the `unknown` and `vanished` rows. It is a lower bound, because evictions within the remainder cannot
    /// be observed.
    fn remainder(&self, old: Option<RowId>, new: RowId, unknown: &[RowId], vanished: &[RowId], events: &mut Events) {
        if self.timeline.steps[self.step - 1].reading.is_none() || (old.is_none() && self.complete_at_us.is_none()) {
            return self.without_values(None, Some(new), "unknown", events);
        }
        if self.was_reset {
            return self.whole(new, "other", true, events);
        }
        let is_top_level = self.rules.statements.as_ref().and_then(|columns| columns.is_top_level);
        let total = |column: usize, rows: &[RowId]| -> i128 {
            let rows = rows.iter().filter(|row| self.get(is_top_level, **row) != ValueRef::Bool(false));
            rows.filter_map(|row| integer(self.timeline.value(column, *row))).sum()
        };
        let increase = |&column: &usize| {
            let after = integer(self.timeline.value(column, new))? + total(column, unknown);
            Some(after - total(column, old.as_slice()) - total(column, vanished))
        };
        let increases: Vec<Option<i128>> = self.rules.counters.iter().map(increase).collect();
        if increases.iter().flatten().any(|increase| *increase != 0) {
            let value = |increase: Option<i128>| increase.map_or(ValueRef::Null, |number| from_integer(number.max(0)));
            events.increases.extend(increases.into_iter().map(value));
            self.push(old, Some(new), "other", true, events);
        }
    }
}
