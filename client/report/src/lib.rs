//! Unum's workload report.
