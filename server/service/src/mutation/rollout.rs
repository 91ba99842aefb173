//! Statements that start, pause or resume a guarded rollout. `rollout` takes all other steps.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::DataType;
use unum_catalog::access::TableVisibility;
use unum_catalog::rules::is_visible;
use unum_catalog::settings::rollout::{encode_proposal, is_active};
use unum_catalog::tables::pushed_rows::rows;
use unum_catalog::{Command, Proposal, State};
use unum_common::clock;
use unum_proto::model::{ChangeId, FeatureLevel, NodeKey};
use unum_proto::stored::change::Kind;
use unum_proto::stored::{RolloutAction, RolloutState, RolloutStep, StartRollout};
use unum_proto::stored_text;
use unum_sql::Read;
use unum_sql::configure::{ConfigOperation, Configure, RolloutClause, planning_read};

use super::config::ReadState;
use super::config_outcome::CommittedChange;
use super::{Author, TRIES_MAX, catalog};
use crate::error::Error;
use crate::rollout::{CounterTable, TABLES, is_inconclusive, stages};

/// The minimum number of history samples that the rollout guard needs from before the change.
const SAMPLES_MIN: u64 = 3;

/// The maximum number of samples in which a canary's traffic is looked for.
const TRAFFIC_SAMPLES_MAX: u64 = 10;

/// The built-in rule that sends the guard's alerts.
const ALERT_RULE: &str = "rollout_stopped";

fn refused<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::ChangeRefused(why.into()))
}

fn session_roles(author: &Author<'_>) -> Option<String> {
    author.query.session.variables.get(unum_sql::ACTIVE_ROLES).cloned()
}

/// A planned rollout, without the setting values that it will apply.
pub(super) struct Plan(StartRollout);

impl Plan {
    /// Divides the nodes of a drafted change into stages. Returns `None` if all of them have the values already.
    pub(super) async fn new(
        author: &Author<'_>,
        reader: &impl ReadState,
        clause: &RolloutClause,
        (state, draft): (&Arc<State>, &State),
        change: ChangeId,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Self>, Error> {
        let targets = draft.config.targets.get(&change).into_iter().flatten();
        let open = targets.filter(|(_, target)| target.state.is_open());
        let nodes: BTreeSet<&NodeKey> = open.map(|(setting, _)| &setting.node).collect();
        if nodes.is_empty() {
            warnings.push("all nodes already have these values, so no rollout is needed".into());
            return Ok(None);
        }
        if clause.is_experiment {
            state.level().require(FeatureLevel::V6, "EXPERIMENT").or_else(|invalid| refused(invalid.to_string()))?;
        }
        let tables = CounterTable::of_traffic(state, nodes.iter().copied());
        check_evidence(author, clause, draft, &nodes, &tables)?;
        let busy = busy_programs(reader, state, &tables, clause).await?;
        if draft.rules().rule(ALERT_RULE).is_none_or(|rule| rule.is_disabled) {
            warnings.push(format!(
                "rule {ALERT_RULE} is missing or disabled, so a rollback sends no alert; see RESTORE DEFAULT RULES"
            ));
        }
        Ok(Some(Self(StartRollout {
            proposal: Vec::new(),
            stages: stages(author.application, draft, change, (&nodes, &busy), &clause.sizes),
            bake_s: clause.bake.as_secs(),
            guards: clause.guards.clone(),
            roles: session_roles(author),
            is_experiment: clause.is_experiment,
        })))
    }

    /// Commits the drafted command as a rollout. Returns `None` if the configuration has changed since `state`.
    pub(super) async fn start(
        self,
        author: &Author<'_>,
        state: &State,
        drafted: &Command,
        is_dry_run: bool,
    ) -> Result<Option<CommittedChange>, Error> {
        let command = if let Command::By { command, .. } = drafted { command.as_ref() } else { drafted };
        let Command::ProposeConfig { proposal, .. } = command else { return refused("a rollout must set values") };
        let key = &proposal.change_key;
        let start = Kind::StartRollout(StartRollout { proposal: encode_proposal(proposal), ..self.0 });
        let (revision, state) = if is_dry_run {
            let start = Proposal::stored_change(clock::now_us(), key.clone(), start);
            let (draft, outcome) = state.draft(&start).map_err(unum_sql::Error::denied)?;
            outcome.or_else(refused)?;
            (state.revision, Arc::new(draft))
        } else {
            let Some(state) = commit(author, key, &start).await? else { return Ok(None) };
            (state.revision, state)
        };
        match state.config.by_change_key.get(key).copied() {
            Some(change) => Ok(Some(CommittedChange { state, revision, change, warnings: Vec::new() })),
            None => refused("an earlier rollout has used this change key; use another one"),
        }
    }
}

/// The nodes whose declared counters show recent traffic.
async fn busy_programs(
    reader: &impl ReadState,
    state: &Arc<State>,
    tables: &BTreeSet<CounterTable>,
    clause: &RolloutClause,
) -> Result<BTreeSet<NodeKey>, Error> {
    let history = state.history();
    let count = clause.bake.as_secs().div_ceil(history.policy().interval_s).clamp(2, TRAFFIC_SAMPLES_MAX);
    let recent = history.samples_in(history.latest_id().saturating_sub(count)..=u64::MAX);
    let readable = Vec::from_iter(recent.filter(|sample| !sample.is_lost).map(|sample| sample.id));
    let samples = readable.first().zip(readable.last()).map_or(0..0, |(first, last)| *first..*last);

    let mut busy = BTreeSet::new();
    for sql in Vec::from_iter(tables.iter().filter_map(|table| table.traffic_query(state, &samples, "TRUE"))) {
        for batch in reader.read_all(Arc::clone(state), Read::from(planning_read(&sql)?)).await? {
            let names = [1, 0].map(|position| cast(batch.column(position), &DataType::Utf8));
            let [Ok(types), Ok(ids)] = names else { return refused("internal error: node names are not text") };
            let names = types.as_string::<i32>().iter().zip(ids.as_string::<i32>());
            busy.extend(names.filter_map(|(node_type, id)| NodeKey::parse(node_type?, id?).ok()));
        }
    }
    Ok(busy)
}

/// Rejects a rollout if the rollout guard would lack the data to evaluate its first stage.
fn check_evidence(
    author: &Author<'_>,
    clause: &RolloutClause,
    state: &State,
    nodes: &BTreeSet<&NodeKey>,
    declared: &BTreeSet<CounterTable>,
) -> Result<(), Error> {
    if state.history().policy().is_paused {
        return refused("a rollout needs the history, which is off; run ALTER HISTORY ON, or use CANARY");
    }
    if state.history().latest_id() < SAMPLES_MIN {
        return refused(format!(
            "a rollout needs {SAMPLES_MIN} history samples to compare with; wait, shorten the wait with ALTER HISTORY INTERVAL, \
             or use CANARY"
        ));
    }
    let rights = author.asker.rights(state, &author.roles()).map_err(unum_sql::Error::denied)?;
    let is_published = |table: &str| nodes.iter().any(|node| rows(state, node, table, []).next().is_some());
    let is_hidden = |table: &&str| rights.seen(table) != TableVisibility::All;
    let of_databases = TABLES.into_iter().filter(is_hidden).find(|table| is_published(table));
    if let Some(table) = of_databases.or_else(|| declared.iter().map(|table| table.name.as_str()).find(is_hidden)) {
        let denied = rights.unseen(table, &format!("cluster_{table}"));
        return Err(unum_sql::Error::Denied(format!("the rollout's guard cannot run: {denied}")).into());
    }
    for name in &clause.guards {
        let rule = state.rules().rule(name).filter(|rule| !rule.is_disabled).and_then(|rule| rule.definition.as_ref());
        if !rule.is_some_and(|rule| is_visible(&rule.reads, &rights)) {
            return refused(format!("GUARD {name} is not an enabled rule; see SELECT name FROM inspection.rules"));
        }
        if let Some((id, _)) = state.rules().open_of(name).next() {
            return refused(format!("GUARD {name} already has the open finding {id}; fix its cause first"));
        }
    }
    Ok(())
}

/// Returns `None` if the change was built on an outdated state.
async fn commit(author: &Author<'_>, change_key: &str, change: &Kind) -> Result<Option<Arc<State>>, Error> {
    match catalog::commit(author, change_key, change).await {
        Err(Error::ChangeRefused(why)) if stored_text::is_outdated(&why) => Ok(None),
        result => result.map(Some),
    }
}

/// Pauses or resumes a rollout, and returns its ID. Returns `None` for all other statements and changes.
pub(super) async fn step(
    author: &Author<'_>,
    configure: &Configure,
    change_key: &str,
    state: &Arc<State>,
) -> Result<Option<ChangeId>, Error> {
    let (id, action) = match configure.what {
        ConfigOperation::Pause(id) => (id, RolloutAction::Pause),
        ConfigOperation::Resume(id) if configure.options.force => (id, RolloutAction::Force),
        ConfigOperation::Resume(id) => (id, RolloutAction::Resume),
        _ => return Ok(None),
    };
    let mut state = Arc::clone(state);
    for _ in 0..TRIES_MAX {
        let Some(rollout) = state.rollout(id) else { return Ok(None) };
        let (change, version, roles) = (id.into(), rollout.version, session_roles(author));
        let step =
            Kind::StepRollout(RolloutStep { change, version, action: action.into(), roles, ..Default::default() });
        // Authorize first, because the refusals describe the rollout.
        let proposal = Proposal::stored_change(clock::now_us(), change_key.to_owned(), step.clone());
        let _ = state.draft(&proposal.by(&author.asker.who, &author.roles())).map_err(unum_sql::Error::denied)?;
        match (action, rollout.state()) {
            _ if state.change_keys.revision_of(change_key).is_some() => {}
            _ if !is_active(rollout) => return refused(format!("rollout {id} has ended; see inspection.rollouts")),
            _ if rollout.is_paused => {}
            (RolloutAction::Resume, RolloutState::Untested) => {
                let reason = &rollout.reason;
                return refused(format!("rollout {id} is untested ({reason}); to go on, run RESUME CHANGE {id} FORCE"));
            }
            (RolloutAction::Resume, _) if is_inconclusive(rollout) => {
                let reason = &rollout.reason;
                return refused(format!(
                    "rollout {id} needs a decision ({reason}); run ROLLBACK CHANGE {id}, or RESUME CHANGE {id} FORCE"
                ));
            }
            (RolloutAction::Force, RolloutState::Applying | RolloutState::Baking) => {
                return refused(format!("rollout {id} is running; to skip its stage, run PAUSE CHANGE {id} first"));
            }
            _ => {}
        }
        if commit(author, change_key, &step).await?.is_some() {
            return Ok(Some(id));
        }
        state = author.group.read_barrier(author.deadline).await?;
    }
    refused(format!("rollout {id} kept changing; retry"))
}
