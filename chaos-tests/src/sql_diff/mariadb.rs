//! The reference MariaDB server. It runs in a temporary directory, listens on a socket there and stops with the run.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use mysql_async::consts::ColumnType;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder, Pool, PoolConstraints, PoolOpts, Row};
use tokio::sync::Mutex;

use super::cell::{Answer, Cell, Type};
use super::tables::{self, Table};
use crate::harness::cluster::{Process, until};
use crate::harness::host;

/// The UID for MariaDB when the test runs as root, which MariaDB refuses.
const UNPRIVILEGED: &str = "65534";

/// A statement that disables the merging of derived tables, to avoid two MariaDB bugs: constants survive in unmatched
/// outer join rows, and `GROUP BY` does not recognize the merged columns.
const DISABLE_DERIVED_MERGE: &str = "SET optimizer_switch = 'derived_merge=off'";

/// The server-side statement timeout.
const STATEMENT_TIMEOUT_S: u32 = 10;

/// The client-side timeout, after which the server is restarted. Some statements, such as set operations with ROLLUP,
/// ignore the server's own.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum attempts for a statement that is interrupted by a server restart.
const TRIES_MAX: usize = 5;

/// Errors that make a case inconclusive: a timeout, a collation conflict with MariaDB's JSON functions, invalid
/// character data, or a failure to delete an internal file.
const UNDECIDED: [u16; 6] = [1011, 1969, 1267, 1270, 1271, 1300];

/// A running MariaDB server. Dropping it kills the server and removes its directory.
#[derive(Debug)]
pub struct MariaDb {
    pool: Pool,
    running: Mutex<Running>,
    /// How many times the server has been started. This copy is readable without locking `running`.
    starts: AtomicUsize,
    dir: tempfile::TempDir,
}

#[derive(Debug)]
struct Running {
    process: Option<Process>,
    starts: usize,
}

/// Names the missing prerequisite, if any.
pub fn unavailable() -> Option<String> {
    host::missing(false, &["mariadbd", "mariadb-install-db", "setpriv"])
}

impl MariaDb {
    /// Initializes a database and starts its server, with a pool of `connections`.
    pub async fn start(connections: usize) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("unum-judge-").tempdir()?;
        if host::is_root() {
            host::sh("chown", &[UNPRIVILEGED, &dir.path().to_string_lossy()])?;
        }
        let place = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
        let (data, socket) = (place("data"), place("socket"));
        let install = [
            "mariadb-install-db",
            "--no-defaults",
            "--skip-test-db",
            "--auth-root-authentication-method=normal",
            &format!("--datadir={data}"),
            // At startup, a server deletes all temporary tables in this directory, including another server's.
            &format!("--tmpdir={}", dir.path().display()),
        ];
        host::sh("setpriv", &unprivileged(&install))?;
        let options = options(PathBuf::from(&socket), connections);
        let process = serve(dir.path(), &options).await?;
        let mut connection = Conn::new(options.clone()).await?;
        connection.query_drop("CREATE DATABASE judge").await?;
        connection.disconnect().await?;
        let options = OptsBuilder::from_opts(options).db_name(Some("judge"));
        let running = Mutex::new(Running { process: Some(process), starts: 0 });
        Ok(Self { pool: Pool::new(options), running, starts: AtomicUsize::new(0), dir })
    }

    /// Restarts the server, unless another task has done so since the start count was `starts`.
    async fn restart(&self, starts: usize) -> anyhow::Result<()> {
        let mut running = self.running.lock().await;
        if running.starts != starts {
            return Ok(());
        }
        // Some statements crash the server with an assertion failure.
        if let Some(mut process) = running.process.take()
            && process.ended()?.is_none()
        {
            process.kill()?;
        }
        let options = options(self.dir.path().join("socket"), 1);
        running.process = Some(serve(self.dir.path(), &options).await?);
        running.starts += 1;
        self.starts.store(running.starts, Ordering::Release);
        Ok(())
    }

    /// Creates the tables, assigning rows to `nodes` nodes in the same way as the pushes to Unum.
    pub async fn create(&self, tables: &[Table], nodes: usize) -> anyhow::Result<()> {
        Ok(fill(&mut self.pool.get_conn().await?, tables, nodes).await?)
    }

    /// Runs a statement.
    ///
    /// # Errors
    /// Fails if MariaDB is unavailable. A rejected statement is not an error.
    pub async fn query(&self, sql: &str) -> anyhow::Result<Answer> {
        let mut tries = 0;
        loop {
            tries += 1;
            let starts = self.starts.load(Ordering::Acquire);
            let asked = async {
                let mut connection = self.pool.get_conn().await?;
                read(&mut connection, sql).await
            };
            match tokio::time::timeout(REQUEST_TIMEOUT, asked).await {
                Ok(Ok(rows)) => return Ok(Answer::Rows(rows)),
                Ok(Err(mysql_async::Error::Server(error))) if UNDECIDED.contains(&error.code) => {
                    return Ok(Answer::TimedOut);
                }
                Ok(Err(mysql_async::Error::Server(error))) => return Ok(Answer::Refused(error.message)),
                Ok(Err(error)) if tries == TRIES_MAX => {
                    return Err(error).with_context(|| format!("MariaDB does not answer: {sql}"));
                }
                Ok(Err(_)) => self.restart(starts).await?,
                Err(_) => {
                    self.restart(starts).await?;
                    return Ok(Answer::TimedOut);
                }
            }
        }
    }
}

/// Starts the server on the data in `dir`, and waits until it accepts connections.
async fn serve(dir: &Path, options: &Opts) -> anyhow::Result<Process> {
    let place = |name: &str| dir.join(name).to_string_lossy().into_owned();
    let serve = [
        "mariadbd",
        "--no-defaults",
        "--skip-networking",
        "--character-set-server=utf8mb4",
        "--collation-server=utf8mb4_nopad_bin",
        "--sql-mode=ONLY_FULL_GROUP_BY,PIPES_AS_CONCAT",
        "--default-time-zone=+00:00",
        "--innodb-buffer-pool-size=32M",
        // Commits need to survive only a server crash, not a power cut.
        "--innodb-flush-log-at-trx-commit=2",
        &format!("--max-statement-time={STATEMENT_TIMEOUT_S}"),
        &format!("--datadir={}", place("data")),
        &format!("--socket={}", place("socket")),
        &format!("--tmpdir={}", dir.display()),
    ];
    let args: Vec<String> = unprivileged(&serve).into_iter().map(str::to_owned).collect();
    let mut process = Process::spawn(Path::new("setpriv"), &args, &dir.join("log"))?;
    let mut ended = None;
    let connected = until("MariaDB answers", async || {
        ended = process.ended().ok().flatten();
        if ended.is_some() { Some(None) } else { Conn::new(options.clone()).await.ok().map(Some) }
    });
    let connection = connected.await?.with_context(|| format!("MariaDB exited: {}", process.log()))?;
    connection.disconnect().await?;
    Ok(process)
}

/// Corpus support. Corpus tables share the database with those of [`tables`], under different names.
impl MariaDb {
    /// Drops the tables and views that a corpus file created.
    pub async fn drop_corpus(&self) -> anyhow::Result<()> {
        let mut connection = self.pool.get_conn().await?;
        let made = "SELECT table_type, table_name FROM information_schema.tables \
                    WHERE table_schema = 'judge' AND table_name NOT LIKE 'cluster%'";
        let all: Vec<(String, String)> = connection.query(made).await?;
        for (of, name) in all {
            let what = if of == "VIEW" { "VIEW" } else { "TABLE" };
            connection.query_drop(format!("DROP {what} IF EXISTS `{name}`")).await?;
        }
        Ok(())
    }

    /// The names of the tables that the current corpus file created.
    pub async fn corpus_tables(&self) -> anyhow::Result<Vec<String>> {
        let made = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'judge' \
                    AND table_type = 'BASE TABLE' AND table_name NOT LIKE 'cluster%'";
        Ok(self.pool.get_conn().await?.query(made).await?)
    }

    /// The columns and the rows of a table.
    pub async fn whole_table(&self, name: &str) -> anyhow::Result<(Vec<(String, Type)>, Vec<Vec<Cell>>)> {
        let mut connection = self.pool.get_conn().await?;
        let mut result = connection.query_iter(format!("SELECT * FROM `{name}`")).await?;
        let column = |column: &mysql_async::Column| {
            (column.name_str().to_lowercase(), type_from(column.column_type(), column.decimals()))
        };
        let columns: Vec<(String, Type)> = result.columns_ref().iter().map(column).collect();
        let rows: Vec<Row> = result.collect().await?;
        let cells =
            |row: Row| row.unwrap().into_iter().zip(&columns).map(|(value, (_, of))| cell(value, *of)).collect();
        let rows = rows.into_iter().map(cells).collect();
        Ok((columns, rows))
    }

    /// Computes an MD5 hash on the server.
    pub async fn md5(&self, bytes: &[u8]) -> anyhow::Result<String> {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let found: Option<String> = self.pool.get_conn().await?.query_first(format!("SELECT MD5(x'{hex}')")).await?;
        found.context("MD5 returns a string")
    }
}

/// Creates the tables, assigning rows to `nodes` nodes in the same way as the pushes to Unum.
pub async fn fill(connection: &mut Conn, tables: &[Table], nodes: usize) -> mysql_async::Result<()> {
    for table in tables {
        let columns: Vec<String> =
            table.columns.iter().map(|column| format!("`{}` {}", column.name, type_of(column))).collect();
        let create =
            format!("CREATE TABLE cluster_{} ({}, node_type TEXT, node_id TEXT)", table.name, columns.join(", "));
        connection.query_drop(create).await?;
        for (position, row) in table.rows.iter().enumerate() {
            let mut values: Vec<String> = row.iter().map(tables::literal).collect();
            values.extend(["'db'".to_owned(), format!("'n{}'", position % nodes + 1)]);
            connection.query_drop(format!("INSERT INTO cluster_{} VALUES ({})", table.name, values.join(", "))).await?;
        }
    }
    Ok(())
}

/// Runs a statement and returns its rows.
pub async fn read(connection: &mut Conn, sql: &str) -> mysql_async::Result<Vec<Vec<Cell>>> {
    let mut result = connection.query_iter(sql).await?;
    let types: Vec<Type> =
        result.columns_ref().iter().map(|column| type_from(column.column_type(), column.decimals())).collect();
    let rows: Vec<Row> = result.collect().await?;
    Ok(rows.into_iter().map(|row| row.unwrap().into_iter().zip(&types).map(|(v, t)| cell(v, *t)).collect()).collect())
}

fn cell(value: mysql_async::Value, of: Type) -> Cell {
    match value {
        mysql_async::Value::NULL => Cell::NULL,
        mysql_async::Value::Bytes(bytes) => Cell::new(of, bytes),
        other => Cell::new(of, other.as_sql(true).into_bytes()),
    }
}

/// The scale that MariaDB reports for a double without fixed decimals.
const NOT_FIXED: u8 = 31;

fn type_from(of: ColumnType, decimals: u8) -> Type {
    match of {
        ColumnType::MYSQL_TYPE_DOUBLE if decimals < NOT_FIXED => Type::Fixed(decimals),
        ColumnType::MYSQL_TYPE_DOUBLE | ColumnType::MYSQL_TYPE_FLOAT => Type::Double,
        ColumnType::MYSQL_TYPE_DECIMAL | ColumnType::MYSQL_TYPE_NEWDECIMAL => Type::Decimal,
        ColumnType::MYSQL_TYPE_TINY
        | ColumnType::MYSQL_TYPE_SHORT
        | ColumnType::MYSQL_TYPE_LONG
        | ColumnType::MYSQL_TYPE_LONGLONG
        | ColumnType::MYSQL_TYPE_INT24
        | ColumnType::MYSQL_TYPE_YEAR => Type::Integer,
        ColumnType::MYSQL_TYPE_DATETIME
        | ColumnType::MYSQL_TYPE_TIMESTAMP
        | ColumnType::MYSQL_TYPE_DATE
        | ColumnType::MYSQL_TYPE_TIME => Type::Time,
        _ => Type::Text,
    }
}

fn type_of(column: &tables::Column) -> &'static str {
    use unum_client::DataType;
    match column.data_type {
        DataType::Bool => "BOOLEAN",
        DataType::Int64 => "BIGINT",
        DataType::UInt64 => "BIGINT UNSIGNED",
        DataType::Float64 => "DOUBLE",
        DataType::Text => "TEXT",
        DataType::Bytes => "BLOB",
        DataType::Timestamp => "DATETIME(6)",
    }
}

fn options(socket: PathBuf, connections: usize) -> Opts {
    let constraints = PoolConstraints::new(1, connections).unwrap_or_default();
    let pool = PoolOpts::default().with_constraints(constraints).with_reset_connection(false);
    OptsBuilder::default()
        .socket(Some(socket.to_string_lossy()))
        .prefer_socket(true)
        .user(Some("root"))
        .stmt_cache_size(0)
        .setup(vec!["SET NAMES utf8mb4 COLLATE utf8mb4_nopad_bin", DISABLE_DERIVED_MERGE])
        .pool_opts(pool)
        .into()
}

/// The `setpriv` arguments that drop root privileges and kill the program when this process exits.
fn unprivileged<'a>(program: &[&'a str]) -> Vec<&'a str> {
    let mut words = vec!["--pdeathsig", "KILL"];
    if host::is_root() {
        words.extend(["--reuid", UNPRIVILEGED, "--regid", UNPRIVILEGED, "--clear-groups"]);
    }
    words.push("--");
    words.extend(program);
    words
}
