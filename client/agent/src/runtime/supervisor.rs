//! Supervisor of the nodes and sources declared by `unum agent --config agent.toml`.
//!
//! The file and those in its directory are reloaded when they change and on SIGHUP. Nodes whose definition is unchanged
//! keep running. If a file is invalid, the error is logged and published, and all existing nodes keep running.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use unum_host::collect::{HostTables, PROCESSES_DEFAULT, host_ip};
use unum_host::process::ProcessWatch;
use unum_host::{Program, signal};
use unum_sdk::{Client, Error, NodeDescription, NodeKey, state_directory};

use super::cluster::{self, Common};
use super::discovery::Discoveries;
use super::drop_ins::Merged;
use super::feed::RefreshTrigger;
use super::file_problem::FileProblem;
use super::manifest::{File, Manifest, NodeSpec, interval};
use super::poll::Numbered;
use super::push_loop::{Node, ttl_of};
use super::settings::{self, Settings};
use super::source_state::Shared;
use super::{checks, collectors, host, kill, node_info, source, warnings};
use crate::config::SettableKeys;
use crate::runtime::lease::{Kind, publisher, state_answers};

/// How often the configuration file is checked for changes.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Delay before a failed node is restarted.
const RESTART_PAUSE: Duration = Duration::from_secs(10);

const NEEDS_RESTART: &str = "changes to endpoints, state_dir and config_keys require a restart";

#[derive(Debug)]
struct Running {
    spec: NodeSpec,
    again: RefreshTrigger,
    end: CancellationToken,
    /// Cancelled before `end` if the node is to be marked as retired.
    retired: CancellationToken,
    task: JoinHandle<()>,
}

/// Publishes the nodes of the file until `end` completes. `state_dir` applies unless the file has one. Settings must
/// be allowed by both `keys` and the file.
pub async fn run(
    Manifest { mut shared, stamp: mut known, file, mut drop_ins }: Manifest,
    client: Client,
    state_dir: Option<PathBuf>,
    keys: SettableKeys,
    file_problem: FileProblem,
    program: &Program,
    end: impl Future,
) -> Result<(), Error> {
    tokio::pin!(end);
    let mut hangups = signal::hangups();
    let path = shared.path().to_owned();
    let to_error = |why: String| Error::Refused(format!("{}: {why}", path.display()));
    let state_dir = file.state_dir.clone().or(state_dir);
    state_answers(program, state_dir.as_deref()).await?;
    let (host, reads_host) = node_info::host(program, interval());
    let reads_host = tokio::spawn(reads_host);
    let (fatal_errors, mut fatal) = mpsc::unbounded_channel();
    let common = Common {
        client,
        program: program.clone(),
        state_dir,
        config_keys: match &file.config_keys {
            Some(listed) => keys.within(listed.join(",").parse()?),
            None => keys,
        },
        host,
        file_problem,
        clusters: TaskTracker::new(),
        fatal_errors,
    };
    log_warnings(&file);
    let mut nodes = BTreeMap::new();
    let (mut own, mut discoveries) = (file.nodes.clone(), Discoveries::default());
    let mut applied = discoveries.nodes(&drop_ins.merge(&own).nodes);
    apply(&applied, Omitted::Stop, &common, &mut nodes).await.map_err(to_error)?;
    tracing::info!(nodes = nodes.len(), file = %path.display(), "agent started");
    let mut ticks = tokio::time::interval(WATCH_INTERVAL);
    // Why the contents that were last read are not in effect.
    let mut rejection: Option<String> = None;
    let mut logged_problems = Vec::<String>::new();
    let ended = loop {
        let is_asked = tokio::select! {
            _ = &mut end => break Ok(()),
            Some(error) = fatal.recv() => break Err(error),
            () = hangups.next() => true,
            _ = ticks.tick() => false,
        };
        let has_new_drop_ins = drop_ins.refresh(&mut shared, program).await;
        let mut read_error = None;
        match shared.read(Some(known)).await {
            Ok(Some(contents)) => {
                // Record the stamp whatever the contents, so that the file is not parsed again until it changes.
                known = contents.stamp;
                let mut needs_restart = false;
                let may_be_empty = own.iter().all(|node| drop_ins.defines(node));
                let parse = if may_be_empty { File::parse } else { File::parse_reloaded };
                let result = match parse(&contents.bytes) {
                    Ok(changed) => {
                        log_warnings(&changed);
                        needs_restart = changed.endpoints != file.endpoints
                            || changed.state_dir != file.state_dir
                            || changed.config_keys != file.config_keys;
                        if needs_restart {
                            tracing::warn!("{NEEDS_RESTART}; reloading only the nodes");
                        }
                        let specs = discoveries.nodes(&drop_ins.merge(&changed.nodes).nodes);
                        apply(&specs, Omitted::Retire, &common, &mut nodes).await.map(|()| own = changed.nodes)
                    }
                    Err(why) => Err(why),
                };
                let why = result.clone().err().or(needs_restart.then(|| NEEDS_RESTART.to_owned()));
                rejection = why.map(|why| format!("{}: {why}", path.display()));
                log_failure(result, &path);
            }
            Ok(None) => {}
            Err(why) => {
                if is_asked {
                    tracing::warn!(why, "cannot read the configuration file; keeping the current configuration");
                } else {
                    tracing::debug!(why, "cannot read the configuration file");
                }
                read_error = Some(why);
            }
        }
        let Merged { nodes: declared, problems } = drop_ins.merge(&own);
        for why in problems.iter().filter(|why| !logged_problems.contains(why)) {
            tracing::error!(why, "a file of the configuration is not in effect");
        }
        let problem = read_error.or_else(|| rejection.clone()).or_else(|| problems.first().cloned());
        logged_problems = problems;
        common.file_problem.set(problem.map(|why| format!("the agent's file is not in effect: {why}")));
        discoveries.supervise(&declared);
        let wanted = discoveries.nodes(&declared);
        if wanted != applied {
            let omitted = if has_new_drop_ins { Omitted::Retire } else { Omitted::Stop };
            log_failure(apply(&wanted, omitted, &common, &mut nodes).await.map(|()| applied = wanted), &path);
        }
        if is_asked {
            tracing::info!("received SIGHUP; reloading");
            nodes.values().for_each(|node: &Running| node.again.ask());
        }
    };
    tracing::info!("agent stopping");
    nodes.values().for_each(|node| node.end.cancel());
    for (_, node) in nodes {
        // The panic hook has already logged any panic.
        let _ = node.task.await;
    }
    common.clusters.close();
    common.clusters.wait().await;
    reads_host.abort();
    ended
}

fn log_warnings(file: &File) {
    file.nodes.iter().flat_map(warnings::of_node).for_each(|warning| tracing::warn!("{warning}"));
}

fn log_failure(applied: Result<(), String>, path: &Path) {
    if let Err(why) = applied {
        tracing::error!(file = %path.display(), why, "invalid configuration file; keeping the current configuration");
    }
}

/// What happens to a running node that is no longer wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Omitted {
    /// It goes down. A member that discovery no longer finds may have failed.
    Stop,
    /// It goes down without an alert, because the user took it out of the file.
    Retire,
}

/// Stops removed nodes, restarts changed ones and starts new ones. Changes nothing if one is invalid.
async fn apply(
    specs: &[NodeSpec],
    omitted: Omitted,
    common: &Common,
    nodes: &mut BTreeMap<NodeKey, Running>,
) -> Result<(), String> {
    let state_dir = common.state_dir.clone().unwrap_or_else(state_directory);
    let mut wanted = BTreeMap::new();
    for spec in specs {
        let key = spec.key()?;
        let known = nodes.get(&key).is_some_and(|running| running.spec == *spec && !running.task.is_finished());
        let sources =
            if known { None } else { Some(spec.numbered_with_state(Some(&common.program), Some(&state_dir))?) };
        wanted.insert(key, (spec.clone(), sources));
    }
    let gone: Vec<_> =
        nodes.keys().filter(|key| wanted.get(*key).is_none_or(|(_, new)| new.is_some())).cloned().collect();
    for key in gone {
        if let Some(running) = nodes.remove(&key) {
            tracing::info!(node = %key, "node changed or removed in the configuration; stopping its publisher");
            if omitted == Omitted::Retire && !wanted.contains_key(&key) {
                running.retired.cancel();
            }
            running.end.cancel();
            let _ = running.task.await;
        }
    }
    for (key, (spec, sources)) in wanted {
        if let Some(sources) = sources {
            let again = RefreshTrigger::default();
            let (end, retired) = (CancellationToken::new(), CancellationToken::new());
            let run = keep_running(spec.clone(), sources, common.clone(), again.clone(), end.clone(), retired.clone());
            nodes.insert(key, Running { spec, again, end, retired, task: tokio::spawn(run) });
        }
    }
    Ok(())
}

/// Publishes a node until `end` is cancelled. Logs failures and restarts the node, without affecting other nodes.
async fn keep_running(
    spec: NodeSpec,
    sources: Vec<Numbered>,
    common: Common,
    again: RefreshTrigger,
    end: CancellationToken,
    retired: CancellationToken,
) {
    while !end.is_cancelled() {
        let ended = match begin(&spec, &sources, &common, &again) {
            Ok(node) => node.run_or_retire(end.cancelled(), &retired).await,
            Err(error) => Err(error),
        };
        if let Err(error @ Error::OtherCluster(_)) = ended {
            // All nodes share the client. The receiver is gone only if the agent is stopping anyway.
            let _ = common.fatal_errors.send(error);
            return;
        }
        if let Err(error) = ended {
            tracing::error!(node = %format!("{}/{}", spec.node_type, spec.id), %error, again_in = ?RESTART_PAUSE, "cannot publish node; retrying");
            tokio::select! {
                () = end.cancelled() => {}
                () = tokio::time::sleep(RESTART_PAUSE) => {}
            }
        }
    }
}

fn begin(spec: &NodeSpec, sources: &[Numbered], common: &Common, again: &RefreshTrigger) -> Result<Node, Error> {
    let mut described = NodeDescription::new(spec.key().map_err(Error::Refused)?);
    described.ip = spec.ip.clone().unwrap_or_else(|| host_ip().to_string());
    described.version = spec.version.clone().unwrap_or_default();
    described.labels = spec.labels.clone();
    let ttl = spec.ttl.unwrap_or_else(|| ttl_of(spec.interval));
    described.ttl_ms = ttl.as_millis().try_into().unwrap_or(u32::MAX);
    // This host's data does not describe a remote database.
    let is_here = spec.host || sources.iter().all(|source| source.spec.is_local());
    let follows_route = spec.ip.is_none();
    let publisher = publisher(&common.client, described.clone(), Kind::Agent, common.state_dir.as_deref())?;
    let mut node = Node::with(publisher, follows_route, again.clone());
    node.report(common.file_problem.clone());
    let (shared, feeder) = (Shared::default(), node.feeder());
    let (checks, sources): (Vec<_>, Vec<_>) = sources.iter().cloned().partition(|source| source.engine.is_check());
    if !checks.is_empty() {
        checks::start(&mut node, checks, spec.interval)?;
    } else if sources.iter().all(|source| source.spec.table.as_deref() != Some(checks::TABLE)) {
        checks::withdraw_earlier(&mut node, common.client.clone())?;
    }
    if !sources.is_empty() {
        let (shared, feeder) = (shared.clone(), feeder.clone());
        let of =
            Settings { sources: sources.clone(), shared, feeder, keys: common.config_keys.clone(), is_cluster: false };
        settings::start(&mut node, of, common).map_err(Error::Refused)?;
    }
    kill::start(&mut node, spec, &common.program).map_err(Error::Refused)?;
    collectors::start(&mut node, &sources);
    let (others, clusters) = mpsc::channel(1);
    for source in &sources {
        source.source.use_column_types(node.column_types());
        node.feed(source::feed(source.clone(), shared.clone(), feeder.clone(), others.clone()));
    }
    node.feed(cluster::publish(clusters, sources.clone(), common.clone()));
    let database = node_info::Database { process: ProcessWatch::new(&common.program), shared };
    if spec.host {
        let has_database = sources.iter().any(|source| source.spec.url.is_some() && source.engine.has_server());
        let mut tables = HostTables::new(&common.program, PROCESSES_DEFAULT);
        if spec.command_lines {
            tables = tables.with_command_lines();
        }
        node.feed(host::feed(
            tables,
            described,
            follows_route,
            has_database.then_some(database),
            spec.interval,
            feeder,
        ));
    } else {
        let host = is_here.then(|| common.host.clone());
        node.feed(node_info::feed(described, host, follows_route, database, (spec.interval, feeder)));
    }
    Ok(node)
}
