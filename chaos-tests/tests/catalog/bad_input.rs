//! Tests of invalid input: the error gives the value and the remedy, the exit code is correct, and no data is lost.

use unum_chaos_tests::harness::cluster::{Cluster, Finished, binary, run, until};
use unum_client::{Client, DataType, Error, NodeDescription, NodeKey, Table};

/// Exit codes from sysexits.h.
const USAGE: i32 = 64;
const TRY_AGAIN: i32 = 75;
const CONFIGURATION: i32 = 78;

fn unum(args: &[&str], input: &str) -> anyhow::Result<Finished> {
    run(&binary("unum")?, args, input)
}

fn unumd(args: &[String]) -> anyhow::Result<Finished> {
    run(&binary("unumd")?, &args.iter().map(String::as_str).collect::<Vec<_>>(), "")
}

#[track_caller]
fn refused(finished: &Finished, code: i32, parts: &[&str]) {
    assert_eq!(finished.code, Some(code), "{finished:?}");
    for part in parts {
        assert!(finished.stderr.contains(part), "{part:?} is not in: {}", finished.stderr);
    }
    assert!(!finished.stderr.contains("panicked"), "{}", finished.stderr);
}

/// The arguments with the value after `flag` replaced.
fn with(args: &[String], flag: &str, value: &str) -> Vec<String> {
    let mut args = args.to_vec();
    let position = args.iter().position(|arg| arg == flag).expect("the flag is present");
    args[position + 1] = value.to_owned();
    args
}

#[tokio::test(flavor = "multi_thread")]
async fn startup_errors_give_the_cause_and_remedy() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let args = cluster.serve_args(1);
    let anywhere = |args: &[String], flag: &str| with(args, flag, "127.0.0.1:0");
    let listens = ["--listen", "--peer-listen", "--mysql-listen", "--http-listen"];
    let other = listens.iter().fold(args.clone(), |args, flag| anywhere(&args, flag));
    let other = [other, vec!["--advertise".into(), "127.0.0.1:1".into()]].concat();
    let elsewhere = cluster.dir().join("elsewhere").to_string_lossy().into_owned();

    refused(
        &unumd(&with(&other, "--data-dir", &format!("{}/x", cluster.member(1).data_dir.join("LOCK").display())))?,
        CONFIGURATION,
        &["cannot create the data directory"],
    );
    refused(
        &unumd(&with(&args, "--data-dir", &elsewhere))?,
        TRY_AGAIN,
        &["cannot listen on 127.0.0.1", "choose another --listen"],
    );
    refused(&unumd(&other)?, TRY_AGAIN, &["it is in use by process", "choose another --data-dir"]);
    // An empty data directory with invalid bootstrap or join arguments.
    let new = |id: &str, entry: &[&str]| {
        let mut args = with(&with(&other, "--data-dir", &elsewhere), "--id", id);
        args.retain(|arg| !["--single", "--advertise", "127.0.0.1:1"].contains(&arg.as_str()));
        unumd(&[args, entry.iter().map(|arg| (*arg).to_owned()).collect()].concat())
    };
    let not_one = ["--id 9 is not a member of --initial-cluster, which has 1; use one of those ids"];
    refused(&new("9", &["--initial-cluster", "1=127.0.0.1:1"])?, CONFIGURATION, &not_one);
    refused(
        &new("1", &["--initial-cluster", "1=x"])?,
        CONFIGURATION,
        &["--initial-cluster \"1=x\": \"x\" is not a valid replica address: the port is missing"],
    );
    let twice = "1=127.0.0.1:1,2=127.0.0.1:1";
    refused(&new("1", &["--initial-cluster", twice])?, CONFIGURATION, &["is already the address of replica 1"]);
    refused(&new("1", &[])?, CONFIGURATION, &["is not initialized", "pass --initial-cluster to bootstrap a cluster"]);
    refused(&new("1", &["--single", "--join", "127.0.0.1:1"])?, USAGE, &["cannot be used with"]);
    refused(&unumd(&[other.as_slice(), &["--frob".to_owned()]].concat())?, USAGE, &["unexpected argument '--frob'"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_of_another_replica_is_refused() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let args = cluster.serve_args(1);
    assert_eq!(cluster.stop(1)?, Some(0));
    let told = ["it belongs to replica 1, but --id is 2", "choose another --data-dir"];
    refused(&unumd(&with(&args, "--id", "2"))?, CONFIGURATION, &told);
    // The rejected start left the directory usable.
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_command_returns_expected_rows_and_exit_codes() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[sql]\nresult_rows_max = 100\n").await?;
    let endpoint = cluster.member(1).addr.clone();
    let sql = |sql: &str| unum(&["sql", "--endpoints", &endpoint, "--format", "csv", "-e", sql], "");

    let piped = unum(&["sql", "--endpoints", &endpoint, "--format", "csv"], "SELECT 1 AS a;\nSELECT ';' AS b;\n")?;
    assert_eq!((piped.code, piped.stdout.as_str()), (Some(0), "a\n1\nb\n;\n"), "{}", piped.stderr);
    let several =
        unum(&["sql", "--endpoints", &endpoint, "--format", "csv", "-e", "SELECT 1 AS a", "-e", "SELECT 2 AS b;"], "")?;
    assert_eq!((several.code, several.stdout.as_str()), (Some(0), "a\n1\nb\n2\n"), "{}", several.stderr);

    refused(&sql("SELECT id\nFROM nodes WHERE (")?, 1, &["syntax error", "Line: 2"]);
    refused(&sql("SELECT * FROM nodess")?, 1, &["unknown table unum.nodess; did you mean nodes?"]);
    refused(&sql("DESC nodess")?, 1, &["unknown table unum.nodess; did you mean nodes?"]);
    refused(&sql("SELECT cpuu FROM nodes")?, 1, &["cpuu"]);
    refused(&sql("DELETE FROM nodes")?, 1, &["DELETE FROM is not supported", "only when nodes push them"]);
    refused(&sql("INSERT INTO nodes SELECT 1")?, 1, &["INSERT INTO is not supported"]);
    refused(&sql("COPY nodes TO '/tmp/x'")?, 1, &["COPY is not supported"]);
    let many = "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 500) SELECT i FROM n";
    refused(&sql(many)?, 1, &["more than 100 rows", "sql.result_rows_max"]);
    refused(
        &unum(&["sql", "--endpoints", "nowhere", "-e", "SELECT 1"], "")?,
        1,
        &["\"nowhere\" is not a valid replica address"],
    );
    refused(&unum(&["sql", "--format", "xml"], "")?, 2, &["xml"]);
    refused(
        &unum(&["sql", "--endpoints", "127.0.0.1:1", "-e", "SELECT 1"], "")?,
        3,
        &["no replica reachable at 127.0.0.1:1"],
    );
    refused(&unum(&["agent", "--node-type", "TiKV", "--id", "1"], "")?, 1, &["\"TiKV\" is not a node type"]);

    // The replica still serves queries.
    assert_eq!(sql("SELECT 1 AS a")?.code, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_push_is_rejected_without_effect() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client: Client = cluster.client(1)?;
    let publisher = |id: &str| client.publisher(NodeDescription::new(NodeKey::parse("test", id).unwrap()));
    let table = |data_type, value: unum_client::Value| {
        vec![Table::new("t", &[("v", data_type, "")]).unwrap().row([value]).snapshot()]
    };
    let mut first = publisher("a");
    first.push(table(DataType::Int64, 1i64.into())).await?;

    let message = async |publisher: &mut unum_client::Publisher, tables| match publisher.push_whole(tables).await {
        Err(Error::Refused(message)) => message,
        other => panic!("{other:?} instead of a refusal"),
    };
    let mistyped = message(&mut publisher("b"), table(DataType::Int64, "x".into())).await;
    assert!(mistyped.contains("t.v is BIGINT but the row has a TEXT"), "{mistyped}");
    let large = message(&mut publisher("b"), table(DataType::Text, "x".repeat(100_000).into())).await;
    assert!(large.contains("a row of table t has 100004 bytes; the limit is 65536"), "{large}");
    let reserved = Table::new("nodes", &[("v", DataType::Int64, "")]).unwrap_err().to_string();
    assert!(reserved.contains("\"nodes\" is reserved"), "{reserved}");

    // A second publisher takes over, and the first one's error identifies it.
    let mut second = publisher("a");
    second.push(table(DataType::Int64, 2i64.into())).await?;
    let older = message(&mut first, table(DataType::Int64, 3i64.into())).await;
    assert!(older.contains("node test/a is held by epoch"), "{older}");

    let rows = client.query("SELECT node_id, v FROM cluster_t").await?;
    let rows: Vec<(String, i64)> =
        rows.rows().map(|row| (row.get("node_id").unwrap(), row.get("v").unwrap())).collect();
    assert_eq!(rows, [("a".to_owned(), 2)]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn catalog_limit_errors_name_the_setting() -> anyhow::Result<()> {
    // The replica itself is a node, with six tables.
    let cluster = Cluster::start_with(1, "[limits]\nnodes_max = 2\ntables_max = 7\n").await?;
    let client = cluster.client(1)?;
    let own = async || client.query("SELECT * FROM tables").await.ok().filter(|tables| tables.row_count() == 6);
    until("the replica has published itself", own).await?;
    let push = async |id: &str, name: &str| {
        let node = NodeDescription::new(NodeKey::parse("test", id).unwrap());
        let table = Table::new(name, &[("v", DataType::Int64, "")]).unwrap().row([1i64.into()]);
        client.publisher(node).push_whole(vec![table.snapshot()]).await
    };
    push("a", "one").await?;
    let node = push("b", "one").await.unwrap_err().to_string();
    assert!(node.contains("the limit is 2 nodes") && node.contains("raise limits.nodes_max"), "{node}");
    let table = push("a", "two").await.unwrap_err().to_string();
    assert!(table.contains("the limit is 7 tables") && table.contains("raise limits.tables_max"), "{table}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn http_port_serves_health_readiness_and_metrics() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    assert_eq!(cluster.http_get(3, "/healthz")?.status, 200);
    assert_eq!(cluster.http_get(3, "/readyz")?.status, 200);
    let metrics = cluster.http_get(3, "/metrics")?.text();
    for name in ["unum_revision{replica=\"3\"}", "unum_read_rounds_total", "unum_queries_total"] {
        assert!(metrics.contains(name), "{name} is not in {metrics}");
    }
    for name in metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
        assert!(metrics.contains(&format!("# HELP {name} ")), "{name} has no description");
    }
    assert_eq!(cluster.http_get(3, "/livez")?.status, 200);
    let parts = cluster.http_get(3, "/readyz?verbose")?.text();
    for part in ["[+]leader: replica ", "[+]barrier: ", "[+]admission: ", "[+]disk: ", "[+]version: ", "\nready\n"] {
        assert!(parts.contains(part), "{part} is not in {parts}");
    }
    cluster.kill(1)?;
    cluster.kill(2)?;
    assert_eq!(cluster.http_get(3, "/healthz")?.status, 200);
    let not_ready = cluster.http_get(3, "/readyz")?;
    assert!(not_ready.status == 503 && not_ready.text().contains("not ready: replica 3"), "{not_ready}");
    let parts = cluster.http_get(3, "/readyz?verbose")?;
    assert!(parts.status == 503 && parts.text().contains("[-]barrier: replica 3"), "{parts}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_chains_are_accepted_up_to_the_depth_limit() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    // The longest chains take seconds to plan in a debug build.
    let client = cluster.client(1)?.with_timeout(std::time::Duration::from_secs(60));
    // Each chain parses to a tree as deep as it is long. An overlong one once overflowed the stack.
    let chains: [fn(usize) -> String; 4] = [
        |count| format!("SELECT 1{}", " + 1".repeat(count)),
        |count| format!("SELECT count(*) FROM nodes WHERE id = 'a'{}", " OR id = 'b'".repeat(count / 2)),
        |count| format!("SELECT {}'a'", "'a' || ".repeat(count)),
        |count| format!("SELECT 1{}", " UNION ALL SELECT 1".repeat(count / 8)),
    ];
    for chain in chains {
        client.query(&chain(900)).await?;
        for count in [17_000, 20_000] {
            let error = client.query(&chain(count)).await.expect_err("too long");
            assert!(error.to_string().contains("operators, but the limit is 1000"), "{error}");
        }
    }
    Ok(())
}
