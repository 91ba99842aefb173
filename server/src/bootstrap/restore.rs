//! Disaster recovery: `unumd restore` and `unumd recover` create a new cluster from the catalog in a backup or in a
//! surviving data directory.
//!
//! Both write a new data directory and modify no other. The new cluster has its own id, so it rejects replicas of the
//! old one with an error.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufReader};
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use anyhow::Context;
use unum_catalog::State;
use unum_catalog::access::Kind;
use unum_catalog::settings::Setting;
use unum_common::clock;
use unum_host::file_kind::{self, FileKind};
use unum_proto::model::{ClusterId, FeatureLevel, Invalid, NodeKey, ReplicaId, secrets};
use unum_proto::stored::{Declaration, TypeValue};
use unum_raft::{Content, Contents, format_1, seed};
use unum_sdk::backup::Reader;
use unum_service::history::archive;
use unum_storage::{DataDir, Identity, SledEngine, Tree, keys};

use super::ownership::{check_links, give_to_owner};
use super::restore_history::HistorySource;
use super::restore_target::Target;
use crate::config::{Flags, PEER_PORT, parse_members};

/// A restored cluster's first revision is the wall clock divided by this many microseconds. That exceeds every revision
/// of the original or an earlier restore, since no cluster sustains 10,000 entries per second.
const US_PER_REVISION: i64 = 100;

const NEEDS_CERTIFICATES: &str =
    "note: serving other hosts requires certificates (docs/operate/SECURITY.md#enable-mtls-on-an-existing-cluster)\n";

/// The first replica of a new group. Others join it.
#[derive(Debug, Clone)]
pub(crate) struct NewReplica {
    /// The replica's ID in the new cluster.
    pub id: ReplicaId,
    /// The data directory, which must be empty or absent.
    pub data_dir: PathBuf,
    /// The key for encryption at rest, if enabled.
    pub key_file: Option<PathBuf>,
    /// The replica's ID and peer address: `1=HOST:PORT`.
    pub initial_cluster: String,
    /// Disables authentication even though the catalog has users.
    pub insecure: bool,
}

/// Creates the first replica of a new cluster from a backup, and returns a summary. The file `-` is standard input.
///
/// # Errors
/// If the backup is incomplete or the directory is not empty. Unless `may_decrypt` is set, the backup of an encrypted
/// replica needs a key.
pub(crate) async fn restore(file: &Path, replica: &NewReplica, may_decrypt: bool) -> anyhow::Result<String> {
    replica.addr()?;
    let (path, scratch) = (file.to_owned(), std::env::temp_dir());
    let read = move || -> io::Result<(State, bool, Reader<BufReader<File>>)> {
        let explained =
            |error: io::Error| io::Error::new(error.kind(), file_kind::explain(&path, FileKind::Backup, &error));
        let file = if path == Path::new("-") {
            io::stdin().as_fd().try_clone_to_owned()?.into()
        } else {
            File::open(&path).map_err(explained)?
        };
        let mut reader = Reader::begin(BufReader::new(file)).map_err(explained)?;
        let (revision, was_secured) = (reader.header().revision, reader.header().is_secured);
        let state = Content::state_from(&mut archive::catalog_of(&mut reader)?, revision, &scratch)?;
        Ok((state, was_secured, reader))
    };
    let read = tokio::task::spawn_blocking(read).await?;
    let (state, was_secured, reader) = read.with_context(|| format!("cannot restore {}", file.display()))?;
    if reader.header().is_encrypted_at_rest && replica.key_file.is_none() && !may_decrypt {
        let what = "the backup comes from an encrypted replica, but the new one would not be encrypted";
        return Err(Invalid::new(what, "pass --key-file FILE, or --unencrypted").into());
    }

    // Do not fence the cluster that the backup came from, because this restore may be only a drill.
    let id = reader.header().cluster.parse().context("the backup's cluster ID is invalid")?;
    let old = OldCluster { id, is_fenced: false };
    replica.begin_with(state, HistorySource::Backup(Box::new(reader)), was_secured, FeatureLevel::FLOOR, old).await
}

/// The cluster that a new cluster's data comes from.
struct OldCluster {
    id: ClusterId,
    /// Whether its members must stop when they reach the new replica.
    is_fenced: bool,
}

/// The verified contents of a stopped replica's directory.
#[derive(Debug)]
pub(crate) struct Inspected {
    pub identity: Identity,
    /// A summary for the operator.
    pub report: String,
    /// Term and index of the last entry.
    last: Option<(u64, u64)>,
    state: State,
    history: HistorySource,
    is_secured: bool,
    is_left_behind: bool,
    /// For data format 1, the members' client addresses.
    format_1_addresses: Option<BTreeSet<String>>,
}

/// Reads a directory of any released format.
pub(crate) async fn inspect(path: &Path, key_file: Option<&Path>) -> anyhow::Result<Inspected> {
    if !path.is_dir()
        && let Err(error) = path.read_dir()
    {
        let remedy = match error.kind() {
            io::ErrorKind::PermissionDenied => "run the command as the replica's user",
            _ => "use the --data-dir of `unumd serve`, one directory per flag",
        };
        anyhow::bail!("cannot read the directory: {error}; {remedy}");
    }
    // Opening another program's directory would create a store in it and change its mode.
    anyhow::ensure!(path.join("high-water").exists() || !SledEngine::is_new(path)?, no_data(path));
    check_links(path)?;
    let inspected = read_directory(path, key_file).await;
    // Opening a store creates files, even if it then fails. A directory of format 1 is only copied.
    let given = if format_1::is_directory(path) { Ok(()) } else { give_to_owner(path) };
    inspected.and_then(|inspected| given.map(|()| inspected))
}

fn no_data(path: &Path) -> String {
    format!("{} contains no replica data; use the --data-dir of `unumd serve`", path.display())
}

async fn read_directory(path: &Path, key_file: Option<&Path>) -> anyhow::Result<Inspected> {
    let copy = format_1::is_directory(path).then(tempfile::tempdir).transpose()?;
    let dir = match &copy {
        Some(copy) => DataDir::open_copy_of_format_1(path, copy.path()).await?,
        None => DataDir::open_to_read(path, key_file).await?,
    };
    let identity = dir.identity().with_context(|| no_data(path))?;
    let (is_secured, is_left_behind) = (dir.is_secured()?, dir.store.contains(Tree::Meta, keys::CONTRADICTED)?);
    let history = HistorySource::Directory(path.to_owned(), dir.store_key().cloned());
    let inspected = if copy.is_some() {
        let format_1::Imported { state, last, addresses, report } = format_1::read(dir.store.clone()).await?;
        Inspected {
            identity,
            report,
            last,
            state,
            history,
            is_secured,
            is_left_behind,
            format_1_addresses: Some(addresses),
        }
    } else {
        let contents = Contents::read(identity.replica, identity.store_id, dir.store.clone()).await?;
        let (report, last) =
            (format!("{contents}\ndata format {}", dir.format()?.unwrap_or_default()), contents.last());
        Inspected {
            identity,
            report,
            last,
            state: contents.into_state(),
            history,
            is_secured,
            is_left_behind,
            format_1_addresses: None,
        }
    };
    dir.close().await?;
    Ok(inspected)
}

/// Refuses to serve a directory of format 1, with the command that imports it.
pub(crate) fn reject_format_1(flags: &Flags) -> Result<(), Invalid> {
    if !format_1::is_directory(&flags.data_dir) {
        return Ok(());
    }
    let (id, dir) = (flags.id, flags.data_dir.components().as_path().display());
    let listed = flags.initial_cluster.as_deref().and_then(|members| parse_members(members).ok()?.remove(&id));
    let own = listed.or_else(|| flags.advertise.clone()).unwrap_or_else(|| flags.listen.to_string());
    let own = if own.ends_with(&format!(":{}", flags.listen.port())) { peer_address(&own) } else { own };
    Err(Invalid::new(
        format!("{dir} has data format 1 and must be imported (docs/operate/UPGRADES.md)"),
        format!(
            "stop all replicas, then run on one of them: unumd recover --data-dir {dir} --new-cluster --to {dir}.new \
             --id {id} --initial-cluster {id}={own}"
        ),
    ))
}

/// The default peer address of a replica that serves clients at `address`.
fn peer_address(address: &str) -> String {
    let moved =
        |(host, port): (&str, &str)| Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(PEER_PORT)?));
    address.rsplit_once(':').and_then(moved).unwrap_or_else(|| "HOST:PEER_PORT".to_owned())
}

/// Inspects a cluster's surviving data directories, listing the best one for recovery first.
///
/// # Errors
/// When none can be read.
pub(crate) async fn survey(directories: &[PathBuf], key_file: Option<&Path>) -> anyhow::Result<Survey> {
    let (mut found, mut summary, mut was_secured) = (Vec::new(), String::new(), false);
    for path in directories {
        match inspect(path, key_file).await {
            Ok(directory) => {
                was_secured |= directory.is_secured;
                let Identity { cluster_id: cluster, replica, .. } = directory.identity;
                writeln!(summary, "{}: replica {replica} of cluster {cluster}\n{}", path.display(), directory.report)?;
                found.push((path.clone(), cluster, directory));
            }
            Err(error) => writeln!(summary, "{}: {error:#}", path.display())?,
        }
    }
    let clusters: BTreeSet<ClusterId> = found.iter().map(|(_, cluster, _)| *cluster).collect();
    if clusters.len() > 1 {
        // Logs of different clusters cannot be compared.
        write!(
            summary,
            "the directories belong to different clusters; specify directories from one cluster to recover it"
        )?;
        return Ok(Survey { told: summary, best: None, was_secured });
    }
    let best = found.into_iter().max_by_key(|(_, _, directory)| directory.last);
    let (best, _, directory) =
        best.with_context(|| format!("no directory could be examined:\n{}", summary.trim_end()))?;
    write!(summary, "most up-to-date directory: {}", best.display())?;
    Ok(Survey { told: summary, best: Some(directory), was_secured })
}

/// The result of inspecting data directories for recovery.
#[derive(Debug)]
pub(crate) struct Survey {
    /// A human-readable summary of each directory.
    pub told: String,
    /// The state of the best directory, with its whole log applied. It contains every acknowledged write found in any
    /// of the directories. `None` if the directories belong to different clusters.
    best: Option<Inspected>,
    /// Whether any of the replicas required authentication.
    was_secured: bool,
}

impl Survey {
    /// Creates the first replica of a new cluster from the best directory, and returns a summary.
    ///
    /// # Errors
    /// If the sources belong to different clusters, or the target directory is not empty.
    pub(crate) async fn found(self, replica: &NewReplica) -> anyhow::Result<String> {
        let addr = replica.addr()?;
        let best = self.best.context("cannot create a new cluster: the directories belong to different clusters")?;
        if best.format_1_addresses.as_ref().is_some_and(|addresses| addresses.contains(&addr)) {
            let wrong = format!("--initial-cluster specifies {addr}, a client port of the old cluster");
            return Err(
                Invalid::new(wrong, format!("use the peer port, {}={}", replica.id, peer_address(&addr))).into()
            );
        }
        // Fence the old cluster, unless it continued without this replica. Recovering such a replica's data must not
        // stop that cluster.
        let old = OldCluster { id: best.identity.cluster_id, is_fenced: !best.is_left_behind };
        // Start a cluster imported from data format 1 at the newest feature level, because it has no earlier version to
        // roll back to.
        let level = if best.format_1_addresses.is_some() { FeatureLevel::NEWEST } else { FeatureLevel::FLOOR };
        replica.begin_with(best.state, best.history, self.was_secured, level, old).await
    }
}

impl NewReplica {
    fn addr(&self) -> Result<String, Invalid> {
        let mut members = parse_members(&self.initial_cluster)?;
        match (members.remove(&self.id), members.is_empty()) {
            (Some(addr), true) => Ok(addr),
            _ => Err(Invalid::new(
                format!("--initial-cluster {} must list only replica {}", self.initial_cluster, self.id),
                format!("use {}=HOST:PORT, then add the other replicas with --join", self.id),
            )),
        }
    }

    async fn begin_with(
        &self,
        mut state: State,
        history: HistorySource,
        was_secured: bool,
        level: FeatureLevel,
        old: OldCluster,
    ) -> anyhow::Result<String> {
        let addr = self.addr()?;
        // A random ID distinguishes even clusters restored from the same state.
        let cluster = ClusterId::from(rand::random::<NonZeroU64>());
        let described =
            format!("{} nodes, {} tables, state hash {:016x}", state.nodes.len(), state.tables.len(), state.hash());
        state.raise_level_offline(level, clock::now_us());
        let revision = u64::try_from(clock::now_us() / US_PER_REVISION).unwrap_or(0).max(state.revision + 1);
        // The surviving directories of a recovery are as recent as the nodes, but a backup may be much older.
        let is_backup = matches!(history, HistorySource::Backup(_));
        let held = if is_backup { hold_changes(&mut state) + &restored_values(&state) } else { String::new() };
        // Strip any trailing slash.
        let path: PathBuf = self.data_dir.components().collect();
        let target = Target::new(&path)?;
        let unfinished = target.staging().to_owned();
        let mut dir = DataDir::open(&unfinished, self.key_file.as_deref()).await?;
        let has_users = state.accounts.values().any(|account| account.kind == Kind::User);
        let is_secured = !self.insecure && (was_secured || has_users);
        let (index, to, key) = (state.history().clone(), unfinished.clone(), dir.store_key().cloned());
        let samples = tokio::task::spawn_blocking(move || history.install(&index, &to, key.as_ref())).await?;
        let samples = samples.context("cannot restore the history")?;
        seed(self.id, addr.clone(), dir.store.clone(), state, revision, &unfinished).await?;
        dir.claim(cluster, self.id, &BTreeMap::new(), None).await?;
        if old.is_fenced {
            dir.supersede(old.id).await?;
        } else {
            dir.record_original(old.id).await?;
        }
        dir.keep_secured(is_secured).await?;
        dir.close().await?;
        target.commit().with_context(|| format!("cannot create {}", path.display()))?;
        give_to_owner(&path)?;
        let is_local = addr.rsplit_once(':').is_some_and(|(host, _)| unum_host::is_loopback(host));
        let (security, notes) = match (is_secured, is_local) {
            (true, _) => (" --certs DIR", ""),
            (false, true) => ("", ""),
            (false, false) if self.insecure => (" --insecure", ""),
            (false, false) => (" --certs DIR", NEEDS_CERTIFICATES),
        };
        Ok(format!(
            "replica {} of the new cluster {cluster} begins at revision {revision} with {described}\n{samples}{held}{notes}\
             start it: unumd serve --id {} --data-dir {} --initial-cluster {}{}{}{}",
            self.id,
            self.id,
            path.display(),
            self.initial_cluster,
            listen(&addr),
            security,
            self.key_file.as_ref().map(|file| format!(" --key-file {}", file.display())).unwrap_or_default(),
        ))
    }
}

/// Keeps a backup's configuration changes from reconfiguring the nodes, and returns a line for the operator.
fn hold_changes(state: &mut State) -> String {
    let changes = state.hold_config_changes(clock::now_us());
    if changes.is_empty() {
        return String::new();
    }
    let ids = changes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    format!(
        "warning: the backup has open or enforced configuration changes ({ids}), which may be older than the nodes' \
         settings; each is held until you run RESUME CHANGE id (docs/operate/BACKUP.md#after-a-restore)\n"
    )
}

/// Lists the settings in memory that running programs will return to. Their values may be secrets.
fn restored_values(state: &State) -> String {
    let mut lines = String::new();
    for (node_type, settings) in state.services() {
        let nodes = Vec::from_iter(state.nodes_of_type(node_type));
        for Declaration { key, is_secret, .. } in settings {
            let of_type = state.released_for_type(&(node_type.clone(), key.clone())).next();
            let value = match of_type {
                None => "its default".to_owned(),
                Some((change, TypeValue { value: Some(value), is_secret: false, .. }))
                    if !is_secret && !secrets::is_secret(key) && !secrets::is_secret_value(value) =>
                {
                    format!("{value:?} (change {change})")
                }
                Some((change, _)) => format!("the secret of change {change}"),
            };
            let has_other_value = |node: &&&NodeKey| {
                let own = state.desired_value(&Setting::new(node, key)).map(|desired| desired.change);
                own.is_some() && own != of_type.map(|(change, _)| change)
            };
            let own = match nodes.iter().filter(has_other_value).count() {
                0 => String::new(),
                count => format!(", except on {count} nodes that have a value of their own"),
            };
            lines.push_str(&format!("  {node_type} {key}: {value}{own}\n"));
        }
    }
    if lines.is_empty() {
        return lines;
    }
    format!(
        "warning: programs that reach this cluster return to the backup's settings; repeat any later SET CONFIG before \
         they do (docs/operate/BACKUP.md#settings-in-memory):\n{lines}"
    )
}

/// The `--listen` flag that makes a replica reachable at `addr`, or an empty string if the default does.
fn listen(addr: &str) -> String {
    let at = addr.parse::<SocketAddr>().ok().filter(|at| at.port() > PEER_PORT);
    match at.map(|at| SocketAddr::new(at.ip(), at.port() - PEER_PORT)) {
        Some(at) if at == SocketAddr::from(([127, 0, 0, 1], 7400)) => String::new(),
        Some(at) => format!(" --listen {at}"),
        // For a host name, the operator must supply the IP address.
        None => " --listen IP:PORT".to_owned(),
    }
}
