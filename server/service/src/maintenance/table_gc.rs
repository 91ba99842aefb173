//! Garbage collection of tables without rows and columns without values, after a retention period.
//!
//! The leader proposes candidates. When applying the command, the catalog checks whether they are still unused, and for
//! how long. Tables and columns that Unum's own publishers would recreate are kept.

use std::sync::Arc;
use std::time::Duration;

use unum_catalog::{Proposal, SchemaObject, State, Table};
use unum_common::disk::DiskSpace;
use unum_common::tunable::Tunable;
use unum_common::{clock, ticker};
use unum_proto::model::{ColumnName, TableName};
use unum_raft::Group;

use crate::builtin_tables;

/// Maximum tables and columns per sweep. The rest wait for the next one.
const OBJECTS_MAX: usize = 256;

/// How long one proposal may take.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// While this replica leads, drops tables and columns that have been unused for `kept`. Zero keeps them forever.
pub async fn run(group: Group, disk: DiskSpace, kept: Tunable<Duration>) {
    loop {
        let keep = ticker::next_for_kept(&kept).await;
        if !group.leads_with_majority() || disk.exhausted().is_some() {
            continue;
        }
        let now_us = clock::now_us();
        let before_us = now_us.saturating_sub(i64::try_from(keep.as_micros()).unwrap_or(i64::MAX));
        let state = group.state_reader().newest();
        // This scans every value of columns that may be empty.
        let looked = tokio::task::spawn_blocking(move || sweep_candidates(&state, before_us)).await;
        let places = match looked {
            Ok(places) if !places.is_empty() => places,
            _ => continue,
        };
        let proposal = Proposal::sweep(now_us, before_us, places);
        match tokio::time::timeout(PROPOSE_TIMEOUT, group.propose(&proposal)).await {
            Ok(Ok(0)) => {}
            Ok(Ok(gone)) => tracing::info!(gone, ?keep, "dropped unused tables and columns"),
            Ok(Err(error)) => tracing::debug!(%error, "cannot drop unused tables and columns"),
            Err(_) => tracing::debug!("timed out dropping unused tables and columns"),
        }
    }
}

/// Finds the tables and columns that a sweep would change: newly unused, expired, or back in use.
fn sweep_candidates(state: &State, before_us: i64) -> Vec<SchemaObject> {
    let mut places = Vec::new();
    for (name, table) in &state.tables {
        let columns = table.schema.columns.iter().map(|column| Some(&column.name));
        let of_table = std::iter::once(None).chain(columns);
        places.extend(
            of_table
                .filter(|column| !builtin_tables::is_permanent(name, *column))
                .filter(|column| needs_sweep(state, name, table, *column, before_us))
                .map(|column| SchemaObject { table: name.clone(), column: column.cloned() }),
        );
        if places.len() >= OBJECTS_MAX {
            break;
        }
    }
    places.truncate(OBJECTS_MAX);
    places
}

fn needs_sweep(
    state: &State,
    name: &TableName,
    table: &Arc<Table>,
    column: Option<&ColumnName>,
    before_us: i64,
) -> bool {
    match (state.unused_since_us(name, column), table.is_unused(column)) {
        (Some(since), true) => since <= before_us && (column.is_none() || table.schema.columns.len() > 1),
        (Some(_), false) | (None, true) => true,
        (None, false) => false,
    }
}
