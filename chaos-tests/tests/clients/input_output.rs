//! Tests of files, scripts and output formats through `unum push`, `unum sql` and HTTP.

use anyhow::ensure;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Process, binary, run, until};
use unum_chaos_tests::harness::http::Http;

fn unum(cluster: &Cluster, args: &[&str], stdin: &str) -> anyhow::Result<Finished> {
    run(&binary("unum")?, &[args, &["--endpoints", &cluster.member(1).addr]].concat(), stdin)
}

/// Pushes standard input and returns the log.
fn push(cluster: &Cluster, node: &str, table: &str, input: &str) -> anyhow::Result<String> {
    let state = cluster.dir().join("state").display().to_string();
    let args = ["push", "--node-type", "t", "--id", node, "--table", table, "--file", "-", "--state-dir", &state];
    let done = unum(cluster, &args, input)?;
    ensure!(done.code == Some(0), "{input:?}: {done:?}");
    Ok(done.stderr)
}

fn sql(cluster: &Cluster, format: &str, sql: &str) -> anyhow::Result<Finished> {
    let done = unum(cluster, &["sql", "--format", format, "-e", sql], "")?;
    ensure!(done.code == Some(0), "{sql}: {done:?}");
    Ok(done)
}

/// Returns the head and the body of the response.
fn http(cluster: &Cluster, query: &str, accept: &str, sql: &str) -> anyhow::Result<(String, String)> {
    let client = Http::new(&cluster.member(1).http_addr).with("Host", "localhost").with("Accept", accept);
    let response = client.send(&format!("POST /v1/query?{query}"), sql)?;
    Ok((response.head, String::from_utf8(response.body)?))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn invalid_cell_is_reported_with_its_node_until_the_value_is_replaced() -> anyhow::Result<()> {
    const MAX: &str = "SELECT MAX(ms) AS ms FROM cluster_lat";
    let cluster = Cluster::start(1).await?;
    let query = |text: &str| sql(&cluster, "csv", text).map(|done| (done.stdout, done.stderr));
    let correct = ("ms\n100\n".to_owned(), String::new());
    assert_eq!(push(&cluster, "a", "lat", "ms,n\n9,1\n100,2\n")?, "");
    let log = push(&cluster, "b", "lat", "ms\nN/A\n")?;
    assert!(log.contains("cluster_lat.ms is TEXT instead of BIGINT") && log.contains("node t/b pushed"), "{log}");
    let refusal = |text: &str| unum(&cluster, &["sql", "-e", text], "").map(|done| (done.code, done.stderr));
    for ordered in [
        MAX,
        "SELECT (SELECT MAX(ms) FROM cluster_lat) AS ms",
        "SELECT ms, (SELECT COUNT(*) FROM cluster_lat) FROM cluster_lat ORDER BY ms",
        "SELECT ms FROM cluster_lat UNION ALL SELECT ms FROM cluster_lat ORDER BY 1",
        "SELECT MAX(known) FROM (SELECT COALESCE(ms, '0') AS known FROM cluster_lat) q",
        "SELECT ms FROM cluster_lat GROUP BY ms ORDER BY ms",
    ] {
        let (code, error) = refusal(ordered)?;
        assert!(code == Some(1) && error.contains("node t/b pushed"), "{ordered}: {error}");
    }
    for affected in ["SELECT n FROM cluster_lat WHERE ms = '5'", "SELECT ms FROM cluster_lat WHERE node_id = 'a'"] {
        let (_, warning) = query(affected)?;
        assert!(warning.contains("TEXT instead of BIGINT because node t/b pushed"), "{affected}: {warning}");
    }
    assert_eq!(query("SELECT SUM(n) FROM cluster_lat")?.1, "");
    assert_eq!(push(&cluster, "b", "lat", "ms\n5\n")?, "");
    assert_eq!(query(MAX)?, correct);

    push(&cluster, "c", "lat", "ms\nN/A\n")?;
    query("DROP NODE 't/c'")?;
    until("the type returns", async || query(MAX).ok().filter(|result| *result == correct)).await?;

    push(&cluster, "b", "first", "ms\nN/A\n")?;
    assert!(push(&cluster, "a", "first", "ms\n9\n100\n")?.contains("another node pushed strings"));
    assert!(refusal("SELECT MAX(ms) AS ms FROM cluster_first")?.1.contains("node t/b pushed"));
    push(&cluster, "b", "first", "ms\n5\n")?;
    assert_eq!(query("SELECT MAX(ms) AS ms FROM cluster_first")?, correct);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn pushing_an_empty_list_empties_the_table() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    assert!(push(&cluster, "a", "pods", "[]")?.contains("pass --schema to create it"));
    for empty in ["[]", r#"{"kind":"List","items":[]}"#] {
        push(&cluster, "a", "pods", r#"[{"key":1}]"#)?;
        assert_eq!(push(&cluster, "a", "pods", empty)?, "");
        assert_eq!(sql(&cluster, "csv", "SELECT COUNT(`key`) AS n FROM cluster_pods")?.stdout, "n\n0\n");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_columns_decide_how_the_cli_and_http_read_a_push() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let http = Http::new(&cluster.member(1).http_addr);
    for table in ["cli", "http"] {
        let send = |node: &str, input: &str| -> anyhow::Result<()> {
            if table == "cli" {
                return push(&cluster, node, table, input).map(drop);
            }
            let response = http.send(&format!("POST /v1/push?node_type=t&id={node}&table={table}"), input)?;
            ensure!(response.status == 200, "{input}: {response}");
            Ok(())
        };
        send("status", r#"{"status":"ok","count":4}"#)?;
        // Another node's columns must not outvote those of the status object.
        send("list", r#"[{"a":1,"b":2,"c":3,"code":4}]"#)?;
        for (node, input, expected) in [
            ("status", r#"{"status":"ok","count":5,"errors":[]}"#, "5"),
            ("status", r#"{"status":"ok","count":6,"errors":[{"code":1}]}"#, "6"),
            ("list", r#"{"count":9,"pods":[{"a":7}]}"#, "7"),
        ] {
            send(node, input)?;
            let query = format!("SELECT COALESCE(`count`, a) AS n FROM cluster_{table} WHERE node_id = '{node}'");
            assert_eq!(sql(&cluster, "csv", &query)?.stdout, format!("n\n{expected}\n"), "{table}: {input}");
        }
        send("text", "t\nx\n")?;
        send("numeric", "t,d\n33.3333333333333333,33.3333333333333333\n")?;
        let stored = sql(&cluster, "csv", &format!("SELECT t, d FROM cluster_{table} WHERE node_id = 'numeric'"))?;
        assert_eq!(stored.stdout, "t,d\n33.3333333333333333,33.333333333333336\n", "{table}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn watch_waits_for_the_cluster_if_the_input_depends_on_its_columns() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    push(&cluster, "a", "jobs", r#"{"done":1}"#)?;
    cluster.stop(1)?;
    let (file, log) = (cluster.dir().join("jobs.json"), cluster.dir().join("watch.log"));
    std::fs::write(&file, r#"{"done":2,"items":[]}"#)?;
    let (file, state) = (file.display().to_string(), cluster.dir().join("state").display().to_string());
    let args = ["push", "--endpoints", &cluster.member(1).addr, "--node-type", "t", "--id", "a", "--table", "jobs"];
    let args = args.into_iter().chain(["--file", &file, "--state-dir", &state, "--watch"]).map(str::to_owned);
    let _watching = Process::spawn(&binary("unum")?, &args.collect::<Vec<_>>(), &log)?;
    until("the lookup fails", async || std::fs::read_to_string(&log).ok().filter(|log| log.contains("trying again")))
        .await?;
    cluster.spawn(1)?;
    let done = || sql(&cluster, "csv", "SELECT done FROM cluster_jobs").ok();
    until("the object is pushed as a row", async || done().filter(|done| done.stdout == "done\n2\n")).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn query_output_can_be_pushed_back_without_changing_its_values() -> anyhow::Result<()> {
    const ROWS: &str = concat!(
        r#"{"at":"2026-03-04 10:00:00.500000","n":1,"ok":true,"s":"C:\\tmp","x":0.1}"#,
        "\n",
        r#"{"at":null,"n":2,"ok":null,"s":"","x":2.0}"#,
        "\n",
        r#"{"at":null,"n":3,"ok":false,"s":null,"x":1e300}"#,
        "\n",
        r#"{"at":null,"n":4,"ok":null,"s":"NULL","x":null}"#,
        "\n",
        r#"{"at":null,"n":5,"ok":null,"s":"\"a\",\tb\nc\u202e ","x":null}"#,
        "\n",
    );
    let cluster = Cluster::start(1).await?;
    let select = |table: &str| format!("SELECT at, n, ok, s, x FROM cluster_{table} ORDER BY n");
    push(&cluster, "a", "original", ROWS)?;
    let mut outputs = Vec::new();
    for format in ["csv", "tsv", "json", "ndjson"] {
        outputs.push(sql(&cluster, format, &select("original"))?.stdout);
    }
    for format in ["format=csv", "format=ndjson"] {
        outputs.push(http(&cluster, format, "*/*", &select("original"))?.1);
    }
    for (number, output) in outputs.iter().enumerate() {
        let table = format!("copy_{number}");
        push(&cluster, "a", &table, output)?;
        assert_eq!(sql(&cluster, "ndjson", &select(&table))?.stdout, ROWS, "{output}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn cli_and_http_api_escape_their_output_identically() -> anyhow::Result<()> {
    const DUPLICATES: &str = "SELECT a.id, b.id FROM (SELECT 1 id) a, (SELECT 2 id) b";
    const FORMULA: &str = "SELECT '=1+1' AS f, -1 AS n, '\u{1b}' AS e, '' AS s, NULL AS z";
    let cluster = Cluster::start(1).await?;
    for (format, query, expected) in [
        ("ndjson", DUPLICATES, "{\"id\":1,\"id_2\":2}\n"),
        ("csv-safe", FORMULA, "f,n,e,s,z\n'=1+1,-1,\\u{1b},\"\",\n"),
    ] {
        assert_eq!(sql(&cluster, format, query)?.stdout, expected);
        assert_eq!(http(&cluster, &format!("format={format}"), "*/*", query)?.1.replace("\r\n", "\n"), expected);
    }
    let markdown = sql(&cluster, "markdown", "SELECT '<b>x</b> *y* [l](u) __init__ a_b' AS v")?.stdout;
    assert!(markdown.contains(r"| \<b\>x\</b\> \*y\* \[l\](u) \_\_init\_\_ a_b |"), "{markdown}");
    for (accept, expected) in [
        ("text/*", "content-type: text/csv"),
        ("application/json;q=0, */*", "content-type: application/x-ndjson"),
        ("*/*;q=0.1, TEXT/CSV; Q=0.5", "content-type: text/csv"),
        ("text/*, text/csv;q=0, application/*;q=0.1", "content-type: application/json"),
        ("text/html", "content-type: application/json"),
        ("application/json;q=0", " 406 "),
    ] {
        let (head, _) = http(&cluster, "", accept, "SELECT 1")?;
        assert!(head.contains(expected), "{accept}: {head}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_statement_of_a_script_is_skipped_silently() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let path = cluster.dir().join("script.sql").display().to_string();
    let script = |text: &str| {
        std::fs::write(&path, text)?;
        unum(&cluster, &["sql", "--format", "csv", "-f", &path], "")
    };
    for done in [
        script("\u{feff}SELECT 1 AS a;\nSELECT 2 AS b;")?,
        script("-- c\rSELECT 1 AS a;\rSELECT 2 AS b;\r")?,
        script("-------\nuse unum\n--first\nSELECT 1 AS a;\nDELIMITER //\nSELECT 2 AS b//\nexit\nSELECT 3//")?,
        unum(&cluster, &["sql", "--format", "csv", "-e", "SELECT 1 AS a -- first", "-e", "SELECT 2 AS b"], "")?,
    ] {
        assert_eq!((done.code, done.stdout.as_str()), (Some(0), "a\n1\nb\n2\n"), "{done:?}");
    }
    let done = script("SELECT 1 AS a;\n/* oops\nSELECT 2;")?;
    assert!(done.code == Some(1) && done.stderr.contains("comment that starts on line 2 is not closed"), "{done:?}");
    let done = script("SELECT 1 AS a;\n\\watch 2")?;
    assert!(done.code == Some(1) && done.stderr.contains("WATCH EVERY 2s SELECT"), "{done:?}");
    Ok(())
}
