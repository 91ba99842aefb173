//! The server's log, which is PostgreSQL's only record of errors, deadlocks and executed plans.
//!
//! `stderr`, `csv` and `json` parse the three file formats into an `Entry`, and `entry` interprets it.

mod csv;
mod entry;
mod example;
mod json;
mod location;
mod messages;
mod plan;
mod prefix;
mod standard_error;
mod stderr;
#[cfg(test)]
mod tests;

pub(super) use self::location::LogLocation;
use crate::readers::logs::LogFormat;

pub(in crate::engines) static STDERR: LogFormat = LogFormat {
    name: "PostgreSQL stderr",
    extension: ".log",
    parser: || Box::<stderr::Parser>::default(),
    counts_errors: true,
    templates: &[],
    example: example::stderr,
};

pub(in crate::engines) static CSV: LogFormat = LogFormat {
    name: "PostgreSQL csvlog",
    extension: ".csv",
    parser: || Box::<csv::Parser>::default(),
    counts_errors: true,
    templates: &[],
    example: example::csv,
};

pub(in crate::engines) static JSON: LogFormat = LogFormat {
    name: "PostgreSQL jsonlog",
    extension: ".json",
    parser: || Box::<json::Parser>::default(),
    counts_errors: true,
    templates: &[],
    example: example::json,
};
