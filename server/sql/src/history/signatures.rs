//! The names and arguments of the table functions.

use crate::Error;
use crate::statement::heads::Topic;

/// Each function's name, the argument counts that it accepts, its usage and its purpose.
#[rustfmt::skip]
pub(super) const SIGNATURES: [(&str, &[usize], &str, &str); 11] = [
    ("totals", &[3, 4, 6], "totals('table', from, to [, step [, 'key columns', 'counter columns']])", "sums the increases of counters"),
    ("rates", &[3, 4, 6], "rates('table', from, to [, step [, 'key columns', 'counter columns']])", "returns the increases of counters per second"),
    ("totals_by_version", &[3, 4], "totals_by_version('table', from, to [, step])", "sums the increases of a program's counters by its version and labels"),
    ("rates_by_version", &[3, 4], "rates_by_version('table', from, to [, step])", "returns the increases of a program's counters per second, by its version and labels"),
    ("node_totals", &[3, 4], "node_totals('table', from, to [, step])", "sums the increases of counters per node"),
    ("deltas", &[3, 5], "deltas('table', from, to [, 'key columns', 'counter columns'])", "returns the increases of counters between samples"),
    ("diff", &[3, 4], "diff('table', from, to [, 'key columns'])", "compares two times (to compare nodes, read config_drift, or join a cluster_ table with itself)"),
    ("changes", &[3], "changes('table', from, to)", "lists added and removed rows"),
    ("readings", &[3], "readings('table', from, to)", "shows when each node collected a table"),
    ("diagnose", &[1, 2, 3, 5], "diagnose(from, to [, 'nodes' [, reference_from, reference_to]]) or diagnose(finding_id)", "finds incidents and their causes"),
    ("current_incidents", &[0], "current_incidents()", "finds incidents in the latest samples"),
];

const RANGE: &str = "; from and to are quoted times ('2026-03-01 12:00'), expressions (NOW() - INTERVAL 1 HOUR) or \
                     sample IDs";
const FILTER: &str = "; choose nodes and rows with WHERE";
/// Whether a lowercase name is that of a history function.
pub(crate) fn exists(name: &str) -> bool {
    SIGNATURES.iter().any(|(known, ..)| *known == name)
}

/// The name and usage of each function.
pub(crate) fn usages() -> impl Iterator<Item = (&'static str, &'static str)> {
    SIGNATURES.into_iter().map(|(name, _, usage, _)| (name, usage))
}

/// The help for each function.
pub(crate) fn topics() -> impl Iterator<Item = Topic> {
    SIGNATURES.into_iter().map(|(name, _, usage, purpose)| {
        let range = if usage.contains("from, to") { RANGE } else { "" };
        let description = format!("A table function that {purpose}{range}.");
        Topic { name, spellings: vec![name], syntax: usage.to_owned(), description, example: None }
    })
}

/// A function's usage and purpose, and the meaning of its arguments.
fn help(function: &str) -> Option<String> {
    let (.., usage, purpose) = SIGNATURES.iter().find(|(known, ..)| *known == function)?;
    let range = if usage.contains("from, to") { RANGE } else { "" };
    let filter = if usage.contains("'nodes'") { "; nodes is one string, as in 'mysql/a,mysql/b'" } else { FILTER };
    Some(format!("{usage}, which {purpose}{range}{filter}"))
}

/// The error for a call with the wrong arguments.
pub(crate) fn usage(function: &str) -> Error {
    let help = help(function).unwrap_or_else(|| function.to_owned());
    Error::Invalid(format!("wrong arguments for {function}(); use {help}"))
}

/// Adds a function's help to an error in one of its arguments.
pub(crate) fn with_help(function: &str, error: Error) -> Error {
    let Some(help) = help(function).filter(|_| !error.is_unavailable() && error != usage(function)) else {
        return error;
    };
    let extend = |why: String| format!("{why} (usage: {help})");
    match error {
        Error::Invalid(why) => Error::Invalid(extend(why)),
        Error::Unknown(named, why) => Error::Unknown(named, extend(why)),
        other => other,
    }
}
