//! The timeline of the `incident` scenario.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;
use unum_sdk::Client;

use super::agent::Agent;
use super::simulation::Fleet;
use super::{START_TIMEOUT, print_status};

const SAMPLE_INTERVAL_S: u64 = 5;

/// The length of the quiet period before the incident, which reports use as their baseline.
const CALM: Duration = Duration::from_secs(6 * SAMPLE_INTERVAL_S);

/// The time between two steps, in which at least one sample is taken.
const STEP: Duration = Duration::from_secs(SAMPLE_INTERVAL_S + 2);

/// The user of the scenario's statements in the audit log.
const USER: &str = "deploy";

/// The statement that rolls out a bad setting: `random_page_cost` is 40, a typo for 4.0, which makes the planner avoid
/// indexes.
const ROLLOUT: &str = "UPDATE cluster_config SET value = '40' WHERE `key` = 'random_page_cost' \
                       AND node_id LIKE 'sim_billing%' ROLLOUT 1, 100% BAKE 1m";

const BLOCKED_NODE: &str = "sim_shop_1";
const RUNAWAY_NODE: &str = "sim_analytics_2";
const CRASHING_NODE: &str = "sim_catalog_2";

/// The simulated databases and their agents, which stop when this is dropped.
pub(super) struct Incident {
    client: Client,
    fleet: Arc<Mutex<Fleet>>,
    _agents: JoinSet<()>,
}

impl Incident {
    /// Starts the agents and fast sampling. Returns when every node has pushed.
    pub(super) async fn prepare(client: &Client) -> anyhow::Result<Self> {
        let client = client.clone().with_timeout(START_TIMEOUT).with_user(USER);
        // This returns once the new cluster has its initial feature level, which history and KILL need.
        client.upgrade_status().await.context("cannot read the feature level")?;
        let fleet = Fleet::new()?;
        let nodes = fleet.nodes();
        print_status(&format!(
            "Scenario: the {} databases named sim_* are simulated. In {} s, a guarded rollout of a bad setting starts; \
             then {CRASHING_NODE} crashes, sessions block on {BLOCKED_NODE}, and a statement runs away on {RUNAWAY_NODE}.",
            nodes.len(),
            CALM.as_secs(),
        ));
        let fleet = Arc::new(Mutex::new(fleet));
        let agents = nodes.into_iter().map(|node| Agent::start(&client, node, Arc::clone(&fleet)));
        let agents = futures::future::try_join_all(agents).await?.into_iter().map(Agent::run).collect();
        let incident = Self { client, fleet, _agents: agents };
        incident.execute(&format!("ALTER HISTORY INTERVAL {SAMPLE_INTERVAL_S} SECOND RETENTION 2 HOUR")).await?;
        Ok(incident)
    }

    /// Plays the steps. Returns when a sample contains the effects of the last one, which then persist.
    pub(super) async fn unfold(&self, announce: fn(&str)) -> anyhow::Result<()> {
        let first = self.sample().await?;
        sleep(CALM).await;
        let last = self.sample().await?;
        self.execute(&format!("CREATE BASELINE calm FROM SAMPLE {first} TO SAMPLE {last}")).await?;

        self.execute(ROLLOUT).await?;
        announce(&format!("User {USER} is rolling out random_page_cost = 40. Its guard will roll it back."));
        self.fleet.lock().database(CRASHING_NODE).crash();
        announce(&format!("{CRASHING_NODE} has crashed, and will restart."));
        sleep(STEP).await;

        self.fleet.lock().database(BLOCKED_NODE).block_sessions();
        announce(&format!("An idle transaction blocks other sessions on {BLOCKED_NODE}."));
        self.fleet.lock().database(RUNAWAY_NODE).start_runaway();
        announce(&format!("A statement on {RUNAWAY_NODE} does not finish."));
        sleep(2 * STEP).await;

        self.sample().await?;
        announce("The incident continues until you kill both sessions. The baseline `calm` covers the time before.");
        Ok(())
    }

    async fn sample(&self) -> anyhow::Result<u64> {
        let result = self.execute("CREATE SAMPLE").await?;
        Ok(result.rows().next().context("CREATE SAMPLE returned no row")?.get("sample_id")?)
    }

    async fn execute(&self, sql: &str) -> anyhow::Result<unum_sdk::QueryResult> {
        self.client.query(sql).await.with_context(|| format!("{sql} failed"))
    }
}
