//! Session settings that the agent inherits must not harm the database or change what is published.

use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::Kind;

use super::{Monitor, mysql, node, postgres};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_globals_and_init_connect_are_overridden() -> anyhow::Result<()> {
    globals_and_init_connect(Kind::Mysql, "ANSI,NO_BACKSLASH_ESCAPES,PAD_CHAR_TO_FULL_LENGTH").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_globals_and_init_connect_are_overridden() -> anyhow::Result<()> {
    globals_and_init_connect(Kind::Mariadb, "ORACLE,NO_BACKSLASH_ESCAPES,EMPTY_STRING_IS_NULL").await
}

async fn globals_and_init_connect(kind: Kind, sql_mode: &str) -> anyhow::Result<()> {
    let Some((server, url)) = mysql::start(kind, &[]).await? else { return Ok(()) };
    let as_root = |sql: &str| {
        server.query(&format!("SET autocommit = 1, sql_big_selects = 1; SET SESSION TRANSACTION READ WRITE; {sql}"))
    };
    let holds_nothing = async || {
        let open = "SELECT COUNT(*) FROM information_schema.INNODB_TRX";
        until("no transaction is open", async || as_root(open).ok().filter(|count| count == "0")).await?;
        // `TRUNCATE` blocks while any other session holds a metadata lock on the table.
        as_root("SET lock_wait_timeout = 10; TRUNCATE mysql.slow_log")
    };
    server.query(&format!(
        "SET NAMES utf8mb4; CREATE TABLE app.`größe` (id INT PRIMARY KEY); GRANT INSERT ON app.* TO unum; \
         SET GLOBAL TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY; \
         SET GLOBAL autocommit = 0, completion_type = 'RELEASE', sql_mode = '{sql_mode}', sql_select_limit = 1, \
         max_join_size = 1, sql_safe_updates = 1, div_precision_increment = 0, lc_messages = 'de_DE'"
    ))?;
    let nodes = node("n", &url, "");
    let mut monitor = Monitor::start(&nodes).await?;
    let tables = "SELECT table_name FROM cluster_table_sizes ORDER BY 1";
    monitor.expect(tables, "größe\nt").await;
    monitor.expect("SELECT state FROM cluster_sources", "ok").await;
    holds_nothing().await?;
    for key in ["autocommit", "sql_mode", "sql_select_limit", "div_precision_increment", "lc_messages"] {
        let global = as_root(&format!("SHOW GLOBAL VARIABLES LIKE '{key}'"))?.replace('\t', " ");
        monitor
            .expect(
                &format!("SELECT `key`, value FROM cluster_config WHERE node_id = 'n' AND `key` = '{key}'"),
                &global,
            )
            .await;
    }
    as_root("SELECT SLEEP(0.6) AS fraction")?;
    let slow = "SELECT query_time >= 0.6 AND query_time <> ROUND(query_time) AS exact FROM cluster_slow_query \
        WHERE node_id = 'n' AND query LIKE '%AS fraction%'";
    monitor.expect(slow, "1").await;
    monitor.client.query("SET CONFIG db max_connections = 123").await?;
    monitor.expect("SELECT state FROM config_change_nodes", "applied").await;

    // `init_connect` does not run for administrators.
    as_root(
        "REVOKE SUPER ON *.* FROM unum; SET GLOBAL TRANSACTION READ WRITE; CREATE TABLE app.logins (n INT); \
         SET GLOBAL autocommit = 1, \
         init_connect = 'SET NAMES latin1; SET sql_select_limit = 0; START TRANSACTION; INSERT INTO app.logins VALUES (1)'",
    )?;
    monitor.restart(&nodes)?;
    monitor.expect(tables, "größe\nlogins\nt").await;
    holds_nothing().await?;
    assert_eq!(as_root("SELECT n FROM app.logins")?, "1");
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn postgres_role_and_database_settings_are_overridden() -> anyhow::Result<()> {
    let Some((server, url)) = postgres::start(&["-c", "max_prepared_transactions=1"]).await? else { return Ok(()) };
    // Before PostgreSQL 15, only a superuser can run ALTER SYSTEM.
    server.query("ALTER ROLE unum SUPERUSER; CREATE TABLE t (id INT)")?;
    server.query("CREATE DATABASE app")?;
    // With the search path below, these replace the catalog's objects.
    let decoys = "CREATE TABLE public.pg_class (); CREATE TABLE public.pg_settings (); CREATE TABLE public.pg_stat_activity (); \
        CREATE FUNCTION public.lower(name) RETURNS text LANGUAGE sql AS 'SELECT NULL::text'";
    server.query(decoys)?;
    server.query_in("app", &format!("{decoys}; CREATE SEQUENCE s MAXVALUE 1000; SELECT setval('s', 123)"))?;
    for setting in [
        "search_path = public, pg_catalog",
        "default_transaction_isolation = serializable",
        "default_transaction_read_only = on",
        "default_transaction_deferrable = on",
        "extra_float_digits = -15",
        "quote_all_identifiers = on",
        "idle_in_transaction_session_timeout = 1",
        "standard_conforming_strings = off",
        "client_encoding = LATIN1",
        "DateStyle = German",
        "IntervalStyle = iso_8601",
        "TimeZone = 'Asia/Kathmandu'",
    ] {
        server.query(&format!("ALTER ROLE unum SET {setting}"))?;
    }
    // A deferrable transaction waits for this one.
    server.query("BEGIN ISOLATION LEVEL SERIALIZABLE; LOCK t; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'x'")?;
    let _waiter = server.begin("SELECT 1 AS größe FROM t")?;

    let mut monitor = Monitor::start(&node("n", &url, "allow_kill = true")).await?;
    monitor.expect("SELECT schema_name, used_ratio FROM cluster_sequence_usage", "app.public 0.123").await;
    monitor.expect("SELECT object, waiting_query FROM cluster_lock_waits", "t SELECT ? AS größe FROM t").await;
    monitor.expect("SELECT state FROM cluster_sources", "ok").await;
    // A setting that the agent's role overrides is published as NULL, because the server-wide value is hidden. The
    // agent's own session overrides hide no values.
    let value = |key: &str| format!("SELECT value FROM cluster_config WHERE node_id = 'n' AND `key` = '{key}'");
    for (key, expected) in [
        ("statement_timeout", "0s"),
        ("lock_timeout", "0s"),
        ("search_path", "NULL"),
        ("transaction_isolation", "NULL"),
        ("transaction_read_only", "NULL"),
    ] {
        monitor.expect(&value(key), expected).await;
    }

    monitor.client.query("SET CONFIG db lock_timeout = '1h'").await?;
    monitor.expect("SELECT state FROM config_change_nodes", "applied").await;
    assert_eq!(server.query("SHOW lock_timeout")?, "1h");
    let waiter = "SELECT pid FROM pg_locks WHERE NOT granted";
    monitor.client.query(&format!("KILL {} ON NODE 'db/n'", server.query(waiter)?)).await?;
    until("the session has ended", async || server.query(waiter).ok().filter(String::is_empty)).await?;

    server.query("ALTER ROLE unum RESET ALL")?;
    monitor.restart(&node("n", &url, ""))?;
    monitor.expect(&value("search_path"), &server.query("SHOW search_path")?).await;
    monitor.expect(&value("transaction_isolation"), "read committed").await;
    monitor.finish()
}
