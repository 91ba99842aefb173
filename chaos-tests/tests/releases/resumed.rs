//! Work that began under a release continues with the current binaries.

use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::cluster::{Process, binary, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::release::{Fixture, succeed};
use unum_client::Client;

use crate::directories::fixtures;

pub(crate) fn agent(fixture: &Fixture, name: &str, flags: &[&str]) -> anyhow::Result<Process> {
    let endpoints = format!("--endpoints={}", fixture.cluster.member(1).addr);
    let args: Vec<_> =
        ["agent", "--processes=0", &endpoints].iter().chain(flags).map(|arg| (*arg).to_owned()).collect();
    Process::spawn(&binary("unum")?, &args, &fixture.path(&format!("{name}.log")))
}

async fn until_rows(client: &Client, sql: &str, expected: &[&str]) -> anyhow::Result<()> {
    until(sql, async || rows(client, sql).await.ok().filter(|rows| rows == expected)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_rollout_resumes_and_rolls_back_to_its_old_values() -> anyhow::Result<()> {
    for mut fixture in fixtures("rollouts")? {
        fixture.cluster.start_all().await?;
        let client = fixture.cluster.client(1)?;
        let state = format!("--state-dir={}", fixture.path("state").display());
        let start = |id: &str| {
            let file = format!("--config-file={}", fixture.path(&format!("{id}.toml")).display());
            agent(&fixture, id, &["--node-type=web", "--id", id, &state, &file])
        };
        let _agents = [start("w1")?, start("w2")?];
        let values = "SELECT value FROM cluster_config WHERE `key` = 'paused' ORDER BY value";
        assert_eq!(rows(&client, values).await?, ["1", "2"]);

        let change = rows(&client, "SELECT change_id FROM inspection.rollouts WHERE state = 'paused'").await?.remove(0);
        client.query(&format!("RESUME CHANGE {change} FORCE")).await?;
        until_rows(&client, values, &["2", "2"]).await?;
        client.query(&format!("ROLLBACK CHANGE {change}")).await?;
        until_rows(&client, values, &["1", "1"]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_http_push_is_recognized_by_its_released_key() -> anyhow::Result<()> {
    for mut fixture in fixtures("http-push")? {
        fixture.cluster.start_all().await?;
        let body = std::fs::read_to_string(fixture.path("large.csv"))?;
        for (key, is_duplicate, count) in [("released", true, "200"), ("new", false, "400")] {
            let http = Http::new(&fixture.cluster.member(1).http_addr).with("Idempotency-Key", key);
            let ack = http.send("POST /v1/push?node_type=app&id=h&table=large&append", &body)?.json()?;
            assert_eq!(ack["duplicate"], is_duplicate, "{ack}");
            assert_eq!(rows(&fixture.cluster.client(1)?, "SELECT COUNT(*) FROM cluster_large").await?, [count]);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_keeps_the_nodes_and_instances_of_its_released_state_directory() -> anyhow::Result<()> {
    for mut fixture in fixtures("agent")? {
        fixture.cluster.start_all().await?;
        let state = format!("--state-dir={}", fixture.path("agent").display());
        let listed = succeed(&binary("unum")?, &["database".into(), "list".into(), state.clone()])?;
        assert_eq!(listed, std::fs::read_to_string(fixture.path("databases.txt"))?);

        // The released certificate expires, so replace it in place, as an operator would.
        for file in fixture.cluster.authority.as_ref().unwrap().issue("node/unum-host/db1")?.read_dir()? {
            let file = file?;
            std::fs::copy(file.path(), fixture.path("agent/certs").join(file.file_name()))?;
        }
        let client = fixture.cluster.client(1)?;
        let started = client.query("SELECT 1").await?.revision;
        let _agent = agent(&fixture, "agent", &[&state])?;
        let pushed = format!("SELECT id FROM nodes WHERE id LIKE 'db1%' AND revision > {started} ORDER BY id");
        until_rows(&client, &pushed, &["db1", "db1__17479"]).await?;
        fixture.verify_results()?;
    }
    Ok(())
}
