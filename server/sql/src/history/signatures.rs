//! The names and arguments of the table functions.

use crate::Error;

/// Each function's name, the argument counts that it accepts, and its usage.
pub(super) const SIGNATURES: [(&str, &[usize], &str); 9] = [
    ("totals", &[3, 4, 6], "totals('table', from, to [, step [, 'key columns', 'counter columns']])"),
    ("rates", &[3, 4, 6], "rates('table', from, to [, step [, 'key columns', 'counter columns']])"),
    ("node_totals", &[3, 4], "node_totals('table', from, to [, step])"),
    ("deltas", &[3, 5], "deltas('table', from, to [, 'key columns', 'counter columns'])"),
    ("diff", &[3, 4], "diff('table', from, to [, 'key columns'])"),
    ("changes", &[3], "changes('table', from, to)"),
    ("readings", &[3], "readings('table', from, to)"),
    (
        "diagnose",
        &[1, 2, 3, 5],
        "diagnose(from, to [, 'nodes' [, reference_from, reference_to]]) or diagnose(finding_id)",
    ),
    ("current_incidents", &[0], "current_incidents()"),
];

/// Whether a lowercase name is that of a history function.
pub(crate) fn exists(name: &str) -> bool {
    SIGNATURES.iter().any(|(known, ..)| *known == name)
}

/// The name and usage of each function.
pub(crate) fn usages() -> impl Iterator<Item = (&'static str, &'static str)> {
    SIGNATURES.into_iter().map(|(name, _, usage)| (name, usage))
}

/// The error for a call with the wrong arguments.
pub(crate) fn usage(function: &str) -> Error {
    let usage = SIGNATURES.iter().find(|(known, ..)| *known == function).map_or(function, |(.., usage)| usage);
    Error::Invalid(format!("wrong arguments for {function}(); use {usage}"))
}
