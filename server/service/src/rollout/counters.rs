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
use super::estimate::{Ratio, Slice};
use super::stage::Stage;
use super::tables::{CounterTable, ERRORS, RequestTable, SESSIONS, STATUS, TABLES, column_or, condition};
use crate::auth::principal::Requester;
use crate::query::{Error, Part, QueryService};

const QUERY_TIMEOUT_MS: u32 = 30_000;

/// A period of more samples is divided into about this many slices.
const SLICES_MAX: u64 = 20;

/// Maps the ID of each sample with new data from a node to the number of seconds that this data covers.
pub(super) type Readings = BTreeMap<u64, f64>;

/// A result row: a node ID, a label and `N` numbers. NULL becomes an empty string or 0.
type Row<const N: usize> = (String, String, [f64; N]);

/// A source of counter increases. `nodes` have the same type.
#[async_trait]
pub(super) trait Counters: Sync {
    /// The tables that count a node's requests by kind.
    fn request_tables(&self, node: &NodeKey) -> Vec<RequestTable>;

    /// The work in each part of a period, by node ID.
    async fn slices(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Vec<Slice>>, Error>;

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

    fn has_table(&self, node: &NodeKey, table: &str) -> bool {
        // A database's table is empty if its source does not collect it. A program's is empty while it is idle.
        match TABLES.contains(&table) {
            true => pushed_rows::rows(self.state, node, table, []).next().is_some(),
            false => pushed_rows::table(self.state, table).is_some_and(|own| own.snapshots.contains_key(node)),
        }
    }

    /// The table whose readings tell for how long a node's requests were counted.
    pub(super) fn main_table(&self, node: &NodeKey) -> Option<String> {
        let by_kind = self.request_tables(node).into_iter().next().map(|table| table.name);
        by_kind.or_else(|| self.has_table(node, STATUS).then(|| STATUS.to_owned()))
    }

    /// The nodes of each table that counts requests by kind.
    fn by_table<'n>(&self, nodes: &[&'n NodeKey]) -> BTreeMap<RequestTable, Vec<&'n NodeKey>> {
        let mut tables = BTreeMap::<RequestTable, Vec<&NodeKey>>::new();
        for node in nodes {
            self.request_tables(node).into_iter().for_each(|table| tables.entry(table).or_default().push(node));
        }
        tables
    }

    /// Whether a declared counter of one of these nodes has moved.
    pub(super) async fn has_traffic(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<bool, Error> {
        for table in CounterTable::of_traffic(self.state, nodes.iter().copied()) {
            if let Some(sql) = table.traffic_query(self.state, samples, &condition(nodes))
                && !self.query::<0>(sql).await?.is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The `FROM` and `WHERE` clauses for a history function, or `None` if it has no rows. `step` can be empty.
    fn source(
        &self,
        (function, table): (&str, &str),
        nodes: &[&NodeKey],
        samples: &Range<u64>,
        step: &str,
    ) -> Option<String> {
        let is_sampled = self.state.history().tables_at(samples.end).any(|(name, _)| name.as_str() == table);
        if samples.is_empty() || !is_sampled || !nodes.iter().any(|node| self.has_table(node, table)) {
            return None;
        }
        let (Range { start, end }, nodes) = (samples, condition(nodes));
        Some(format!("FROM {function}('{table}', {start}, {end}{step}) WHERE {nodes}"))
    }

    async fn select<const N: usize>(
        &self,
        call: (&str, &str),
        nodes: &[&NodeKey],
        samples: &Range<u64>,
        (columns, filter): (&str, &str),
    ) -> Result<Vec<Row<N>>, Error> {
        let Some(source) = self.source(call, nodes, samples, "") else { return Ok(Vec::new()) };
        self.query(format!("SELECT node_id, {columns} {source} AND {filter}")).await
    }

    async fn query<const N: usize>(&self, sql: String) -> Result<Vec<Row<N>>, Error> {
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
    fn request_tables(&self, node: &NodeKey) -> Vec<RequestTable> {
        RequestTable::of(self.state, node)
    }

    async fn readings(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Readings>, Error> {
        let mut by_table = BTreeMap::<String, Vec<&NodeKey>>::new();
        for (table, node) in nodes.iter().filter_map(|node| Some((self.main_table(node)?, *node))) {
            by_table.entry(table).or_default().push(node);
        }

        let mut all = BTreeMap::<String, Readings>::new();
        for (table, own) in &by_table {
            let select = ("status, sample_id, interval_s", "status = 'up' AND interval_s > 0");
            for (node, _, [sample, seconds]) in self.select(("readings", table), own, samples, select).await? {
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
        // Requests by kind, from databases and programs alike.
        let mut loads = BTreeMap::<String, Load>::new();
        for (table, own) in self.by_table(nodes) {
            let RequestTable { name, kind, requests, failures, seconds, work, filter, .. } = &table;
            let columns = format!("{kind} AS `#1`, {requests}, {seconds} AS `#2`, {failures} AS `#3`, {work} AS `#4`");
            let rows = self.select(("totals", name), &own, samples, (&columns, filter)).await?;
            for (node, kind, [executions, time_s, failed, work]) in rows {
                let load = loads.entry(node).or_default();
                let statement: &mut Statement = load.statements.entry(kind).or_default();
                statement.executions += executions;
                statement.time_s += time_s;
                statement.work += work;
                load.add_failures(name, "", failed);
            }
        }

        // The counters that only databases have.
        let metric = column_or(self.state, STATUS, "metric", "SUBSTRING_INDEX(name, '.', -1)");
        let columns = format!("{metric} AS counter, number");
        let filter = format!("(IS_MEASURE({metric}, 'requests') OR IS_MEASURE({metric}, 'failures'))");
        for (node, name, [count]) in self.select(("totals", STATUS), nodes, samples, (&columns, &filter)).await? {
            let load = loads.entry(node).or_default();
            if Measure::Requests.variables().contains(&name.as_str()) {
                load.requests += count;
            }
            let mut failures = Measure::ALL.iter().filter(|measure| measure.is_failure());
            if failures.any(|measure| measure.variables().contains(&name.as_str())) {
                load.add_failures(STATUS, &name, count);
            }
        }
        let select = ("wait_class, db_time_s", "wait_class NOT IN ('client', 'sleep')");
        for (node, _, [time_s]) in self.select(("node_totals", SESSIONS), nodes, samples, select).await? {
            loads.entry(node).or_default().db_time_s += time_s;
        }
        for (node, _, [count]) in self.select(("totals", ERRORS), nodes, samples, ("code, error_count", "TRUE")).await?
        {
            loads.entry(node).or_default().add_failures(ERRORS, "", count);
        }

        for node in nodes {
            let load = loads.entry(node.id.to_string()).or_default();
            let own = readings.get(node.id.as_str()).into_iter().flatten();
            load.seconds = own.filter(|(sample, _)| samples.contains(&(*sample - 1))).map(|(_, seconds)| seconds).sum();
            load.has_statements = !self.request_tables(node).is_empty();
            if load.has_statements {
                load.requests = load.statements.values().map(|statement| statement.executions).sum();
            }
        }
        loads.retain(|_, load| load.seconds > 0.0);
        Ok(loads)
    }

    async fn slices(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Vec<Slice>>, Error> {
        let step = format!(", {}", (samples.end.saturating_sub(samples.start) / SLICES_MAX).max(1));
        let mut slices = BTreeMap::<(String, String), Slice>::new();
        for (RequestTable { name, requests, failures, seconds, filter, .. }, own) in self.by_table(nodes) {
            let Some(source) = self.source(("totals", &name), &own, samples, &step) else { continue };
            let sums = |name: &str, counter: &str| {
                let counted = format!("IF({counter} IS NULL, 0, {requests})");
                format!("SUM(COALESCE({counter}, 0)) AS `#{name}`, SUM({counted}) AS `#requests with {name}`")
            };
            let sums = [sums("failures", &failures), sums("seconds", &seconds)].join(", ");
            let sql = format!("SELECT node_id, sample_id, {sums} {source} AND {filter} GROUP BY node_id, sample_id");
            for (node, sample, [failures, of_failures, seconds, of_seconds]) in self.query(sql).await? {
                let slice = slices.entry((node, sample)).or_default();
                slice.failures += Ratio { total: failures, requests: of_failures };
                slice.time += Ratio { total: seconds, requests: of_seconds };
            }
        }

        let mut all = BTreeMap::<String, Vec<Slice>>::new();
        slices.into_iter().for_each(|((node, _), slice)| all.entry(node).or_default().push(slice));
        Ok(all)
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
