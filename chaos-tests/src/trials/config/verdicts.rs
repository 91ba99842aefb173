//! What Unum reports about changes and rollouts.

use std::fmt;

use anyhow::{Context, ensure};
use unum_client::{Client, Error, QueryResult};

use crate::harness::cluster::{WAIT_TIMEOUT, until, until_in};
use crate::harness::rollouts::{until_rows, until_state};

/// How often an agent tries a setting that fails.
const ATTEMPTS: u64 = 3;

/// The state of a change of one setting on one node.
pub(super) struct Outcome {
    pub id: u64,
    /// That of `config_change_nodes`, or `refused` if the statement failed.
    pub state: String,
    pub error: String,
    attempts: u64,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.error.is_empty() { f.write_str(&self.state) } else { write!(f, "{} ({})", self.state, self.error) }
    }
}

impl Outcome {
    /// Runs a configuration statement. The outcome is `pending` if the node does not respond in time.
    pub(super) async fn of_statement(client: &Client, statement: &str) -> anyhow::Result<Self> {
        let outcome = match client.query(&format!("{statement} WAIT 30s")).await {
            Err(Error::Statement(failure)) => {
                Self { id: 0, state: "refused".to_owned(), error: failure.message, attempts: 0 }
            }
            result => Self::parse(&result?)?,
        };
        if outcome.state == "failed" { Self::of_change(client, outcome.id).await } else { Ok(outcome) }
    }

    /// Waits until the node has stopped trying.
    pub(super) async fn of_change(client: &Client, id: u64) -> anyhow::Result<Self> {
        let sql = format!("SELECT change_id, state, error, attempts FROM config_change_nodes WHERE change_id = {id}");
        let mut last = String::new();
        let decided = until("the change is decided", async || {
            let outcome = Self::parse(&client.query(&sql).await.ok()?).ok()?;
            last = outcome.to_string();
            let is_open = outcome.state == "pending" || (outcome.state == "failed" && outcome.attempts < ATTEMPTS);
            (!is_open).then_some(outcome)
        });
        decided.await.with_context(|| format!("change {id} is {last}"))
    }

    fn parse(result: &QueryResult) -> anyhow::Result<Self> {
        let row = result.rows().next().context("the change has no setting")?;
        let error = row.get::<Option<String>>("error")?.unwrap_or_default();
        Ok(Self { id: row.get("change_id")?, state: row.get("state")?, error, attempts: row.get("attempts")? })
    }
}

/// Waits until a rollout has ended, or is in a pause that only a user can end. Returns its state and the reason.
pub(super) async fn until_verdict(client: &Client, id: u64) -> anyhow::Result<String> {
    let mut last = String::new();
    let decided = until_in(3 * WAIT_TIMEOUT, "the guard decides", async || {
        last = until_state(client, id, &[""]).await.ok()?;
        let has_ended = ["completed", "rolled back", "rollback failed"].iter().any(|state| last.starts_with(*state));
        let needs_user = last.starts_with("paused") && (last.contains("inconclusive") || last.contains("lost contact"));
        (has_ended || needs_user).then(|| last.clone())
    });
    decided.await.with_context(|| format!("rollout {id} is {last}"))
}

pub(super) async fn until_alerted(client: &Client, id: u64) -> anyhow::Result<()> {
    let finding = format!(
        "SELECT 1 FROM inspection.findings WHERE rule = 'rollout_stopped' AND state = 'firing' \
         AND item LIKE '%change {id}' LIMIT 1"
    );
    until_rows(client, &finding, 1).await
}

/// Waits until the guard has stopped a rollout with an alert, and returns its verdict. Rolls back a paused one.
pub(super) async fn until_rolled_back(client: &Client, id: u64) -> anyhow::Result<String> {
    let verdict = until_verdict(client, id).await?;
    ensure!(verdict.starts_with("rolled back") || verdict.starts_with("paused"), "the rollout is {verdict}");
    until_alerted(client, id).await?;
    if verdict.starts_with("paused") {
        client.query(&format!("ROLLBACK CHANGE {id}")).await?;
        let end = until_state(client, id, &[]).await?;
        ensure!(end.starts_with("rolled back"), "the rollout was {verdict}, and is {end}");
    }
    Ok(verdict)
}
