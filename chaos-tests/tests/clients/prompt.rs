//! Golden-file tests of the interactive prompt in a real terminal.

use std::path::Path;
use std::time::Duration;

use unum_chaos_tests::harness::cluster::{Cluster, binary, run, until};
use unum_chaos_tests::harness::terminal::Terminal;
use unum_client::{DataType, NodeDescription, NodeKey, Table};

/// Masks durations and revisions, which differ between runs.
fn masked(text: &str) -> String {
    let mut masked = text.to_owned();
    for (before, name) in [(" in ", "T"), ("revision ", "R"), ("revision     ", "R")] {
        let mut rest = std::mem::take(&mut masked);
        while let Some(at) = rest.find(before) {
            let number_at = at + before.len();
            let digits =
                rest[number_at..].find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len() - number_at);
            masked.push_str(&rest[..number_at]);
            if digits > 0 {
                masked.push_str(name);
            }
            rest = rest[number_at + digits..].to_owned();
        }
        masked.push_str(&rest);
    }
    masked
}

async fn open_prompt(cluster: &Cluster, home: &Path) -> anyhow::Result<Terminal> {
    let command = format!(
        "env -u XDG_CONFIG_HOME -u XDG_STATE_HOME -u NO_COLOR HOME={} USER=dba PS1= {} sql --endpoints {}",
        home.display(),
        binary("unum")?.display(),
        cluster.member(1).addr,
    );
    Terminal::start(&command, "unum>").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn interactive_session_matches_the_golden_transcript() -> anyhow::Result<()> {
    if Terminal::is_missing() {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let node = NodeDescription::new(NodeKey::parse("tikv", "tikv_1")?);
    let table = Table::new("backlog", &[("queue", DataType::Text, "which"), ("depth", DataType::Int64, "jobs")])?;
    let table = table.row(["mail".into(), 3i64.into()]).row(["a\tb\u{1b}[31m".into(), Option::<i64>::None.into()]);
    client.publisher(node).push_whole(vec![table.snapshot()]).await?;

    let home = cluster.dir().join("home");
    std::fs::create_dir_all(home.join(".config/unum"))?;
    std::fs::write(home.join(".config/unum/sqlrc"), "SET @rc = 42;\nSELEC 1;\n\\pager off\n")?;
    let out = cluster.dir().join("out.csv");
    let terminal = open_prompt(&cluster, &home).await?;
    let hostile = "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 3000) \
                   SELECT count(*) FROM n a, n b, n c WHERE a.i + b.i * c.i = -1;";
    for (text, key, shown) in [
        ("SELECT @rc, DATABASE(), USER();", "Enter", "dba"),
        ("SELECT * FROM unum.cluster_b", "Tab", "cluster_backlog"),
        ("", "C-c", "unum>"),
        ("SELECT queue, depth FROM cluster_backlog ORDER BY depth\\G", "Enter", "2. row"),
        ("\\d backlog", "Enter", "jobs"),
        ("SELECT depth", "Enter", "   ->"),
        ("FROM cluster_backlo;", "Enter", "did you mean cluster_backlog?"),
        (".mode csv", "Enter", "unum>"),
        (&format!("\\o {}", out.display()), "Enter", "unum>"),
        ("SELECT queue FROM cluster_backlog WHERE depth = 3;", "Enter", "unum>"),
        ("\\o", "Enter", "unum>"),
        ("SELECT queue FROM cluster_backlog WHERE depth = 3;", "Enter", "mail"),
        ("\\x", "Enter", "expanded display is on"),
        ("USE information_schema;", "Enter", "ok in"),
        ("\\s", "Enter", "schema       information_schema"),
        ("\\frob", "Enter", "unknown command \\frob"),
    ] {
        terminal.type_in(text, key, shown).await?;
    }
    // Ctrl-C cancels the running query and returns to the prompt.
    terminal.send(hostile, "Enter")?;
    let running = "SELECT id FROM information_schema.processlist WHERE info LIKE 'WITH RECURSIVE%'";
    let count = async || client.query(running).await.ok().map(|result| result.row_count());
    until("the query runs", async || count().await.filter(|count| *count == 1)).await?;
    terminal.type_in("", "C-c", "cancelled").await?;
    until("it has ended", async || count().await.filter(|count| *count == 0)).await?;

    let screen = terminal.screen()?.replace(&*out.to_string_lossy(), "OUT").replace(&*home.to_string_lossy(), "HOME");
    insta::assert_snapshot!(masked(&screen));
    assert_eq!(std::fs::read_to_string(&out)?, "queue\nmail\n");
    terminal.type_in("help set config", "Enter", "Example: SET CONFIG postgres").await?;
    terminal.type_in("SET CONFIG ti", "Tab", "SET CONFIG tikv").await?;
    terminal.type_in("", "C-c", "unum>").await?;
    terminal.send("\\q", "Enter")?;
    until("\\q leaves", async || terminal.has_ended().then_some(())).await?;
    assert!(std::fs::read_to_string(home.join(".local/state/unum/history"))?.contains("cluster_backlog"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn tab_completes_once_a_slow_server_has_sent_the_names() -> anyhow::Result<()> {
    if Terminal::is_missing() {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    cluster.signal(1, "STOP")?;
    let terminal = open_prompt(&cluster, cluster.dir()).await?;
    terminal.type_in("SELECT * FROM config_dr", "Tab", "config_dr").await?;
    // A pending completion shows nothing that the test could wait for.
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.signal(1, "CONT")?;
    terminal.shows("unum> SELECT * FROM config_drift", 1).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn statements_that_are_typed_while_one_runs_all_run_in_order() -> anyhow::Result<()> {
    if Terminal::is_missing() {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let terminal = open_prompt(&cluster, cluster.dir()).await?;
    terminal.type_in("SET @n = 1;", "Enter", "ok in").await?;
    cluster.signal(1, "STOP")?;
    terminal.type_in("SELECT", "Enter", "   ->").await?;
    terminal.send("@n AS first;", "Enter")?;
    terminal.shows("@n AS first;", 1).await?;
    for line in ["SET @n = @n * 10 + 2;", "SET @n =", "@n * 10 + 3;", "SELECT @n * 10 + 4;"] {
        terminal.send(line, "Enter")?;
    }
    cluster.signal(1, "CONT")?;
    terminal.shows("1234", 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn describing_a_table_shows_its_key_and_counters() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let table = Table::new("calls", &[("route", DataType::Text, ""), ("total", DataType::Int64, "")])?;
    let node = NodeDescription::new(NodeKey::parse("web", "web_1")?);
    client.publisher(node).push_whole(vec![table.row(["/".into(), 3i64.into()]).snapshot()]).await?;
    client.query("ALTER TABLE cluster_calls SET KEY (route) COUNTERS (total)").await?;
    client.query("CREATE TABLE drains (node TEXT PRIMARY KEY, reason TEXT)").await?;

    for (table, expected) in [
        ("cluster_calls", ["route,text,key,", "total,bigint,counter,"]),
        ("drains", ["node,text,key,", "reason,text,,"]),
    ] {
        let describe = format!("\\d {table}");
        let args = ["sql", "--endpoints", &cluster.member(1).addr, "--format", "csv", "-e", &describe];
        let shown = run(&binary("unum")?, &args, "")?.stdout.replace('"', "");
        assert!(expected.iter().all(|row| shown.contains(row)), "{shown}");
    }
    Ok(())
}
