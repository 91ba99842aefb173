//! Translation of a statement that changes node configuration into one command.
//!
//! Target nodes are resolved at one revision. The command lists them with the configuration version at that revision;
//! if the version has changed at commit, they are resolved again, unless they were selected by type. Before anything
//! is written, the change is validated on a draft of the state, which is also what `DRY RUN` shows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use tokio::time::Instant;
use unum_catalog::access::{Privilege, Rights, Scope};
use unum_catalog::settings::{
    Assignment, ConfigDone, ConfigIntent, ConfigProposal, ConfigRefusal, ConfigStep, Sealer, config_rows,
};
use unum_catalog::{NodeStatus, Proposal, State};
use unum_common::clock;
use unum_proto::model::secrets::MASK;
use unum_proto::model::{NodeKey, Principal};
use unum_raft::Group;
use unum_sql::configure::{ConfigOperation, Configure, NodeSelector, settings_read};
use unum_sql::{Read, instance, nearest};

pub(crate) use super::config_outcome::CommittedChange;
use super::idle_services::{self, IdleServices};
use super::replica_settings::LocalReplica;
use super::{Attempt, Author, PAUSE, TRIES_MAX, config_outcome, rollout};
use crate::error::Error;

const MOVES: &str = "node configuration kept changing while the target nodes were being selected";

/// Desired values may take this fraction of the catalog's quota, so that they cannot keep nodes out.
const DESIRED_QUOTA_DIVISOR: u64 = 4;

fn refused(why: String) -> Error {
    Error::ChangeRefused(why)
}

type ConfigCommand = Proposal<Result<ConfigDone, ConfigRefusal>>;

/// Runs queries against a state, so that `UPDATE` can select settings by a condition.
pub(crate) trait ReadState: Sync {
    /// Runs a query and collects all its rows.
    fn read_all(&self, state: Arc<State>, read: Read) -> impl Future<Output = Result<Vec<RecordBatch>, Error>> + Send;
}

/// Makes the change of a statement, exactly once for its change key.
pub(crate) async fn make(
    author: &Author<'_>,
    configure: &Configure,
    reader: &impl ReadState,
) -> Result<CommittedChange, Error> {
    attempts(author, configure, reader).await.map_err(|error| author.tries.reported_error(error))
}

async fn attempts(
    author: &Author<'_>,
    configure: &Configure,
    reader: &impl ReadState,
) -> Result<CommittedChange, Error> {
    let group = author.group;
    let change_key = author.change_key(configure.options.change_key.as_deref());
    let mut last = String::from("no attempt was made");
    for _ in 0..TRIES_MAX {
        let state = group.read_barrier(author.deadline).await?;
        if let Some(change) = state.config.by_change_key.get(&change_key) {
            // An earlier attempt committed, but its response was lost.
            author.mark_already_committed();
            let warnings = vec![format!("change {change} was made by an earlier attempt with this change key")];
            return Ok(CommittedChange { revision: state.revision, change: *change, state, warnings });
        }
        // A restore also holds the enforcement of a rollout that has ended, which resumes like any other change.
        let ends_hold = matches!(
            configure.what,
            ConfigOperation::Resume(id) if state.is_change_held(id) && state.active_rollout(id).is_none()
        );
        if !ends_hold && let Some(change) = rollout::step(author, configure, &change_key, &state).await? {
            let state = group.read_barrier(author.deadline).await?;
            return Ok(CommittedChange { revision: state.revision, state, change, warnings: Vec::new() });
        }
        let (proposal, mut warnings) = proposal(author, configure, &change_key, &state, reader).await?;
        let proposal = proposal.by(&author.asker.who, &author.roles());
        let (draft, drafted) = state.draft(&proposal).map_err(unum_sql::Error::denied)?;
        let drafted = match drafted {
            Ok(done) => done,
            Err(ConfigRefusal::Refused(why)) => return Err(refused(config_outcome::refusal(&state, configure, why))),
            // The selected settings changed concurrently.
            Err(ConfigRefusal::Moved) => {
                MOVES.clone_into(&mut last);
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        if matches!(configure.what, ConfigOperation::Set { .. } | ConfigOperation::Update { .. }) {
            check_quota(author, &state, &draft)?;
        }
        if let (ConfigOperation::Resume(change), false) = (&configure.what, configure.options.force) {
            config_outcome::check_canaries(&state, *change)?;
        }
        if let Some(clause) = &configure.options.rollout
            && let Some(plan) =
                rollout::Plan::new(author, reader, clause, (&state, &draft), drafted.change, &mut warnings).await?
        {
            match plan.start(author, &state, proposal.command(), configure.options.dry_run).await? {
                Some(made) => return Ok(CommittedChange { warnings, ..made }),
                None => MOVES.clone_into(&mut last),
            }
            continue;
        }
        if configure.options.dry_run {
            let revision = state.revision;
            return Ok(CommittedChange { state: Arc::new(draft), revision, change: drafted.change, warnings });
        }
        match author.propose(proposal).await? {
            Attempt::Made(ConfigDone { change, .. }) => {
                let state = group.read_barrier(author.deadline).await?;
                return Ok(CommittedChange { revision: state.revision, state, change, warnings });
            }
            Attempt::Refused(ConfigRefusal::Refused(why)) => return Err(refused(why)),
            Attempt::Refused(ConfigRefusal::Moved) => MOVES.clone_into(&mut last),
            Attempt::Unknown(why) => last = why,
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(Error::ChangeUnknown(last))
}

/// Refuses a change that makes the desired values outgrow their share of the catalog.
fn check_quota(author: &Author<'_>, before: &State, after: &State) -> Result<(), Error> {
    let limit = author.group.cluster_capacity(author.own.limits.get().catalog_bytes) / DESIRED_QUOTA_DIVISOR;
    // This avoids a scan of all values.
    if after.bytes() <= limit {
        return Ok(());
    }

    let bytes = after.desired_bytes();
    if bytes <= limit || bytes <= before.desired_bytes() {
        return Ok(());
    }
    Err(refused(format!(
        "the values set through SQL would take {bytes} bytes, but their quota is {limit}, a quarter of the catalog's; \
         remove some with RESET CONFIG, or raise limits.catalog_bytes_max"
    )))
}

/// Waits until the change has an outcome or `until` passes, updating `made` to the latest state.
pub(crate) async fn wait_for_nodes(author: &Author<'_>, made: &mut CommittedChange, until: Instant) {
    let mut pending = None;
    while config_outcome::is_awaited(&made.state, made.change, &mut pending) {
        match author.group.wait_for_revision(made.state.revision + 1, until).await {
            Ok(newer) => made.state = newer,
            Err(_) => break,
        }
    }
    made.revision = made.state.revision;
}

/// Builds the proposal for the change against the given state.
async fn proposal(
    author: &Author<'_>,
    configure: &Configure,
    change_key: &str,
    state: &Arc<State>,
    reader: &impl ReadState,
) -> Result<(ConfigCommand, Vec<String>), Error> {
    let at_us = clock::now_us();
    let step = |change, step| Ok((Proposal::step_config(at_us, change, step), Vec::new()));
    let (wish, mut warnings) = match &configure.what {
        ConfigOperation::Resume(change) => return step(*change, ConfigStep::Resume),
        ConfigOperation::Pause(change) => {
            return Err(refused(format!("change {change} is not a rollout in progress; see inspection.rollouts")));
        }
        ConfigOperation::Cancel(change) => return step(*change, ConfigStep::Cancel),
        ConfigOperation::Rollback(of) => (ConfigIntent::Rollback { of: *of }, Vec::new()),
        ConfigOperation::Set { chosen, assignments } => {
            let rights = author.asker.rights(state, &author.roles()).map_err(unum_sql::Error::denied)?;
            let (assignments, mut warnings) = chosen_assignments((state, &rights), chosen, assignments)?;
            if matches!(chosen, NodeSelector::Node(_)) {
                warnings.extend(inheritance_warning(author.group, state, &assignments));
            }
            (set(configure, assignments, state), warnings)
        }
        ConfigOperation::Update { condition, value } => {
            let read = Read::from(settings_read(condition.as_deref())?);
            let assignments = settings_by_key(reader.read_all(Arc::clone(state), read).await?, value)?;
            check_one_key(&assignments)?;
            let warnings = Vec::from_iter(inheritance_warning(author.group, state, &assignments));
            (set(configure, assignments, state), warnings)
        }
    };
    let sealer = Sealer { state, may_be_plain: author.asker.who == Principal::Anybody };
    let is_secret = |assignment @ Assignment { key, value, nodes }: &Assignment| {
        idle_services::is_secret(sealer, assignment)
            || value.plain().is_none_or(|value| sealer.is_secret(key, value, nodes))
    };
    // If no setting matches, the value might be a secret.
    let has_secret = matches!(&wish, ConfigIntent::Set { assignments, .. } if assignments.is_empty() || assignments.iter().any(is_secret));
    let statement = if has_secret { configure.masked.clone() } else { configure.shown.clone() };
    author.tries.handle.set_audited(&statement);
    let wish = match wish {
        ConfigIntent::Set { assignments, seen, canaries, if_revision, enforce } => {
            if let Some(masked) = assignments.iter().find(|assignment| assignment.value.plain() == Some(MASK)) {
                return Err(refused(format!(
                    "{MASK} stands for a hidden value; give the real value of {}",
                    masked.key
                )));
            }
            let is_staged = canaries.is_some() || configure.options.rollout.is_some();
            let is_by_type = matches!(
                &configure.what,
                ConfigOperation::Set { chosen: NodeSelector::All | NodeSelector::Type(_), .. }
            );
            let (assignments, mut of_services) = idle_services::split(sealer, assignments, is_staged)?;
            if is_by_type && !sealer.may_be_plain {
                of_services.extend(idle_services::secrets_for_later_nodes(sealer, &assignments)?);
            }
            check_replicas(author.own, state, &assignments)?;
            if !configure.options.force {
                super::evictions::check(state, &assignments)?;
            }
            warnings.extend(super::shared_settings::check(state, &assignments, is_staged)?);
            let mut assignments = sealer.seal(assignments).map_err(refused)?;
            assignments.extend(of_services);
            let set = ConfigIntent::Set { assignments, seen, canaries, if_revision, enforce };
            if is_by_type { set.for_types() } else { set }
        }
        rollback @ ConfigIntent::Rollback { .. } => rollback,
    };
    let proposal = ConfigProposal {
        change_key: change_key.to_owned(),
        who: author.query.user.clone(),
        host: author.asker.host.clone(),
        statement,
        wish,
    };
    Ok((Proposal::propose_config(at_us, proposal), warnings))
}

/// Rejects the whole change if any replica would reject it, since a partly configured cluster is worse than an
/// unchanged one. Also rejects settings that would leave the cluster without a leader.
fn check_replicas(own: &LocalReplica, state: &State, assignments: &[Assignment]) -> Result<(), Error> {
    let is_assigned = |node: &NodeKey| assignments.iter().any(|assignment| assignment.nodes.contains(node));
    let replicas = state.nodes.iter().filter(|(key, node)| {
        // Ignore replicas that are down, unless the change targets them.
        let is_there = matches!(node.status, NodeStatus::Up | NodeStatus::Stale);
        key.node_type == own.node.node_type && (is_there || is_assigned(key))
    });
    let mut settings: BTreeMap<_, _> = replicas.map(|(replica, _)| (replica, next_settings(state, replica))).collect();
    for (replica, settings) in settings.iter_mut().filter(|(replica, _)| is_assigned(replica)) {
        // The type check rejects non-numeric values.
        let of_replica = assignments.iter().filter(|assignment| assignment.nodes.contains(replica));
        let wanted = of_replica.filter_map(|one| Some((one.key.as_str(), one.value.plain()?)));
        let wanted = wanted.filter(|(_, value)| value.parse::<i128>().is_ok()).collect::<Vec<_>>();
        (own.would_take)(settings, &wanted).map_err(|why| refused(format!("invalid setting for {replica}: {why}")))?;
        settings.extend(wanted);
    }
    let of_replicas =
        assignments.iter().filter(|assignment| assignment.nodes.iter().any(|node| settings.contains_key(node)));
    let changed: Vec<_> = of_replicas.map(|assignment| assignment.key.as_str()).collect();
    (own.go_together)(&settings, &changed).map_err(|why| refused(why.to_string()))
}

/// Warns if members that have not published their settings yet will inherit this change. A change counts as
/// cluster-wide if it targets every replica that has published, even if that is only one.
fn inheritance_warning(group: &Group, state: &State, assignments: &[Assignment]) -> Option<String> {
    let is_assigned = |node: &NodeKey| assignments.iter().any(|assignment| assignment.nodes.contains(node));
    let members = group.members().members.into_iter().map(|member| NodeKey::of_replica(member.id));
    let (published, late): (Vec<_>, Vec<_>) = members.partition(|node| state.config.since.contains_key(node));
    let is_inherited = !published.is_empty() && published.iter().all(is_assigned);
    let late = late.iter().map(|node| node.id.as_str()).collect::<Vec<_>>().join(", ");
    (is_inherited && !late.is_empty()).then(|| {
        format!(
            "members that have not published their settings yet will inherit this change: {late}; to limit it to one \
             replica, roll it back and repeat it when they are listed in cluster_config"
        )
    })
}

/// The settings that a node will have after its next restart.
fn next_settings<'a>(state: &'a State, node: &NodeKey) -> BTreeMap<&'a str, &'a str> {
    let published = config_rows(state, node).unwrap_or_default();
    let mut settings: BTreeMap<_, _> = published.iter().filter_map(|(key, row)| Some((*key, row.value?))).collect();
    settings.extend(state.config.plain_desired(node));
    settings
}

fn set(configure: &Configure, assignments: Vec<Assignment>, state: &State) -> ConfigIntent {
    let options = &configure.options;
    let nodes: BTreeSet<&NodeKey> = assignments.iter().flat_map(|assignment| &assignment.nodes).collect();
    ConfigIntent::Set {
        canaries: options.canary.map(|canary| canary.of(nodes.len())),
        if_revision: options.if_revision,
        enforce: options.enforce,
        seen: state.config.version,
        assignments,
    }
}

/// Checks permission to configure the selected nodes.
fn permit(rights: &Rights, chosen: &NodeSelector) -> Result<(), Error> {
    let scope = match chosen {
        NodeSelector::All => Scope::All,
        NodeSelector::Type(name) => name.parse().map_or(Scope::All, Scope::Type),
        // The name is resolved only among nodes that the user may configure.
        NodeSelector::Node(_) if rights.configures_any() => return Ok(()),
        NodeSelector::Node(_) => Scope::All,
    };
    let denied = rights.need(&Privilege::Config(scope), "configure these nodes");
    denied.map_err(|denied| unum_sql::Error::denied(denied).into())
}

/// Builds the assignments of `SET CONFIG`: for each key, the selected nodes that have it.
fn chosen_assignments(
    (state, rights): (&State, &Rights),
    chosen: &NodeSelector,
    wanted: &[(String, String)],
) -> Result<(Vec<Assignment>, Vec<String>), Error> {
    // Authorize first: errors and suggestions reveal node and setting names.
    permit(rights, chosen)?;
    let idle = IdleServices::of(state, chosen);
    let nodes = chosen_nodes((state, rights), chosen, &idle)?;
    let mut warnings = Vec::new();
    let mut assignments = Vec::with_capacity(wanted.len());
    for (key, value) in wanted {
        let mut by_key: BTreeMap<&str, Vec<NodeKey>> = BTreeMap::new();
        for node in nodes.iter().copied() {
            if let Some(published) = state.config_key(node, key) {
                by_key.entry(published).or_default().push(node.clone());
            }
        }
        let of_idle = idle.assignments(key, value);
        if by_key.is_empty() && of_idle.is_empty() {
            return Err(refused(no_key(state, (&nodes, &idle), chosen, key)));
        }
        if let NodeSelector::Node(name) = chosen {
            check_one_node(name, key, &by_key)?;
        }
        let without = nodes.len() - by_key.values().map(Vec::len).sum::<usize>();
        if without > 0 && *chosen != NodeSelector::All {
            warnings.push(format!("{without} of the {} nodes have no key {key} and were skipped", nodes.len()));
        }
        let assignment =
            |(key, nodes): (&str, _)| Assignment { key: key.to_owned(), value: value.as_str().into(), nodes };
        assignments.extend(by_key.into_iter().map(assignment).chain(of_idle));
    }
    Ok((assignments, warnings))
}

/// Refuses a name that selects several nodes with the key.
fn check_one_node(name: &str, key: &str, by_key: &BTreeMap<&str, Vec<NodeKey>>) -> Result<(), Error> {
    let nodes: Vec<_> = by_key.values().flatten().take(LISTED_NAMES_MAX).map(|node| format!("'{node}'")).collect();
    match nodes.len() {
        0 | 1 => Ok(()),
        _ => Err(refused(format!("'{name}' names several nodes that have {key}; use one of {}", nodes.join(", ")))),
    }
}

/// Refuses an `UPDATE` that would give one value to different settings, as happens if its condition lacks the key.
fn check_one_key(assignments: &[Assignment]) -> Result<(), Error> {
    match assignments.windows(2).find(|pair| !pair[0].key.eq_ignore_ascii_case(&pair[1].key)) {
        Some([first, second]) => Err(refused(format!(
            "the condition matches different settings, such as {} and {}; add AND `key` = 'name' to it, or set several \
             with SET CONFIG type a = 1, b = 1",
            first.key, second.key
        ))),
        _ => Ok(()),
    }
}

/// The most node types or IDs that an error lists.
const LISTED_NAMES_MAX: usize = 12;

fn chosen_nodes<'a>(
    (state, rights): (&'a State, &Rights),
    chosen: &NodeSelector,
    idle: &IdleServices<'_>,
) -> Result<Vec<&'a NodeKey>, Error> {
    // Hide a named node from users who may not configure it. A broader selection that includes such nodes is rejected
    // as a whole.
    let is_known = |key: &NodeKey| !matches!(chosen, NodeSelector::Node(_)) || rights.configures(key);
    let known = || state.nodes.iter().filter(|(key, node)| node.status != NodeStatus::Removed && is_known(key));
    let is_chosen = |key: &NodeKey, node: &unum_catalog::Node| match chosen {
        NodeSelector::All => true,
        NodeSelector::Type(name) => key.node_type.as_str() == name,
        NodeSelector::Node(name) => key.id.as_str() == name || key.to_string() == *name || instance(node) == name,
    };
    let nodes: Vec<&NodeKey> = known().filter(|(key, node)| is_chosen(key, node)).map(|(key, _)| key).collect();
    if !nodes.is_empty() || !idle.is_empty() {
        return Ok(nodes);
    }
    let visible = || known().map(|(key, _)| key).filter(|key| rights.configures(key));
    let (what, name, names): (_, _, BTreeSet<&str>) = match chosen {
        NodeSelector::All => return Err(refused("no nodes have pushed yet; see SELECT * FROM nodes".into())),
        NodeSelector::Type(name) => ("node type", name, visible().map(|key| key.node_type.as_str()).collect()),
        NodeSelector::Node(name) => ("node", name, visible().map(|key| key.id.as_str()).collect()),
    };
    let remedy = match nearest(name, names.iter().copied()) {
        _ if visible().any(|key| key.id.as_str() == name) => format!("to select one node, quote its ID: '{name}'"),
        _ if visible().any(|key| key.node_type.as_str() == name) => {
            format!("to select all nodes of a type, omit the quotes: SET CONFIG {name} …")
        }
        Some(near) => format!("did you mean {near}?"),
        None if (1..=LISTED_NAMES_MAX).contains(&names.len()) => {
            format!("use one of: {}", names.iter().copied().collect::<Vec<_>>().join(", "))
        }
        None => "see SELECT node_type, id FROM nodes".to_owned(),
    };
    Err(refused(format!("unknown {what} {name}; {remedy}")))
}

const OTHER_REPLICA_SETTINGS: &str = "see SHOW CONFIG LIKE '%part%'; webhooks, Alertmanager and addresses are set in \
                                      each replica's configuration file (docs/operate/SETTINGS.md)";

fn no_key(state: &State, (nodes, idle): (&[&NodeKey], &IdleServices<'_>), chosen: &NodeSelector, key: &str) -> String {
    let known: BTreeMap<&str, ()> = nodes
        .iter()
        .flat_map(|node| config_rows(state, node).unwrap_or_default().into_keys().map(|key| (key, ())))
        .chain(idle.keys().map(|key| (key, ())))
        .collect();
    let of = match chosen {
        NodeSelector::All => "all nodes".to_owned(),
        NodeSelector::Type(name) => format!("nodes of type {name}"),
        NodeSelector::Node(name) => format!("node {name}"),
    };
    let are_replicas = idle.is_empty() && nodes.iter().all(|node| node.node_type.as_str() == "unum");
    let remedy = match (nearest(key, known.keys().copied()), known.is_empty()) {
        (_, true) => "no configuration has been published: add the database with `unum database add`, or start the \
                      agent with --config-file"
            .to_owned(),
        _ if nodes.iter().any(|node| super::shared_settings::is_on_cluster_node(state, node, key)) => {
            "it applies to the whole cluster, so set it on the node in the label cluster_node".to_owned()
        }
        (Some(near), false) => format!("did you mean {near}?"),
        (None, false) if nodes.is_empty() => "see information_schema.service_config".to_owned(),
        (None, false) if are_replicas => OTHER_REPLICA_SETTINGS.to_owned(),
        (None, false) => "see SHOW CONFIG LIKE '%part%'".to_owned(),
    };
    format!("unknown config key {key} for {of}; {remedy}")
}

/// The settings of these rows (node type, node id and key), by key.
fn settings_by_key(rows: Vec<RecordBatch>, value: &str) -> Result<Vec<Assignment>, Error> {
    let mut by_key: BTreeMap<String, BTreeSet<NodeKey>> = BTreeMap::new();
    for batch in rows {
        let text = |column: usize, row: usize| batch.column(column).as_string::<i32>().value(row);
        for row in 0..batch.num_rows() {
            let node = NodeKey::parse(text(0, row), text(1, row)).map_err(|e| refused(e.to_string()))?;
            by_key.entry(text(2, row).to_owned()).or_default().insert(node);
        }
    }
    let assignment = |(key, nodes): (String, BTreeSet<NodeKey>)| Assignment {
        key,
        value: value.into(),
        nodes: nodes.into_iter().collect(),
    };
    Ok(by_key.into_iter().map(assignment).collect())
}
