//! `CREATE COLLECTOR` and `DROP COLLECTOR`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::tables::collectors;
use unum_proto::model::{Diagnostic, DiagnosticCode, NodeKey};
use unum_proto::stored::change::Kind;
use unum_sql::Read;
use unum_sql::rules::RemovedInput;
use unum_sql::statement::collector::{CollectorChange, outcome_read};
use unum_sql::tables::collectors::{Run, RunState, runs};

use super::catalog::{self, Start};
use super::statement::{Mutation, Reply, StatementTask};
use crate::error::Error;

/// How often `WAIT` looks for results. They arrive in pushes, which are too frequent to follow one by one.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl<T: StatementTask> Mutation<'_, T> {
    pub(crate) async fn change_collector(&self, change: CollectorChange) -> Result<Reply, Error> {
        let (create, wait) = match change {
            CollectorChange::Create(create, wait) => (create, wait),
            CollectorChange::Drop(drop) => {
                let existed = self.author.group.state_reader().newest().collector(&drop.name).is_some();
                let state = self.commit_collector(Kind::DropCollector(drop.clone())).await?;
                let warnings = self.rules_without(existed.then_some(RemovedInput::Table(&drop.name)).as_slice())?;
                return Ok(Reply::done(&state, warnings));
            }
        };
        let name = create.name.clone();
        let mut state = self.commit_collector(Kind::CreateCollector(create)).await?;
        let Some(wait) = wait else {
            let warnings = problem(&state, &name, &[RunState::Pending, RunState::Ok, RunState::Skipped]);
            return Ok(Reply::done(&state, Vec::from_iter(warnings)));
        };
        self.task.extend_time_limit(wait);
        self.task.acknowledge().await?;
        let deadline = Instant::now() + wait;
        while Instant::now() < deadline && runs_of(&state, &name).any(|(_, run)| run.state == RunState::Pending) {
            tokio::time::sleep(POLL_INTERVAL).await;
            state = self.author.group.state_reader().newest();
        }
        let failure = problem(&state, &name, &[RunState::Ok, RunState::Skipped]);
        let warnings = Vec::from_iter(failure.map(|why| Diagnostic::new(DiagnosticCode::ChangeFailed, why)));
        Ok(Reply { revision: state.revision, warnings, rows: Some((state, Read::from(outcome_read(&name)?))) })
    }

    async fn commit_collector(&self, change: Kind) -> Result<Arc<State>, Error> {
        self.author.tries.handle.set_stage("changing the catalog");
        let change_key = self.author.change_key(None);
        match catalog::start(&self.author, &change_key, collectors::permit).await? {
            Start::Made(state) => Ok(state),
            Start::New(_) => catalog::commit(&self.author, &change_key, &change).await,
        }
    }
}

fn runs_of<'a>(state: &'a State, name: &'a str) -> impl Iterator<Item = (&'a NodeKey, Run)> {
    state.collector(name).into_iter().flat_map(move |collector| runs(state, name, collector))
}

/// Describes the nodes whose state is not `expected`, or the lack of any node.
fn problem(state: &State, name: &str, expected: &[RunState]) -> Option<String> {
    let total = runs_of(state, name).count();
    if total == 0 {
        return Some(format!("collector {name} was saved, but matches no node; see SELECT * FROM nodes"));
    }
    let mut others = runs_of(state, name).filter(|(_, run)| !expected.contains(&run.state));
    let (node, first) = others.next()?;
    Some(format!(
        "collector {name} was saved, but has no result from {} of {total} nodes ({node}: {}); see \
         inspection.collector_nodes",
        1 + others.count(),
        first.state.as_str()
    ))
}
