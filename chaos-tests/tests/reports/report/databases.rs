//! Incidents on a real MariaDB and PostgreSQL. The load pauses at each sample, so its own counts are exact.

use std::io::Write;
use std::process::{Child, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::databases::{Database, Kind, unavailable};
use unum_chaos_tests::harness::host::skip;
use unum_client::Client;

use super::{Reporter, check_cited_sql, has, independent, list, only, sample, table, without_sql};

const ROWS: u32 = 100_000;

/// The total execution time, in seconds, that a slowed statement accumulates on the server during an incident.
const INCIDENT_S: f64 = 3.0;

/// Column aliases, which both servers keep in their digest texts.
const BY_CUSTOMER: &str = "by_customer";
const BY_ID: &str = "by_id";
const HOSTILE: &str = "</pre><script>alert(1)</script>|[a](//b)";

struct Server {
    node: &'static str,
    is_postgres: bool,
    database: Database,
}

impl Server {
    async fn mariadb() -> Result<Self> {
        let database = Database::start(Kind::Mariadb, &["--innodb-lock-wait-timeout=600"]).await?;
        database.query(&format!(
            "CREATE USER unum; GRANT PROCESS, SLAVE MONITOR, BINLOG MONITOR, SELECT ON *.* TO unum; \
             CREATE DATABASE app; USE app; CREATE TABLE orders (id INT PRIMARY KEY, customer INT, total INT); \
             INSERT INTO orders SELECT seq, seq, 0 FROM seq_1_to_{ROWS}; CREATE INDEX customers ON orders (customer)"
        ))?;
        Ok(Self { node: "mysql/shop", is_postgres: false, database })
    }

    async fn postgres() -> Result<Self> {
        let database =
            Database::start(Kind::Postgres, &["-c", "enable_bitmapscan=off", "-c", "autovacuum=off"]).await?;
        database.query(&format!(
            "CREATE ROLE unum LOGIN; GRANT pg_monitor TO unum; GRANT EXECUTE ON FUNCTION pg_reload_conf TO unum; \
             GRANT ALTER SYSTEM ON PARAMETER enable_indexscan TO unum; CREATE EXTENSION pg_stat_statements; \
             CREATE TABLE orders AS SELECT n AS id, n AS customer, 0 AS total FROM generate_series(1, {ROWS}) n; \
             CREATE UNIQUE INDEX ids ON orders (id); CREATE INDEX customers ON orders (customer); ANALYZE orders"
        ))?;
        Ok(Self { node: "postgres/shop", is_postgres: true, database })
    }

    fn in_app(&self, sql: &str) -> String {
        if self.is_postgres { sql.to_owned() } else { format!("USE app; {sql}") }
    }

    fn query(&self, sql: &str) -> Result<String> {
        self.database.query(&self.in_app(sql))
    }

    /// Runs a lookup `count` times, and returns the number of rows that the client received.
    fn look_up(&self, alias: &str, count: u32) -> Result<usize> {
        let column = if alias == BY_CUSTOMER { "customer" } else { "id" };
        // PostgreSQL's digests ignore aliases, so the hostile statement differs in its expression too.
        let value = if alias == HOSTILE { "-total" } else { "total" };
        let quote = if self.is_postgres { '"' } else { '`' };
        let lookup = |n| format!("SELECT {value} AS {quote}{alias}{quote} FROM orders WHERE {column} = {n};");
        Ok(self.query(&(1..=count).map(lookup).collect::<String>())?.lines().count())
    }

    /// The server's own total time of a lookup.
    fn seconds(&self, alias: &str) -> Result<f64> {
        let sql = match self.is_postgres {
            true => "SELECT SUM(total_exec_time) / 1e3 FROM pg_stat_statements WHERE query",
            false => {
                "SELECT SUM(SUM_TIMER_WAIT) / 1e12 FROM performance_schema.events_statements_summary_by_digest \
                 WHERE DIGEST_TEXT"
            }
        };
        Ok(self.query(&format!("{sql} LIKE 'SELECT %total% AS %{alias}% FROM %orders%'"))?.parse()?)
    }

    /// Repeats a lookup for [`INCIDENT_S`]. Returns its executions, and their time according to the server.
    fn suffer(&self, alias: &str) -> Result<(u32, f64)> {
        let (started, before, mut executions) = (Instant::now(), self.seconds(alias)?, 0);
        loop {
            self.look_up(alias, 50)?;
            executions += 50;
            let seconds = self.seconds(alias)? - before;
            if seconds >= INCIDENT_S {
                return Ok((executions, seconds));
            }
            ensure!(started.elapsed() < WAIT_TIMEOUT, "{alias} did not become slow on {}", self.node);
        }
    }

    /// Starts a session that locks a row and stays idle. Closing its input ends it.
    async fn hold_lock(&self) -> Result<(Child, String)> {
        let mut holder = self.database.interactive_client().stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        let sql = self.in_app("BEGIN; UPDATE orders SET total = 1 WHERE id = 1;");
        writeln!(holder.stdin.as_mut().context("no pipe")?, "{sql}")?;
        let session = match self.is_postgres {
            true => "SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction' AND backend_xid IS NOT NULL",
            false => "SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 0",
        };
        // InnoDB refreshes its list of transactions only after 100 ms without a reader.
        let look = async || {
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            self.query(session).ok().filter(|id| !id.is_empty())
        };
        Ok((holder, until("the row is locked", look).await?))
    }
}

fn start_agent(cluster: &Cluster, servers: &[Server]) -> Result<Process> {
    let mut config = format!("endpoints = {:?}\nstate_dir = {:?}\n", cluster.endpoints(), cluster.dir().join("state"));
    for server in servers {
        let (kind, id) = server.node.split_once('/').unwrap();
        let path = if server.is_postgres { "/postgres" } else { "" };
        config += &format!(
            "[[node]]\ntype = '{kind}'\nid = '{id}'\ninterval = '1s'\nttl = '60s'\n[[node.source]]\nkind = '{kind}'\n\
             url = '{kind}://unum@127.0.0.1:{}{path}'\ninterval = '500ms'\ntimeout = '30s'\n",
            server.database.port
        );
    }
    let file = cluster.dir().join("agent.toml");
    std::fs::write(&file, config)?;
    let args = ["agent".into(), "--config".into(), file.display().to_string()];
    Process::spawn(&binary("unum")?, &args, &cluster.dir().join("agent.log"))
}

/// Waits until a query has a row for both servers.
async fn until_both(client: &Client, sql: &str) -> Result<()> {
    until(sql, async || client.query(sql).await.ok().filter(|result| result.row_count() == 2).map(drop)).await
}

/// Takes a sample that has everything the servers did before the call.
async fn settled_sample(client: &Client) -> Result<String> {
    // Wait for two polls by the agent. The first may have begun before this call, but the second cannot have.
    for _ in 0..2 {
        let now: String = client.query("SELECT NOW(6) AS t").await?.rows().next().unwrap().get("t")?;
        let polled = format!(
            "SELECT DISTINCT node_type FROM cluster_statements_summary WHERE node_id = 'shop' AND collected_at > '{now}'"
        );
        until_both(client, &polled).await?;
    }
    sample(client).await
}

fn assert_close(reported: &serde_json::Value, expected: f64) {
    assert!((reported.as_f64().unwrap() / expected - 1.0).abs() < 0.01, "reported {reported}, expected {expected}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn real_database_incidents_appear_among_the_top_findings_of_the_report() -> Result<()> {
    if let Some(why) = unavailable() {
        skip(&why);
        return Ok(());
    }
    let (cluster, mariadb, postgres) = tokio::try_join!(Cluster::start(1), Server::mariadb(), Server::postgres())?;
    let (client, servers) = (cluster.client(1)?.with_user("ann"), [mariadb, postgres]);
    let _agent = start_agent(&cluster, &servers)?;

    settled_sample(&client).await?;
    for server in &servers {
        server.look_up(BY_CUSTOMER, 200)?;
        server.look_up(BY_ID, 200)?;
        server.query(&increment(2))?;
    }
    let start = settled_sample(&client).await?;
    let slow_log = servers[0].database.path("slow.log");
    servers[0]
        .query(&format!("SET GLOBAL slow_query_log_file = '{slow_log}', log_output = FILE, long_query_time = 0"))?;
    let ledger = healthy_load(&servers)?;
    servers[0].query("SET GLOBAL log_output = 'TABLE', long_query_time = 0.5")?;
    let calm = settled_sample(&client).await?;

    let scans = drop_indexes(&servers)?;
    settled_sample(&client).await?;
    client.query("SET CONFIG postgres enable_indexscan = 'off' WAIT 60s").await?;
    servers[1].suffer(BY_ID)?;
    settled_sample(&client).await?;
    let holders = block_updates(&client, &servers).await?;
    let end = settled_sample(&client).await?;

    let healthy = check_healthy(&Reporter::new(&cluster, &start, &calm), ledger)?;
    independent::compare_with_slow_log(&healthy, &slow_log)?;
    let report = Reporter::new(&cluster, &calm, &end).json()?;
    independent::recompute_in_duckdb(&cluster, &report)?;
    let findings = &report["findings"];
    // The blocked statements were slow too, but their time is part of the lock findings.
    assert_eq!(list(findings).len(), 5, "{:#}", without_sql(findings));
    let rank = |finding: &serde_json::Value| {
        let severity = ["info", "warning", "critical"].iter().position(|name| finding["severity"] == *name);
        (severity.unwrap(), finding["db_time_s"].as_f64())
    };
    assert!(list(findings).is_sorted_by(|a, b| rank(a) >= rank(b)), "{:#}", without_sql(findings));
    for ((server, (executions, seconds)), session) in servers.iter().zip(scans).zip(holders) {
        let finding = only(findings, server.node, "statement", BY_CUSTOMER);
        assert_eq!(finding["kind"], "slower_statement");
        assert!(has(&finding["chain"][0]["text"], "per execution rose"), "{}", without_sql(finding));
        assert!(has(&finding["cause"]["statement"], "DROP INDEX"), "{}", without_sql(finding));
        let row = only(&table(&report, "top_statements")["rows"], server.node, "statement", BY_CUSTOMER);
        assert_eq!(row["executions"], executions);
        assert_close(&row["db_time_s"], seconds);

        let details = without_sql(&only(findings, server.node, "kind", "lock_waits")["chain"]);
        assert!(has(&details[0]["text"], &format!("Session {session} directly blocked")), "{details:#}");
        assert!(has(&details[0]["statement"], "UPDATE orders"), "{details:#}");
        let user = if server.is_postgres { "postgres" } else { "root" };
        assert!(has(&details[1]["text"], &format!("user {user}")), "{details:#}");
    }
    let cause = &only(findings, servers[1].node, "statement", BY_ID)["cause"]["summary"];
    for text in [cause, &only(&report["changes"], servers[1].node, "kind", "setting")["text"]] {
        assert!(has(text, "enable_indexscan was changed from on to off by ann"), "{text}");
    }
    check_cited_sql(&client, &report).await
}

/// The workload's record of one lookup query: the node, the query's column alias, the execution count and the number of
/// rows received.
type Entry = (&'static str, &'static str, u32, usize);

fn healthy_load(servers: &[Server]) -> Result<Vec<Entry>> {
    let mut ledger = Vec::new();
    for server in servers {
        for (alias, executions) in [(BY_CUSTOMER, 123), (BY_ID, 211), (HOSTILE, 7)] {
            ledger.push((server.node, alias, executions, server.look_up(alias, executions)?));
        }
    }
    for _ in 0..3 {
        assert_fails(servers[0].query("INSERT INTO orders VALUES (1, 1, 1)"), "Duplicate entry");
    }
    Ok(ledger)
}

/// Checks the report of a healthy period against the workload's `ledger`, and returns the report.
fn check_healthy(reporter: &Reporter, ledger: Vec<Entry>) -> Result<serde_json::Value> {
    let report = reporter.json()?;
    for part in ["findings", "caveats"] {
        assert!(list(&report[part]).is_empty(), "{part}: {:#}", without_sql(&report[part]));
    }
    // The test redirects MariaDB's slow log, and the agent may or may not read the settings during this period.
    for change in list(&report["changes"]) {
        let own =
            ["slow_query_log_file", "log_output", "long_query_time", "log_slow_query_file", "log_slow_query_time"];
        assert!(own.iter().any(|key| has(&change["text"], &format!("Setting {key} was changed"))), "{change:#}");
    }
    for section in list(&report["sections"]) {
        for part in list(&section["tables"]).iter().chain(list(&section["charts"])) {
            assert_eq!(part["status"], "ok", "{}: {}", part["id"], part["message"]);
        }
    }
    let statements = &table(&report, "top_statements")["rows"];
    for (node, alias, executions, rows) in ledger {
        let row = only(statements, node, "statement", alias);
        let reported = [&row["executions"], &row["result_rows"], &row["is_lower_bound"]].map(|count| count.as_u64());
        assert_eq!(reported, [executions.into(), rows as u64, 0].map(Some), "{row}");
    }
    assert_eq!(only(statements, "mysql/shop", "statement", "INSERT")["errors"], 3);

    // The test's PostgreSQL runs without fsync. Findings about the host depend on the machine.
    let fired = list(&table(&report, "rule_findings")["rows"]).iter();
    let fired = fired.filter(|row| has(&row["node"], "/shop") && row["severity"] != "info");
    let items: Vec<_> = fired.filter_map(|row| row["item"].as_str()).collect();
    assert_eq!(Vec::from_iter(items.into_iter().filter(|item| !["disk", "memory", "cpu"].contains(item))), ["fsync"]);

    let html = reporter.text("html")?;
    assert!(html.contains("checks found nothing") && html.contains("<svg") && html.contains("&lt;script&gt;alert(1)"));
    assert!(!html.contains("<script"));
    Ok(report)
}

/// Returns the executions and seconds of the lookup that lost its index, per server.
fn drop_indexes(servers: &[Server]) -> Result<Vec<(u32, f64)>> {
    let incident = |server: &Server| {
        server.query(if server.is_postgres { "DROP INDEX customers" } else { "DROP INDEX customers ON orders" })?;
        server.suffer(BY_CUSTOMER)
    };
    std::thread::scope(|scope| {
        let loads: Vec<_> = servers.iter().map(|server| scope.spawn(|| incident(server))).collect();
        loads.into_iter().map(|load| load.join().unwrap()).collect()
    })
}

fn increment(id: u32) -> String {
    format!("UPDATE orders SET total = total + 1 WHERE id = {id}")
}

/// Blocks two updates on each server, takes a sample and releases the locks. Returns the session IDs of the lock
/// holders.
async fn block_updates(client: &Client, servers: &[Server]) -> Result<Vec<String>> {
    let (mut holders, mut waiters) = (Vec::new(), Vec::new());
    for server in servers {
        holders.push(server.hold_lock().await?);
        for _ in 0..2 {
            waiters.push(server.database.begin(&server.in_app(&increment(1)))?);
        }
    }
    let waited = "SELECT node_type FROM cluster_session_samples WHERE wait_class = 'lock' \
        GROUP BY node_type HAVING SUM(db_time_s) >= 6";
    until_both(client, waited).await?;
    let waiting = "SELECT node_type FROM cluster_lock_waits GROUP BY 1 HAVING COUNT(DISTINCT waiting_id) = 2";
    until_both(client, waiting).await?;
    sample(client).await?;
    for (server, (holder, _)) in servers.iter().zip(&mut holders) {
        holder.wait()?;
        let is_done = |total: &String| total == "2";
        until("the waiters finish", async || {
            server.query("SELECT total FROM orders WHERE id = 1").ok().filter(is_done)
        })
        .await?;
    }
    Ok(holders.into_iter().map(|(_, session)| session).collect())
}
