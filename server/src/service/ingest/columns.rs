//! The column types that a publisher may read without the `SELECT` privilege.

use std::collections::HashSet;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::pushed_rows;
use unum_proto::model::DataType;
use unum_raft::ProposeError;

use super::IngestService;

const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl IngestService {
    /// Returns those of the `names` that are TEXT columns of the table.
    pub(crate) async fn text_columns(&self, table: &str, mut names: Vec<String>) -> Result<Vec<String>, ProposeError> {
        let state = self.group.read_barrier(Instant::now() + READ_TIMEOUT).await;
        let state = state.map_err(|error| ProposeError::Unavailable(error.to_string()))?;
        let columns = pushed_rows::table(&state, table).into_iter().flat_map(|table| table.schema.columns_and_facts());
        let texts = columns.filter(|(column, facts)| facts.has_type && column.data_type == DataType::Text);
        let texts: HashSet<&str> = texts.map(|(column, _)| column.name.as_str()).collect();
        names.retain(|name| texts.contains(name.as_str()));
        Ok(names)
    }
}
