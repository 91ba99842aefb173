//! Tests of database sources, comparing the agent's tables with the output of each database's native client.

use std::path::Path;

use unum_chaos_tests::findings;
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, run, until};
use unum_chaos_tests::harness::databases;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::skip;
use unum_client::Client;

/// The grants documented in docs/databases/MYSQL-SETUP.md.
const GRANTS: &str = "CREATE USER unum@'%' IDENTIFIED BY 'hush'; GRANT PROCESS, SLAVE MONITOR ON *.* TO unum@'%'; \
    GRANT SELECT ON performance_schema.* TO unum@'%'; GRANT SELECT ON mysql.slow_log TO unum@'%'; CREATE DATABASE app; \
    GRANT SELECT ON app.* TO unum@'%'";

/// A Unum cluster and one database of each kind.
struct Site {
    cluster: Cluster,
    client: Client,
    maria: Database,
    postgres: Database,
    redis: Database,
    dir: tempfile::TempDir,
}

impl Site {
    /// Reports a skip and returns `None` if the databases are not installed.
    async fn start() -> anyhow::Result<Option<Self>> {
        if let Some(why) = databases::unavailable() {
            skip(&why);
            return Ok(None);
        }
        let cluster = Cluster::start(1).await?;
        let (maria, postgres, redis) = futures::try_join!(
            Database::start(Kind::Mariadb, &["--server-id=1", "--log-bin"]),
            Database::start(Kind::Postgres, &[]),
            Database::start(Kind::Redis, &["--slowlog-log-slower-than", "50000", "--enable-debug-command", "yes"]),
        )?;
        maria.query(GRANTS)?;
        for statement in ["CREATE ROLE unum LOGIN", "GRANT pg_monitor TO unum", "CREATE EXTENSION pg_stat_statements"] {
            postgres.query(statement)?;
        }
        let dir = tempfile::tempdir()?;
        std::fs::write(dir.path().join("password"), "hush\n")?;
        Ok(Some(Self { client: cluster.client(1)?, cluster, maria, postgres, redis, dir }))
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_string_lossy().into_owned()
    }

    /// Renders `agent.toml`, adding `more` to the MariaDB source.
    fn file(&self, more: &str) -> String {
        let (maria, postgres, redis) = (self.maria.port, self.postgres.port, self.redis.port);
        let (endpoints, password, state) =
            (self.cluster.endpoints().join("\", \""), self.path("password"), self.path("state"));
        format!(
            r#"
endpoints = ["{endpoints}"]
state_dir = "{state}"
[[node]]
type = "mariadb"
id = "maria"
interval = "500ms"
[[node.source]]
kind = "mysql"
url = "mysql://unum@127.0.0.1:{maria}"
password = {{ file = "{password}" }}
interval = "300ms"
{more}
[[node]]
type = "postgres"
id = "pg"
interval = "500ms"
[[node.source]]
kind = "postgres"
url = "postgres://unum@127.0.0.1:{postgres}/postgres"
interval = "300ms"
[[node]]
type = "redis"
id = "redis"
interval = "500ms"
[[node.source]]
kind = "redis"
url = "redis://127.0.0.1:{redis}"
interval = "300ms"
"#
        )
    }

    fn agent(&self, file: &str) -> anyhow::Result<Process> {
        let path = self.path("agent.toml");
        std::fs::write(&path, file)?;
        Process::spawn(&binary("unum")?, &["agent".into(), "--config".into(), path], Path::new(&self.path("agent.log")))
    }

    /// Each row of a query, with its values separated by spaces. Empty if the query fails.
    async fn rows(&self, sql: &str) -> Vec<String> {
        let Ok(result) = self.client.query(sql).await else { return Vec::new() };
        let names: Vec<_> = result.schema.fields().iter().map(|field| field.name().clone()).collect();
        let row = |row: unum_client::Row<'_>| {
            let value = |name: &String| row.get::<Option<String>>(name).ok().flatten().unwrap_or_default();
            names.iter().map(value).collect::<Vec<_>>().join(" ")
        };
        result.rows().map(row).collect()
    }

    async fn until_rows(&self, what: &str, sql: &str, expected: &[&str]) -> anyhow::Result<()> {
        let found = until(what, async || Some(self.rows(sql).await).filter(|rows| rows == expected)).await;
        match found {
            Ok(_) => Ok(()),
            Err(error) => {
                let sources = self.rows("SELECT node_id, state, message FROM cluster_sources ORDER BY node_id").await;
                let found = self.rows(sql).await;
                anyhow::bail!("{error}: {sql}: {found:?} instead of {expected:?}; sources: {sources:?}")
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn different_databases_publish_into_common_tables() -> anyhow::Result<()> {
    let Some(site) = Site::start().await? else { return Ok(()) };
    let Site { maria, postgres, redis, .. } = &site;
    let agent = site.agent(&site.file(""))?;
    site.until_rows(
        "all sources are healthy",
        "SELECT node_id, source, state, message FROM cluster_sources ORDER BY node_id",
        &["maria mysql ok ", "pg postgres ok ", "redis redis ok "],
    )
    .await?;

    // Slow queries from every database appear with their literals redacted.
    let long = (
        maria.begin("SELECT SLEEP(1.2), 'secret'")?,
        postgres.begin("SELECT pg_sleep(2.5), 'secret'")?,
        redis.begin("DEBUG SLEEP 0.2")?,
    );
    site.until_rows(
        "the slow queries are published",
        "SELECT node_id, query FROM cluster_slow_query WHERE node_type <> 'unum' AND (LOWER(query) LIKE '%sleep(%' OR query LIKE 'DEBUG%') ORDER BY node_id",
        &["maria SELECT SLEEP(?), ?", "pg SELECT pg_sleep(?), ?", "redis DEBUG ? ?"],
    )
    .await?;
    drop(long);
    let seconds = "SELECT query_time >= 1.1 AND query_time < 1.9 AS n FROM cluster_slow_query WHERE node_id = 'maria' AND query LIKE '%SLEEP%'";
    site.until_rows("the query time is correct", seconds, &["1"]).await?;

    // The agent follows the slow log through changes of destination and rotation.
    let logged = "SELECT COUNT(*) AS n FROM cluster_slow_query WHERE node_id = 'maria' AND query LIKE '%AS logged%'";
    let _ends_last = maria.begin("SELECT SLEEP(1.5) AS logged")?;
    maria.query("SELECT SLEEP(0.6) AS logged")?;
    site.until_rows("both queries are published, in either order", logged, &["2"]).await?;
    maria.query("SET GLOBAL log_output = 'FILE'")?;
    maria.query("SELECT SLEEP(0.6) AS logged")?;
    site.until_rows("the query is read from the log file", logged, &["3"]).await?;
    let file = maria.path(&format!("data/{}", maria.query("SELECT @@GLOBAL.slow_query_log_file")?));
    std::fs::rename(&file, format!("{file}.1"))?;
    maria.query("FLUSH SLOW LOGS")?;
    maria.query("SELECT SLEEP(0.6) AS logged")?;
    site.until_rows("the query is read from the rotated log", logged, &["4"]).await?;
    maria.query("SET GLOBAL log_output = 'TABLE'")?;

    // Lock waits use the databases' own session IDs.
    maria.query("CREATE TABLE app.t (a INT PRIMARY KEY, b INT) ENGINE = InnoDB; INSERT INTO app.t VALUES (1, 1)")?;
    postgres.query("CREATE TABLE t (a INT)")?;
    let _holds = (
        maria.begin("BEGIN; UPDATE app.t SET b = 2; SELECT SLEEP(100)")?,
        postgres.begin("BEGIN; LOCK TABLE t; SELECT pg_sleep(100)")?,
    );
    let holders = (
        // INNODB_TRX is never refreshed if it is polled more than ten times per second.
        until("a session holds the row lock", async || {
            let sleeps = "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO = 'SELECT SLEEP(100)'";
            maria.query(sleeps).ok().filter(|id| !id.is_empty())
        })
        .await?,
        until("a session holds the table lock", async || {
            postgres.query("SELECT pid FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND granted AND relation = 't'::regclass").ok().filter(|id| !id.is_empty())
        })
        .await?,
    );
    let _waits = (maria.begin("UPDATE app.t SET b = 3 WHERE a = 1")?, postgres.begin("SELECT * FROM t")?);
    let waits = "SELECT node_id, blocking_id, waiting_query FROM cluster_lock_waits ORDER BY node_id";
    let expected = [
        format!("maria {} UPDATE app.t SET b = ? WHERE a = ?", holders.0),
        format!("pg {} SELECT * FROM t", holders.1),
    ];
    site.until_rows("the lock waits are published", waits, &[&expected[0], &expected[1]]).await?;

    // Execution counts come from the databases' own statistics.
    (0..7).try_for_each(|number| maria.query(&format!("SELECT {number} AS seven")).map(drop))?;
    (0..7).try_for_each(|number| postgres.query(&format!("SELECT {number} + 1 AS seven")).map(drop))?;
    let seven =
        "SELECT node_id, exec_count FROM cluster_statements_summary WHERE digest_text LIKE '%seven%' ORDER BY node_id";
    site.until_rows("statements are counted", seven, &["maria 7", "pg 7"]).await?;

    let settings = [
        maria
            .query("SELECT COUNT(*) FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE <> 'SESSION ONLY'")?,
        postgres.query("SELECT count(*) FROM pg_settings")?,
    ];
    let counted =
        "SELECT COUNT(*) AS n FROM cluster_config WHERE node_id IN ('maria', 'pg') GROUP BY node_id ORDER BY node_id";
    site.until_rows("all settings are published", counted, &[&settings[0], &settings[1]]).await?;
    let version = maria.query("SELECT VERSION()")?;
    let info = "SELECT version, process_memory > 10000000 AS big, process_threads > 1 AS threads, cpu IS NOT NULL AS host \
        FROM cluster_node_infos WHERE id = 'maria'";
    site.until_rows("the server's process is identified", info, &[&format!("{version} 1 1 1")]).await?;
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replication_topology_and_failures_are_published() -> anyhow::Result<()> {
    let Some(mut site) = Site::start().await? else { return Ok(()) };
    let (maria, postgres, redis) =
        futures::try_join!(site.maria.replica(), site.postgres.replica(), site.redis.replica())?;
    // Monitor the database replicas with a copy of the primaries' configuration.
    let replicas = site.file("");
    let replicas = [(&site.maria, &maria), (&site.postgres, &postgres), (&site.redis, &redis)]
        .iter()
        .fold(replicas, |file, (source, replica)| {
            file.replace(&format!("127.0.0.1:{}", source.port), &format!("127.0.0.1:{}", replica.port))
        })
        .replace("id = \"", "id = \"copy_of_");
    let replicas = &replicas[replicas.find("[[node]]").expect("the first node")..];
    let _agent = site.agent(&(site.file("") + replicas))?;

    let all = "SELECT node_id, role, is_running FROM cluster_replication ORDER BY node_id";
    let runs = [
        "copy_of_maria replica true",
        "copy_of_pg replica true",
        "copy_of_redis replica true",
        "maria source true",
        "pg source true",
        "redis source true",
    ];
    site.until_rows("all replicas are replicating", all, &runs).await?;
    let of = |source: &Database| format!("127.0.0.1:{}", source.port);
    let peers = "SELECT peer FROM cluster_replication WHERE role = 'replica' AND lag_s < 60 ORDER BY node_id";
    site.until_rows(
        "each replica reports its source",
        peers,
        &[&of(&site.maria), &of(&site.postgres), &of(&site.redis)],
    )
    .await?;

    // MariaDB's replica stops on a conflicting statement. The other replicas lose their primary.
    site.maria.query("CREATE TABLE app.own (a INT PRIMARY KEY)")?;
    let copied = async || maria.query("INSERT INTO app.own VALUES (1)").ok();
    until("the table is replicated", copied).await?;
    site.maria.query("INSERT INTO app.own VALUES (1)")?;
    site.postgres.kill()?;
    site.redis.kill()?;
    let broken = "SELECT node_id, is_running, error LIKE '%Duplicate entry ''?'' for key%' AS why FROM cluster_replication \
        WHERE role = 'replica' ORDER BY node_id";
    site.until_rows(
        "replication has stopped on all replicas",
        broken,
        &["copy_of_maria false 1", "copy_of_pg false ", "copy_of_redis false "],
    )
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn set_config_is_verified_against_the_database() -> anyhow::Result<()> {
    let Some(mut site) = Site::start().await? else { return Ok(()) };
    site.maria.query("GRANT SUPER ON *.* TO unum@'%'")?;
    let agent = site.agent(&site.file(""))?;
    let known =
        "SELECT COUNT(*) > 100 AS n FROM cluster_config WHERE node_id IN ('maria', 'pg', 'redis') GROUP BY node_id";
    site.until_rows("the databases' settings are published", known, &["1", "1", "1"]).await?;

    let set = async |statement: &str| {
        let result = findings::rows(&site.client, &format!("{statement} WAIT 20s")).await;
        result.unwrap_or_else(|error| vec![error.to_string()])
    };
    let done = |rows: &[String], part: &str| {
        assert!(rows.len() == 1 && rows[0].contains(part), "{part:?} is not in {rows:?}");
    };
    done(&set("SET CONFIG mariadb max_connections = 123").await, "applied");
    assert_eq!(site.maria.query("SELECT @@GLOBAL.max_connections")?, "123");
    let note = "SELECT message LIKE '%max_connections will be lost when the database restarts%' AS n FROM cluster_sources WHERE node_id = 'maria'";
    site.until_rows("the change warns that a restart loses the value", note, &["1"]).await?;
    done(&set("SET CONFIG mariadb innodb_page_size = 8192").await, "rejected");
    // A value that the server adjusts is rejected and reverted.
    done(
        &set("SET CONFIG mariadb max_connections = 1").await,
        "adjusted the value to 10, so the previous value was restored; check the setting's range",
    );
    assert_eq!(site.maria.query("SELECT @@GLOBAL.max_connections")?, "123");

    let dry_run = site.client.query("SET CONFIG postgres max_connections = 77 DRY RUN").await?.warnings.join("\n");
    for part in ["max_connections needs a restart", "ALTER SYSTEM ON PARAMETER max_connections"] {
        assert!(dry_run.contains(part), "{dry_run}");
    }
    // Without the privilege, the error names the grant. With it, the value is applied.
    done(&set("SET CONFIG postgres work_mem = '8MiB'").await, "GRANT ALTER SYSTEM ON PARAMETER work_mem TO unum");
    site.postgres.query("ALTER ROLE unum SUPERUSER")?;
    done(&set("SET CONFIG postgres work_mem = '9MiB'").await, "applied");
    assert_eq!(site.postgres.query("SHOW work_mem")?, "9MB");
    done(&set("SET CONFIG postgres idle_in_transaction_session_timeout = '2m'").await, "applied");
    assert_eq!(site.postgres.query("SHOW idle_in_transaction_session_timeout")?, "2min");
    done(&set("SET CONFIG postgres max_connections = 77").await, "needs restart");
    // A list is set as separate elements, not as one quoted name.
    done(&set("SET CONFIG postgres search_path = 'public, pg_catalog'").await, "applied");
    assert_eq!(site.postgres.query("SHOW search_path")?, "public, pg_catalog");
    done(&set("SET CONFIG postgres session_preload_libraries = 'auto_explain, pg_stat_statements'").await, "applied");
    site.postgres.query("SELECT 1")?;
    done(&set("SET CONFIG postgres TimeZone = 'Asia/Tokyo'").await, "applied");

    done(&set("SET CONFIG redis maxmemory = '64MiB'").await, "applied");
    assert_eq!(site.redis.query("CONFIG GET maxmemory")?, "maxmemory\n67108864");
    let kept = std::fs::read_to_string(site.redis.path("redis.conf"))?;
    assert!(kept.contains("maxmemory 64mb"), "{kept}");
    done(&set("SET CONFIG redis maxmemory-policy = 'nonsense'").await, "rejected");
    site.postgres.kill()?;
    site.postgres.serve(&[]).await?;
    assert_eq!(site.postgres.query("SHOW max_connections")?, "77");

    // A change made while the agent is down is applied when it restarts.
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    site.rows("SET CONFIG mariadb max_connections = 124").await;
    let _agent = site.agent(&site.file(""))?;
    let now = async || (site.maria.query("SELECT @@GLOBAL.max_connections").ok()? == "124").then_some(());
    until("the setting is applied", now).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn source_failures_are_isolated_and_the_agent_config_reloads() -> anyhow::Result<()> {
    let Some(mut site) = Site::start().await? else { return Ok(()) };
    let (file, path) = (site.file(""), site.path("agent.toml"));
    let agent = site.agent(&file)?;
    let states = "SELECT node_id, state FROM cluster_sources ORDER BY node_id";
    site.until_rows("all are healthy", states, &["maria ok", "pg ok", "redis ok"]).await?;
    let count = "SELECT COUNT(*) > 100 AS n FROM cluster_status WHERE node_id = 'maria'";
    site.until_rows("the counters are published", count, &["1"]).await?;

    site.maria.kill()?;
    site.until_rows("the failure is reported", states, &["maria failing", "pg ok", "redis ok"]).await?;
    assert_eq!(site.rows(count).await, ["1"], "a failing source keeps its last rows");
    let up = "SELECT id, status FROM nodes WHERE type <> 'unum' ORDER BY id";
    let up = up.replace("type", "node_type");
    site.until_rows("its node is stale", &up, &["maria stale", "pg up", "redis up"]).await?;
    site.maria.serve(&[]).await?;
    site.until_rows("the source is healthy again", states, &["maria ok", "pg ok", "redis ok"]).await?;

    // An invalid file is logged and ignored. A node removed from the file releases its lease.
    std::fs::write(&path, file.replace("kind = \"redis\"", "kind = \"reddish\""))?;
    until("the error is reported", async || agent.log().contains("unknown variant `reddish`").then_some(())).await?;
    site.until_rows("all nodes are up", &up, &["maria up", "pg up", "redis up"]).await?;
    let without = file[..file.rfind("[[node]]").expect("the last node")].replace("id = \"pg\"", "id = \"other\"");
    std::fs::write(&path, without)?;
    agent.signal("HUP")?;
    let released = "SELECT node_id, status FROM publishers WHERE node_type <> 'unum' ORDER BY node_id";
    site.until_rows("the file takes effect", released, &["maria live", "other live", "pg released", "redis released"])
        .await?;

    // `--check` lists the available and missing tables.
    site.maria.query("REVOKE SELECT ON performance_schema.* FROM unum@'%'")?;
    std::fs::write(&path, &file)?;
    let checked = run(&binary("unum")?, &["agent", "--config", &path, "--check"], "")?;
    assert_eq!(checked.code, Some(0), "{checked:?}");
    for part in [
        "mariadb/maria mysql 127.0.0.1:",
        "missing statements_summary: SELECT command denied",
        "GRANT SELECT ON performance_schema.* TO `unum`@`%`;",
        "processlist of postgres/pg: ",
        "config: ",
    ] {
        assert!(checked.stdout.contains(part), "{part:?} is not in {}", checked.stdout);
    }
    assert!(!checked.stdout.contains("hush") && !agent.log().contains("hush"), "the password was leaked");
    site.redis.kill()?;
    let checked = run(&binary("unum")?, &["agent", "--config", &path, "--check"], "")?;
    assert!(checked.code == Some(1) && checked.stdout.contains("FAILS: "), "{checked:?}");
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}
