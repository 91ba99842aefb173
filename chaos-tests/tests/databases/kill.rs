//! Tests of `KILL … ON NODE`. Each database server confirms which sessions exist.

use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use mysql_async::prelude::Queryable;
use unum_chaos_tests::harness::cluster::{Cluster, run, until};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{is_installed, skip};
use unum_client::kill::{KillOutcome, SessionKill};
use unum_client::{
    Client, Consistency, DataType, Error, FlightClient, NodeDescription, NodeKey, Publisher, Table, Value,
};

use super::{Monitor, node};

const OPT_IN: &str = "tables = ['processlist']\nallow_kill = true";

/// A server with the agent's user `unum`, which may only monitor, and an application's user `app`.
struct Server {
    kind: Kind,
    database: Database,
}

/// A session of `app`, which runs a statement that does not end by itself.
struct Victim {
    id: u64,
    client: Child,
}

impl Drop for Victim {
    fn drop(&mut self) {
        // The client may have exited already.
        let _ = self.client.kill();
        let _ = self.client.wait();
    }
}

impl Server {
    async fn start(kind: Kind) -> anyhow::Result<Option<Self>> {
        let more: &[&str] = if kind == Kind::Postgres { &["-c", "allow_system_table_mods=on"] } else { &[] };
        let Some(database) = Database::start_current(kind, more).await? else { return Ok(None) };
        let statements: &[&str] = match kind {
            Kind::Mariadb | Kind::Mysql => &[
                "CREATE USER unum IDENTIFIED BY 'hush'; CREATE USER app; GRANT PROCESS ON *.* TO unum",
                "GRANT SELECT ON performance_schema.* TO unum",
            ],
            Kind::Postgres => &["CREATE ROLE unum LOGIN; GRANT pg_monitor TO unum; CREATE ROLE app LOGIN"],
            Kind::Redis => {
                &["ACL SETUSER unum on >hush +info +client|list", "ACL SETUSER app on >x +@all ~*", "CONFIG REWRITE"]
            }
        };
        statements.iter().try_for_each(|statement| database.query(statement).map(drop))?;
        Ok(Some(Self { kind, database }))
    }

    fn node(&self, more: &str) -> String {
        let port = self.database.port;
        let url = match self.kind {
            Kind::Mariadb | Kind::Mysql => format!("mysql://unum:hush@127.0.0.1:{port}"),
            Kind::Postgres => format!("postgres://unum@127.0.0.1:{port}/postgres"),
            Kind::Redis => format!("redis://unum:hush@127.0.0.1:{port}"),
        };
        node("n", &url, more)
    }

    /// The statement from docs/databases/KILL.md that allows the agent to kill sessions.
    fn grant(&self) -> &'static str {
        match self.kind {
            Kind::Mariadb => "GRANT CONNECTION ADMIN ON *.* TO `unum`@`%`;",
            Kind::Mysql => "GRANT CONNECTION_ADMIN ON *.* TO `unum`@`%`;",
            Kind::Postgres => "GRANT pg_signal_backend TO unum;",
            Kind::Redis => "ACL SETUSER unum +client|kill +client|unblock",
        }
    }

    /// The ID of each session of `app`, and whether it is running a statement.
    fn sessions(&self) -> Vec<(u64, bool)> {
        let question = match self.kind {
            Kind::Mariadb | Kind::Mysql => {
                "SELECT id, COALESCE(info LIKE '%SLEEP%', 0) FROM information_schema.processlist WHERE user = 'app'"
            }
            Kind::Postgres => "SELECT pid, (state = 'active')::int FROM pg_stat_activity WHERE usename = 'app'",
            Kind::Redis => "CLIENT LIST",
        };
        let session = |line: &str| match line.strip_prefix("id=") {
            Some(client) if client.contains(" user=app ") => {
                Some((client.split(' ').next()?.parse().unwrap(), client.contains(" flags=b ")))
            }
            Some(_) => None,
            None => line.split_once('\t').map(|(id, is_busy)| (id.parse().unwrap(), is_busy == "1")),
        };
        self.database.query(question).unwrap().lines().filter_map(session).collect()
    }

    /// `None` if the session does not exist.
    fn is_busy(&self, id: u64) -> Option<bool> {
        self.sessions().into_iter().find(|(own, _)| *own == id).map(|(_, is_busy)| is_busy)
    }

    /// Starts a session. With `by_socket`, a MySQL client connects over the Unix socket, so the session has no client
    /// port to distinguish it from other sessions.
    fn connect(&self, by_socket: bool) -> anyhow::Result<Child> {
        let (port, socket) = (self.database.port, self.database.path("socket"));
        let (command, statement) = match self.kind {
            Kind::Mariadb | Kind::Mysql => {
                let address = if by_socket { format!("-S{socket}") } else { format!("-h127.0.0.1 -P{port}") };
                (format!("mariadb --no-defaults {address} -uapp --force --skip-reconnect"), "SELECT SLEEP(600);")
            }
            Kind::Postgres => (format!("psql -X -h 127.0.0.1 -p {port} -U app postgres"), "SELECT pg_sleep(600);"),
            Kind::Redis => (format!("redis-cli -p {port} --user app --pass x"), "BLPOP queue 0"),
        };
        let mut words = command.split(' ');
        let mut command = Command::new(words.next().unwrap());
        let mut client =
            command.args(words).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        writeln!(client.stdin.as_mut().unwrap(), "{statement}")?;
        Ok(client)
    }

    async fn victim(&self, by_socket: bool) -> anyhow::Result<Victim> {
        let before = self.sessions();
        let mut victim = Victim { id: 0, client: self.connect(by_socket)? };
        let is_new = |session: &(u64, bool)| session.1 && !before.contains(session);
        victim.id = until("the session is busy", async || self.sessions().into_iter().find(is_new)).await?.0;
        Ok(victim)
    }

    /// Opens a connection and returns its ID.
    fn next_id(&self) -> anyhow::Result<u64> {
        Ok(self
            .database
            .query(if self.kind == Kind::Redis { "CLIENT ID" } else { "SELECT CONNECTION_ID()" })?
            .parse()?)
    }

    /// Waits until the server is older than the margin of the agent's uptime check.
    async fn settle(&self) -> anyhow::Result<()> {
        let (question, name) = match self.kind {
            Kind::Mariadb | Kind::Mysql => ("SHOW GLOBAL STATUS LIKE 'Uptime'", "Uptime\t"),
            Kind::Redis => ("INFO server", "uptime_in_seconds:"),
            Kind::Postgres => return Ok(()),
        };
        let uptime = |text: String| text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        until("the server is up for 3 s", async || uptime(self.database.query(question).ok()?).filter(|s| *s >= 3))
            .await?;
        Ok(())
    }
}

/// Restarts the agent, and waits until it has published a session.
async fn restart(monitor: &mut Monitor, nodes: &str, session: u64) -> anyhow::Result<()> {
    monitor.restart(nodes)?;
    let now_us = std::time::UNIX_EPOCH.elapsed()?.as_micros();
    let shown = format!(
        "SELECT COUNT(*) FROM cluster_processlist WHERE node_id = 'n' AND id = {session} \
         AND UNIX_TIMESTAMP(collected_at) * 1000000 > {now_us}"
    );
    until("the session is published", async || (monitor.text(&shown).await == "1").then_some(())).await
}

async fn error_of(client: &Client, sql: &str) -> String {
    client.query(sql).await.expect_err(sql).to_string()
}

async fn assert_fails(client: &Client, sql: &str, expected: &str) {
    let error = error_of(client, sql).await;
    assert!(error.contains(expected), "{sql}: {error}");
}

async fn kills_only_the_published_session(kind: Kind) -> anyhow::Result<()> {
    let Some(mut server) = Server::start(kind).await? else { return Ok(()) };
    server.settle().await?;
    let (victim, bystander) = (server.victim(false).await?, server.victim(false).await?);
    let mut monitor = Monitor::start(&server.node("")).await?;
    let (client, id) = (monitor.client.clone(), victim.id);
    let (kill, kill_query) = (format!("KILL {id} ON NODE 'db/n'"), format!("KILL QUERY {id} ON NODE 'n'"));
    restart(&mut monitor, &server.node("tables = ['processlist']"), id).await?;
    assert_fails(&client, &format!("KILL {id}"), &kill).await;
    assert_fails(&client, &kill, "set allow_kill = true").await;

    // The agent collects once, so the rows stay as they are.
    let collects_once = server.node(OPT_IN).replace("interval = '1s'", "interval = '1h'");
    restart(&mut monitor, &collects_once, id).await?;
    assert_fails(&client, "KILL 4000000000 ON NODE 'db/n'", "no session 4000000000 on node db/n").await;
    assert_fails(&client, &kill, server.grant()).await;
    assert_fails(&client, &kill_query, server.grant()).await;
    assert_eq!(server.is_busy(id), Some(true));
    server.database.query(server.grant())?;

    client.query(&kill_query).await?;
    until("the statement has ended", async || server.is_busy(id).filter(|is_busy| !is_busy)).await?;
    assert_fails(&client, &kill_query, "use KILL CONNECTION").await;
    client.query(&kill).await?;
    until("the session has ended", async || server.is_busy(id).is_none().then_some(())).await?;
    assert_fails(&client, &kill, "it has ended").await;
    assert_eq!(server.is_busy(bystander.id), Some(true));

    let reused = if kind == Kind::Postgres {
        // A test cannot force PID reuse. Simulate it by replacing `pg_stat_activity` with a view that shows the same
        // PID with a new `backend_start`.
        let now = server.database.query("SELECT now()")?;
        server.database.query(&format!(
            "ALTER VIEW pg_stat_activity RENAME TO real_activity; \
             CREATE VIEW pg_catalog.pg_stat_activity AS SELECT pid, usename, state, client_addr, backend_type, \
             timestamptz '{now}' AS backend_start FROM real_activity; GRANT SELECT ON pg_stat_activity TO unum"
        ))?;
        bystander
    } else {
        drop(bystander);
        let old = server.victim(true).await?;
        restart(&mut monitor, &collects_once, old.id).await?;
        let id = old.id;
        drop(old);
        server.database.kill()?;
        server.database.serve(&[]).await?;
        server.database.query(server.grant())?;
        while server.next_id()? + 1 < id {}
        let new = Victim { id, client: server.connect(true)? };
        // Watch the client process instead of polling the server, because a polling connection could take the session
        // ID that the client must get.
        until("the client has connected", async || has_connected(new.client.id()).then_some(())).await?;
        until("the ID is reused", async || server.is_busy(id).filter(|is_busy| *is_busy)).await?;
        new
    };
    let kill = format!("KILL {} ON NODE 'db/n'", reused.id);
    assert_fails(&client, &kill, "may have been reused").await;
    assert_eq!(server.is_busy(reused.id), Some(true));
    if kind == Kind::Postgres {
        server.database.query("DROP VIEW pg_stat_activity; ALTER VIEW real_activity RENAME TO pg_stat_activity")?;
    }
    // Once it is published, the new session can be killed.
    server.settle().await?;
    restart(&mut monitor, &collects_once, reused.id).await?;
    client.query(&kill).await?;
    until("the session has ended", async || server.is_busy(reused.id).is_none().then_some(())).await?;
    Ok(())
}

/// Whether a process has a socket and is waiting, so that its connection is ahead of any later one.
fn has_connected(process: u32) -> bool {
    let mut descriptors = std::fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    let has_socket = descriptors
        .any(|entry| std::fs::read_link(entry.path()).is_ok_and(|link| link.to_string_lossy().starts_with("socket:")));
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    has_socket && stat.contains(") S ")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_kill_ends_only_the_published_session() -> anyhow::Result<()> {
    kills_only_the_published_session(Kind::Mysql).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_kill_ends_only_the_published_session() -> anyhow::Result<()> {
    kills_only_the_published_session(Kind::Mariadb).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn postgres_kill_ends_only_the_published_session() -> anyhow::Result<()> {
    kills_only_the_published_session(Kind::Postgres).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn redis_kill_ends_only_the_published_session() -> anyhow::Result<()> {
    kills_only_the_published_session(Kind::Redis).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn kill_request_runs_at_most_once_and_never_after_it_expires() -> anyhow::Result<()> {
    let Some(server) = Server::start(Kind::Mariadb).await? else { return Ok(()) };
    server.database.query(server.grant())?;
    server.settle().await?;
    let mut victim = server.victim(false).await?;
    // Each cancelled statement is followed by another.
    writeln!(victim.client.stdin.as_mut().unwrap(), "SELECT SLEEP(600);\nSELECT SLEEP(600);")?;
    let cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let mut monitor = Monitor { agent: None, client: client.clone(), cluster, failures: Vec::new() };
    let (nodes, id) = (server.node(OPT_IN), victim.id);
    restart(&mut monitor, &nodes, id).await?;
    let kills = || server.database.query("SHOW GLOBAL STATUS LIKE 'Com_kill'").unwrap().replace("Com_kill\t", "");
    let kill = |key: &str| format!("KILL QUERY {id} ON NODE 'db/n' CHANGE KEY '{key}'");

    let (first, clients) = (kill("first"), [monitor.cluster.client(1)?, monitor.cluster.client(2)?]);
    futures::future::try_join_all(clients.iter().map(|client| client.query(&first))).await?;
    assert_eq!(kills(), "1");

    let agent = monitor.agent.as_ref().unwrap();
    agent.signal("STOP")?;
    let expired = error_of(&client, &kill("late")).await;
    agent.signal("CONT")?;
    assert!(expired.contains("unreachable or too old"), "{expired}");
    // Requests are delivered in order, so once this `KILL` returns, the agent has already skipped the expired request.
    client.query(&kill("second")).await?;
    assert_eq!(kills(), "2");

    monitor.cluster.kill(monitor.cluster.leader(1).await?)?;
    restart(&mut monitor, &nodes, id).await?;
    client.query(&first).await?;
    assert_fails(&client, &kill("late"), "expired without running").await;
    assert_eq!(kills(), "2");
    client.query(&kill("third")).await?;
    assert_eq!(kills(), "3");
    Ok(())
}

/// Publishes sessions 1 to 9 of node `app/a` through the SDK.
async fn application(client: &Client) -> anyhow::Result<Publisher> {
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("app", "a")?));
    let table = Table::new("processlist", &[("id", DataType::UInt64, "")])?;
    publisher.push(vec![(1..=9).fold(table, |table, id| table.row([Value::UInt64(id)])).snapshot()]).await?;
    Ok(publisher)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn kill_works_and_reports_its_outcome_over_every_client_protocol() -> anyhow::Result<()> {
    if !is_installed("curl") {
        skip("curl is not installed");
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (client, member) = (cluster.client(1)?, cluster.member(1));
    let killed = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&killed);
    let handler = tokio::spawn(application(&client).await?.serve_kills(move |kill: SessionKill, _| {
        log.lock().unwrap().push((kill.session_id, kill.query_only));
        async move { if kill.session_id == 9 { std::future::pending().await } else { KillOutcome::Killed } }
    }));

    let mut mysql = mysql_async::Conn::from_url(format!("mysql://ann@{}", member.mysql_addr)).await?;
    mysql.query_drop("KILL CONNECTION 1 ON NODE 'app/a'").await?;
    mysql.exec_drop("KILL QUERY ? ON NODE ?", (2, "app/a")).await?;
    let url = format!("http://{}/v1/query", member.http_addr);
    let http = |sql: &str| run(Path::new("curl"), &["-sS", "-w", " %{http_code}", &url, "-d", sql], "").unwrap().stdout;
    assert!(http("KILL 3 ON NODE 'a'").ends_with(" 200"));
    FlightClient::connect(&member.addr, Consistency::Linearizable).await?.ask("KILL 4 ON NODE 'app/a'", None).await?;
    assert_eq!(*killed.lock().unwrap(), [(1, false), (2, true), (3, false), (4, false)]);

    assert!(http("KILL 10 ON NODE 'a'").ends_with(" 404"));
    // MySQL's ER_NO_SUCH_THREAD.
    for sql in ["KILL 10 ON NODE 'a'", "KILL TIDB 999999", "KILL TIDB QUERY 5"] {
        let error = mysql.query_drop(sql).await.unwrap_err();
        assert!(matches!(&error, mysql_async::Error::Server(error) if error.code == 1094), "{sql}: {error}");
    }
    assert_fails(&client, "KILL 1 ON NODE 'app/b'", "unknown node app/b").await;
    assert_fails(&client, "KILL 1 ON 'app/a'", "Expected: NODE").await;

    client.query("SET max_execution_time = 3000").await?;
    let unknown = client.query("KILL 9 ON NODE 'app/a'").await.unwrap_err();
    assert!(matches!(&unknown, Error::OutcomeUnknown { .. }), "{unknown:?}");
    assert!(unknown.to_string().contains("did not report whether it killed session 9"), "{unknown}");
    assert_eq!(killed.lock().unwrap().len(), 5);
    // Simulate an agent from an earlier release, which does not subscribe to kill requests.
    handler.abort();
    assert_fails(&client, "KILL 5 ON NODE 'app/a'", "unreachable or too old").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn kill_requires_a_privilege_and_is_audited() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let client = |who: &str| {
        let builder = Client::builder([cluster.member(1).addr.clone()]);
        anyhow::Ok(builder.certificates(Some(authority.certificates(who)?)).build()?)
    };
    let (root, ann) = (client("user/root")?, client("user/ann")?);
    let publisher = application(&client("node/app/a")?).await?;
    let handler = tokio::spawn(publisher.serve_kills(async |_, _| KillOutcome::Killed));
    root.query("CREATE USER ann").await?;
    for sql in ["KILL 1 ON NODE 'app/a'", "KILL 10 ON NODE 'app/b'"] {
        assert_fails(&ann, sql, "this requires CONNECTION_ADMIN").await;
    }
    assert!(!error_of(&ann, "KILL 1").await.contains("app/a"), "ann may not read cluster_processlist");
    root.query("GRANT CONNECTION_ADMIN TO ann").await?;
    ann.query("KILL 1 ON NODE 'app/a'").await?;
    handler.abort();

    let mut monitor = Monitor { agent: None, client: root, cluster, failures: Vec::new() };
    let audit =
        "SELECT outcome FROM cluster_audit_log WHERE user = 'ann' AND statement LIKE 'KILL 1 ON NODE%' ORDER BY time";
    monitor.expect(audit, "refused\nunknown\ndone").await;
    monitor.finish()
}
