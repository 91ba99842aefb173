//! Reads the increases of workload counters from the history, with the privileges of a rollout's author.

use std::collections::BTreeMap;
use std::ops::Range;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use arrow::error::ArrowError;
use async_trait::async_trait;
use tokio::sync::Semaphore;
use unum_catalog::State;
use unum_catalog::access::{Denied, Rights};
use unum_catalog::tables::pushed_rows;
use unum_proto::model::{NodeKey, Principal, Query, SqlSession, Who};
use unum_proto::schemas::measures::Measure;

use super::HOST;
use super::compare::{Load, Statement};
use super::stage::Stage;
use super::tables::{ERRORS, SESSIONS, STATEMENTS, STATUS, condition};
use crate::auth::principal::Requester;
use crate::query::{Error, Part, QueryService};

const QUERY_TIMEOUT_MS: u32 = 30_000;

/// Statements that health checks and other monitors send to an idle server. They count as the application's, but do not
/// test a setting.
const HEALTH_CHECKS: &str = "^(auth|client|config|hello|info|latency|ping|replconf|role|show|slowlog)([^a-z]|$)\
    |^set (local|transaction) |^select (@@|current_setting|[?]$|[$]1$)\
    |(from|join) pg_|pg_(catalog|stat_|is_in_recovery)|s[.]queryid";

/// Maps the ID of each sample with new data from a node to the number of seconds that this data covers.
pub(super) type Readings = BTreeMap<u64, f64>;

/// A result row: a node ID, a label and `N` numbers. NULL becomes an empty string or 0.
type Row<const N: usize> = (String, String, [f64; N]);

/// A source of counter increases. `nodes` have the same type.
#[async_trait]
pub(super) trait Counters: Sync {
    /// The readings of each node's request table, by node ID.
    async fn readings(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Readings>, Error>;

    /// The work between two samples, by node ID. Nodes without a reading in that period are left out.
    async fn loads(
        &self,
        nodes: &[&NodeKey],
        samples: &Range<u64>,
        readings: &BTreeMap<String, Readings>,
    ) -> Result<BTreeMap<String, Load>, Error>;
}

pub(super) struct Reader<'a> {
    queries: &'a QueryService,
    slots: &'a Semaphore,
    state: &'a State,
    pub(super) who: Principal,
    pub(super) session: SqlSession,
    pub(super) rights: Rights,
}

impl<'a> Reader<'a> {
    /// Fails if the author can no longer configure all nodes of the rollout.
    pub(super) fn of_author(
        queries: &'a QueryService,
        slots: &'a Semaphore,
        stage: &Stage<'a>,
    ) -> Result<Self, Denied> {
        let (state, author) = (stage.state, &stage.rollout.author);
        let who = match author.parse() {
            _ if author.is_empty() => Principal::Anybody,
            Ok(user) if !stage.rollout.is_author_dropped => Principal::Known(Who::User(user)),
            _ => return Err(Denied(format!("the author {author} was dropped"))),
        };
        let mut session = SqlSession::default();
        session.variables.extend(stage.rollout.roles.clone().map(|roles| (unum_sql::ACTIVE_ROLES.to_owned(), roles)));
        let rights = state.rights(&who, &unum_sql::active_roles(&session))?;
        if !stage.targets().all(|(setting, _)| rights.configures(&setting.node)) {
            return Err(Denied(format!("the author {author} may no longer configure these nodes")));
        }
        Ok(Self { queries, slots, state, who, session, rights })
    }

    fn has_rows(&self, node: &NodeKey, table: &str) -> bool {
        pushed_rows::rows(self.state, node, table, []).next().is_some()
    }

    /// The table that counts a node's requests.
    pub(super) fn request_table(&self, node: &NodeKey) -> Option<&'static str> {
        [STATEMENTS, STATUS].into_iter().find(|table| self.has_rows(node, table))
    }

    async fn select<const N: usize>(
        &self,
        (function, table): (&str, &str),
        nodes: &[&NodeKey],
        samples: &Range<u64>,
        (columns, filter): (&str, &str),
    ) -> Result<Vec<Row<N>>, Error> {
        let is_sampled = self.state.history().tables_at(samples.end).any(|(name, _)| name.as_str() == table);
        if samples.is_empty() || !is_sampled || !nodes.iter().any(|node| self.has_rows(node, table)) {
            return Ok(Vec::new());
        }
        let (Range { start, end }, nodes) = (samples, condition(nodes));
        let sql =
            format!("SELECT node_id, {columns} FROM {function}('{table}', {start}, {end}) WHERE {nodes} AND {filter}");
        let mut query = Query::new(sql, QUERY_TIMEOUT_MS).map_err(|error| Error::internal(error.to_string()))?;
        (query.user, query.session) =
            (self.who.user().map(ToString::to_string).unwrap_or_default(), self.session.clone());
        let requester =
            Requester { who: self.who.clone(), host: HOST.to_owned(), connection: None, keeps_session: false };
        let _slot = self.slots.acquire().await.map_err(|error| Error::internal(error.to_string()))?;
        let (_, mut parts) = self.queries.execute(query, requester).await?.head().await?;
        let mut rows = Vec::new();
        while let Part::Rows(batch) = parts.next().await? {
            rows.extend(rows_of(&batch).map_err(|error| Error::internal(error.to_string()))?);
        }
        Ok(rows)
    }
}

#[async_trait]
impl Counters for Reader<'_> {
    async fn readings(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Readings>, Error> {
        let mut all = BTreeMap::<String, Readings>::new();
        for table in [STATEMENTS, STATUS] {
            let own: Vec<_> = nodes.iter().copied().filter(|node| self.request_table(node) == Some(table)).collect();
            let select = ("status, sample_id, interval_s", "status = 'up' AND interval_s > 0");
            for (node, _, [sample, seconds]) in self.select(("readings", table), &own, samples, select).await? {
                if sample as u64 > samples.start {
                    all.entry(node).or_default().insert(sample as u64, seconds);
                }
            }
        }
        Ok(all)
    }

    async fn loads(
        &self,
        nodes: &[&NodeKey],
        samples: &Range<u64>,
        readings: &BTreeMap<String, Readings>,
    ) -> Result<BTreeMap<String, Load>, Error> {
        let mut loads = BTreeMap::<String, Load>::new();
        // Older agents and other publishers lack some columns.
        let column = |table: &str, name: &str, default: &str| match pushed_rows::table(self.state, table)
            .and_then(|table| table.schema.position(name))
        {
            Some(_) => format!("COALESCE({name}, {default})"),
            None => default.to_owned(),
        };
        let work = ["sum_rows_examined", "sum_blocks_hit", "sum_blocks_read"].map(|name| column(STATEMENTS, name, "0"));
        let columns = format!("digest, exec_count, sum_latency, sum_errors, {} AS work", work.join(" + "));
        let marks = ["is_top_level", "is_monitoring"].map(|name| column(STATEMENTS, name, "NULL")).join(", ");
        let filter = format!(
            "IS_APPLICATION({marks}, digest_text) AND NOT REGEXP_LIKE(LOWER(COALESCE(digest_text, '')), '{HEALTH_CHECKS}')"
        );
        let statements = self.select(("totals", STATEMENTS), nodes, samples, (&columns, &filter)).await?;
        for (node, digest, [executions, latency_ns, errors, work]) in statements {
            let load = loads.entry(node).or_default();
            let statement: &mut Statement = load.statements.entry(digest).or_default();
            statement.executions += executions;
            statement.time_s += latency_ns / 1e9;
            statement.work += work;
            *load.failures.entry((STATEMENTS, "sum_errors")).or_default() += errors;
        }
        let metric = column(STATUS, "metric", "SUBSTRING_INDEX(name, '.', -1)");
        let columns = format!("{metric} AS counter, number");
        let filter = format!("(IS_MEASURE({metric}, 'requests') OR IS_MEASURE({metric}, 'failures'))");
        for (node, name, [count]) in self.select(("totals", STATUS), nodes, samples, (&columns, &filter)).await? {
            let load = loads.entry(node).or_default();
            if Measure::Requests.variables().contains(&name.as_str()) {
                load.requests += count;
            }
            let failures = Measure::ALL.iter().filter(|measure| measure.is_failure());
            if let Some(name) = failures.flat_map(|measure| measure.variables()).copied().find(|known| *known == name) {
                *load.failures.entry((STATUS, name)).or_default() += count;
            }
        }
        let select = ("wait_class, db_time_s", "wait_class NOT IN ('client', 'sleep')");
        for (node, _, [time_s]) in self.select(("node_totals", SESSIONS), nodes, samples, select).await? {
            loads.entry(node).or_default().db_time_s += time_s;
        }
        for (node, _, [count]) in self.select(("totals", ERRORS), nodes, samples, ("code, error_count", "TRUE")).await?
        {
            *loads.entry(node).or_default().failures.entry((ERRORS, "error_count")).or_default() += count;
        }
        for node in nodes {
            let load = loads.entry(node.id.to_string()).or_default();
            let own = readings.get(node.id.as_str()).into_iter().flatten();
            load.seconds = own.filter(|(sample, _)| samples.contains(&(*sample - 1))).map(|(_, seconds)| seconds).sum();
            load.has_statements = self.request_table(node) == Some(STATEMENTS);
            if load.has_statements {
                load.requests = load.statements.values().map(|statement| statement.executions).sum();
            }
        }
        loads.retain(|_, load| load.seconds > 0.0);
        Ok(loads)
    }
}

fn rows_of<const N: usize>(batch: &RecordBatch) -> Result<Vec<Row<N>>, ArrowError> {
    let (nodes, labels) = (cast(batch.column(0), &DataType::Utf8)?, cast(batch.column(1), &DataType::Utf8)?);
    let texts = nodes.as_string::<i32>().iter().zip(labels.as_string::<i32>());
    let mut rows: Vec<Row<N>> = texts
        .map(|(node, label)| (node.unwrap_or_default().into(), label.unwrap_or_default().into(), [0.0; N]))
        .collect();
    for index in 0..N {
        let numbers = cast(batch.column(index + 2), &DataType::Float64)?;
        for (row, number) in rows.iter_mut().zip(numbers.as_primitive::<Float64Type>()) {
            row.2[index] = number.filter(|number| number.is_finite()).unwrap_or_default();
        }
    }
    Ok(rows)
}
