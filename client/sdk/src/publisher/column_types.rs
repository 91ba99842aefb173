//! The facts about a table that a publisher may read without the `SELECT` privilege.

use std::time::Duration;

use unum_proto::model::{NodeKey, StoredTable, TableName};
use unum_proto::wire;

use super::Publisher;
use crate::attempt::Time;
use crate::retry::Repeat;
use crate::transport::{self, Endpoint, Endpoints};
use crate::{Client, Error, retry};

/// Looks up column types on behalf of a node. See [`Publisher::column_types`].
#[derive(Debug, Clone)]
pub struct ColumnTypes {
    endpoints: Endpoints,
    node: NodeKey,
    timeout: Duration,
}

impl Publisher {
    /// Returns a handle for programs that parse text, and need a table's types to read it without loss.
    pub fn column_types(&self) -> ColumnTypes {
        ColumnTypes { endpoints: self.endpoints.clone(), node: self.node.key.clone(), timeout: self.timeout }
    }
}

impl Client {
    /// Returns a node's description, and what it has stored of a table.
    ///
    /// # Errors
    /// If no replica answers in time, or the caller may not act as the node.
    #[doc(hidden)]
    pub async fn stored_table(&self, node: &NodeKey, table: &TableName) -> Result<StoredTable, Error> {
        let request = &wire::DescribeRequest { node: Some(node.into()), table: table.to_string() };
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::describe(&endpoint, request.clone(), time.share).await
        };
        let reply = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Idempotent, attempt).await?;
        StoredTable::try_from(reply).map_err(|invalid| Error::Protocol(invalid.to_string()))
    }
}

impl ColumnTypes {
    /// Returns those of the `columns` that are TEXT in the cluster.
    ///
    /// # Errors
    /// If no replica answers in time, or the caller may not act as the node.
    pub async fn find_text(&self, table: &str, columns: Vec<String>) -> Result<Vec<String>, Error> {
        let request = &wire::TextColumnsRequest { node: Some((&self.node).into()), table: table.to_owned(), columns };
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::text_columns(&endpoint, request.clone(), time.share).await
        };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Idempotent, attempt).await
    }
}
