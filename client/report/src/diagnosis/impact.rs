//! Measures the harm of an incident, and derives its severity.

use super::case::{Case, Outcome};
use super::symptoms::{Class, Symptom};
use super::text::{is_write, shape};
use super::workload::{Statement, Workload};
use crate::model::Impact;
use crate::units::{number, percent, seconds};

/// A statement is established if the reference period has this many executions of it.
const EXECUTIONS_MIN: f64 = 3.0;

/// Below this many requests a second, a fall in throughput may be chance.
const RATE_MIN: f64 = 0.5;

/// Less sampled time than this may be chance.
const SAMPLED_MIN_S: f64 = 5.0;

/// A delay makes victims if established statements take twice as long, and keep this many more sessions busy.
const VICTIM_SESSIONS_MIN: f64 = 0.15;

/// An incident is critical if this percentage of the requests or writes fails or is held up.
const OUTAGE_PERCENT: f64 = 50.0;

/// It is also critical if this percentage fails, at a rate of at least one a second.
const FAILED_PERCENT: f64 = 10.0;

/// Or if the average request is delayed by this much.
const DELAY_MAX_S: f64 = 1.0;

/// Or if this many sessions pile up, and established statements take ten times as long.
const PILED_SESSIONS_MIN: f64 = 5.0;

/// Lost throughput is the database's doing if this many more sessions than usual were busy.
const STALLED_SESSIONS_MIN: f64 = 0.5;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Info,
    Warning,
    Critical,
}

impl Severity {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }

    /// The least severity of a symptom, whatever its measured impact.
    pub(super) fn of(class: Class) -> Self {
        match class {
            Class::Crash | Class::Down | Class::Stopped => Self::Critical,
            Class::Heavier | Class::Waits | Class::SlightlySlower | Class::Evictions | Class::Churn | Class::Surge => {
                Self::Info
            }
            _ => Self::Warning,
        }
    }
}

/// The impact of an incident on a node, and the severity that follows from it.
#[derive(Debug, Clone)]
pub(super) struct Harm {
    pub(super) impact: Impact,
    pub(super) severity: Severity,
}

/// The percentages of the statements that pass `test` that failed, and that were otherwise lost.
fn shortfall(workload: &Workload<'_>, failures: f64, test: fn(&str) -> bool) -> (f64, f64) {
    let own = || workload.statements.iter().filter(|one| test(one.text));
    let (usual, now): (f64, f64) =
        (own().map(|one| one.usual.successes()).sum(), own().map(|one| one.now.successes()).sum());
    let attempts = usual.max(now + failures).max(f64::MIN_POSITIVE);
    let lost = if usual >= RATE_MIN { attempts - now - failures } else { 0.0 };
    (100.0 * failures / attempts, 100.0 * lost / attempts)
}

/// Measures what `symptoms`, which are all on the case's node, did to its work.
pub(super) fn measure(case: Case<'_>, symptoms: &[&Symptom]) -> Outcome<Option<Harm>> {
    let case = core(case);
    let (workload, activity) = (case.workload()?, case.activity()?);
    let failing = || symptoms.iter().filter(|one| one.class.tier() == Class::Errors.tier());
    let failures = failing().map(|one| one.rate).fold(0.0, f64::max);
    if workload.statements.is_empty() && failures == 0.0 {
        return Ok(None);
    }
    let failed_writes = failing().filter(|one| is_write(one.statement())).map(|one| one.rate).fold(0.0, f64::max);
    let (all, writes) = (shortfall(&workload, failures, |_| true), shortfall(&workload, failed_writes, is_write));
    let (what, (failed_percent, lost_percent)) =
        if writes.0 + writes.1 > all.0 + all.1 { ("writes", writes) } else { ("requests", all) };

    let established: Vec<_> =
        workload.statements.iter().filter(|one| one.usual.sum("exec_count") >= EXECUTIONS_MIN).collect();
    let total = |value: fn(&Statement<'_>) -> f64| established.iter().map(|one| value(one)).sum::<f64>();
    let counted = total(|one| (one.now.latency_s() - one.usual.latency_s()).max(0.0) * one.now.rate());
    // Statistics include a statement only when it ends. Samples also see those that hang.
    let held_up: Vec<_> = established.iter().filter(|one| one.now.rate() < one.usual.rate()).collect();
    let sampled_s = activity.seconds(|row| {
        let own = shape(row.string("digest_text"));
        held_up.iter().any(|one| one.shape == own || row.text("digest") == Some(one.digest))
    });
    let sessions = counted.max(if sampled_s >= SAMPLED_MIN_S { sampled_s / case.range.seconds } else { 0.0 });
    let per = |usual: f64| if usual > 0.0 { sessions / usual } else { 0.0 };
    let (delay_percent, delay_s) = (100.0 * per(total(|one| one.usual.sessions())), per(total(|one| one.usual.rate())));

    let is_stalled = sessions >= STALLED_SESSIONS_MIN;
    let severity = if failed_percent + if is_stalled { lost_percent } else { 0.0 } >= OUTAGE_PERCENT
        || failed_percent >= FAILED_PERCENT && failures >= 1.0
        || delay_s >= DELAY_MAX_S
        || sessions >= PILED_SESSIONS_MIN && delay_percent >= 900.0
    {
        Severity::Critical
    } else if delay_percent >= 100.0 && sessions >= VICTIM_SESSIONS_MIN {
        Severity::Warning
    } else {
        Severity::Info
    };
    let parts = [
        (failed_percent > 0.0).then(|| format!("{} of the {what} failed.", percent(failed_percent))),
        (lost_percent >= 10.0).then(|| format!("{} of the usual {what} did not complete.", percent(lost_percent))),
        (delay_percent >= 10.0).then(|| {
            let growth = match delay_percent < 100.0 {
                true => format!("{} longer", percent(delay_percent)),
                false => format!("{} times as long", number(1.0 + delay_percent / 100.0)),
            };
            format!("The usual statements took {growth}, {} each on average.", seconds(delay_s))
        }),
    ];
    let summary = parts.into_iter().flatten().reduce(|a, b| format!("{a} {b}"));
    let summary = summary.unwrap_or_else(|| "No failures, delay or loss of throughput were measured.".into());
    Ok(Some(Harm { impact: Impact { failed_percent, lost_percent, delay_percent, delay_s, summary }, severity }))
}

/// The range without its first interval and, if the incident is over, its last. Both are partly healthy.
fn core(case: Case<'_>) -> Case<'_> {
    let first = case.range.first_sample + u64::from(case.range.intervals() > 1);
    let is_over = case.range.last_sample < case.history.range.last_sample;
    case.between(first, case.range.last_sample - u64::from(is_over && case.range.intervals() > 2))
}
