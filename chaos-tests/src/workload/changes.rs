//! Compare-and-set workload: clients change a setting only if its revision still equals the one that they read. This
//! module also simulates the node that publishes the setting.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::Rng;
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table};
use unum_client::{Client, Error, NodeDescription, NodeKey};

use super::context::{Context, Endpoints, failed};
use crate::op_log::{Action, Operation, Outcome};

const NODE_TYPE: &str = "chaos_config";
const NODE: &str = "one";
const SETTING: &str = "log.level";

/// Maximum pause between changes, each of which takes several commits.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Runs the node whose setting is changed. Sets `known` once it is published.
pub(super) async fn run_node(endpoints: Endpoints, known: Arc<AtomicBool>, mut context: Context) {
    let key = NodeKey::parse(NODE_TYPE, NODE).expect("a valid key");
    let table = || config_table([ConfigEntry::new(SETTING, "0", ConfigType::Text)]).expect("a valid table");
    loop {
        let mut publisher = endpoints.client().publisher(NodeDescription::new(key.clone()));
        while publisher.push_whole(vec![table()]).await.is_err() {
            if !context.next_iteration().await {
                return;
            }
        }
        known.store(true, Ordering::SeqCst);
        let _subscription = publisher.on_config(|_| async { ConfigOutcome::Applied });
        while !context.is_new_cluster() {
            if !context.next_iteration().await {
                return;
            }
        }
    }
}

/// Changes the node's setting repeatedly until stopped.
pub(super) async fn run(endpoints: Endpoints, known: Arc<AtomicBool>, mut context: Context) {
    let mut client = endpoints.client();
    while context.next_iteration().await {
        if context.is_new_cluster() {
            client = endpoints.client();
        }
        if !known.load(Ordering::SeqCst) {
            continue;
        }
        tokio::time::sleep(PAUSE_MAX.mul_f64(context.random.random())).await;
        let Some(since) = read_latest_change(&client, &context).await else { continue };
        // Sometimes pause long enough for a competing change to complete.
        context.maybe_sleep(PAUSE_MAX).await;
        let value: u32 = context.random.random();
        let sql = format!("SET CONFIG '{NODE_TYPE}/{NODE}' {SETTING} = '{value}' IF REVISION = {since}");
        let begin_us = context.recorder.now_us();
        let outcome = match client.query(&sql).await {
            Ok(rows) => match rows.rows().next().map(|row| row.get::<u64>("change_id")) {
                Some(Ok(revision)) => Outcome::Done { end_us: context.recorder.now_us(), revision },
                other => Outcome::Nonsense { what: format!("{other:?}") },
            },
            Err(error) => failed(&context.recorder, &error),
        };
        let action = Action::Change { since };
        context.recorder.add(Operation { client: context.client, begin_us, action, outcome });
    }
}

/// Records a read of the latest change, and returns the read's revision.
async fn read_latest_change(client: &Client, context: &Context) -> Option<u64> {
    let begin_us = context.recorder.now_us();
    // A trial may change the settings of other node types meanwhile.
    let sql = format!("SELECT max(id) AS newest FROM config_changes WHERE statement LIKE '%{NODE_TYPE}/%'");
    let newest = match client.query(&sql).await {
        Ok(result) => result
            .rows()
            .next()
            .ok_or_else(|| Error::Protocol("the aggregate returned no row".to_owned()))
            .and_then(|row| row.get::<Option<u64>>("newest"))
            .map(|newest| (newest.unwrap_or(0), result.revision)),
        Err(error) => Err(error),
    };
    let (newest, outcome) = match newest {
        Ok((newest, revision)) => (newest, Outcome::Done { end_us: context.recorder.now_us(), revision }),
        Err(error) => (0, failed(&context.recorder, &error)),
    };
    let revision = if let Outcome::Done { revision, .. } = outcome { Some(revision) } else { None };
    context.recorder.add(Operation { client: context.client, begin_us, action: Action::Look { newest }, outcome });
    revision
}
