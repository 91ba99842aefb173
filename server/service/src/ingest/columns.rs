//! The facts about a table that a publisher may read without the `SELECT` privilege.

use std::collections::HashSet;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::NodeStatus;
use unum_catalog::tables::pushed_rows;
use unum_proto::model::{DataType, NodeKey, StoredColumn, StoredTable, TableName};
use unum_raft::ProposeError;

use super::IngestService;

const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// This many of a node's rows decide which columns it fills.
const SAMPLE_ROWS: usize = 1000;

impl IngestService {
    /// A node's description, and what it has stored of a table.
    pub async fn stored_table(&self, node: &NodeKey, name: &TableName) -> Result<StoredTable, ProposeError> {
        let state = self.group.read_barrier(Instant::now() + READ_TIMEOUT).await;
        let state = state.map_err(|error| ProposeError::Unavailable(error.to_string()))?;
        let known = state.nodes.get(node).filter(|known| known.status != NodeStatus::Removed);
        let mut stored = StoredTable { node: known.map(|known| known.description.clone()), ..StoredTable::default() };
        let Some(table) = state.tables.get(name) else { return Ok(stored) };

        let cells = table.node_rows(node).take(SAMPLE_ROWS).flat_map(|row| row.non_null());
        let own: HashSet<usize> = cells.map(|(position, _)| position).collect();
        for (position, (column, facts)) in table.schema.columns_and_facts().enumerate() {
            let (has_type, is_own) = (facts.has_type, own.contains(&position));
            stored.columns.push(StoredColumn { column: column.clone(), has_type, is_own });
        }
        stored.revision = table.snapshots.get(node).map_or(0, |snapshot| snapshot.revision);
        stored.appended_rows = state.appended_rows(node, name);
        Ok(stored)
    }

    /// Returns those of the `names` that are TEXT columns of the table.
    pub async fn text_columns(&self, table: &str, mut names: Vec<String>) -> Result<Vec<String>, ProposeError> {
        let state = self.group.read_barrier(Instant::now() + READ_TIMEOUT).await;
        let state = state.map_err(|error| ProposeError::Unavailable(error.to_string()))?;
        let columns = pushed_rows::table(&state, table).into_iter().flat_map(|table| table.schema.columns_and_facts());
        let texts = columns.filter(|(column, facts)| facts.has_type && column.data_type == DataType::Text);
        let texts: HashSet<&str> = texts.map(|(column, _)| column.name.as_str()).collect();
        names.retain(|name| texts.contains(name.as_str()));
        Ok(names)
    }
}
