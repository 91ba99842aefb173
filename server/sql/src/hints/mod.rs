//! Remedies for failed statements, including Unum's equivalents of other databases' names and syntax.
//!
//! Hints never change an error's code. They do not quote string literals, which can be secrets.

mod equivalents;
pub(crate) mod names;
mod query;
pub(crate) mod statement;
mod words;

/// The remedy for a statement that Unum has too, but that may have been meant for another server.
pub(crate) const IF_FOR_DATABASE: &str =
    "if this is meant for a monitored database, run it in that database's own client: Unum does not forward statements";
