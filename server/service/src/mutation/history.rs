//! Statements that take samples or change the history's policy, baselines and purges.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use unum_catalog::State;
use unum_catalog::change::CatalogChange;
use unum_catalog::history::{self, History, block_of};
use unum_proto::model::{CONFIG_TABLE, TableName};
use unum_proto::stored::change::Kind;
use unum_proto::stored::history_change::Kind as Change;
use unum_proto::stored::{AlterHistory, CreateBaseline, CreateSample, DropBaseline, HistoryChange};
use unum_sql::statement::history::{HistoryAction, HistoryStatement, SampleBound};

use super::catalog::{self, Start};
use super::{Author, PAUSE};
use crate::error::Error;
use crate::history::HistoryService;

/// `CREATE SAMPLE` stops waiting this long before the statement's deadline, so that it can say why.
const REPLY_MARGIN: Duration = Duration::from_millis(200);

/// How often `CREATE SAMPLE` checks whether its sample is lost or the voters have changed.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The result of a statement.
#[derive(Debug)]
pub(crate) struct Executed {
    /// A state that contains the change.
    pub state: Arc<State>,
    /// The sample that `CREATE SAMPLE` took.
    pub sample: Option<u64>,
    /// Warnings to return to the client.
    pub warnings: Vec<String>,
}

/// Executes a statement, exactly once for its change key.
pub(crate) async fn execute(
    author: &Author<'_>,
    service: &HistoryService,
    statement: &HistoryStatement,
) -> Result<Executed, Error> {
    let change_key = author.change_key(statement.change_key.as_deref());
    let (state, warnings) = match catalog::start(author, &change_key, history::permit).await? {
        Start::Made(state) => (state, Vec::new()),
        Start::New(state) => {
            let change = resolve(service, state.history(), &statement.action)?;
            if let (Change::Alter(AlterHistory { excluded: Some(tables), .. }), false) = (&change, statement.force) {
                check_stays_excluded(state.history(), &tables.names)?;
            }
            let warnings = warnings(&state, &change);
            let _turn = match change {
                Change::CreateSample(_) => Some(service.turn_to_sample(author.deadline).await),
                _ => None,
            };
            let change = Kind::History(HistoryChange { kind: Some(change) });
            (catalog::commit(author, &change_key, &change).await?, warnings)
        }
    };
    if !matches!(statement.action, HistoryAction::CreateSample) {
        return Ok(Executed { state, sample: None, warnings });
    }
    author.tries.handle.set_may_have_changed();
    let sample = state.change_keys.revision_of(&change_key).and_then(|at| state.history().sample_of_revision(at));
    let sample =
        *sample.ok_or_else(|| Error::refused("the sample with this change key has expired; use another key"))?;
    service.wait_for_writes(sample.revision, author.deadline).await;
    wait_for_quorum(author, service, sample.id).await?;
    Ok(Executed { state, sample: Some(sample.id), warnings })
}

async fn wait_for_quorum(author: &Author<'_>, service: &HistoryService, id: u64) -> Result<(), Error> {
    loop {
        let now = Instant::now();
        let until = (author.deadline - REPLY_MARGIN).clamp(now + PAUSE, now + RECHECK_INTERVAL);
        if timeout_at(until, service.wait_for_quorum(id)).await.is_ok() {
            return Ok(());
        }
        if author.group.state_reader().newest().history().sample(id).is_none_or(|sample| sample.is_lost) {
            return Err(Error::ChangeRefused(format!(
                "sample {id} is lost because no replica could store it; check SELECT * FROM alarms and try again"
            )));
        }
        if Instant::now() + PAUSE + REPLY_MARGIN >= author.deadline {
            return Err(Error::ChangeUnknown(format!(
                "sample {id} was taken, but a majority of the replicas has not written it yet"
            )));
        }
    }
}

fn resolve(service: &HistoryService, history: &History, action: &HistoryAction) -> Result<Change, Error> {
    Ok(match action {
        HistoryAction::CreateSample => Change::CreateSample(CreateSample {}),
        HistoryAction::Alter(alter) => Change::Alter(alter.clone()),
        HistoryAction::Purge(table) => Change::Purge(table.to_string()),
        HistoryAction::DropBaseline { name, if_exists } => {
            Change::DropBaseline(DropBaseline { name: name.clone(), if_exists: *if_exists })
        }
        HistoryAction::CreateBaseline { name, from, to } => {
            let mut inside =
                history.samples().filter(|sample| from.compare(sample).is_le() && to.compare(sample).is_ge());
            let (first, last) = (inside.next(), inside.next_back());
            let id = |bound: &SampleBound, nearest: Option<&history::Sample>| match bound {
                SampleBound::Id(id) => Ok(*id),
                SampleBound::Time(_) => nearest.map(|sample| sample.id).ok_or_else(|| {
                    Error::refused("the range contains fewer than two samples; see information_schema.history_samples")
                }),
            };
            let (first_sample, last_sample) = (id(from, first)?, id(to, last)?);
            check_pinned_bytes(service, history, first_sample, last_sample)?;
            Change::CreateBaseline(CreateBaseline { name: name.clone(), first_sample, last_sample })
        }
    })
}

/// Refuses a list that was probably meant to add to the excluded tables, but would have others sampled again.
fn check_stays_excluded(history: &History, names: &[String]) -> Result<(), Error> {
    let mut omitted = history.policy().excluded_tables;
    omitted.retain(|table| !names.contains(table));
    if names.is_empty() || omitted.is_empty() {
        return Ok(());
    }
    Err(Error::ChangeRefused(format!(
        "EXCLUDE replaces the whole list, so cluster_{} would be sampled again; list every table to exclude, or add FORCE",
        omitted.join(", cluster_")
    )))
}

/// Rejects a baseline if all baselines together would pin more than half of the history's size limit. `apply` cannot
/// check this, because it does not know file sizes.
fn check_pinned_bytes(service: &HistoryService, history: &History, first: u64, last: u64) -> Result<(), Error> {
    let is_pinned = |block: u64| (block_of(first)..=block_of(last)).contains(&block) || history.is_pinned(block);
    let pinned: u64 =
        service.block_bytes().into_iter().filter(|(block, _)| is_pinned(*block)).map(|(_, bytes)| bytes).sum();
    let limit = history.policy().bytes_max / 2;
    if pinned > limit {
        return Err(Error::ChangeRefused(format!(
            "baselines would keep {pinned} bytes, and the limit is {limit}, half of the history's size; choose a \
             shorter range, drop a baseline or raise the size with ALTER HISTORY SIZE"
        )));
    }
    Ok(())
}

fn warnings(before: &State, change: &Change) -> Vec<String> {
    let history = before.history();
    let is_current = |name: &str| TableName::of_record(name).is_ok_and(|table| before.tables.contains_key(&table));
    let is_stored = |name: &str| history.tables().any(|table| table.as_str() == name);
    match change {
        Change::Purge(table) => purge_warnings(before, table, is_current(table)),
        Change::Alter(alter) => {
            let warning = |table: &String| match (is_stored(table), is_current(table)) {
                (true, _) => Some(remains(&format!("cluster_{table}"), table)),
                (false, true) => None,
                (false, false) => Some(format!("cluster_{table} does not exist now; check the spelling")),
            };
            alter.excluded.iter().flat_map(|tables| &tables.names).filter_map(warning).collect()
        }
        _ => Vec::new(),
    }
}

/// Names the places where a purge leaves values.
fn purge_warnings(state: &State, table: &str, exists: bool) -> Vec<String> {
    let mut warnings = Vec::new();
    if exists && !state.history().policy().excluded_tables.iter().any(|excluded| excluded == table) {
        warnings.push(format!(
            "cluster_{table} still exists, so the next sample stores its current rows; to prevent that, use ALTER \
             HISTORY EXCLUDE"
        ));
    }
    if table == CONFIG_TABLE && !state.config.changes.is_empty() {
        warnings.push(
            "a value set through SQL remains until it is replaced or RESET CONFIG removes it, and the audit log and \
             the statement tables keep the text of SET CONFIG"
                .into(),
        );
        warnings.extend(state.config.open.values().min().map(|change| {
            format!("change {change} is in progress and keeps its values; wait for it or cancel it, and purge again")
        }));
    }
    warnings
}

/// The warning for a DROP whose data remains in earlier samples.
pub(crate) fn warning_after(change: &CatalogChange, state: &State) -> Option<String> {
    let history = state.history();
    match change {
        CatalogChange::DropTable { table, .. } if !history.versions(table).is_empty() => {
            Some(remains(&format!("cluster_{table}"), table.as_str()))
        }
        CatalogChange::DropColumn { table, column, .. }
            if history.versions(table).iter().any(|version| version.schema.position(column.as_str()).is_some()) =>
        {
            Some(remains(&format!("column {column}"), table.as_str()))
        }
        CatalogChange::DropNode { node, .. } if history.latest().is_some() => Some(format!(
            "any rows of {node} in history samples remain until they expire; PURGE HISTORY OF deletes a table's \
             history for all nodes"
        )),
        _ => None,
    }
}

fn remains(what: &str, table: &str) -> String {
    format!(
        "{what} remains in earlier history samples until they expire, and in findings; to delete it, run \
         PURGE HISTORY OF cluster_{table}"
    )
}
