//! Replica options, built from command-line flags and the configuration file.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use unum_common::tunable::Tunable;
use unum_host::memory;
use unum_proto::model::limits::MEMBERS_MAX;
use unum_proto::model::{Address, ClusterId, Invalid, NodeKey, ReplicaId, Who};
use unum_proto::pki::enrollment::EnrolmentToken;
use unum_proto::pki::tls::Certificates;
use unum_raft::CompactionBounds;

use super::file::File;
use crate::service::ingest::quota;
use crate::service::query_log;

/// What a replica is started with, checked.
#[derive(Debug, Clone)]
pub struct Options {
    /// Its id.
    pub id: ReplicaId,
    /// Where its records are.
    pub data_dir: PathBuf,
    /// What opens them, if they are encrypted.
    pub key_file: Option<PathBuf>,
    /// Where it serves clients.
    pub listen: SocketAddr,
    /// Where it serves the other replicas.
    pub peer_listen: SocketAddr,
    /// Where it serves MySQL's clients, if it does.
    pub mysql_listen: Option<SocketAddr>,
    /// Where it serves `/healthz`, `/readyz` and `/metrics`.
    pub http_listen: SocketAddr,
    /// Its part in the group.
    pub consensus: unum_raft::Options,
    /// How it comes into its group.
    pub entry: Entry,
    /// What changes while it runs.
    pub tunables: Tunables,
    /// All settings, as a file has them.
    pub file: File,
    /// What SQL set is left for the next start.
    pub is_safe: bool,
    /// Where the audit log is copied to: a file, or `syslog`.
    pub audit_copy: Option<String>,
    /// What it shows, and whom it believes. Without any, whoever reaches it may do anything.
    pub certificates: Option<Certificates>,
    /// Whether other hosts are served without authentication (`--insecure`).
    pub is_insecure: bool,
    /// Besides this host, who may read `/metrics` where there are certificates.
    pub metrics_from: Vec<IpNet>,
}

/// How a replica comes into a group, if its directory is new.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// It is one of the first voters, and waits until one of them founds the group.
    Founder {
        /// All of them, with their addresses.
        founders: BTreeMap<ReplicaId, String>,
    },
    /// It founds a group by itself, at once. Where there are others, all are started with the same.
    Founds {
        /// The id of the group.
        cluster_id: ClusterId,
        /// The first voters.
        founders: BTreeMap<ReplicaId, String>,
    },
    /// It asks a running group to take it in.
    Joiner {
        /// A replica of that group.
        endpoint: Address,
        /// Its own address as the others reach it.
        advertise: Address,
    },
    /// Not at all.
    Returns,
}

impl Options {
    /// The address with this replica's peer port, if `address` has its client port instead. An address that `--advertise`
    /// confirms is left alone: ports may be mapped.
    pub fn corrected_peer_address(&self, address: &str) -> Option<String> {
        let (host, port) = address.rsplit_once(':')?;
        let (client_port, peer_port) = (self.listen.port(), self.peer_listen.port());
        let is_advertised = self.consensus.advertise.as_ref().is_some_and(|own| own.to_string() == address);
        (port.parse() == Ok(client_port) && client_port != peer_port && !is_advertised)
            .then(|| format!("{host}:{peer_port}"))
    }

    /// The replica as a node of the catalog.
    pub fn own_node(&self) -> NodeKey {
        NodeKey::of_replica(self.id)
    }
}

/// Where somebody is served, if he is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Served {
    /// There.
    At(SocketAddr),
    /// Nowhere.
    Nowhere,
}

/// `HOST:PORT` or `none`.
impl std::str::FromStr for Served {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        match text {
            "none" => Ok(Self::Nowhere),
            addr => addr.parse().map(Self::At).map_err(|_| {
                Invalid::new(format!("invalid listen address {addr:?}"), "use IP:PORT, such as 127.0.0.1:7406, or none")
            }),
        }
    }
}

/// The flags of `unumd serve`, as far as they are options of a replica.
#[derive(Debug, Clone)]
pub struct Flags {
    /// `--id`
    pub id: ReplicaId,
    /// `--data-dir`
    pub data_dir: PathBuf,
    /// `--key-file`
    pub key_file: Option<PathBuf>,
    /// `--listen`
    pub listen: SocketAddr,
    /// `--peer-listen`
    pub peer_listen: Option<SocketAddr>,
    /// `--mysql-listen`
    pub mysql_listen: Option<Served>,
    /// `--http-listen`
    pub http_listen: SocketAddr,
    /// `--initial-cluster`
    pub initial_cluster: Option<String>,
    /// `--join`
    pub join: Option<String>,
    /// `--advertise`
    pub advertise: Option<String>,
    /// `--single`
    pub single: bool,
    /// `--safe`
    pub safe: bool,
    /// `--audit-log`
    pub audit_log: Option<String>,
    /// Hosts and networks that may read `/metrics`.
    pub metrics_from: Vec<IpNet>,
    /// `--certs`
    pub certs: Option<PathBuf>,
    /// `--insecure`
    pub insecure: bool,
    /// `--token`
    pub token: Option<EnrolmentToken>,
}

impl Flags {
    /// Those of a replica that is told no more than it has to be.
    pub fn new(id: ReplicaId, data_dir: PathBuf, listen: SocketAddr, http_listen: SocketAddr) -> Self {
        Self {
            id,
            data_dir,
            key_file: None,
            listen,
            peer_listen: None,
            mysql_listen: None,
            http_listen,
            initial_cluster: None,
            join: None,
            advertise: None,
            single: false,
            safe: false,
            audit_log: None,
            metrics_from: Vec::new(),
            certs: None,
            insecure: false,
            token: None,
        }
    }
}

/// How a replica gets its certificates that has none.
#[derive(Debug)]
pub struct Enrolment {
    /// Which.
    pub replica: ReplicaId,
    /// By which it gets them.
    pub token: EnrolmentToken,
    /// A replica of the group that it joins.
    pub endpoint: Address,
    /// Where they are kept.
    pub dir: PathBuf,
    /// Its own host, as others call it.
    pub hosts: Vec<String>,
}

/// What `--token` is for, if there is one. That comes before all other options: certificates are one of them.
pub fn enrolment(flags: &Flags) -> Result<Option<Enrolment>, Invalid> {
    let Some(token) = &flags.token else { return Ok(None) };
    let (endpoint, advertise) = match entry(flags)? {
        Entry::Joiner { endpoint, advertise } => (endpoint, advertise),
        // It has joined by it once.
        Entry::Returns => return Ok(None),
        Entry::Founder { .. } | Entry::Founds { .. } => {
            let remedy = "pass --join with the address of a running replica, or omit the token";
            return Err(Invalid::new("--token applies only when joining a cluster", remedy));
        }
    };
    let dir = flags
        .certs
        .clone()
        .ok_or_else(|| Invalid::new("--token requires a directory for the issued certificates", "pass --certs DIR"))?;
    let hosts = vec![advertise.host()];
    Ok(Some(Enrolment { replica: flags.id, token: token.clone(), endpoint, dir, hosts }))
}

/// Puts flags and file together and checks the whole.
pub fn build(flags: Flags, file: File) -> Result<Options, Invalid> {
    let (entry, advertise, peer_listen) = (entry(&flags)?, advertise(&flags)?, peer_listen(&flags)?);
    let mysql_listen = mysql_listen(&flags)?;
    let certificates = certificates(&flags, peer_listen, mysql_listen)?;
    file.check()?;
    let tunables = Tunables::new(&file);
    Ok(Options {
        id: flags.id,
        data_dir: flags.data_dir.clone(),
        key_file: flags.key_file,
        listen: flags.listen,
        peer_listen,
        mysql_listen,
        http_listen: flags.http_listen,
        entry,
        consensus: unum_raft::Options {
            founders: BTreeMap::new(),
            timing: timing(&file),
            compaction: tunables.compaction.clone(),
            scratch: flags.data_dir,
            advertise,
            copied_to: None,
            certificates: certificates.clone(),
            told_of: Vec::new(),
        },
        certificates,
        tunables,
        file,
        is_safe: flags.safe,
        is_insecure: flags.insecure,
        audit_copy: flags.audit_log,
        metrics_from: flags.metrics_from,
    })
}

pub(super) fn timing(file: &File) -> unum_raft::Timing {
    let ms = Duration::from_millis;
    unum_raft::Timing {
        heartbeat_interval: ms(file.raft.heartbeat_interval_ms),
        election_timeout_min: ms(file.raft.election_timeout_min_ms),
        election_timeout_max: ms(file.raft.election_timeout_max_ms),
    }
}

/// What changes while the replica runs.
#[derive(Debug, Clone)]
pub struct Tunables {
    /// Pushes are refused when the disk has fewer bytes free.
    pub disk_reserve_bytes: Tunable<u64>,
    /// Of the disk the store may take so much for nothing, beside twice what it needs.
    pub disk_spare_bytes: Tunable<u64>,
    /// How much the catalog may hold.
    pub limits: Tunable<quota::Limits>,
    /// How long tables without rows and columns without values stay; 0: for ever.
    pub unused_kept: Tunable<Duration>,
    /// Nodes that are down for so long leave the catalog; 0: never.
    pub reap_after: Tunable<Duration>,
    /// The limits of its queries.
    pub sql: Tunable<unum_sql::Limits>,
    /// What it remembers of its queries, and how many run at a time.
    pub query_log: Tunable<query_log::Options>,
    /// Between two pushes of its own tables.
    pub publish_interval: Tunable<Duration>,
    /// When a raft snapshot is built, and how much log stays behind it.
    pub compaction: Tunable<CompactionBounds>,
}

impl Tunables {
    fn new(file: &File) -> Self {
        Self {
            disk_reserve_bytes: Tunable::new(file.storage.disk_reserve_bytes),
            disk_spare_bytes: Tunable::new(file.storage.disk_spare_bytes),
            limits: Tunable::new(limits(file)),
            unused_kept: Tunable::new(Duration::from_millis(file.limits.unused_kept_ms)),
            reap_after: Tunable::new(Duration::from_millis(file.nodes.reap_after_ms)),
            sql: Tunable::new(sql_limits(file)),
            query_log: Tunable::new(query_log_options(file)),
            publish_interval: Tunable::new(Duration::from_millis(file.publish.interval_ms)),
            compaction: Tunable::new(compaction(file)),
        }
    }

    pub(super) fn set(&self, file: &File) {
        self.disk_reserve_bytes.set(file.storage.disk_reserve_bytes);
        self.disk_spare_bytes.set(file.storage.disk_spare_bytes);
        self.limits.set(limits(file));
        self.unused_kept.set(Duration::from_millis(file.limits.unused_kept_ms));
        self.reap_after.set(Duration::from_millis(file.nodes.reap_after_ms));
        self.sql.set(sql_limits(file));
        self.query_log.set(query_log_options(file));
        self.publish_interval.set(Duration::from_millis(file.publish.interval_ms));
        self.compaction.set(compaction(file));
    }
}

fn limits(file: &File) -> quota::Limits {
    let limits = &file.limits;
    quota::Limits {
        nodes: limits.nodes_max,
        tables: limits.tables_max,
        columns: limits.columns_max,
        schema_bytes: limits.schema_bytes_max,
        table_rows: limits.table_rows_max,
        table_bytes: limits.table_bytes_max,
        node_bytes: limits.node_bytes_max,
        catalog_bytes: match limits.catalog_bytes_max {
            0 => memory::limit_bytes() / SHARE_OF_MEMORY,
            set => set,
        },
        node_pushes_per_second: limits.node_pushes_per_second_max,
        address_pushes_per_second: limits.address_pushes_per_second_max,
    }
}

fn sql_limits(file: &File) -> unum_sql::Limits {
    unum_sql::Limits {
        memory_bytes: file.sql.query_memory_bytes_max,
        rows: file.sql.result_rows_max,
        bytes: file.sql.result_bytes_max,
    }
}

/// What queries have of the memory, and what the catalog has, which takes twice its bytes: three replicas may share a machine.
const SHARE_OF_MEMORY: u64 = 8;

fn query_log_options(file: &File) -> query_log::Options {
    let memory_bytes_max = match file.sql.queries_memory_bytes_max {
        0 => usize::try_from(memory::limit_bytes() / SHARE_OF_MEMORY).unwrap_or(usize::MAX),
        set => set,
    };
    query_log::Options {
        queries_max: file.sql.queries_max,
        memory_bytes_max,
        slow_threshold: Duration::from_millis(file.sql.slow_query_threshold_ms),
    }
}

fn compaction(file: &File) -> CompactionBounds {
    CompactionBounds {
        snapshot_entries: file.raft.raft_snapshot_entries,
        snapshot_bytes: file.raft.raft_snapshot_log_bytes,
        kept_entries: file.raft.raft_log_entries_kept,
        kept_bytes: file.raft.raft_log_bytes_kept,
    }
}

fn entry(flags: &Flags) -> Result<Entry, Invalid> {
    if u64::from(flags.id) == 0 {
        return Err(Invalid::new("--id 0 is not valid", "replica ids start at 1"));
    }
    match (&flags.initial_cluster, &flags.join, flags.single) {
        (Some(initial_cluster), None, false) => Ok(Entry::Founder { founders: parse_members(initial_cluster)? }),
        (None, Some(endpoints), false) => {
            // `serve` replaces it if another one responds.
            let endpoint = join_endpoints(endpoints)?.swap_remove(0);
            Ok(Entry::Joiner { endpoint, advertise: own_address(flags)? })
        }
        (None, None, true) => Ok(Entry::Founds {
            cluster_id: rand::random::<NonZeroU64>().into(),
            founders: BTreeMap::from([(flags.id, own_address(flags)?.to_string())]),
        }),
        (None, None, false) => Ok(Entry::Returns),
        _ => Err(Invalid::new(
            "--initial-cluster, --join and --single are mutually exclusive",
            "specify only one of them",
        )),
    }
}

/// Parses the value of `--join`. The result is never empty.
pub(crate) fn join_endpoints(text: &str) -> Result<Vec<Address>, Invalid> {
    text.split(',').map(|address| Address::parse(address.trim()).map_err(|wrong| of_flag("--join", wrong))).collect()
}

/// What the replica shows. One that others reach has to show something, or to be told that it does not.
fn certificates(
    flags: &Flags,
    peer_listen: SocketAddr,
    mysql_listen: Option<SocketAddr>,
) -> Result<Option<Certificates>, Invalid> {
    let Some(dir) = &flags.certs else {
        let mysql = mysql_listen.map(|addr| ("--mysql-listen", addr));
        let listeners = [("--listen", flags.listen), ("--peer-listen", peer_listen)].into_iter().chain(mysql);
        return match listeners.into_iter().find(|(_, addr)| !addr.ip().is_loopback()) {
            Some((flag, addr)) if !flags.insecure => Err(Invalid::new(
                format!("{flag} {addr} is reachable from other hosts, but authentication is disabled"),
                "pass --certs DIR (see docs/SECURITY.md), or --insecure to give every client full access",
            )),
            _ => Ok(None),
        };
    };
    if flags.insecure {
        return Err(Invalid::new("--insecure and --certs are mutually exclusive", "specify only one of them"));
    }
    let certificates = Certificates::read(dir).map_err(|wrong| of_flag("--certs", wrong))?;
    let owner = match certificates.own() {
        Some(own) if own.who == Who::Replica(flags.id) => return Ok(Some(certificates)),
        Some(other) => other.who.to_string(),
        None => "no identity".to_owned(),
    };
    Err(Invalid::new(
        format!("--certs {}: the certificate was issued to {owner}, but this is replica {}", dir.display(), flags.id),
        format!("issue one with `unum cert issue replica/{}`", flags.id),
    ))
}

/// From the port of clients to that of the other replicas …
pub(crate) const PEER_PORT: u16 = 2;
/// … and to that of MySQL's clients.
const MYSQL_PORT: u16 = 6;

/// A port so far after that of clients.
fn beside(listen: SocketAddr, by: u16, flag: &str) -> Result<SocketAddr, Invalid> {
    let port = if listen.port() == 0 { Some(0) } else { listen.port().checked_add(by) };
    port.map(|port| SocketAddr::new(listen.ip(), port)).ok_or_else(|| {
        Invalid::new(
            format!("the default port, --listen {listen} plus {by}, exceeds 65535"),
            format!("specify an address with {flag}"),
        )
    })
}

fn peer_listen(flags: &Flags) -> Result<SocketAddr, Invalid> {
    flags.peer_listen.map_or_else(|| beside(flags.listen, PEER_PORT, "--peer-listen"), Ok)
}

fn mysql_listen(flags: &Flags) -> Result<Option<SocketAddr>, Invalid> {
    match flags.mysql_listen {
        Some(Served::At(addr)) => Ok(Some(addr)),
        Some(Served::Nowhere) => Ok(None),
        None => beside(flags.listen, MYSQL_PORT, "--mysql-listen").map(Some),
    }
}

/// Where the others reach it, if it says so.
fn advertise(flags: &Flags) -> Result<Option<Address>, Invalid> {
    let advertise = flags.advertise.as_deref().map(Address::of_peer).transpose();
    advertise.map_err(|wrong| of_flag("--advertise", wrong))
}

/// Where the others reach it.
fn own_address(flags: &Flags) -> Result<Address, Invalid> {
    match advertise(flags)? {
        Some(advertise) => Ok(advertise),
        None => {
            let listen = peer_listen(flags)?;
            Address::of_peer(&listen.to_string()).map_err(|_| {
                Invalid::new(
                    format!("the other replicas cannot reach {listen}"),
                    "specify a reachable address with --advertise HOST:PORT",
                )
            })
        }
    }
}

fn of_flag(flag: &str, wrong: Invalid) -> Invalid {
    Invalid::new(format!("{flag}: {}", wrong.what), wrong.remedy)
}

/// `1=HOST:PORT,2=HOST:PORT,…`
pub(crate) fn parse_members(text: &str) -> Result<BTreeMap<ReplicaId, String>, Invalid> {
    let invalid = |why: String, remedy: String| Invalid::new(format!("--initial-cluster {text:?}: {why}"), remedy);
    let unclear =
        |why: String| invalid(why, "use 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT with unique ids and addresses".into());
    let mut members: BTreeMap<ReplicaId, Address> = BTreeMap::new();
    for part in text.split(',').map(str::trim) {
        let (id, addr) = part.split_once('=').ok_or_else(|| unclear(format!("{part:?} has no '='")))?;
        let id = id.parse().ok().filter(|id| u64::from(*id) != 0);
        let id = id.ok_or_else(|| unclear(format!("{part:?} needs a positive integer id before '='")))?;
        let addr = Address::of_peer(addr).map_err(|wrong| invalid(wrong.what, wrong.remedy))?;
        if let Some((other, _)) = members.iter().find(|(_, known)| **known == addr) {
            return Err(unclear(format!("{addr} is already the address of replica {other}")));
        }
        if members.insert(id, addr).is_some() {
            return Err(unclear(format!("{part:?} has a duplicate id")));
        }
    }
    if members.len() > MEMBERS_MAX {
        return Err(unclear(format!("{} replicas are listed; the limit is {MEMBERS_MAX}", members.len())));
    }
    Ok(members.into_iter().map(|(id, addr)| (id, addr.to_string())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(id: u64, initial_cluster: &str) -> Flags {
        let addr = "127.0.0.1:1".parse().unwrap();
        Flags {
            mysql_listen: Some(Served::Nowhere),
            initial_cluster: Some(initial_cluster.into()),
            ..Flags::new(id.into(), "d".into(), addr, addr)
        }
    }

    #[test]
    fn wrong_options_are_refused_with_the_value_and_the_remedy() {
        for (id, cluster, expected) in [
            (1, "1=a:1,1=b:2", "\"1=b:2\" has a duplicate id"),
            (1, "1=a", "\"a\" is not a valid replica address: the port is missing; use HOST:PORT"),
            (1, "1=a:1,2=A:1", "a:1 is already the address of replica 1"),
            (1, "1=0.0.0.0:1", "0.0.0.0:1 does not identify a single host"),
            (1, "0=a:1,1=b:1", "\"0=a:1\" needs a positive integer id"),
            (0, "1=a:1", "--id 0 is not valid"),
            (1, "x=a:1", "\"x=a:1\" needs a positive integer id before '='"),
            (1, "", "\"\" has no '='"),
        ] {
            let error = build(flags(id, cluster), File::default()).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(build(flags(1, "1=a:1"), File::default()).unwrap().peer_listen.port(), 3);
        let last = Flags { listen: "127.0.0.1:65534".parse().unwrap(), ..flags(1, "1=a:1") };
        assert!(build(last, File::default()).unwrap_err().to_string().contains("an address with --peer-listen"));
        let reached = Flags { peer_listen: Some("10.0.0.1:1".parse().unwrap()), ..flags(1, "1=a:1") };
        assert!(
            build(reached.clone(), File::default())
                .unwrap_err()
                .to_string()
                .contains("--peer-listen 10.0.0.1:1 is reachable")
        );
        assert!(build(Flags { insecure: true, ..reached }, File::default()).unwrap().certificates.is_none());
        let file: File = toml::from_str("[raft]\nheartbeat_interval_ms = 500").unwrap();
        let error = build(flags(1, "1=a:1"), file).unwrap_err().to_string();
        assert!(error.contains("raft.heartbeat_interval_ms = 500"), "{error}");
        let file: File = toml::from_str("[raft]\nelection_timeout_max_ms = 300000").unwrap();
        let error = build(flags(1, "1=a:1"), file).unwrap_err().to_string();
        assert!(error.contains("could prevent leader election; use 30 to 60000"), "{error}");
        assert!(toml::from_str::<File>("[raft]\nheart = 1").unwrap_err().to_string().contains("heart"));
    }
}
