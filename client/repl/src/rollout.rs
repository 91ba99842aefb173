//! The progress and the verdict of configuration changes.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use unum_host::terminal::escape_message;
use unum_sdk::{Client, DiagnosticCode, Error, QueryResult};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const PROGRESS: &str = "SELECT change_id, state, reason IS NOT NULL AS has_reason, CONCAT_WS(': ', CONCAT('rollout ', \
    change_id, ', stage ', stage, ' of ', stages, ' (', changed_nodes, ' of ', nodes, ' nodes)'), state, reason) AS line \
    FROM inspection.rollouts";

const EVIDENCE: &str = "SELECT CONCAT_WS(': ', CONCAT('stage ', stage), verdict, CONCAT(node_type, '/', node_id), summary) \
    AS line, IF(verdict = 'worse', COALESCE(query, ''), '') AS query FROM inspection.rollout_evidence";

const VERDICTS: &str = "SELECT CONCAT_WS(': ', CONCAT('stage ', stage), verdict, node_type, summary) AS line \
    FROM inspection.rollout_verdicts";

fn has_word(sql: &str, words: &[&str]) -> bool {
    let mut own = sql.split(|c: char| c.is_whitespace() || c == ';');
    own.any(|own| words.iter().any(|word| own.eq_ignore_ascii_case(word)))
}

/// Whether a statement may be a configuration change. A wrong guess only prints more.
pub(crate) fn is_change(sql: &str) -> bool {
    has_word(sql, &["SET", "CHANGE"]) && has_word(sql, &["CONFIG", "UPDATE", "RESUME", "ROLLBACK"])
}

/// Turns the warning with which a replica of 0.5.0 reports a failed change into an error.
pub(crate) fn take_failure(result: &mut QueryResult) -> Option<Error> {
    let position = result.diagnostics.iter().position(|warning| warning.code == DiagnosticCode::ChangeFailed)?;
    result.diagnostics.remove(position);
    Some(Error::Refused(result.warnings.remove(position)))
}

/// The advice for a change that returned before its nodes responded. The server does not warn, because drivers can
/// treat warnings as errors.
pub(crate) fn pending_advice(sql: &str, result: &QueryResult) -> Option<String> {
    if !is_change(sql) || has_word(sql, &["WAIT", "SELECT"]) {
        return None;
    }
    let pending = result.rows().find(|row| row.get::<String>("state").is_ok_and(|state| state == "pending"))?;
    let change: u64 = pending.get("change_id").ok()?;
    Some(format!(
        "change {change} is pending, and nodes can still reject it; see SELECT * FROM config_change_nodes WHERE \
         change_id = {change}, or add WAIT next time"
    ))
}

/// Runs `statement`. If it waits for a rollout, prints the steps of the running rollouts to standard error.
pub(crate) async fn with_progress<T>(client: &Client, sql: &str, statement: impl Future<Output = T>) -> T {
    if !(is_change(sql) && has_word(sql, &["WAIT"]) && has_word(sql, &["ROLLOUT", "RESUME"])) {
        return statement.await;
    }
    let (mut statement, mut printed) = (std::pin::pin!(statement), BTreeMap::new());
    loop {
        tokio::select! {
            biased;
            result = &mut statement => return result,
            // The statement itself reports a lost connection or a missing privilege.
            _ = Box::pin(print_steps(client, &mut printed)) => {}
        }
    }
}

async fn print_steps(client: &Client, printed: &mut BTreeMap<u64, String>) -> Result<(), Error> {
    tokio::time::sleep(POLL_INTERVAL).await;
    let running =
        client.query(&format!("{PROGRESS} WHERE state IN ('applying', 'baking', 'paused', 'rolling back')")).await?;
    for row in running.rows() {
        let line: String = row.get("line")?;
        if printed.insert(row.get("change_id")?, line.clone()).as_ref() != Some(&line) {
            print(&mut std::io::stderr(), &line)?;
        }
    }
    Ok(())
}

/// Prints a rollout's steps until it ends or needs a decision, and then its evidence and verdict. Returns whether it
/// completed, or is an experiment that has its verdict.
///
/// # Errors
/// If the rollout does not exist, or the cluster or the output fails.
pub async fn follow(client: &Client, change: u64, out: &mut (dyn Write + Send)) -> Result<bool, Error> {
    let mut printed = String::new();
    let is_completed = loop {
        let result = client.query(&format!("{PROGRESS} WHERE change_id = {change}")).await?;
        let unknown = || Error::Refused(format!("unknown rollout {change}; see SELECT * FROM inspection.rollouts"));
        let row = result.rows().next().ok_or_else(unknown)?;
        let line: String = row.get("line")?;
        if line != printed {
            print(out, &line)?;
            printed = line;
        }
        match row.get::<String>("state")?.as_str() {
            "applying" | "baking" | "rolling back" => {}
            "paused" if row.get::<bool>("has_reason")? => {}
            state => break matches!(state, "completed" | "experiment"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    for row in client.query(&format!("{EVIDENCE} WHERE change_id = {change} ORDER BY stage, verdict")).await?.rows() {
        print(out, &row.get::<String>("line")?)?;
        let query: String = row.get("query")?;
        if !query.is_empty() {
            print(out, &format!("  {query};"))?;
        }
    }
    print_verdict(client, change, out).await?;
    Ok(is_completed)
}

async fn print_verdict(client: &Client, change: u64, out: &mut (dyn Write + Send)) -> Result<(), Error> {
    let estimates = match client.query(&format!("{VERDICTS} WHERE change_id = {change} ORDER BY stage, measure")).await
    {
        // A replica of 0.5.0 gives no verdicts.
        Err(error) if error.diagnostic().code == DiagnosticCode::UnknownTable => return Ok(()),
        estimates => estimates?,
    };
    for row in estimates.rows() {
        print(out, &row.get::<String>("line")?)?;
    }

    let sql =
        format!("SELECT state, verdict FROM inspection.rollouts WHERE change_id = {change} AND verdict IS NOT NULL");
    for row in client.query(&sql).await?.rows() {
        print(out, &format!("verdict: {}", row.get::<String>("verdict")?))?;
        if row.get::<String>("state")? == "experiment" {
            print(out, &format!("to decide, run RESUME CHANGE {change} or ROLLBACK CHANGE {change}"))?;
        }
    }
    Ok(())
}

fn print(out: &mut dyn Write, line: &str) -> Result<(), Error> {
    writeln!(out, "{}", escape_message(line))
        .map_err(|e| Error::Refused(format!("the progress cannot be written: {e}")))
}
