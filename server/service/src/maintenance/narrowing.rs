//! Restores the type of columns that were widened by rows that have since expired or been removed.
//!
//! The leader proposes candidates in a sweep, and the catalog checks them again when it applies the command. A push that
//! replaces the last such value narrows the column by itself.

use std::time::Duration;

use unum_catalog::tables::columnar::chunks;
use unum_catalog::{Proposal, SchemaObject, State};
use unum_common::disk::DiskSpace;
use unum_common::{clock, ticker};
use unum_proto::model::DataType;
use unum_raft::Group;

const INTERVAL: Duration = Duration::from_secs(1);

const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum columns to narrow per command. The remaining columns wait for the next iteration.
const COLUMNS_PER_COMMAND_MAX: usize = 256;

/// While this replica leads, restores the original types of widened columns. Runs until the replica stops.
pub async fn run(group: Group, disk: DiskSpace) {
    loop {
        ticker::next(INTERVAL).await;
        if !group.leads_with_majority() || disk.exhausted().is_some() {
            continue;
        }
        let state = group.state_reader().newest();
        if state.tables.values().all(|table| state.narrowable_columns(table).next().is_none()) {
            continue;
        }
        let places = match tokio::task::spawn_blocking(move || candidates(&state)).await {
            Ok(places) if !places.is_empty() => places,
            _ => continue,
        };
        // A cutoff of 0 keeps the sweep from dropping unused tables or columns.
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
        // Check `nodes_with_strings` first. Its result is cached, which avoids a table scan while the column still
        // holds strings.
        let is_restorable = move |(position, _): &(usize, _)| {
            let is_text = table.schema.columns[*position].data_type == DataType::Text;
            !(is_text && chunks::nodes_with_strings(state, table, *position).next().is_some())
                && state.restorable_type(name, *position).is_some()
        };
        let place = |(position, _): (usize, _)| SchemaObject {
            table: name.clone(),
            column: Some(table.schema.columns[position].name.clone()),
        };
        state.narrowable_columns(table).filter(is_restorable).map(place)
    });
    of_tables.take(COLUMNS_PER_COMMAND_MAX).collect()
}
