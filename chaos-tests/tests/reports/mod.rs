//! Reports, diagnoses and dashboards.

pub(crate) mod analysis;
pub(crate) mod built_in_table;
mod events;
mod grafana;
mod report;
