//! A TiDB server: the binary in `UNUM_TIDB_SERVER`, or the mock. A real one is brought into the recorded states.

use std::path::Path;

use anyhow::Context;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use tempfile::TempDir;
use unum_chaos_tests::harness::cluster::{Process, ports, run, until};
use unum_chaos_tests::harness::host::{sh, skip};
use unum_chaos_tests::harness::source_path;

use super::storage::Storage;

/// SQL that sets up the documented grants, the schema used in the recordings, and a time zone east of the host's.
const SETUP: &str = "CREATE USER unum, shop, bare; CREATE DATABASE app; USE app; GRANT ALL ON app.* TO shop;
    GRANT PROCESS, CONNECTION_ADMIN, SYSTEM_VARIABLES_ADMIN ON *.* TO unum; GRANT SELECT ON app.* TO unum;
    GRANT SELECT ON mysql.tidb_mdl_view TO unum; GRANT SELECT ON mysql.tidb_mdl_info TO unum;
    GRANT SELECT ON mysql.tidb_ddl_job TO unum; SET GLOBAL innodb_lock_wait_timeout = 600;
    CREATE TABLE orders (id INT PRIMARY KEY, total INT, note TEXT, KEY orders_unused (total));
    CREATE TABLE invoices (id INT PRIMARY KEY, paid INT, code VARCHAR(20), UNIQUE KEY invoices_code (code));
    CREATE TABLE no_key (a INT); INSERT INTO invoices (id) VALUES (1), (2), (3); SET GLOBAL time_zone = '+14:00'";

/// Creates a CA and a certificate for both ends of a connection, in the directory `$0`.
const CERTIFICATES: &str = "cd \"$0\"; new='openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
    $new -subj /CN=ca -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign
    $new -subj /CN=member -keyout member.key -out member.pem -CA ca.pem -CAkey ca.key \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";

pub(super) struct Server {
    pub process: Process,
    pub port: u16,
    pub status_port: u16,
    pub is_real: bool,
    pub dir: TempDir,
}

pub(super) fn file(name: &str) -> String {
    source_path(&format!("chaos-tests/tests/agent/tidb/{name}"))
}

impl Server {
    pub(super) async fn start() -> anyhow::Result<Option<Self>> {
        Self::start_program(std::env::var("UNUM_TIDB_SERVER").ok(), false, None).await
    }

    /// Starts a server whose status port requires the client certificate `member.pem` in `dir`.
    pub(super) async fn with_status_tls() -> anyhow::Result<Option<Self>> {
        Self::start_program(std::env::var("UNUM_TIDB_SERVER").ok(), true, None).await
    }

    /// A real server of a cluster.
    pub(super) async fn on(storage: &Storage) -> anyhow::Result<Self> {
        let program = std::env::var("UNUM_TIDB_SERVER").context("set UNUM_TIDB_SERVER too")?;
        Self::start_program(Some(program), false, Some(storage)).await?.context("only a mock can be skipped")
    }

    /// Reports a skip if the mock cannot run.
    pub(super) async fn mock() -> anyhow::Result<Option<Self>> {
        Self::start_program(None, false, None).await
    }

    async fn start_program(
        real: Option<String>,
        has_status_tls: bool,
        storage: Option<&Storage>,
    ) -> anyhow::Result<Option<Self>> {
        let (dir, port, status_port) = (tempfile::tempdir()?, ports::free()?, ports::free()?);
        let (program, at) = (Path::new(real.as_deref().unwrap_or("python3")), dir.path().display());
        let mut config = format!("enable-telemetry = false\ntmp-storage-path = '{at}/spill'\n");
        if has_status_tls {
            sh("sh", &["-ec", CERTIFICATES, &at.to_string()])?;
            config += &format!(
                "[security]\ncluster-ssl-ca = '{at}/ca.pem'\ncluster-ssl-cert = '{at}/member.pem'\n\
                 cluster-ssl-key = '{at}/member.key'\ncluster-verify-cn = ['member']\n"
            );
        }
        let args: Vec<String> = if real.is_some() {
            // The first two settings spare a store that only stands in for TiKV.
            std::fs::write(
                dir.path().join("tidb.toml"),
                format!("split-table = false\ntikv-client.max-batch-size = 0\n{config}"),
            )?;
            let store = storage
                .map_or(format!("unistore --path={at}/data"), |storage| format!("tikv --path={}", storage.pd_address));
            let flags = format!(
                "--store={store} --host=127.0.0.1 --status-host=127.0.0.1 --advertise-address=127.0.0.1 -P={port} \
                 --status={status_port} --socket={at}/socket --temp-dir={at}/tmp \
                 --config={at}/tidb.toml --log-file={at}/tidb.log --log-slow-query={at}/tidb-slow.log"
            );
            flags.split(' ').map(str::to_owned).collect()
        } else if run(program, &["-c", "import mysql_mimic"], "").is_ok_and(|ended| ended.code == Some(0)) {
            vec![file("server.py"), port.to_string(), status_port.to_string(), at.to_string()]
        } else {
            skip("there is no Python with mysql-mimic");
            return Ok(None);
        };
        let process = Process::spawn(program, &args, &dir.path().join("output"))?;
        let server = Self { process, port, status_port, is_real: real.is_some(), dir };
        until("TiDB accepts connections", async || server.connect("root").await.ok()).await?;
        if server.is_real && server.value("SELECT COUNT(*) FROM mysql.user").await? == "1" {
            // In a batch, TiDB would keep the separators in each statement's text.
            let mut conn = server.connect("root").await?;
            for statement in SETUP.split(';') {
                conn.query_drop(statement.trim()).await?;
            }
        }
        Ok(Some(server))
    }

    pub(super) async fn connect(&self, user: &str) -> anyhow::Result<Conn> {
        let opts = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(self.port).prefer_socket(false);
        Ok(Conn::new(opts.user(Some(user)).db_name((user == "shop").then_some("app"))).await?)
    }

    pub(super) async fn run(&self, sql: &str) -> anyhow::Result<()> {
        Ok(self.connect("root").await?.query_drop(sql).await?)
    }

    pub(super) async fn value(&self, sql: &str) -> anyhow::Result<String> {
        Ok(self.connect("root").await?.query_first(sql).await?.expect("a row"))
    }

    /// Adds an entry to the slow log.
    pub(super) async fn run_slow_query(&self) -> anyhow::Result<()> {
        let sql = "SELECT SLEEP(0.4) AS east";
        let time = "FROM_UNIXTIME(UNIX_TIMESTAMP(MAX(Time)) + 0.000001)";
        let insert = format!("INSERT INTO SLOW_QUERY (Time, Query) SELECT {time}, '{sql}' FROM SLOW_QUERY");
        self.run(if self.is_real { sql } else { &insert }).await
    }

    /// Checks that a real server reads less than its slow log's size during three polls of that log.
    pub(super) async fn assert_slow_log_is_not_reread(&self) -> anyhow::Result<()> {
        let sql = "SELECT SUM(EXEC_COUNT) FROM information_schema.STATEMENTS_SUMMARY_HISTORY WHERE TABLE_NAMES LIKE '%slow_query'";
        let polls = async || anyhow::Ok(self.value(sql).await?.parse::<u64>()?);
        let mut read = [0u64; 2];
        for bytes in &mut read {
            let goal = polls().await? + 3;
            until("three polls", async || polls().await.ok().filter(|count| *count >= goal)).await?;
            let io = std::fs::read_to_string(format!("/proc/{}/io", self.process.id()))?;
            *bytes = io.lines().find_map(|line| line.strip_prefix("rchar: ")).context("no rchar")?.parse()?;
        }
        let size = std::fs::metadata(self.dir.path().join("tidb-slow.log"))?.len();
        assert!(read[1] - read[0] < size, "{read:?}, with a log of {size} bytes");
        Ok(())
    }

    /// The IDs of an idle row lock holder on `holder`, its waiter, and an `ALTER TABLE` that waits for both.
    pub(super) async fn stage_locks(&self, holder: &Self) -> anyhow::Result<[u64; 3]> {
        let mut ids = [2097160, 2097162, 2097164];
        let update = "BEGIN;UPDATE invoices SET paid=8 WHERE id=3";
        let steps = [
            (holder, update, "STATE = 'Idle' AND MEM_BUFFER_KEYS > 0"),
            (self, update, "STATE = 'LockWaiting'"),
            (self, "ALTER TABLE invoices ADD COLUMN memo INT", "TRUE"),
        ];
        for (id, (server, sql, condition)) in ids.iter_mut().zip(steps).filter(|_| self.is_real) {
            let (mut conn, mut root) = (server.connect("shop").await?, server.connect("root").await?);
            *id = conn.query_first("SELECT CONNECTION_ID()").await?.unwrap();
            tokio::spawn(async move {
                // The waiting statements fail when the server stops.
                let _ = conn.query_drop(sql).await;
                std::future::pending::<()>().await;
            });
            let reached = format!("SELECT 1 FROM information_schema.TIDB_TRX WHERE {condition}");
            until(sql, async || root.query_first::<u8, _>(&reached).await.ok()?).await?;
        }
        Ok(ids)
    }

    /// Puts `marker` into a slow statement's arguments and plan, an error message and the keys of a deadlock.
    pub(super) async fn plant(&self, marker: &str) -> anyhow::Result<()> {
        if self.is_real {
            let (mut a, mut b) = (self.connect("shop").await?, self.connect("shop").await?);
            a.exec_drop("SELECT SLEEP(0.4), ? AS document", (format!(r#"{{"name":"{marker}"}}"#),)).await?;
            let insert = |id, code| format!("INSERT INTO invoices (id, code) VALUES ({id}, '{marker}{code}')");
            a.query_drop(format!("{}; {}", insert(11, 1), insert(12, 2))).await?;
            a.query_drop(insert(13, 1)).await.unwrap_err();
            let update = |code| format!("UPDATE invoices SET paid = 1 WHERE code = '{marker}{code}'");
            a.query_drop(format!("BEGIN; {}", update(1))).await?;
            b.query_drop(format!("BEGIN; {}", update(2))).await?;
            let (a, b) = tokio::join!(a.query_drop(update(2)), b.query_drop(update(1)));
            assert!(a.is_err() != b.is_err());
            return Ok(());
        }
        for (table, columns, value, planted) in [
            ("SLOW_QUERY", "Query Plan", "ann", marker.to_owned()),
            ("STATEMENTS_SUMMARY", "QUERY_SAMPLE_TEXT PLAN", "ann", marker.to_owned()),
            ("STATEMENTS_SUMMARY", "PLAN", "handle:1", format!("handle:{marker}")),
            ("PROCESSLIST", "INFO", "=8", format!("=\"{marker}\"")),
            ("DEADLOCKS", "KEY_INFO", "\"2\"", format!("\"{marker}\"")),
            ("DATA_LOCK_WAITS", "KEY_INFO", "\"3\"", format!("\"{marker}\"")),
            ("DDL_JOBS", "QUERY", "VARCHAR(20)", format!("VARCHAR(20) DEFAULT \"{marker}\"")),
        ] {
            for column in columns.split(' ') {
                self.run(&format!("UPDATE {table} SET {column} = REPLACE({column}, '{value}', '{planted}')")).await?;
            }
        }
        self.run(&format!(
            "UPDATE SLOW_QUERY SET Warnings = '{marker}', Binary_plan = '{marker}', Prev_stmt = Query;; \
             UPDATE STATEMENTS_SUMMARY SET PLAN_CACHE_UNQUALIFIED_LAST_REASON = '{marker}', BINARY_PLAN = '{marker}';; \
             DELETE FROM STATEMENTS_SUMMARY_HISTORY;; \
             INSERT INTO STATEMENTS_SUMMARY_HISTORY SELECT * FROM STATEMENTS_SUMMARY;; \
             UPDATE STATEMENTS_SUMMARY_HISTORY SET SUMMARY_END_TIME = SUMMARY_BEGIN_TIME"
        ))
        .await?;
        let recorded = include_str!("../../../../client/agent/src/engines/unified_log/recorded/tidb-text.txt");
        let now = self.value("SELECT STRFTIME('%Y/%m/%d %H:%M:%f')").await?;
        let entries = recorded.lines().filter_map(|line| Some(format!("[{now} +00:00]{}\n", line.split_once(']')?.1)));
        Ok(std::fs::write(self.dir.path().join("tidb.log"), entries.collect::<String>().replace("Annabel", marker))?)
    }

    /// Brings the statement summary into the state `name` of `recorded/rollover`. The mock loads the recording, and a
    /// real server runs the statements.
    pub(super) async fn stage_window(&self, name: &str) -> anyhow::Result<()> {
        if !self.is_real {
            return self.run(&format!("LOAD rollover/{name}")).await;
        }
        self.run("SET GLOBAL tidb_stmt_summary_refresh_interval = 10").await?;
        let mut conn = self.connect("shop").await?;
        if name == "4-second-plan" {
            conn.query_drop("DROP INDEX orders_unused ON orders").await?;
        }
        for _ in 0..[20, 7, 5, 2][name[..1].parse::<usize>()? - 1] {
            conn.query_drop("SELECT note FROM orders WHERE total = 0").await?;
        }
        if name == "2-after-idle" {
            let listed =
                "SELECT COUNT(*) FROM information_schema.STATEMENTS_SUMMARY WHERE DIGEST_TEXT LIKE 'select `note`%'";
            until("the window ends", async || conn.query_first(listed).await.ok()?.filter(|count: &u8| *count == 0))
                .await?;
        }
        Ok(())
    }
}
