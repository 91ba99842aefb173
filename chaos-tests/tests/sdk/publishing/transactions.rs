//! Configuration changes on a node that treats them as transactions, through the SDK's handler.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::{first, last_change, reaches};
use unum_chaos_tests::harness::rollouts::{sample_quickly, until_sampled, until_state};
use unum_client::config::{
    ConfigEntry, ConfigOutcome, ConfigTransactions, ConfigType, ConfigUpdate, ReportDetails, SettingFacts,
    UnconfirmedChange, config_table, config_table_with_facts,
};
use unum_client::{ChangeId, Client, TableSnapshot};

const PUSH_INTERVAL: Duration = Duration::from_millis(100);

/// The running and the persisted value of the setting `size`.
type Values = (String, Option<String>);

#[derive(Default)]
struct Database {
    values: Values,
    is_down: bool,
    /// The values before each change.
    records: BTreeMap<ChangeId, Values>,
    unconfirmed: Option<UnconfirmedChange>,
}

#[derive(Clone)]
struct Agent(Arc<Mutex<Database>>);

impl ConfigTransactions for Agent {
    async fn apply(&self, updates: Vec<ConfigUpdate>) -> Vec<(ConfigOutcome, ReportDetails)> {
        let (mut database, mut details) = (self.0.lock(), ReportDetails::default());
        if database.is_down {
            details.is_deferred = true;
            return vec![(ConfigOutcome::Failed("connection refused".into()), details)];
        }
        let ConfigUpdate { request, undoes, confirm_within, .. } = &updates[0];
        let goal = match undoes {
            Some(undone) => database.records[undone].clone(),
            None => (request.value.clone(), Some(request.value.clone())),
        };
        let before = std::mem::replace(&mut database.values, goal);
        database.records.insert(request.change, before);
        let keys = vec![request.key.clone()];
        database.unconfirmed =
            confirm_within.map(|within| UnconfirmedChange::new(request.change, keys, request.attempt, within));
        details.is_verified = true;
        vec![(ConfigOutcome::Applied, details)]
    }

    fn unconfirmed(&self) -> Vec<UnconfirmedChange> {
        self.0.lock().unconfirmed.iter().cloned().collect()
    }

    async fn revert(&self, change: ChangeId) -> (ConfigOutcome, ReportDetails) {
        let mut database = self.0.lock();
        database.unconfirmed.as_mut().unwrap().is_expired = true;
        database.values = database.records[&change].clone();
        (ConfigOutcome::Applied, ReportDetails::default())
    }

    async fn settle(&self, _: ChangeId) {
        self.0.lock().unconfirmed = None;
    }
}

impl Agent {
    /// Publishes the node `test/a`, which runs with 500 and has persisted 151, until the returned set is dropped.
    async fn start(client: &Client) -> Result<(Self, JoinSet<()>)> {
        let values = ("500".to_owned(), Some("151".to_owned()));
        let agent = Self(Arc::new(Mutex::new(Database { values, ..Database::default() })));
        let (mut publisher, own, mut tasks) = (publisher(client, "a"), agent.clone(), JoinSet::new());
        let subscription = publisher.on_config_transactions(agent.clone());
        publisher.push(vec![agent.table()]).await?;
        tasks.spawn(async move {
            let _subscription = subscription;
            loop {
                tokio::time::sleep(PUSH_INTERVAL).await;
                // Pushes fail while a test has stopped the replica.
                let _ = publisher.push(vec![own.table()]).await;
            }
        });
        Ok((agent, tasks))
    }

    fn table(&self) -> TableSnapshot {
        let (running, persisted) = self.0.lock().values.clone();
        let (mut size, mut edited) = (SettingFacts::default(), SettingFacts::default());
        (size.persisted, size.unit, size.is_transactional) = (persisted, Some("bytes".into()), true);
        (edited.persisted, edited.has_pending_edit) = (Some("yes".into()), true);
        let entry = |key: &str, value: &str| ConfigEntry::new(key, value, ConfigType::Text);
        config_table_with_facts([(entry("size", &running), size), (entry("appendonly", "no"), edited)]).unwrap()
    }

    fn has(&self, running: &str, persisted: &str) -> bool {
        self.0.lock().values == (running.to_owned(), Some(persisted.to_owned()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn preview_shows_the_facts_and_a_rollback_restores_the_record_once_the_database_answers() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let (agent, _tasks) = Agent::start(&client).await?;
    publisher(&client, "plain").push(vec![config_table([ConfigEntry::new("size", "1", ConfigType::Text)])?]).await?;

    let sql = "SET CONFIG test size = 2048 DRY RUN";
    let preview = client.query(sql).await?;
    let verified: Vec<bool> = preview.rows().map(|row| row.get("verified")).collect::<Result<_, _>>()?;
    assert_eq!((verified, preview.warnings.len()), (vec![true, false], 0));
    let lines = rows(&client, sql).await?;
    let expected = "test|a|size|500|2048|NULL|151|2048 bytes|appendonly (running no, persisted yes)|";
    assert!(lines[0].starts_with(expected), "{lines:?}");

    assert!(first::<bool>(&client, "SET CONFIG 'a' size = 500 WAIT 30s", "verified").await?);
    assert!(agent.has("500", "500"), "the running value must still be persisted");

    agent.0.lock().is_down = true;
    client.query(&format!("ROLLBACK CHANGE {}", last_change(&client).await?)).await?;
    let rollback = last_change(&client).await?;
    let progress = format!(
        "SELECT CONCAT_WS(' ', state, CAST(attempts AS CHAR), error) FROM config_change_nodes WHERE change_id = {rollback}"
    );
    reaches(&client, &progress, &["pending 0 connection refused"]).await?;
    // Resuming a running change only waits for it.
    let error = client.query(&format!("RESUME CHANGE {rollback} WAIT 100ms")).await.unwrap_err().to_string();
    assert!(error.contains("keeps trying: connection refused"), "{error}");
    agent.0.lock().is_down = false;
    reaches(&client, &progress, &["applied 1"]).await?;
    assert!(agent.has("500", "151"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn unconfirmed_value_survives_a_restart_and_is_reverted_during_an_outage() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let (agent, _tasks) = Agent::start(&client).await?;
    sample_quickly(&client, &[]).await?;
    until_sampled(&client, 3).await?;
    let statement = "SET CONFIG test size = 7 ROLLOUT 100% BAKE 1h";
    assert_eq!(first::<u64>(&client, &format!("{statement} DRY RUN"), "stage").await?, 1);
    let id: u64 = first(&client, statement, "change_id").await?;
    let progress =
        format!("SELECT CONCAT_WS(' ', state, CAST(attempts AS CHAR)) FROM config_change_nodes WHERE change_id = {id}");
    reaches(&client, &progress, &["applied 1"]).await?;

    cluster.kill(1)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    until_sampled(&client, 2).await?;
    let within = agent.unconfirmed().pop().map(|change| (change.confirm_within, change.is_expired));
    assert_eq!(within, Some((Duration::from_secs(60), false)));

    cluster.kill(1)?;
    agent.0.lock().unconfirmed.as_mut().unwrap().confirm_within = Duration::from_secs(1);
    until("the value is reverted", async || agent.has("500", "151").then_some(())).await?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    let paused = "paused at stage 1: test/a: the node lost contact";
    let reached = until_state(&client, id, &[paused]).await?;
    assert!(reached.starts_with(paused) && agent.has("500", "151"), "{reached}");

    client.query(&format!("RESUME CHANGE {id}")).await?;
    reaches(&client, &progress, &["applied 3"]).await?;
    assert_eq!(agent.unconfirmed().len(), 1);
    client.query(&format!("PAUSE CHANGE {id}")).await?;
    client.query(&format!("RESUME CHANGE {id} FORCE")).await?;
    until("the value is confirmed", async || agent.unconfirmed().is_empty().then_some(())).await?;
    assert!(agent.has("7", "7"));
    Ok(())
}
