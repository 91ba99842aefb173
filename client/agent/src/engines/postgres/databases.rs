//! Tables with rows from every database. Each other database needs its own short-lived connection.
//!
//! A connection costs the server tens of milliseconds, so visits are rate-limited, and go to the databases that have
//! waited longest. The others keep their previous rows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use tokio_postgres::Error;

use super::gaps::Gap;
use super::quoting::identifier;
use super::session::{APPLICATION, OpenError, Server, Session};
use super::{Postgres, queries, workload};
use crate::readers::definitions::{self, Definitions};
use crate::readers::rows::{Named, number, text, text_ref};
use crate::source::Release;
use crate::source::{Missing, Reading};

/// Internal databases of managed services, which reject all customers.
const PROVIDER_DATABASES: [&str; 6] =
    ["rdsadmin", "cloudsqladmin", "alloydbadmin", "alloydbmetadata", "azure_maintenance", "azure_sys"];

/// The sustained rate of visits (short connections to read another database). A visit costs the server about 20 ms of
/// CPU time, so this is under 0.2% of a core.
const VISITS_PER_MINUTE: usize = 5;

/// The maximum number of databases visited in one pass. A server with few databases is fully read in the first pass.
const VISITS_BURST: usize = 12;

/// The maximum number of databases in which the agent has a server connection. A pooler keeps the connection open after
/// each visit, which could otherwise exhaust `max_connections`.
const POOLED_MAX: usize = 12;

/// A database is reported as overdue once it has not been read for this many times the expected interval.
const OVERDUE_CYCLES: usize = 3;

/// The delay before retrying a database that rejected the login. It is long, because the server logs each rejection.
const REFUSED_PAUSE: Duration = Duration::from_secs(3600);

/// The maximum number of database names listed in one message.
const NAMES_MAX: usize = 3;

/// Stands for the database of the agent's own connection.
const OWN: &str = "";

const DATABASES: &str = "SELECT oid, datname, datname = current_database() AS is_own, \
    has_database_privilege(oid, 'CONNECT') AS may_connect FROM pg_database WHERE datallowconn AND NOT datistemplate";

/// The tables that are read in each database. The others are server-wide.
pub(super) const TABLES: [&str; 5] =
    ["table_sizes", "table_activity", "index_usage", "sequence_usage", definitions::TABLE];

#[derive(Debug, Default)]
pub(super) struct Databases {
    others: BTreeMap<String, Database>,
    tables: BTreeMap<&'static str, Table>,
    /// The rows of `table_definitions`, which outlast a failed read. `tables` has only its problems.
    definitions: Definitions,
    /// The OIDs of the databases in which the agent has a server connection.
    connected: BTreeSet<String>,
    limit: VisitLimit,
}

/// A leaky bucket that limits connections to other databases. It is based on time instead of passes over the databases,
/// because every recovery from a failed poll starts a pass.
#[derive(Debug, Default)]
struct VisitLimit {
    empty_at: Option<Instant>,
}

impl VisitLimit {
    /// Whether the rate limit allows another connection to a database. If so, counts that connection.
    fn try_acquire(&mut self, now: Instant) -> bool {
        let spacing = Duration::from_secs(60) / VISITS_PER_MINUTE as u32;
        let empty_at = self.empty_at.map_or(now, |at| at.max(now)) + spacing;
        let is_allowed = empty_at <= now + spacing * VISITS_BURST as u32;
        if is_allowed {
            self.empty_at = Some(empty_at);
        }
        is_allowed
    }
}

#[derive(Debug, Default)]
struct Database {
    oid: String,
    may_connect: bool,
    visited_at: Option<Instant>,
    rounds_since_visit: usize,
    /// Why the last login was rejected.
    refusal: Option<String>,
    /// The tables that were wanted since the last visit.
    due: BTreeSet<&'static str>,
}

#[derive(Debug, Default)]
struct Table {
    /// The rank, database and row, the highest rank first.
    rows: Vec<(f64, String, Named)>,
    /// The reason why rows are missing, keyed by database.
    problems: BTreeMap<String, Missing>,
}

impl Databases {
    /// Forgets what was read from a server that another has replaced.
    pub(super) fn forget(&mut self) {
        self.others.clear();
        self.connected.clear();
        self.definitions = Definitions::default();
        self.tables.values_mut().for_each(|table| *table = Table::default());
    }

    /// Replaces one database's rows. Outside the agent's own database, their schema is `database.schema`.
    fn store(
        &mut self,
        name: &'static str,
        database: &str,
        result: Result<Vec<Named>, Missing>,
        server: &Server,
        rows_max: usize,
    ) {
        let table = self.tables.entry(name).or_default();
        table.rows.retain(|(_, owner, _)| owner != database);
        table.problems.remove(database);
        let (rows, problem) = match result {
            Ok(rows) => {
                let problem = unreadable_sequences(&rows, server);
                (rows, problem)
            }
            Err(problem) => (Vec::new(), Some(problem)),
        };
        table.problems.extend(problem.map(|problem| (database.to_owned(), problem)));
        for mut row in rows {
            if database != OWN {
                let schema = format!("{database}.{}", text_ref(&row, "schema_name").unwrap_or_default());
                row.push(("schema_name".into(), schema.into()));
            }
            table.rows.push((number(&row, "rank").unwrap_or(-1.0), database.to_owned(), row));
        }
        table.rows.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(&b.1)));
        table.rows.truncate(rows_max + 1);
    }

    /// Forgets the rows of databases that were dropped or closed.
    fn prune(&mut self) {
        let is_kept = |name: &str| name == OWN || self.others.get(name).is_some_and(Database::is_open);
        for table in self.tables.values_mut() {
            table.rows.retain(|(_, database, _)| is_kept(database));
            table.problems.retain(|database, _| is_kept(database));
        }
        self.definitions.retain(is_kept);
    }

    /// The databases to visit, in order.
    fn queue(&self) -> Vec<String> {
        let is_paused = |database: &Database| {
            database.refusal.is_some() && database.visited_at.is_some_and(|at| at.elapsed() < REFUSED_PAUSE)
        };
        let mut queue: Vec<_> =
            self.others.iter().filter(|(_, database)| database.may_connect && !is_paused(database)).collect();
        queue.sort_by_key(|(_, database)| database.visited_at);
        queue.into_iter().map(|(name, _)| name.clone()).collect()
    }

    fn names(&self, is_selected: impl Fn(&Database) -> bool) -> Vec<&str> {
        self.others.iter().filter(|(_, database)| is_selected(database)).map(|(name, _)| name.as_str()).collect()
    }

    fn gaps(&self, table: &'static str, server: &Server, now: Instant) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let closed = self.names(|database| !database.is_open());
        if let Some(first) = closed.first() {
            let why = format!("no access to {}", listed(&closed));
            let grant = format!("GRANT CONNECT ON DATABASE {} TO {};", identifier(first), server.user);
            gaps.push(Gap::Unavailable(match &self.others[*first].refusal {
                Some(refusal) => {
                    Missing::new(table, why, format!("{refusal}; allow the connection, or set exclude_databases"))
                }
                None => Missing::denied(table, why, grant),
            }));
        }
        let rounds_max = OVERDUE_CYCLES * self.others.len().div_ceil(VISITS_PER_MINUTE);
        let waiting = self.names(|database| database.is_open() && database.is_overdue(rounds_max, now));
        if !waiting.is_empty() {
            let remedy = if self.connected.len() >= POOLED_MAX {
                "connect directly, or wait for the pooler to close idle connections".to_owned()
            } else {
                format!("wait while the agent reads {VISITS_PER_MINUTE} databases a minute, or set exclude_databases")
            };
            gaps.push(Gap::Missing(Missing::new(table, format!("not up to date in {}", listed(&waiting)), remedy)));
        }
        let problems = &self.tables[table].problems;
        if let Some(first) = problems.values().next() {
            let names: Vec<_> =
                problems.keys().map(|name| if name == OWN { &*server.database } else { name }).collect();
            let why = format!("incomplete in {}: {}", listed(&names), first.why);
            gaps.push(Gap::Missing(Missing { why, ..first.clone() }));
        }
        gaps
    }
}

impl Database {
    fn is_open(&self) -> bool {
        self.may_connect && self.refusal.is_none()
    }

    /// A visit needs both a pass and room in the rate limit, so passes count at most once a minute.
    fn is_overdue(&self, rounds_max: usize, now: Instant) -> bool {
        let age_max = Duration::from_secs(60 * rounds_max as u64);
        self.visited_at.is_none_or(|at| self.rounds_since_visit > rounds_max && now > at + age_max)
    }
}

fn listed(names: &[&str]) -> String {
    match names.len() {
        1 => format!("database {}", names[0]),
        0..=NAMES_MAX => format!("databases {}", names.join(", ")),
        count => format!("databases {} and {} more", names[..NAMES_MAX].join(", "), count - NAMES_MAX),
    }
}

fn unreadable_sequences(rows: &[Named], server: &Server) -> Option<Missing> {
    let schemas = rows.iter().find_map(|row| text_ref(row, "unreadable_schemas"))?;
    let grant = format!("GRANT SELECT ON ALL SEQUENCES IN SCHEMA {schemas} TO {};", server.user);
    Some(Missing::denied("sequence_usage", "permission denied for some sequences", grant))
}

async fn connected(session: &Session) -> Result<BTreeSet<String>, Error> {
    let sql = format!("SELECT datid FROM pg_stat_get_activity(NULL) WHERE application_name = '{APPLICATION}'");
    Ok(session.rows(&sql).await?.iter().filter_map(|row| text(row, "datid")).collect())
}

impl Postgres {
    pub(super) fn is_excluded(&self, database: &str) -> bool {
        PROVIDER_DATABASES.contains(&database) || self.context.spec().excludes(database)
    }

    /// The databases that are not excluded.
    pub(super) async fn list_databases(&self, session: &Session) -> Result<Vec<Named>, Error> {
        let mut rows = session.rows(DATABASES).await?;
        rows.retain(|row| {
            text_ref(row, "is_own") == Some("t") || text_ref(row, "datname").is_some_and(|name| !self.is_excluded(name))
        });
        Ok(rows)
    }

    /// The highest-ranking rows of one of the [`TABLES`] in the session's database. `limit` applies to each query.
    async fn top_rows(&self, session: &Session, table: &str, limit: Duration) -> Result<Vec<Named>, Error> {
        let (is_0_2, most) = (self.context.spec().compatibility == Some(Release::V0_2), self.spec.rows_max() + 1);
        let selects = match table {
            "table_sizes" => vec![queries::table_sizes(is_0_2, most)],
            "table_activity" => vec![workload::table_activity(session.server.number, most)],
            "index_usage" => vec![workload::index_usage(session.server.number)],
            _ => {
                let ranges = session.rows_within(workload::SEQUENCE_RANGES, limit).await?;
                let select = |row: &Named| Some(workload::sequence_usage(is_0_2, text_ref(row, "range")?));
                ranges.iter().filter_map(select).collect()
            }
        };
        let mut rows = Vec::new();
        for select in selects {
            rows.extend(session.rows_within(&format!("{select} LIMIT {most}"), limit).await?);
        }
        Ok(rows)
    }

    /// Reads one of the [`TABLES`] in the session's database, and returns the rows for [`Databases::store`].
    async fn read_in(
        &self,
        session: &Session,
        databases: &mut Databases,
        database: &str,
        table: &str,
        limit: Duration,
    ) -> Result<Vec<Named>, Error> {
        if table == definitions::TABLE {
            self.read_definitions(session, &mut databases.definitions, database, limit).await?;
            return Ok(Vec::new());
        }
        self.top_rows(session, table, limit).await
    }

    /// Reads `table` in the session's database, and marks it as due in the others.
    pub(super) async fn read_own_database(&self, session: &Session, table: &'static str) -> Result<(), Error> {
        let (listed, connected) = (self.list_databases(session).await?, connected(session).await?);
        let databases = &mut *self.databases.lock().await;
        let rows = self.read_in(session, databases, OWN, table, self.spec.timeout / 2).await?;
        databases.store(table, OWN, Ok(rows), &session.server, self.spec.rows_max());
        databases.connected = connected;
        let mut known = std::mem::take(&mut databases.others);
        for row in listed.iter().filter(|row| text_ref(row, "is_own") != Some("t")) {
            let [name, oid] = ["datname", "oid"].map(|column| text(row, column).unwrap_or_default());
            let new = || Database { due: databases.tables.keys().copied().collect(), ..Database::default() };
            let mut database = known.remove(&name).unwrap_or_else(new);
            (database.oid, database.may_connect) = (oid, text_ref(row, "may_connect") == Some("t"));
            database.due.insert(table);
            databases.others.insert(name, database);
        }
        Ok(())
    }

    /// Reads as many other databases as the limits allow before `deadline`, and adds `tables` to the reading.
    pub(super) async fn read_other_databases(
        &self,
        tables: &[&'static str],
        server: &Server,
        deadline: Instant,
        reading: &mut Reading,
    ) {
        let databases = &mut *self.databases.lock().await;
        let began = Instant::now();
        let last_start = deadline.min(began + self.spec.timeout / 5);
        databases.others.values_mut().for_each(|database| database.rounds_since_visit += 1);
        for name in databases.queue() {
            let Some(database) = databases.others.get_mut(&name) else { continue };
            let is_pool_full = databases.connected.len() >= POOLED_MAX && !databases.connected.contains(&database.oid);
            // When the pool is full, stop instead of moving on to the databases that have a pooled connection. Visiting
            // those would keep their connections from expiring.
            if Instant::now() >= last_start || is_pool_full || !databases.limit.try_acquire(began) {
                break;
            }
            (database.visited_at, database.rounds_since_visit, database.refusal) = (Some(Instant::now()), 0, None);
            let mut due = std::mem::take(&mut database.due);
            let visit = timeout_at(deadline, self.visit(databases, &name, &mut due)).await;
            let Err(error) = visit.unwrap_or_else(|_| Err(OpenError::Failed("out of time; raise timeout".into())))
            else {
                continue;
            };
            for table in &due {
                databases.store(table, &name, Err(Missing::new(table, &error, "")), server, self.spec.rows_max());
            }
            let refusal = matches!(error, OpenError::Refused(_)).then(|| error.to_string());
            databases.others.entry(name).and_modify(|database| (database.due, database.refusal) = (due, refusal));
        }
        databases.prune();
        for table in tables {
            if *table == definitions::TABLE {
                reading.tables.push(databases.definitions.table("postgres", None, &self.context));
            } else {
                self.add(table, databases.tables[table].rows.iter().map(|(.., row)| row.clone()).collect(), reading);
            }
            self.report(databases.gaps(table, server, began), reading);
        }
    }

    /// Removes each table from `due` once it has a result.
    async fn visit(
        &self,
        databases: &mut Databases,
        name: &str,
        due: &mut BTreeSet<&'static str>,
    ) -> Result<(), OpenError> {
        let session = self.open(Some(name)).await?;
        databases.connected = connected(&session).await.map_err(|error| OpenError::Failed(error.into()))?;
        for table in due.clone() {
            let result = match self.read_in(&session, databases, name, table, self.spec.timeout / 4).await {
                Ok(rows) => Ok(rows),
                Err(error) => match Gap::of(table, &error, &session) {
                    Some(Gap::Missing(missing) | Gap::Unavailable(missing)) => Err(missing),
                    None => return Err(OpenError::Failed(error.into())),
                },
            };
            databases.store(table, name, result, &session.server, self.spec.rows_max());
            due.remove(table);
        }
        session.close().await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_visits_stay_rate_limited_despite_frequent_polls_or_long_idle_time() {
        let (mut limit, start) = (VisitLimit::default(), Instant::now());
        let mut round = |second| (0..300).filter(|_| limit.try_acquire(start + Duration::from_secs(second))).count();
        assert_eq!(round(0), 12);
        assert_eq!((1..=600).map(&mut round).sum::<usize>(), 50);
        assert_eq!(round(86_400), 12);
    }

    #[test]
    fn tables_are_partial_until_all_of_300_databases_were_visited_in_turn() {
        let names: Vec<_> = (0..300).map(|number| format!("d{number:03}")).collect();
        let open = |name: &String| (name.clone(), Database { may_connect: true, ..Database::default() });
        let mut databases = Databases { others: names.iter().map(open).collect(), ..Databases::default() };
        let (mut visited, start) = (Vec::new(), Instant::now());
        databases.tables.insert("table_sizes", Table::default());
        for minute in 0..120 {
            let now = start + Duration::from_secs(60 * minute);
            for name in databases.queue() {
                if databases.limit.try_acquire(now) {
                    let visited_at = now + Duration::from_millis(visited.len() as u64);
                    databases.others.get_mut(&name).unwrap().visited_at = Some(visited_at);
                    visited.push(name);
                }
            }
            assert_eq!(databases.gaps("table_sizes", &Server::default(), now).is_empty(), minute >= 58, "{minute}");
        }
        assert_eq!(visited[..600], [names.clone(), names].concat());

        databases.others.get_mut("d007").unwrap().rounds_since_visit = 181;
        let gaps_at = |minute| databases.gaps("table_sizes", &Server::default(), start + Duration::from_mins(minute));
        assert!(gaps_at(120).is_empty(), "rapid passes made recent rows overdue");
        let gaps = gaps_at(301);
        assert!(matches!(&gaps[..], [Gap::Missing(gap)] if gap.why.ends_with("database d007")), "{gaps:?}");
    }
}
