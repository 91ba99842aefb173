//! The query engine.

mod answers;
mod diagnostics;
mod exhaustion;
mod large_results;
mod large_tables;
mod mysql_answers;
mod operator_tables;
mod queries;
mod query_memory;
mod slt;
mod snapshot_transactions;
mod statements;
mod views;
