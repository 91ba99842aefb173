//! Tests of reading TiDB's memory tables over SQL from a mock TiDB. Every column must appear in
//! `information_schema.cluster_*`.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use unum_chaos_tests::harness::cluster::{Cluster, PATIENCE, Process, binary, ports, until};
use unum_chaos_tests::harness::host::{is_there, skip};

/// Which are shown; the others are only read.
const SHOWN: [&str; 6] = ["slow_query", "statements_summary", "processlist", "memory_usage", "tidb_trx", "deadlocks"];

/// A mock TiDB, monitored by an agent.
struct Setup {
    agent: Process,
    tidb: Process,
    cluster: Cluster,
}

fn mock_file(name: &str) -> String {
    format!("{}/tests/compat/tidb/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// `keys` are added to the source. `texts` has the values of some columns. Reports a skip if the mock cannot run.
async fn start(keys: &str, texts: &[(&str, &str)]) -> anyhow::Result<Option<Setup>> {
    let has_server = Command::new("python3").args(["-c", "import mysql_mimic"]).stderr(Stdio::null()).status();
    if !is_there("python3") || !has_server.is_ok_and(|ended| ended.success()) {
        skip("there is no Python with mysql-mimic");
        return Ok(None);
    }
    let (cluster, port) = (Cluster::start(1).await?, ports::free()?);
    let dir = cluster.dir();
    let mut args = vec![mock_file("server.py"), mock_file("columns.tsv"), port.to_string()];
    args.extend(texts.iter().map(|(column, text)| format!("{column}={text}")));
    let tidb = Process::spawn(Path::new("python3"), &args, &dir.join("tidb.log"))?;
    until("the mock listens", async || TcpStream::connect(("127.0.0.1", port)).ok()).await?;

    let (file, state, endpoints) = (dir.join("agent.toml"), dir.join("state"), cluster.endpoints());
    let text = format!(
        "endpoints = {endpoints:?}\nstate_dir = {state:?}\n[[node]]\ntype = 'tidb'\nid = 'tidb_1'\n\
         [[node.source]]\nkind = 'mysql'\ninterval = '500ms'\nurl = 'mysql://unum@127.0.0.1:{port}'\n{keys}\n"
    );
    std::fs::write(&file, text)?;
    let args = ["agent", "--config", &file.to_string_lossy()].map(str::to_owned);
    let agent = Process::spawn(&binary("unum")?, &args, &dir.join("agent.log"))?;
    Ok(Some(Setup { agent, tidb, cluster }))
}

#[tokio::test(flavor = "multi_thread")]
async fn arguments_of_prepared_statements_are_not_published() -> anyhow::Result<()> {
    // TiDB 8.5 returned this text. The reason has a format of TiDB's `expression` package.
    let statement = r#"SELECT SLEEP(0.4), ? AS document [arguments: "{"name":"Annabel"}"];"#;
    let mut texts =
        ["info", "query", "prev_stmt", "query_sample_text", "prev_sample_text"].map(|name| (name, statement)).to_vec();
    texts.extend(["plan", "binary_plan", "warnings", "key", "key_info"].map(|name| (name, "Annabel")));
    texts.push(("plan_cache_unqualified_last_reason", "'Annabel' may be converted to INT"));
    let Some(setup) = start("", &texts).await? else { return Ok(()) };
    let client = setup.cluster.client(1)?;
    for table in SHOWN.into_iter().chain(["statements_summary_history", "lock_waits"]) {
        let sql = format!("SELECT * FROM cluster_{table} WHERE node_id = 'tidb_1'");
        let result = until(&sql, async || client.query(&sql).await.ok().filter(|of| of.row_count() > 0)).await?;
        let row = result.rows().next().expect("a row");
        for column in result.schema.fields().iter().map(|field| field.name()) {
            let value = row.get::<Option<String>>(column)?.unwrap_or_default();
            assert!(!value.contains("Annabel"), "{table}.{column} is {value}");
            if texts.contains(&(column.as_str(), statement)) {
                assert_eq!(value, "SELECT SLEEP(?), ? AS document", "{table}.{column}");
            }
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn all_columns_of_tidb_memory_tables_are_published() -> anyhow::Result<()> {
    let Some(Setup { agent, tidb, cluster }) = start("redact = false", &[]).await? else { return Ok(()) };
    let client = cluster.client(1)?;

    let mut expected: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for line in std::fs::read_to_string(mock_file("columns.tsv"))?.lines().skip(1) {
        let mut cells = line.split('\t');
        let (table, column) = (cells.next().unwrap_or_default(), cells.nth(1).unwrap_or_default());
        expected.entry(table.to_lowercase()).or_default().push(column.to_lowercase());
    }
    for table in SHOWN {
        let sql = format!("SELECT * FROM information_schema.cluster_{table} WHERE instance = 'tidb_1'");
        let answer = until("it has a row", async || client.query(&sql).await.ok().filter(|of| of.rows().count() == 1));
        let answer = answer.await?;
        let row = answer.rows().next().expect("one row");
        let names: BTreeMap<_, _> =
            answer.schema.fields().iter().map(|field| (field.name().to_lowercase(), field.name())).collect();
        for column in &expected[table] {
            let value = names.get(column).and_then(|name| row.get::<Option<String>>(name).ok().flatten());
            let own = value
                .as_deref()
                .is_some_and(|value| !value.starts_with("text_of_") || value == format!("text_of_{column}"));
            assert!(own, "{table}.{column} is {value:?}");
        }
    }
    // These have TiDB's columns in TiDB's order, and the mock's value in each.
    expected.insert("statements_summary_history".into(), expected["statements_summary"].clone());
    for (table, columns) in
        expected.iter().filter(|(table, _)| !["processlist", "variables_info"].contains(&table.as_str()))
    {
        let complete: Vec<_> = columns.iter().map(|column| format!("`{column}` IS NOT NULL")).collect();
        let sql = format!("SELECT * FROM information_schema.{table} WHERE {}", complete.join(" AND "));
        let answer = until(&sql, async || client.query(&sql).await.ok().filter(|of| of.row_count() > 0)).await?;
        let names: Vec<_> = answer.schema.fields().iter().map(|field| field.name().to_lowercase()).collect();
        assert_eq!(&names, columns, "{table}");
    }
    let slowest = client.query("ADMIN SHOW SLOW TOP INTERNAL 1").await?;
    let slowest = slowest.rows().next().expect("the mock's slow query");
    let cells = ["SQL", "START", "DURATION", "INSTANCE"].map(|name| slowest.get::<String>(name).unwrap());
    assert_eq!(cells, ["text_of_query", "2025-12-18 09:59:58.623456", "00:00:01.500000", "tidb_1"]);
    let users = client.query("ADMIN SHOW SLOW TOP 100").await?;
    assert!(users.rows().all(|row| row.get::<String>("INSTANCE").unwrap() != "tidb_1"));
    let samples = "SELECT * FROM cluster_session_samples WHERE digest = 'text_of_digest' AND wait_class = 'unknown'";
    assert_eq!(client.query(samples).await?.row_count(), 1);
    let sql = "SELECT CONCAT(value, ' ', default_value) AS `values` FROM cluster_config WHERE `key` = 'sql_mode'";
    let values = async || client.query(sql).await.ok()?.rows().next()?.get::<String>("values").ok();
    assert_eq!(until("the settings are published", values).await?, "STRICT_TRANS_TABLES ANSI");
    // The mock rejects one session variable, which must not cost the others.
    for setting in ["autocommit = 1", "max_execution_time = 5000", "time_zone = 'SYSTEM'"] {
        assert!(tidb.log().contains(setting), "{setting}: {}", tidb.log());
    }
    assert_eq!(agent.terminate(PATIENCE)?, Some(0));
    Ok(())
}
