//! The causes that are tested for each symptom.
//!
//! To add one, write a [`Cause`], list it in [`CAUSES`], add an example to `examples.txt`, and regenerate
//! `docs/databases/CAUSES.md` by running this crate's tests with `UNUM_DOCS_UPDATE=1`.

mod changes;
mod connections;
mod definitions;
mod errors;
mod explanation;
mod locks;
mod outages;
mod plans;
mod ranking;
mod redis;
mod replication;
mod resources;
mod settings;
mod storage;
#[cfg(test)]
mod tests;
mod traffic;
mod unnamed_holders;
mod vacuum;

use std::cell::RefCell;

use unum_sdk::Error;

pub(super) use self::explanation::{Depth, Explanation};
pub(super) use self::ranking::Candidate;
use self::settings::Trigger;
use super::case::{Case, Outcome, Reader, Stop, optional};
use super::evidence::{Activity, Engine};
use super::symptoms::{Class, Symptom};
use crate::model::{Check, Status, Unchecked};

/// A way in which databases fail. Its doc comment is its description in the manual.
#[derive(Debug)]
pub(super) struct Cause {
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    /// The symptom classes that this cause can explain.
    symptoms: &'static [Class],
    /// The database engines to which this cause applies. Empty means all.
    engines: &'static [Engine],
    /// The tables needed to rule out this cause.
    needs: &'static [&'static str],
    /// The changes of settings that set this cause off. One at the onset continues the causal chain.
    settings: &'static [Trigger<'static>],
    test: fn(Case<'_>, &Symptom) -> Outcome<Explanation>,
}

const DEFAULTS: Cause = Cause {
    id: "",
    title: "",
    symptoms: &[],
    engines: &[],
    needs: &[],
    settings: &[],
    test: |_, _| Err(Stop::Unsupported),
};

const SQL_ENGINES: &[Engine] = &[Engine::Mysql, Engine::Postgres, Engine::Tidb];

/// The more specific of two causes comes first, and wins if the evidence for both is equally good.
pub(super) const CAUSES: &[Cause] = &[
    storage::DISK_FULL,
    resources::OUT_OF_MEMORY,
    errors::CORRUPTION,
    outages::TWO_PRIMARIES,
    outages::FAILOVER,
    outages::HOST_REBOOT,
    outages::PROCESS_CRASH,
    outages::SHUTDOWN,
    outages::STORE_DOWN,
    redis::BUSY_SCRIPT,
    redis::PERSISTENCE,
    redis::CLIENT_BUFFERS,
    redis::MEMORY_LIMIT,
    redis::KEYS_REMOVED,
    redis::PAUSE,
    connections::LIMIT,
    connections::LOGIN,
    replication::SYNCHRONOUS,
    replication::SOURCE_DOWN,
    replication::ERROR,
    replication::SUSPENDED,
    replication::APPLIER_BLOCKED,
    replication::NO_PRIMARY_KEY,
    replication::SOURCE_WRITES,
    replication::LINK,
    replication::SLOT,
    replication::ARCHIVE,
    locks::DEADLOCK,
    errors::KEY_EXHAUSTED,
    vacuum::WRAPAROUND,
    errors::READ_ONLY,
    errors::RECOVERY_CONFLICT,
    errors::PRIVILEGES,
    errors::SCHEMA_MISMATCH,
    errors::RESOURCE_LIMIT,
    errors::WRITE_CONFLICT,
    errors::REJECTED_DATA,
    connections::TERMINATED,
    errors::TIMEOUT,
    locks::HOLDER,
    unnamed_holders::UNSAMPLED_HOLDER,
    plans::INDEX_REMOVED,
    vacuum::OLD_SNAPSHOT,
    plans::LARGER_RESULTS,
    plans::SPILL,
    plans::PLANNER_SETTING,
    vacuum::DEAD_ROWS,
    plans::TABLE_GROWTH,
    changes::SCHEMA,
    plans::STATISTICS,
    plans::PLAN_CHANGE,
    locks::HOT_ROWS,
    resources::CACHE_MISSES,
    resources::CHECKPOINTS,
    traffic::MAINTENANCE,
    traffic::SLOW_CLIENT,
    traffic::LONG_STATEMENT,
    redis::SLOW_COMMAND,
    redis::FORK,
    changes::SETTING,
    plans::MORE_WORK,
    resources::SWAPPING,
    storage::SLOW_STORAGE,
    resources::CONTENTION,
    connections::CHURN,
    traffic::MORE_TRAFFIC,
    traffic::REPEATED_STATEMENT,
    traffic::HEAVY_STATEMENT,
    resources::OTHER_PROCESS,
    resources::CPU_SATURATED,
    traffic::CLIENTS_STOPPED,
    errors::OTHER,
    outages::UNREACHABLE,
    outages::AGENT_SILENT,
];

#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// The best cause that was observed or measured.
    pub(super) cause: Option<Candidate>,
    pub(super) runner_up: Option<Candidate>,
    pub(super) ruled_out: Vec<Check>,
    pub(super) not_checked: Vec<Unchecked>,
}

/// The result of testing one cause.
#[derive(Debug, Default)]
enum Trial {
    #[default]
    Inapplicable,
    Supported(Explanation),
    RuledOut(Vec<String>),
    NotChecked(String),
}

/// Tests all causes of a symptom, and ranks those that the evidence supports.
pub(super) async fn explain(reader: &mut Reader<'_>, symptom: &Symptom) -> Result<Verdict, Error> {
    let (mut verdict, mut candidates) = (Verdict::default(), Vec::new());
    for cause @ &Cause { id, title, .. } in CAUSES {
        match reader.evaluate(&symptom.claim.node, symptom.range, |case| cause.try_on(case, symptom)).await? {
            Trial::Inapplicable => {}
            Trial::Supported(explanation) => candidates.push(Candidate { cause, explanation }),
            Trial::RuledOut(sql) => verdict.ruled_out.push(Check { id, title, sql }),
            Trial::NotChecked(reason) => verdict.not_checked.push(Unchecked { id, title, reason }),
        }
    }
    (verdict.cause, verdict.runner_up) = ranking::choose(candidates);
    Ok(verdict)
}

impl Cause {
    fn try_on(&self, case: Case<'_>, symptom: &Symptom) -> Outcome<Trial> {
        // A statement that times out has become slow, but has no successful executions to show it.
        let is_timing_out = self.symptoms == plans::PLANS.symptoms
            && symptom.class == Class::Errors
            && !symptom.statement().is_empty()
            && optional(errors::timeouts(case))?.is_some();
        if !(self.symptoms.contains(&symptom.class) || is_timing_out)
            || !self.engines.is_empty() && !self.engines.contains(&case.engine()?)
        {
            return Ok(Trial::Inapplicable);
        }
        let consulted = RefCell::default();
        let steady_failure = symptom.is_steady.then(|| symptom.statement());
        let reason = match (self.test)(Case { consulted: &consulted, steady_failure, ..case }, symptom) {
            Ok(explanation) => {
                let change = optional(settings::changed(case.onset(), symptom, self.settings))?;
                return Ok(Trial::Supported(explanation.caused_by(change)));
            }
            Err(Stop::Unsupported) => missing_table(case, self)?,
            Err(Stop::Unavailable(reason)) => Some(reason),
            Err(pending) => return Err(pending),
        };
        let (read, unread): (Vec<_>, Vec<_>) =
            consulted.take().into_iter().partition(|source| source.status == Status::Ok);
        let problem =
            unread.into_iter().find(|source| source.status != Status::NoData || read.is_empty() && reason.is_none());
        Ok(match problem.and_then(|source| source.message).or(reason) {
            Some(reason) => Trial::NotChecked(reason),
            None if read.is_empty() => Trial::Inapplicable,
            None => Trial::RuledOut(read.into_iter().map(|source| source.sql).collect()),
        })
    }
}

fn missing_table(case: Case<'_>, cause: &Cause) -> Outcome<Option<String>> {
    let sources = case.sources()?;
    // MariaDB can count errors without their codes.
    if cause.needs.contains(&"database_errors") && case.is_unavailable("database_errors")? {
        return Ok(Some("error codes were not collected".into()));
    }
    let is_collected = |table: &str| sources.find(|row| row.string("tables").contains(table)).is_some();
    Ok(cause.needs.iter().find(|table| !is_collected(table)).map(|table| format!("{table} was not collected")))
}

/// Returns the database time in excess of the reference period, for the symptom's statement or else the whole node.
fn waits<'a>(case: Case<'a>, symptom: &Symptom) -> Outcome<Activity<'a>> {
    let activity = case.activity()?;
    Ok(if symptom.class.is_about_statement() {
        activity.of(symptom.statement(), symptom.digest.as_deref())
    } else {
        activity
    })
}
