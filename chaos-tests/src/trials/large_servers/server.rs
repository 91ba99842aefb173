//! A large server with its application: many tables, statements and connections, and a transaction that locks a million rows.

use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::task::JoinSet;

use crate::harness::databases::{self, Database, Kind};
use crate::trials::session::Session;
use crate::trials::trial::cannot_run;

const TABLES: usize = 5_000;
const STATEMENT_BYTES: usize = 2_000;
pub(super) const SQL_CONNECTIONS: usize = 500;
const REDIS_CONNECTIONS: usize = 8_000;

const READ_PAUSE: Duration = Duration::from_millis(50);
const WRITE_PAUSE: Duration = Duration::from_millis(20);

const WAITING_UPDATE: &str = "UPDATE app.big SET v = 2 WHERE id = 1";

const POSTGRES_SETUP: [&str; 4] = [
    "CREATE EXTENSION pg_stat_statements; CREATE SCHEMA app; CREATE USER unum IN ROLE pg_monitor",
    "CREATE TABLE app.big (id INT PRIMARY KEY, v INT) WITH (autovacuum_enabled = off)",
    "INSERT INTO app.big SELECT n, 0 FROM generate_series(1, 1000000) n",
    "CREATE TABLE app.other (id SERIAL PRIMARY KEY, v INT)",
];

const MYSQL_SETUP: [&str; 4] = [
    "CREATE SCHEMA app; CREATE USER unum; GRANT SELECT, PROCESS, REPLICATION CLIENT ON *.* TO unum",
    "CREATE TABLE app.big (id INT PRIMARY KEY, v INT)",
    "INSERT INTO app.big WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 999) \
     SELECT a.n * 1000 + b.n + 1, 0 FROM s a, s b",
    "CREATE TABLE app.other (id SERIAL PRIMARY KEY, v INT)",
];

pub(super) struct LargeServer {
    kind: Kind,
    waiters: JoinSet<()>,
    idle: Vec<Session>,
    /// The session that locks a million rows, and its ID. Redis has none.
    holder: Option<(Session, String)>,
    admin: Session,
    pub database: Database,
}

impl LargeServer {
    pub(super) async fn start(kind: Kind) -> anyhow::Result<Self> {
        cannot_run(databases::unavailable())?;
        let database = Database::start_current(kind, options(kind)).await?.context("run .ci/databases")?;
        let admin = Session::of_admin(kind, database.port).await?;
        let mut server = Self { kind, waiters: JoinSet::new(), idle: Vec::new(), holder: None, admin, database };
        for _ in 0..if kind == Kind::Redis { REDIS_CONNECTIONS } else { SQL_CONNECTIONS } {
            server.idle.push(server.connect().await?);
        }
        if kind != Kind::Redis {
            server.fill().await?;
            server.lock_rows().await?;
            server.add_waiters(1);
        }
        Ok(server)
    }

    pub(super) async fn connect(&self) -> anyhow::Result<Session> {
        Session::of_admin(self.kind, self.database.port).await
    }

    async fn fill(&mut self) -> anyhow::Result<()> {
        for statement in if self.kind == Kind::Postgres { POSTGRES_SETUP } else { MYSQL_SETUP } {
            self.database.query(statement)?;
        }
        if self.kind == Kind::Mariadb {
            self.database.query("GRANT SLAVE MONITOR ON *.* TO unum")?;
        }
        for table in 0..TABLES {
            self.admin.rows(&format!("CREATE TABLE app.t{table} (id INT PRIMARY KEY, v INT)")).await?;
        }
        let reset = match self.kind {
            Kind::Postgres => "SELECT pg_stat_statements_reset()",
            _ => "TRUNCATE performance_schema.events_statements_summary_by_digest",
        };
        self.admin.rows(reset).await?;
        for table in 0..TABLES {
            self.admin.rows(&statement(self.kind, table)).await?;
        }
        Ok(())
    }

    async fn lock_rows(&mut self) -> anyhow::Result<()> {
        let mut holder = self.connect().await?;
        let id = if self.kind == Kind::Postgres { "SELECT pg_backend_pid()" } else { "SELECT CONNECTION_ID()" };
        let id = holder.value(id).await?;
        holder.rows("BEGIN").await?;
        holder.rows("SELECT COUNT(*) FROM (SELECT v FROM app.big LIMIT 1000000 FOR UPDATE) locked").await?;
        holder.rows(WAITING_UPDATE).await?;
        self.holder = Some((holder, id));
        Ok(())
    }

    pub(super) fn holder_id(&self) -> Option<&str> {
        self.holder.as_ref().map(|(_, id)| id.as_str())
    }

    /// Makes idle connections wait for a locked row.
    pub(super) fn add_waiters(&mut self, count: usize) {
        for mut session in self.idle.drain(..count) {
            // The wait ends only with the server.
            self.waiters.spawn(async move { drop(session.rows(WAITING_UPDATE).await) });
        }
    }

    pub(super) fn agent_url(&self) -> String {
        let address = format!("127.0.0.1:{}", self.database.port);
        match self.kind {
            Kind::Mariadb | Kind::Mysql => format!("mysql://unum@{address}"),
            Kind::Postgres => format!("postgres://unum@{address}/postgres"),
            Kind::Redis => format!("redis://{address}"),
        }
    }

    /// The number of temporary files and on-disk tables so far. For Redis, the number of slow log entries.
    pub(super) async fn temporary_files(&mut self) -> anyhow::Result<u64> {
        let sql = match self.kind {
            Kind::Postgres => "SELECT sum(temp_files) FROM pg_stat_database",
            Kind::Redis => return Ok(self.database.query("SLOWLOG LEN")?.parse()?),
            _ => "SHOW GLOBAL STATUS WHERE Variable_name IN ('Created_tmp_files', 'Created_tmp_disk_tables')",
        };
        let rows = self.admin.rows(sql).await?;
        Ok(rows.iter().filter_map(|row| row.last()).map(|count| count.parse::<u64>()).sum::<Result<_, _>>()?)
    }

    /// The lines of the server's log, without those of PostgreSQL's regular checkpoints.
    pub(super) fn log(&self) -> anyhow::Result<Vec<String>> {
        let log = std::fs::read_to_string(self.database.path("log"))?;
        Ok(log.lines().filter(|line| !line.contains("LOG:  checkpoint ")).map(str::to_owned).collect())
    }
}

/// Background work and cache misses would vary more than the cost that is measured.
fn options(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Mariadb | Kind::Mysql => &[
            "--max-connections=600",
            "--table-open-cache=8000",
            "--table-open-cache-instances=1",
            "--table-definition-cache=6000",
            "--innodb-lock-wait-timeout=3600",
            "--innodb-buffer-pool-size=1G",
            "--innodb-flush-log-at-trx-commit=2",
            "--skip-log-bin",
            "--performance-schema-digests-size=10000",
            "--performance-schema-max-digest-length=4096",
            "--max-digest-length=4096",
            "--performance-schema-consumer-events-statements-current",
        ],
        Kind::Postgres => &["--max_connections=600", "--pg_stat_statements.max=10000", "--autovacuum_naptime=1h"],
        Kind::Redis => &[],
    }
}

/// The application's statement with index `number`.
fn statement(kind: Kind, number: usize) -> String {
    if kind == Kind::Redis {
        return format!("GET key{number}");
    }
    let column = |position| format!("v AS the_value_in_column_number_{position:04}_of_this_report, ");
    let columns: String = (0..STATEMENT_BYTES / column(0).len()).map(column).collect();
    format!("SELECT {columns}id FROM app.t{} WHERE id = 1", number % TABLES)
}

/// Runs the application's statements in turn, until it is dropped.
pub(super) async fn read(kind: Kind, mut session: Session) -> anyhow::Result<()> {
    let mut ticks = tokio::time::interval(READ_PAUSE);
    for number in 0.. {
        ticks.tick().await;
        session.rows(&statement(kind, number)).await?;
    }
    Ok(())
}

/// Writes to a table that nobody locks, and returns the latencies.
pub(super) async fn write(kind: Kind, session: &mut Session, period: Duration) -> anyhow::Result<Vec<Duration>> {
    // Updates would get steadily slower, because the open transaction keeps the old versions of their row.
    let statement = if kind == Kind::Redis { "INCR other" } else { "INSERT INTO app.other (v) VALUES (1)" };
    let (started, mut ticks, mut latencies) = (Instant::now(), tokio::time::interval(WRITE_PAUSE), Vec::new());
    while started.elapsed() < period {
        // A stall delays every write that was due during it, but a write is not charged for the timer's delay.
        let waited = Instant::now();
        let due = ticks.tick().await.into_std();
        let began = if due < waited { due } else { Instant::now() };
        session.rows(statement).await?;
        latencies.push(began.elapsed());
    }
    Ok(latencies)
}
