//! PostgreSQL with missing grants or many databases, behind a real PgBouncer, and as an imitation of managed services.

use std::time::Duration;

use unum_chaos_tests::harness::cluster::{binary, until};
use unum_client::Program;
use unum_client::sources::{self, Kind, SourceSpec, TableSelection};

use super::postgres::{start, stop};
use super::{Monitor, check, node, pgbouncer};

/// Replaces a system view with one that first runs a PL/pgSQL statement.
fn intercept(view: &str, statement: &str) -> String {
    format!(
        "ALTER VIEW {view} RENAME TO real_{view}; \
         CREATE FUNCTION public.read_{view}() RETURNS SETOF real_{view} LANGUAGE plpgsql AS $$ BEGIN {statement}; END $$; \
         CREATE VIEW pg_catalog.{view} AS SELECT * FROM public.read_{view}(); GRANT SELECT ON {view} TO PUBLIC"
    )
}

/// A query for the current findings of a built-in rule, which does not wait for the rule's schedule.
async fn findings_query(monitor: &Monitor, rule: &str) -> anyhow::Result<String> {
    let sql = format!("SELECT definition FROM inspection.rules WHERE name = '{rule}'");
    let definition = until(&sql, async || Some(monitor.text(&sql).await).filter(|text| !text.is_empty())).await?;
    Ok(format!("SELECT item, value FROM ({definition}) findings ORDER BY 1"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn source_stays_healthy_under_simulated_aurora_and_cloud_sql_restrictions() -> anyhow::Result<()> {
    let Some((server, _)) = start(&["--allow_system_table_mods=on", "--autovacuum=off"]).await? else { return Ok(()) };
    for database in ["rdsadmin", "cloudsqladmin", "tenant_1", "closed"] {
        server.query(&format!("CREATE DATABASE {database}"))?;
    }
    server.query(
        "CREATE ROLE rds_superuser; REVOKE CONNECT ON DATABASE closed FROM PUBLIC; \
         REVOKE EXECUTE ON FUNCTION pg_control_checkpoint FROM PUBLIC",
    )?;
    let unsupported = "RAISE feature_not_supported USING MESSAGE = 'Function pg_stat_get_wal_receiver() is currently not supported in Aurora'";
    server.query(&intercept("pg_stat_wal_receiver", unsupported))?;
    let hba = server.path("data/pg_hba.conf");
    std::fs::write(
        &hba,
        format!("host rdsadmin,cloudsqladmin,tenant_1 all all reject\n{}", std::fs::read_to_string(&hba)?),
    )?;
    // Transaction IDs wrap around, so this one is 1.29 billion in the past.
    server.query("UPDATE pg_database SET datfrozenxid = '3000000000' WHERE datname = 'rdsadmin'")?;
    server.query("ALTER SYSTEM SET superuser_reserved_connections = 90")?;
    let reader = server.replica().await?;
    let url = format!("postgres://unum@127.0.0.1:{}/postgres", reader.port);
    let keys = "exclude_databases = ['tenant_*']\nlocal = false";
    let mut monitor = Monitor::start(&node("n", &url, keys)).await?;

    let age = reader.query("SELECT age(datfrozenxid) FROM pg_database WHERE datname = 'rdsadmin'")?;
    monitor.expect("SELECT value FROM cluster_status WHERE name = 'rdsadmin.xid_age'", &age).await;
    let old_databases = findings_query(&monitor, "transaction_id_age").await?;
    monitor.expect(&old_databases, &format!("rdsadmin.xid_age {age}")).await;
    monitor
        .expect("SELECT server_role, port FROM cluster_replication_topology", &format!("replica {}", reader.port))
        .await;
    let sources = "SELECT state, unavailable LIKE '%not supported in Aurora%' AS named FROM cluster_sources";
    monitor.expect(sources, "ok 1").await;
    monitor.expect("SELECT disk FROM cluster_node_info WHERE node_id = 'n'", "NULL").await;
    let log = || std::fs::read_to_string(reader.path("log")).unwrap();
    let errors = log().matches("ERROR:").count();
    monitor.client.query("SET CONFIG db work_mem = '8MiB'").await?;
    monitor.expect("SELECT error LIKE '%parameter group%' AS named FROM config_change_nodes", "1").await;
    monitor
        .expect("SELECT per_second > 0 AS polled FROM cluster_status WHERE name = 'postgres.xact_commit'", "1")
        .await;
    assert_eq!(log().matches("ERROR:").count(), errors, "unsupported queries were repeated");
    let report = check(&url, keys).unwrap();
    assert!(report.contains("GRANT CONNECT ON DATABASE closed TO unum;"), "{report}");
    assert!(!log().contains("pg_hba.conf rejects"), "{}", log());

    let near_limit = findings_query(&monitor, "connections_near_limit").await?;
    monitor.expect(&near_limit, "").await;
    let _clients = (0..7).map(|_| reader.begin("SELECT pg_sleep(600)")).collect::<anyhow::Result<Vec<_>>>()?;
    let usage = "SELECT format('max_connections %s of %s', count(*), \
            current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int) \
        FROM pg_stat_activity WHERE client_port IS NOT NULL AND pid <> pg_backend_pid()";
    until("connections_near_limit reports the server's connection count", async || {
        (monitor.text(&near_limit).await == reader.query(usage).unwrap()).then_some(())
    })
    .await?;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn slow_locked_or_forbidden_objects_do_not_block_the_rows_of_other_objects() -> anyhow::Result<()> {
    let more = ["--allow_system_table_mods=on", "--max_prepared_transactions=1"];
    let Some((server, url)) = start(&more).await? else { return Ok(()) };
    server.query(&intercept("pg_stat_archiver", "PERFORM pg_sleep(600)"))?;
    server.query(
        "REVOKE SELECT ON pg_stat_progress_vacuum FROM PUBLIC; CREATE TABLE locked (v TEXT); \
         CREATE TABLE parent (id INT PRIMARY KEY) PARTITION BY HASH (id); \
         CREATE TABLE leaf PARTITION OF parent FOR VALUES WITH (MODULUS 2, REMAINDER 0); \
         CREATE TABLE branch PARTITION OF parent FOR VALUES WITH (MODULUS 2, REMAINDER 1) PARTITION BY LIST (id); \
         CREATE TABLE twig PARTITION OF branch DEFAULT; INSERT INTO parent SELECT generate_series(1, 1000); \
         CREATE SEQUENCE shared; CREATE TABLE a (wide BIGINT DEFAULT nextval('shared'), narrow INT DEFAULT nextval('shared'), \
            bucket SMALLINT DEFAULT nextval('shared') % 10); \
         CREATE TABLE b (id BIGSERIAL PRIMARY KEY); CREATE TABLE c (b_id INT REFERENCES b); CREATE SEQUENCE ring MAXVALUE 100 CYCLE; \
         SELECT setval('shared', 2100000000), setval('b_id_seq', 2147483640), setval('ring', 95); \
         GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO unum; CREATE SEQUENCE ext.hidden",
    )?;
    server.query("BEGIN; LOCK locked; PREPARE TRANSACTION 'x'")?;
    let mut monitor = Monitor::start(&node("n", &url, "").replace("'30s'", "'10s'")).await?;

    let size = server.query("SELECT sum(pg_total_relation_size(relid)) FROM pg_partition_tree('parent')")?;
    let sizes = "SELECT table_name, total_bytes FROM cluster_table_sizes \
        WHERE table_name IN ('locked', 'parent', 'leaf', 'branch', 'twig') ORDER BY 1";
    monitor.expect(sizes, &format!("locked NULL\nparent {size}")).await;
    let sequences = "SELECT sequence_name, column_name, remaining FROM cluster_sequence_usage ORDER BY 1";
    monitor.expect(sequences, "b_id_seq b_id 7\nhidden NULL NULL\nshared narrow 47483647").await;
    let near_limit = findings_query(&monitor, "sequence_near_limit").await?;
    let findings = "public.b_id_seq 100% used, 7 left\npublic.shared 98% used, 47483647 left";
    monitor.expect(&near_limit, findings).await;
    monitor
        .expect("SELECT name FROM cluster_status WHERE name = 'connections' OR name LIKE 'archiver%'", "connections")
        .await;
    for part in [
        "status: canceling statement due to statement timeout",
        "GRANT SELECT ON pg_stat_progress_vacuum TO unum;",
        "GRANT SELECT ON ALL SEQUENCES IN SCHEMA ext TO unum;",
    ] {
        monitor.expect(&format!("SELECT state FROM cluster_sources WHERE message LIKE '%{part}%'"), "partial").await;
    }
    server.query("REVOKE pg_monitor FROM unum")?;
    monitor
        .expect(
            "SELECT state FROM cluster_sources WHERE message LIKE '%lock_waits: other%GRANT pg_monitor TO unum;%'",
            "partial",
        )
        .await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn source_works_through_pgbouncer_in_transaction_mode() -> anyhow::Result<()> {
    if pgbouncer::is_missing() {
        return Ok(());
    }
    let Some((mut server, _)) = start(&[]).await? else { return Ok(()) };
    server.query("ALTER ROLE unum SUPERUSER")?;
    server.query_in("template1", "CREATE TABLE t (id INT)")?;
    server.query("CREATE DATABASE absent")?;
    let mut databases = vec!["postgres".to_owned()];
    for number in 0..13 {
        server.query(&format!("CREATE DATABASE d{number:02}"))?;
        databases.push(format!("d{number:02}"));
    }
    let settings = "server_round_robin = 1\nserver_login_retry = 1";
    let (_pooler, port) = pgbouncer::start(&server, &databases, &["unum"], settings).await?;
    let url = format!("postgres://unum@127.0.0.1:{port}/postgres");
    let mut monitor = Monitor::start(&node("n", &url, "").replace("'30s'", "'120s'")).await?;

    // The pooler keeps a connection to each visited database.
    monitor
        .expect(
            "SELECT state FROM cluster_sources WHERE message LIKE '%not up to date in databases d11, d12; connect directly%'",
            "partial",
        )
        .await;
    assert_eq!(server.query("SELECT count(DISTINCT datname) FROM pg_stat_activity WHERE usename = 'unum'")?, "12");
    server.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'd10'")?;
    monitor.restart(&node("n", &url, "exclude_databases = ['d1*']"))?;
    monitor.expect("SELECT state FROM cluster_sources WHERE unavailable LIKE '%no such database: absent%'", "ok").await;
    monitor.expect("SELECT COUNT(*) FROM cluster_table_sizes", "10").await;

    // A later include overrides `postgresql.conf`, but not the agent's change.
    let file = server.path("data/postgresql.conf");
    std::fs::write(server.path("data/last.conf"), "work_mem = '2MB'\n")?;
    std::fs::write(&file, std::fs::read_to_string(&file)? + "work_mem = '1MB'\ninclude 'last.conf'\n")?;
    monitor.client.query("SET CONFIG db work_mem = '9MiB'").await?;
    monitor.expect("SELECT state FROM config_change_nodes", "applied").await;
    stop(&server, "-INT").await?;
    server.serve(&[]).await?;
    assert_eq!(server.query("SHOW work_mem")?, "9MB");
    monitor.expect("SELECT kind FROM cluster_database_events WHERE kind <> 'outage'", "restart").await;
    monitor.finish()
}

/// Calls the source directly, because the agent reads table sizes only once a minute.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn each_reading_continues_with_the_database_at_which_the_last_one_stopped() -> anyhow::Result<()> {
    const FIRST_READING: usize = 12;
    let Some((server, url)) = start(&["--log_connections=on"]).await? else { return Ok(()) };
    let names: Vec<_> = (0..=FIRST_READING).map(|number| format!("d{number:02}")).collect();
    server.query_in("template1", "CREATE TABLE t (id INT)")?;
    for name in &names {
        server.query(&format!("CREATE DATABASE {name}"))?;
    }
    let spec = SourceSpec { url: Some(url), timeout: Duration::from_secs(600), ..SourceSpec::new(Kind::Postgres) };
    let source = sources::open(&spec, &Program::at(binary("unum")?)).unwrap();
    let sizes = TableSelection::of(Kind::Postgres, Some(&["table_sizes".into()])).unwrap();
    // Returns all visits so far, from the server's log.
    let read = async || {
        let reading = source.read(&sizes).await.unwrap();
        let log = std::fs::read_to_string(server.path("log")).unwrap();
        let logins =
            log.lines().filter_map(|line| line.split_once("authorized: user=unum database=")?.1.split(' ').next());
        let visits: Vec<_> = logins.filter(|name| *name != "postgres").map(str::to_owned).collect();
        assert!(visits.iter().eq(names.iter().cycle().take(visits.len())), "{visits:?}");
        // A database keeps its rows between visits.
        assert_eq!(reading.tables[0].rows.len(), visits.len().min(names.len()));
        assert_eq!(reading.missing.is_empty(), visits.len() >= names.len(), "{:?}", reading.missing);
        visits
    };
    assert_eq!(read().await, names[..FIRST_READING]);
    until("the second round has begun", async || {
        tokio::time::sleep(Duration::from_secs(1)).await;
        (read().await.len() > names.len()).then_some(())
    })
    .await
}
