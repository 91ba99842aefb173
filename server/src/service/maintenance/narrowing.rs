//! Restores the type of columns that were widened to TEXT by rows that have since expired or been removed.
//!
//! The leader proposes candidates in a sweep, and the catalog checks them again when it applies the command. A push that
//! replaces the last string narrows the column by itself.

use std::time::Duration;

use unum_catalog::columnar::chunks;
use unum_catalog::{Proposal, SchemaObject, State};
use unum_common::disk::DiskSpace;
use unum_common::{clock, ticker};
use unum_raft::Group;

const INTERVAL: Duration = Duration::from_secs(1);

const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Columns per command. The rest waits for the next round.
const COLUMNS_PER_COMMAND_MAX: usize = 256;

/// Runs as long as the replica, and acts while it is the leader.
pub async fn run(group: Group, disk: DiskSpace) {
    loop {
        ticker::next(INTERVAL).await;
        if !group.leads_with_majority() || disk.exhausted().is_some() {
            continue;
        }
        let state = group.state_reader().newest();
        if state.tables.values().all(|table| table.schema.widened_to_text().next().is_none()) {
            continue;
        }
        let places = match tokio::task::spawn_blocking(move || candidates(&state)).await {
            Ok(places) if !places.is_empty() => places,
            _ => continue,
        };
        // With this cutoff, the sweep drops nothing as unused.
        let proposal = Proposal::sweep(clock::now_us(), 0, places);
        match tokio::time::timeout(PROPOSE_TIMEOUT, group.propose(&proposal)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::debug!(%error, "cannot narrow widened columns"),
            Err(_) => tracing::debug!("timed out narrowing widened columns"),
        }
    }
}

fn candidates(state: &State) -> Vec<SchemaObject> {
    let of_tables = state.tables.iter().flat_map(|(name, table)| {
        // The first check is cached, and spares a scan of the table for as long as it has strings.
        let is_restorable = move |(position, _): &(usize, _)| {
            chunks::nodes_with_strings(state, table, *position).next().is_none()
                && state.restorable_type(name, *position).is_some()
        };
        let place = |(position, _): (usize, _)| SchemaObject {
            table: name.clone(),
            column: Some(table.schema.columns[position].name.clone()),
        };
        table.schema.widened_to_text().filter(is_restorable).map(place)
    });
    of_tables.take(COLUMNS_PER_COMMAND_MAX).collect()
}
