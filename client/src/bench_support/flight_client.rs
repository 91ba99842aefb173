//! An Arrow Flight SQL client for `unum bench --protocol flight`.
//!
//! It uses one endpoint and never retries. Applications should use [`Client`](unum_sdk::Client).

use std::sync::Arc;

use arrow::array::{RecordBatch, StringArray};
use arrow_flight::FlightInfo;
use arrow_flight::sql::client::{FlightSqlServiceClient, PreparedStatement};
use futures::TryStreamExt;
use tonic::transport::{Channel, Endpoint};
use unum_proto::model::Consistency;
use unum_sdk::Error;

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Refused(error.to_string())
}

/// A Flight SQL client that runs one statement at a time. Clones share the connection.
#[derive(Debug, Clone)]
pub struct FlightClient {
    client: FlightSqlServiceClient<Channel>,
    prepared: Option<PreparedStatement<Channel>>,
}

impl FlightClient {
    /// Connects to a replica, with the given read consistency.
    ///
    /// # Errors
    /// Fails if the replica is unreachable.
    pub async fn connect(endpoint: &str, consistency: Consistency) -> Result<Self, Error> {
        let refused = |why: &dyn std::fmt::Display| {
            Error::Refused(format!("cannot connect to {endpoint} over Flight SQL: {why}"))
        };
        let address = Endpoint::from_shared(format!("http://{endpoint}")).map_err(|why| refused(&why))?;
        let channel = address.tcp_nodelay(true).connect().await.map_err(|why| refused(&why))?;
        let mut client = FlightSqlServiceClient::new(channel);
        client.set_header("unum-consistency", consistency.to_string());
        Ok(Self { client, prepared: None })
    }

    /// Runs `sql`, reads the whole result and returns the row count. If `value` is given, it is bound to the single
    /// `?`. That statement is prepared only once, so `sql` must not change between calls.
    ///
    /// # Errors
    /// Returns the replica's error.
    pub async fn ask(&mut self, sql: &str, value: Option<&str>) -> Result<usize, Error> {
        let info = match value {
            None => self.client.execute(sql.to_owned(), None).await.map_err(failed)?,
            Some(value) => self.execute(sql, value).await?,
        };
        let mut rows = 0;
        for ticket in info.endpoint.into_iter().filter_map(|endpoint| endpoint.ticket) {
            let batches = self.client.do_get(ticket).await.map_err(failed)?;
            let counted = batches.try_fold(0, async |rows, batch| Ok(rows + batch.num_rows()));
            rows += counted.await.map_err(failed)?;
        }
        Ok(rows)
    }

    async fn execute(&mut self, sql: &str, value: &str) -> Result<FlightInfo, Error> {
        let mut prepared = match self.prepared.take() {
            Some(prepared) => prepared,
            None => self.client.prepare(sql.to_owned(), None).await.map_err(failed)?,
        };
        let values = Arc::new(StringArray::from(vec![value]));
        prepared.set_parameters(RecordBatch::try_from_iter([("1", values as _)]).map_err(failed)?).map_err(failed)?;
        let info = prepared.execute().await.map_err(failed)?;
        self.prepared = Some(prepared);
        Ok(info)
    }
}
