//! Runs a node's health checks, and publishes their verdicts as the table `checks`.
//!
//! Probes never wait for the cluster or follow its pace. A changed verdict is pushed at once, and an unchanged one with
//! the node's other tables.

use std::num::NonZeroU32;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use unum_sdk::{Client, DataType, Invalid, Table, Value};
use url::Url;

use super::feed::Feeder;
use super::poll::{Numbered, supervised};
use super::push_loop::Node;
use super::update::FeedUpdate;
use crate::source::{SourceSpec, now_us};

/// It is not a built-in table, so that programs with the SDK can publish their own rows in it.
pub(super) const TABLE: &str = "checks";

const VERDICT: &str = "is_passing";

const COLUMNS: &[(&str, DataType, &str)] = &[
    ("source", DataType::Text, "Name of the check, numbered if the node has several"),
    ("address", DataType::Text, "Address of the checked program"),
    (VERDICT, DataType::Bool, "Whether the program is healthy"),
    ("message", DataType::Text, "Cause of the failure"),
    ("changed_at", DataType::Timestamp, "Time at which the agent first saw this verdict (agent clock)"),
];

const FAILURES_DEFAULT: u32 = 2;

/// The pause before a verdict is pushed again after a failed push.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const WITHDRAWAL_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The state of one check.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Verdict {
    /// `None` if the check passes.
    failure: Option<String>,
    changed_at_us: i64,
}

/// The verdict of each check, or `None` before its first probe.
type Verdicts = watch::Sender<Vec<Option<Verdict>>>;

fn empty_table() -> Result<Table, Invalid> {
    Ok(Table::new(TABLE, COLUMNS)?.with_declared_types(true))
}

/// Withdraws any verdicts that the node has from an earlier configuration, because nothing updates them.
pub(super) fn withdraw_earlier(node: &mut Node, client: Client) -> Result<(), Invalid> {
    let (empty, key, feeder) = (empty_table()?.snapshot(), node.key().clone(), node.feeder());
    let withdraw = async move {
        loop {
            match client.stored_table(&key, &empty.schema.name).await {
                Ok(stored) if !stored.columns.iter().any(|own| own.is_own && own.column.name.as_str() == VERDICT) => {
                    return;
                }
                Ok(_) if feeder.push(FeedUpdate { tables: vec![empty.clone()], ..FeedUpdate::default() }).await => {
                    return;
                }
                Err(error) if !error.is_outage() => return tracing::debug!(%error, "cannot look for earlier checks"),
                _ => tokio::time::sleep(WITHDRAWAL_RETRY_PAUSE).await,
            }
        }
    };
    node.when_registered(|_| Box::pin(withdraw));
    Ok(())
}

/// Starts the checks. Their table is also pushed every `interval`.
pub(super) fn start(node: &mut Node, checks: Vec<Numbered>, interval: Duration) -> Result<(), Invalid> {
    let empty = empty_table()?;
    node.when_retired(empty.clone().snapshot());

    let verdicts = Verdicts::new(vec![None; checks.len()]);
    for (position, check) in checks.iter().enumerate() {
        node.feed(probe(check.clone(), position, verdicts.clone()));
    }
    node.feed(publish(checks, empty, verdicts.subscribe(), node.feeder(), interval));
    Ok(())
}

async fn probe(check: Numbered, position: usize, verdicts: Verdicts) {
    let failures_max = check.spec.failures.map_or(FAILURES_DEFAULT, NonZeroU32::get);
    let mut ticks = tokio::time::interval(check.spec.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut failures = 0_u32;
    loop {
        ticks.tick().await;
        let failure = match supervised(&check, check.source.read(&check.wanted)).await {
            Ok(read) => read.err().map(|why| why.to_string()),
            Err(abort) => Some(abort.to_string()),
        };
        failures = if failure.is_some() { failures.saturating_add(1) } else { 0 };

        verdicts.send_if_modified(|verdicts| {
            let verdict = &mut verdicts[position];
            let was_passing = verdict.as_ref().map(|verdict| verdict.failure.is_none());
            if was_passing == Some(true) && failures < failures_max {
                return false;
            }
            if let Some(verdict) = verdict.as_mut().filter(|verdict| verdict.failure.is_some() && failure.is_some()) {
                verdict.failure = failure;
                return false;
            }

            match &failure {
                Some(why) => tracing::warn!(node = %check.node, source = check.name, why, "check fails"),
                None => tracing::info!(node = %check.node, source = check.name, "check passes"),
            }
            *verdict = Some(Verdict { failure, changed_at_us: now_us() });
            true
        });
    }
}

async fn publish(
    checks: Vec<Numbered>,
    empty: Table,
    mut verdicts: watch::Receiver<Vec<Option<Verdict>>>,
    feeder: Feeder,
    interval: Duration,
) {
    // The stored rows stay until every check has a verdict, so a restart of the agent withdraws no program.
    if verdicts.wait_for(|verdicts| verdicts.iter().all(Option::is_some)).await.is_err() {
        return;
    }
    let update = |verdicts: &mut watch::Receiver<Vec<Option<Verdict>>>| {
        let verdicts = verdicts.borrow_and_update();
        let rows = checks.iter().zip(verdicts.iter().flatten()).map(|(check, verdict)| row(check, verdict));
        FeedUpdate { tables: vec![rows.fold(empty.clone(), Table::row).snapshot()], ..FeedUpdate::default() }
    };

    let mut rounds = feeder.rounds(interval);
    let mut has_unsent_change = false;
    loop {
        let is_urgent = tokio::select! {
            () = rounds.next() => false,
            Ok(()) = verdicts.changed() => true,
            () = tokio::time::sleep(RETRY_PAUSE), if has_unsent_change => true,
        };
        if is_urgent {
            has_unsent_change = !feeder.push(update(&mut verdicts)).await;
        } else {
            let has_changed = verdicts.has_changed().unwrap_or(false);
            has_unsent_change = !rounds.push(update(&mut verdicts)).await && (has_changed || has_unsent_change);
        }
    }
}

fn row(check: &Numbered, verdict: &Verdict) -> [Value; 5] {
    [
        check.name.as_str().into(),
        address(&check.spec).map_or(Value::Null, Value::from),
        Value::Bool(verdict.failure.is_none()),
        verdict.failure.clone().map_or(Value::Null, Value::from),
        Value::Timestamp(verdict.changed_at_us),
    ]
}

fn address(spec: &SourceSpec) -> Option<String> {
    if spec.checked_address.is_some() {
        return spec.checked_address.clone();
    }
    let url = Url::parse(spec.url.as_ref()?).ok()?;
    Some(format!("{}:{}", url.host_str()?, url.port_or_known_default()?))
}
