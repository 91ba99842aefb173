//! The fleet's queries. They have their own thread and connections, so their latency excludes the generator's backlog.

use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::Instant;
use unum_sdk::{Client, Error};

use super::postgres;
use crate::bench::clients::Clients;
use crate::bench::load::{Measured, Period, Recorder};
use crate::bench::nodes::Nodes;

pub(super) struct Query {
    pub(super) name: &'static str,
    pub(super) table: &'static str,
    /// The query text. `{id}` is replaced with a different node ID on each run.
    sql: &'static str,
}

pub(super) const QUERIES: [Query; 3] = [
    Query {
        name: "fleet-top-statements",
        table: "statements_summary",
        sql: "SELECT digest, SUM(exec_count) AS executions, SUM(sum_latency) AS latency \
              FROM cluster_statements_summary GROUP BY digest ORDER BY latency DESC LIMIT 20",
    },
    Query {
        name: "fleet-sessions",
        table: "processlist",
        sql: "SELECT db, COUNT(*) FROM cluster_processlist GROUP BY db",
    },
    Query { name: "fleet-node", table: "node_info", sql: "SELECT * FROM cluster_node_info WHERE node_id = '{id}'" },
];

pub(super) struct Queries {
    pub(super) queries: Vec<Query>,
    /// Queries per second, summed over all kinds.
    pub(super) rate: f64,
    pub(super) nodes: u32,
    pub(super) clients: Clients,
    pub(super) postgres: Option<String>,
}

enum Reader {
    Unum(Client),
    Postgres(tokio_postgres::Client),
}

impl Queries {
    /// Returns the name and the measurements of each query.
    pub(super) async fn run(self, period: Period) -> Result<Vec<(&'static str, Measured)>, Error> {
        let failed = |why: &dyn std::fmt::Display| Error::Refused(format!("cannot run the query thread: {why}"));
        let thread = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let queries = self.queries.iter().zip(0..).map(|(query, number)| self.repeat(query, number, period));
            runtime.map_err(|why| failed(&why))?.block_on(try_join_all(queries))
        });
        thread.await.map_err(|why| failed(&why))?
    }

    async fn repeat(&self, query: &Query, number: u32, period: Period) -> Result<(&'static str, Measured), Error> {
        let reader = match &self.postgres {
            Some(url) => Reader::Postgres(postgres::connect(url).await?),
            None => Reader::Unum(self.clients.connect(0)?),
        };
        let sql = |turn: u32| query.sql.replace("{id}", &Nodes::id(turn.wrapping_mul(7) % self.nodes));
        let recorder = Recorder::new(period);
        if period.start < period.measured_from
            && let Err(error) = reader.select(&sql(0)).await
        {
            recorder.failed(error.to_string());
        }
        let (count, length) = (self.queries.len() as u32, period.end - period.measured_from);
        let pause = Duration::try_from_secs_f64(f64::from(count) / self.rate).unwrap_or(length).min(length);
        // Stagger the queries' start times, so that they do not wait for each other.
        let (mut due, mut turn) = (period.measured_from + pause * number / count, 0);
        while due < period.end {
            tokio::time::sleep_until(due).await;
            let started = Instant::now();
            recorder.add(started, reader.select(&sql(turn)).await);
            (due, turn) = ((due + pause).max(Instant::now()), turn.wrapping_add(1));
        }
        Ok((query.name, recorder.sum(Vec::new()).await))
    }
}

impl Reader {
    /// Fails if the result is empty or includes a stale node.
    async fn select(&self, sql: &str) -> Result<(), Error> {
        let rows = match self {
            Self::Postgres(client) => client.query(sql, &[]).await.map_err(postgres::failed)?.len(),
            Self::Unum(client) => {
                let result = client.query(sql).await?;
                if result.nodes_up < result.nodes_total {
                    let (up, total) = (result.nodes_up, result.nodes_total);
                    return Err(Error::Refused(format!("only {up} of {total} nodes are fresh")));
                }
                result.row_count()
            }
        };
        if rows == 0 { Err(Error::Protocol(format!("{sql} returned no rows"))) } else { Ok(()) }
    }
}
