//! The desired values of release 0.4.0 keep their effect at feature level 5.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Process, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::query::{first, reaches};
use unum_chaos_tests::harness::release::Fixture;
use unum_chaos_tests::harness::source_path;
use unum_client::{Client, Node, NodeBuilder, Setting, SettingsOrigin};

use crate::resumed::agent;

const NUMBERS: [&str; 6] = ["own", "overridden", "twice", "unchanged", "reset", "paused"];

/// The fixture's `program.py`.
struct Program {
    node: Node,
    numbers: [Setting<u8>; 6],
    level: Setting<&'static str>,
    password: Setting<String>,
}

impl Program {
    async fn start(mut builder: NodeBuilder) -> Result<Self> {
        let numbers = NUMBERS.map(|_| Setting::new(1));
        let level = Setting::one_of("info", ["debug", "info", "warn"]);
        let password = Setting::new("default".to_owned());
        for (key, setting) in NUMBERS.into_iter().zip(&numbers) {
            builder = builder.setting(key, setting.clone());
        }
        builder = builder.setting("timeout", Setting::new(Duration::from_secs(30)));
        let node = builder.setting("level", level.clone()).setting("password", password.clone()).start()?;
        assert_eq!(node.wait_for_settings(WAIT_TIMEOUT), SettingsOrigin::Cluster);
        let program = Self { node, numbers, level, password };
        until("the node pushes", async || program.node.push_now().await.ok()).await?;
        Ok(program)
    }

    fn values(&self) -> String {
        let numbers: String = self.numbers.iter().map(|number| number.get().to_string()).collect();
        format!("{numbers} {} {}", self.level.get(), self.password.get())
    }
}

async fn upgraded(kind: &str) -> Result<(Fixture, Client)> {
    let mut fixture = Fixture::open("c9d87a92", kind)?;
    fixture.cluster.start_all().await?;
    let client = fixture.cluster.client(1)?;
    fixture.verify_directory_results()?;
    Ok((fixture, client))
}

/// Rolls back the last change of a key.
async fn roll_back(client: &Client, key: &str) -> Result<()> {
    let sql = format!("SELECT MAX(change_id) AS id FROM config_change_nodes WHERE `key` = '{key}'");
    let id: u64 = first(client, &sql, "id").await?;
    let result = client.query(&format!("ROLLBACK CHANGE {id} WAIT 30s")).await?;
    assert!(result.warnings.is_empty(), "{key}: {:?}", result.warnings);

    // The upgrade is not finalized, so the earlier release's replicas and clients must know every state.
    let undone = format!("SELECT 1 FROM config_change_nodes WHERE change_id = {id} AND state = 'rolled back'");
    assert_eq!(client.query(&undone).await?.row_count(), 0, "{key}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn own_inherited_and_staged_values_stay_and_can_be_undone() -> Result<()> {
    let (fixture, client) = upgraded("settings").await?;
    let start = |node_type, id| Program::start(Node::builder(fixture.cluster.endpoints(), node_type, id));
    let listed = "SELECT value FROM information_schema.service_config WHERE node_type = 'batch'";
    reaches(&client, listed, &["warn"]).await?;
    assert_eq!(start("batch", "new").await?.values(), "111111 warn default");
    let programs = [start("web", "w1").await?, start("web", "w2").await?, start("web", "w3").await?];
    let values = || programs.each_ref().map(Program::values);
    assert_eq!(values(), ["233113", "143112", "133112"].map(|numbers| format!("{numbers} debug fixture secret")));

    client.query("RESET CONFIG web level").await?;
    client.query("RESET CONFIG 'w2' overridden").await?;
    for key in ["own", "paused", "twice"] {
        roll_back(&client, key).await?;
    }
    assert_eq!(values(), ["132112 info fixture secret"; 3]);
    assert_eq!(start("web", "new").await?.values(), "132112 info fixture secret");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn enforced_value_stays_enforced_also_where_it_already_ran() -> Result<()> {
    let (fixture, client) = upgraded("settings").await?;
    let mut agents = Vec::new();
    for id in ["p1", "p3"] {
        let file = fixture.path(&format!("{id}.toml"));
        std::fs::write(&file, "enforced = 7\n")?;
        let state = format!("--state-dir={}", fixture.path("state").display());
        let config = format!("--config-file={}", file.display());
        agents.push(agent(&fixture, id, &["--node-type=proxy", "--id", id, &state, &config])?);
        until(id, async || (std::fs::read_to_string(&file).ok()? == "enforced = 2\n").then_some(())).await?;
    }
    client.query("RESET CONFIG proxy enforced").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn encrypted_secret_stays_and_can_be_rolled_back() -> Result<()> {
    let (fixture, client) = upgraded("secrets").await?;
    let recorded: u64 = first(&client, "SELECT MAX(revision) AS last FROM cluster_passwords", "last").await?;
    let mut programs = Vec::new();
    for id in ["w1", "w2"] {
        let certs = fixture.cluster.authority.as_ref().unwrap().issue(&format!("node/web/{id}"))?;
        std::fs::copy(fixture.path(&format!("{id}.secrets.key")), certs.join("secrets.key"))?;
        // The Python SDK derives its own key from that file.
        let path = format!("PYTHONPATH={}", source_path("client/python/src"));
        let program = fixture.path("program.py").display().to_string();
        let address = &fixture.cluster.member(1).http_addr;
        let command = [&path, "python3", "-B", &program, address, "web", id, &certs.display().to_string()];
        programs.push(Process::spawn(
            Path::new("env"),
            &command.map(String::from),
            &fixture.path(&format!("{id}.log")),
        )?);
    }
    let nodes_with = |secret| {
        format!(
            "SELECT node_id FROM cluster_passwords WHERE sha256 = SHA2('{secret}', 256) AND revision > {recorded} ORDER BY 1"
        )
    };
    reaches(&client, &nodes_with("fixture secret"), &["w1", "w2"]).await?;
    roll_back(&client, "password").await?;
    reaches(&client, &nodes_with("earlier secret"), &["w1", "w2"]).await
}
