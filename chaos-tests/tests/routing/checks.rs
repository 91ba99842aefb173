//! The agent's checks, JSON endpoints and `agent.d`.

use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Process, ports};
use unum_chaos_tests::harness::query::{reaches, texts};

use super::programs::{file_server, lacks};
use super::{path, start, until_logged, write};

fn node(id: &str, sources: &[&str]) -> String {
    let sources: String = sources.iter().map(|keys| format!("[[node.source]]\n{keys}\n")).collect();
    format!("[[node]]\ntype = 'web'\nid = '{id}'\n{sources}")
}

fn agent(cluster: &Cluster, nodes: &str) -> Result<Process> {
    let file = write(cluster, "agent.toml", &format!("state_dir = '{}'\n{nodes}", path(cluster, "state")))?;
    start(cluster, "agent", &["agent", "--config", &file])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn failure_of_each_kind_of_check_is_a_row_and_is_pushed_at_once() -> Result<()> {
    if lacks(&["python3"]) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (client, address) = (cluster.client(1)?, ports::free_address()?);
    let server = file_server(&cluster, "site", &address).await?;
    let health = write(&cluster, "site/health", "")?;
    let checks = [
        format!("kind = 'check'\nurl = 'http://{address}/health?hidden'"),
        format!("kind = 'check'\nurl = 'tcp://{address}'"),
        format!("kind = 'check'\ncommand = 'test -e {health}'\naddress = '{address}'"),
    ];
    // Within the test's time, only a change causes a push.
    let nodes = node("a", &checks.each_ref().map(String::as_str)).replace("id = 'a'", "id = 'a'\ninterval = '1h'");
    let _agent = agent(&cluster, &nodes)?;
    let passing =
        format!("SELECT source FROM cluster_checks WHERE is_passing AND address = '{address}' ORDER BY source");
    reaches(&client, &passing, &["check_1", "check_2", "check_3"]).await?;

    std::fs::remove_file(&health)?;
    reaches(&client, &passing, &["check_2"]).await?;
    let failing =
        "SELECT CONCAT(status, ' ', LEFT(message, 14)) FROM cluster_checks WHERE NOT is_passing ORDER BY source";
    assert_eq!(texts(&client, failing).await?, ["up status 404", "up command failed"]);

    // A hung server still accepts connections.
    write(&cluster, "site/health", "")?;
    reaches(&client, &passing, &["check_1", "check_2", "check_3"]).await?;
    server.process().signal("STOP")?;
    reaches(&client, "SELECT message FROM cluster_checks WHERE source = 'check_1'", &["no answer within 1s"]).await?;
    server.process().signal("CONT")?;

    drop(server);
    reaches(&client, &passing, &["check_3"]).await?;
    assert_eq!(texts(&client, "SELECT message FROM cluster_checks WHERE message LIKE '%hidden%'").await?, [""; 0]);
    assert_eq!(texts(&client, "SELECT message FROM cluster_agents").await?, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_failure_changes_no_verdict_unless_it_is_the_first() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    // Each command fails at every other run, starting with the first or with the second.
    let check = |name: &str| {
        let (flag, runs) = (path(&cluster, name), path(&cluster, &format!("{name}.runs")));
        let command = format!("echo >>{runs}; rm {flag} || ! touch {flag}");
        node(name, &[&format!("kind = 'check'\ninterval = '100ms'\ntimeout = '30s'\ncommand = '{command}'")])
    };
    write(&cluster, "healthy", "")?;
    let agent = agent(&cluster, &(check("healthy") + &check("starting")))?;

    let has_run = |name: &str| super::read(&path(&cluster, &format!("{name}.runs"))).len() >= 10;
    super::until("ten runs", async || (has_run("healthy") && has_run("starting")).then_some(())).await?;
    reaches(&client, "SELECT node_id FROM cluster_checks WHERE is_passing ORDER BY 1", &["healthy", "starting"])
        .await?;
    let log = agent.log();
    let failures = Vec::from_iter(log.lines().filter(|line| line.contains("check fails")));
    assert!(failures.len() == 1 && failures[0].contains("web/starting"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn file_source_reads_a_json_endpoint() -> Result<()> {
    if lacks(&["python3"]) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (client, address) = (cluster.client(1)?, ports::free_address()?);
    let _server = file_server(&cluster, "site", &address).await?;
    let status = write(&cluster, "site/status", r#"{"queues": [{"queue": "mail", "depth": 12}]}"#)?;
    let source = format!(
        "kind = 'file'\ntable = 'backlog'\nurl = 'http://{address}/status'\nrows = '.queues[]'\ninterval = '200ms'"
    );
    let _agent = agent(&cluster, &node("a", &[&source]))?;
    let rows = "SELECT CONCAT(queue, ' ', depth + 1) FROM cluster_backlog";
    reaches(&client, rows, &["mail 13"]).await?;

    // The error page is no table.
    std::fs::remove_file(status)?;
    reaches(&client, "SELECT LEFT(message, 10) FROM cluster_sources WHERE state = 'failing'", &["status 404"]).await?;
    assert_eq!(texts(&client, rows).await?, ["mail 13"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn each_file_in_the_directory_is_added_changed_and_removed_alone() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    std::fs::create_dir(path(&cluster, "agent.d"))?;
    let checked =
        |id: &str, address: &str| node(id, &[&format!("kind = 'check'\ncommand = 'true'\naddress = '{address}'")]);
    write(&cluster, "agent.d/a.toml", &checked("a", "a1"))?;
    write(&cluster, "agent.d/b.toml", "[[node")?;
    for ignored in ["agent.d/.c.toml", "agent.d/c.toml.dpkg-old", "agent.d/c.toml~"] {
        write(&cluster, ignored, &checked("c", "ignored"))?;
    }
    let running = agent(&cluster, "")?;
    let (addresses, problems) = (
        "SELECT address FROM last_known.checks ORDER BY address",
        "SELECT DISTINCT SUBSTRING_INDEX(SUBSTRING_INDEX(message, '.toml: ', 1), '/', -1) FROM cluster_agents",
    );
    reaches(&client, addresses, &["a1"]).await?;
    reaches(&client, problems, &["b"]).await?;
    let checked_file = cluster.unum(&["agent", "--config", &path(&cluster, "agent.toml"), "--check"])?;
    assert!(checked_file.code == Some(1) && checked_file.stdout.contains("b.toml: line 1"), "{}", checked_file.stdout);

    // An emptied file keeps its nodes, and a second definition is ignored.
    write(&cluster, "agent.d/a.toml", "")?;
    write(&cluster, "agent.d/b.toml", &(checked("b", "b1") + &checked("a", "a2")))?;
    reaches(&client, addresses, &["a1", "b1"]).await?;
    until_logged(&running, "a.toml: no nodes are defined").await?;
    until_logged(&running, "b.toml: another file declares the node web/a").await?;

    std::fs::remove_file(path(&cluster, "agent.d/a.toml"))?;
    reaches(&client, addresses, &["a2", "b1"]).await?;
    reaches(&client, problems, &[]).await?;

    // A removed node withdraws its checks, but a stopping agent does not.
    write(&cluster, "agent.d/b.toml", &checked("b", "b1"))?;
    reaches(&client, addresses, &["b1"]).await?;
    assert_eq!(running.terminate(Duration::from_secs(10))?, Some(0));
    assert_eq!(texts(&client, addresses).await?, ["b1"]);

    // The node's last check is removed while no agent runs.
    write(&cluster, "agent.d/b.toml", &node("b", &[]))?;
    let _restarted = agent(&cluster, "")?;
    reaches(&client, addresses, &[]).await?;
    Ok(())
}
