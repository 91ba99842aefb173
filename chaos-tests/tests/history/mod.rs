//! Samples, totals and exports.

mod export;
mod history_retention;
mod history_totals;
mod quantiles;
mod samples;
