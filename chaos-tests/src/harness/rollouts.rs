//! Helpers for rollouts, and agents whose hook keeps a journal of the values that they apply.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use unum_client::Client;

use super::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until, until_in};
use super::query::first;

/// The pause between polls. Faster polling would use more CPU time than the rollout guard under test.
const POLL_PAUSE: Duration = Duration::from_millis(250);

/// The agents' hook script, which appends each applied value to `journal`. It rejects the value `invalid`, and reports
/// that the value `static` needs a restart.
const HOOK: &str = r#"case $UNUM_CONFIG_VALUE in invalid) exit 2;; static) exit 3;; esac
echo "$(date +%s.%N) $node $UNUM_CONFIG_CHANGE $UNUM_CONFIG_VALUE" >> journal"#;

const LIST: &str =
    r#"awk -v node=$node 'BEGIN { v = "initial" } $2 == node { v = $4 } END { print "mode=" v }' journal"#;

/// Creates the guard rule `harmed`, which fires for a node whose `mode` is `harms_` plus its own ID, such as `harms_n2`
/// on `n2`.
const CREATE_GUARD: &str = "CREATE RULE harmed SEVERITY INFO AS SELECT node_type, node_id, `key` AS item, value, \
    NULL AS reference FROM cluster_config WHERE `key` = 'mode' AND value = CONCAT('harms_', node_id)";

/// Waits until a query has exactly `count` rows.
pub async fn until_rows(client: &Client, sql: &str, count: usize) -> anyhow::Result<()> {
    until(sql, async || (client.query(sql).await.ok()?.rows().count() == count).then_some(())).await
}

/// Waits for `count` more samples.
pub async fn until_sampled(client: &Client, count: u64) -> anyhow::Result<()> {
    let samples =
        async || first::<u64>(client, "SELECT COUNT(*) AS n FROM information_schema.history_samples", "n").await;
    let wanted = samples().await? + count;
    until("samples are taken", async || (samples().await.ok()? >= wanted).then_some(())).await
}

/// Sets the sample interval to one second and drops all rules except `kept_rules`. Evaluating every built-in rule that
/// often would keep a debug build busy.
pub async fn sample_quickly(client: &Client, kept_rules: &[&str]) -> anyhow::Result<()> {
    until_rows(client, "SELECT 1 FROM inspection.rules WHERE name = 'node_down'", 1).await?;
    let others = format!("SELECT name FROM inspection.rules WHERE name NOT IN ('{}')", kept_rules.join("', '"));
    for row in client.query(&others).await?.rows() {
        client.query(&format!("DROP RULE {}", row.get::<String>("name")?)).await?;
    }
    client.query("ALTER HISTORY INTERVAL 1 SECOND").await?;
    Ok(())
}

/// Waits until a rollout has one of `states` or has ended. Returns `STATE at stage N` and any reason.
pub async fn until_state(client: &Client, id: u64, states: &[&str]) -> anyhow::Result<String> {
    let sql = format!(
        "SELECT CONCAT_WS(': ', CONCAT(state, ' at stage ', stage), reason) AS s FROM inspection.rollouts WHERE change_id = {id}"
    );
    let (states, mut last) =
        ([states, &["completed", "rolled back", "rollback failed", "cancelled"]].concat(), String::new());
    let reached = until_in(3 * WAIT_TIMEOUT, "the rollout gets there", async || {
        tokio::time::sleep(POLL_PAUSE).await;
        last = first(client, &sql, "s").await.ok()?;
        states.iter().any(|state| last.starts_with(state)).then(|| last.clone())
    });
    reached.await.with_context(|| format!("rollout {id} is {last}"))
}

/// A value that a node has applied.
#[derive(Debug)]
pub struct Applied {
    /// Seconds since the Unix epoch.
    pub at_s: f64,
    pub node: String,
    /// The change's ID.
    pub change: u64,
    pub value: String,
}

/// The nodes `app/n1`, `app/n2` and so on, with the setting `mode`.
#[derive(Debug)]
pub struct JournaledFleet {
    dir: PathBuf,
    agents: Vec<(Vec<String>, Option<Process>)>,
}

impl JournaledFleet {
    /// Starts one agent for each list of extra arguments, and waits until a rollout can start.
    pub async fn start(cluster: &Cluster, extra_args: Vec<Vec<String>>) -> anyhow::Result<Self> {
        let mut fleet = Self { dir: cluster.dir().to_owned(), agents: Vec::new() };
        let (client, endpoints) = (cluster.client_of_all()?, cluster.endpoints().join(","));
        std::fs::write(fleet.dir.join("journal"), "")?;
        for (index, extra) in extra_args.into_iter().enumerate() {
            let id = format!("n{}", index + 1);
            let [list, hook] = [LIST, HOOK].map(|script| format!("cd {:?} || exit; node={id}; {script}", fleet.dir));
            let node = ["agent", "--node-type", "app", "--id", &id, "--processes", "0", "--endpoints", &endpoints];
            let args = node.into_iter().chain(["--config-from", &list, "--on-config", &hook]).map(str::to_owned);
            let state_dir = format!("--state-dir={}", fleet.dir.join(&id).display());
            fleet.agents.push((args.chain(extra).chain([state_dir]).collect(), None));
            fleet.restart(index)?;
        }
        sample_quickly(&client, &["rollout_stopped"]).await?;
        client.query(CREATE_GUARD).await?;
        until_sampled(&client, 3).await?;
        until_rows(&client, "SELECT 1 FROM cluster_config WHERE `key` = 'mode'", fleet.agents.len()).await?;
        Ok(fleet)
    }

    /// Kills an agent with SIGKILL.
    pub fn kill(&mut self, index: usize) -> anyhow::Result<()> {
        self.agents[index].1.take().map_or(Ok(()), Process::kill)
    }

    /// Kills an agent if it runs, and starts it.
    pub fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        self.kill(index)?;
        let (args, process) = &mut self.agents[index];
        *process = Some(Process::spawn(&binary("unum")?, args, &self.dir.join(format!("agent_{index}.log")))?);
        Ok(())
    }

    /// Everything that the hooks have applied, in order.
    pub fn journal(&self) -> anyhow::Result<Vec<Applied>> {
        let parse = |line: &str| {
            let [at_s, node, change, value] = line.split(' ').collect::<Vec<_>>()[..] else { anyhow::bail!("{line}") };
            Ok(Applied { at_s: at_s.parse()?, node: node.into(), change: change.parse()?, value: value.into() })
        };
        std::fs::read_to_string(self.dir.join("journal"))?.lines().map(parse).collect()
    }
}
