//! The differential test runner: loads the same tables into both databases and runs cases on them.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Context;

use super::case::Case;
use super::cell::Answer;
use super::compare::{self, Verdict};
use super::duckdb::DuckDb;
use super::mariadb::MariaDb;
use super::mysql::MySql;
use super::tables;
use super::tree::Dialect;
use super::unum::Unum;
use crate::harness::databases::{Database, Kind};

/// The number of cases that run concurrently.
pub const IN_FLIGHT: usize = 8;

/// Which database is the reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reference {
    /// MariaDB, but a result that agrees with MySQL is also accepted.
    MariaDb,
    /// Only MySQL.
    MySql,
}

/// Runs cases on Unum and the reference databases.
#[derive(Debug)]
pub struct Runner {
    pub(super) mariadb: MariaDb,
    pub(super) unum: Unum,
    witness: Option<(MySql, Reference)>,
    /// If present, the only reference.
    duckdb: Option<DuckDb>,
    /// The MySQL server, if the runner started it.
    mysql_server: Option<Database>,
    /// A counter that makes statements unique, to bypass the plan cache.
    fresh: AtomicUsize,
}

impl Runner {
    /// Starts MariaDB and Unum, and loads the tables with their rows spread over `nodes` nodes.
    pub async fn open(unumd: &str, nodes: usize) -> anyhow::Result<Self> {
        let runner = Self {
            mariadb: MariaDb::start(IN_FLIGHT).await?,
            unum: Unum::start(unumd).await?,
            witness: None,
            duckdb: None,
            mysql_server: None,
            fresh: AtomicUsize::new(0),
        };
        let tables = tables::all();
        runner.mariadb.create(&tables, nodes).await?;
        runner.unum.push(&tables, nodes).await?;
        Ok(runner)
    }

    /// Adds the MySQL server at `socket` as a reference, and loads the same tables.
    pub async fn add_mysql(&mut self, socket: &Path, reference: Reference, nodes: usize) -> anyhow::Result<()> {
        let mysql = MySql::connect(socket, IN_FLIGHT, &tables::all(), nodes).await?;
        self.witness = Some((mysql, reference));
        Ok(())
    }

    /// Starts the MySQL server that `.ci/databases` installs, and adds it as a reference.
    pub async fn start_mysql(&mut self, reference: Reference, nodes: usize) -> anyhow::Result<()> {
        let server = Database::start_current(Kind::Mysql, &["--performance-schema=OFF", "--skip-log-bin"]).await?;
        let socket = self.mysql_server.insert(server.context("MySQL is not installed")?).path("socket");
        self.add_mysql(Path::new(&socket), reference, nodes).await
    }

    /// Starts DuckDB, and makes it the only reference.
    pub async fn start_duckdb(&mut self) -> anyhow::Result<()> {
        self.duckdb = Some(DuckDb::start(&tables::all()).await?);
        Ok(())
    }

    /// Like `judge`, but bypasses Unum's plan cache.
    pub async fn judge_with_a_fresh_plan(&self, case: &Case) -> anyhow::Result<Verdict> {
        let number = self.fresh.fetch_add(1, Ordering::Relaxed);
        self.judged(case, &case.statement_for_a_fresh_plan(number)).await
    }

    /// Runs a case and compares the results.
    pub async fn judge(&self, case: &Case) -> anyhow::Result<Verdict> {
        self.judged(case, &case.statement(Dialect::Unum)).await
    }

    async fn judged(&self, case: &Case, sql: &str) -> anyhow::Result<Verdict> {
        let ordered = case.ordered();
        if let Some(duckdb) = &self.duckdb {
            // DuckDB writes the null treatment inside the call.
            let theirs = case.statement(Dialect::Unum).replace(") IGNORE NULLS", " IGNORE NULLS)");
            let theirs = theirs.replace(") RESPECT NULLS", ")");
            let (duckdb, unum) = tokio::join!(duckdb.query(&theirs), self.unum.query(sql));
            return Ok(compare::judge(duckdb?, unum?, ordered));
        }

        match &self.witness {
            None => {
                let ours = case.statement(Dialect::MariaDb);
                let (mariadb, unum) = tokio::join!(self.mariadb.query(&ours), self.unum.query(sql));
                Ok(compare::judge(mariadb?, unum?, ordered))
            }
            Some((mysql, Reference::MySql)) => {
                let ours = case.statement(Dialect::Unum);
                let (mysql, unum) = tokio::join!(mysql.query(&ours), self.unum.query(sql));
                Ok(compare::judge(mysql?, unum?, ordered))
            }
            Some((mysql, Reference::MariaDb)) => {
                let ours = case.statement(Dialect::MariaDb);
                let (mariadb, unum) = tokio::join!(self.mariadb.query(&ours), self.unum.query(sql));
                let (mariadb, unum) = (mariadb?, unum?);
                let verdict = compare::judge(mariadb, unum.clone(), ordered);
                let is_heard = !verdict.is_fine() && !matches!(unum, Answer::TimedOut | Answer::Broken(_));
                if is_heard {
                    let witnessed = compare::judge(mysql.query(&case.statement(Dialect::Unum)).await?, unum, ordered);
                    if matches!(witnessed, Verdict::Same | Verdict::BothRefuse) {
                        return Ok(Verdict::MatchesMySql);
                    }
                }
                Ok(verdict)
            }
        }
    }

    /// Formats every database's response to `sql`.
    pub async fn format_responses(&self, sql: &str) -> anyhow::Result<String> {
        let (mariadb, unum) = tokio::join!(self.mariadb.query(sql), self.unum.query(sql));
        let (mariadb, unum) = (mariadb?.shown(), unum?.shown());
        let mut said = match mariadb == unum {
            true => format!("{sql}\n  both     {unum}"),
            false => format!("{sql}\n  MariaDB  {mariadb}\n  Unum     {unum}"),
        };
        if let Some((mysql, _)) = &self.witness {
            let mysql = mysql.query(sql).await?.shown();
            let is_same = if mysql == unum { "MySQL    as Unum".to_owned() } else { format!("MySQL    {mysql}") };
            said.push_str(&format!("\n  {is_same}"));
        }
        Ok(said)
    }
}
