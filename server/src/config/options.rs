//! Replica options, built from command-line flags and the configuration file.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use unum_proto::model::limits::MEMBERS_MAX;
use unum_proto::model::{Address, ClusterId, Invalid, NodeKey, ReplicaId, Who};
use unum_proto::pki::enrollment::EnrolmentToken;
use unum_proto::pki::tls::Certificates;
use unum_storage::Engine;

use super::file::File;
use super::tunables::Tunables;

/// The validated startup options of a replica.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// The replica's id, unique in its cluster.
    pub id: ReplicaId,
    /// The directory for the replica's persistent state.
    pub data_dir: PathBuf,
    /// The key file for encryption at rest.
    pub key_file: Option<PathBuf>,
    /// What replaces sled, such as a simulated disk.
    pub engine: Option<Arc<dyn Engine>>,
    /// The listen address for gRPC clients.
    pub listen: SocketAddr,
    /// The listen address for other replicas.
    pub peer_listen: SocketAddr,
    /// The listen address for MySQL clients, if enabled.
    pub mysql_listen: Option<SocketAddr>,
    /// The HTTP listen address, which also serves `/healthz`, `/readyz` and `/metrics`.
    pub http_listen: SocketAddr,
    /// The Raft options.
    pub consensus: unum_raft::Options,
    /// How the replica bootstraps or joins its cluster.
    pub entry: Entry,
    /// The settings that can change without a restart.
    pub tunables: Tunables,
    /// All settings, in the layout of the configuration file.
    pub file: File,
    /// Whether SET CONFIG overrides are ignored for this run (`--safe`).
    pub is_safe: bool,
    /// Where the audit log is copied to: a file, or `syslog`.
    pub audit_copy: Option<String>,
    /// The replica's certificate and trusted CAs. `None` disables authentication.
    pub certificates: Option<Certificates>,
    /// Whether other hosts are served without authentication (`--insecure`).
    pub is_insecure: bool,
    /// Whether every user of this host is served without authentication.
    pub all_local_users: bool,
    /// Further host names under which the HTTP port is served.
    pub http_hosts: Vec<String>,
    /// The networks other than localhost that may read `/metrics` when authentication is enabled.
    pub metrics_from: Vec<IpNet>,
}

/// How a replica with a new data directory becomes a cluster member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    /// It is an initial voter, and waits until one of the initial voters bootstraps the cluster.
    Founder {
        /// The initial voters and their addresses.
        founders: BTreeMap<ReplicaId, String>,
    },
    /// It bootstraps the cluster immediately. All initial voters must start with the same values.
    Founds {
        /// The new cluster's id.
        cluster_id: ClusterId,
        /// The initial voters and their addresses.
        founders: BTreeMap<ReplicaId, String>,
    },
    /// It joins a running cluster.
    Joiner {
        /// The address of a member of the cluster to join.
        endpoint: Address,
        /// The address at which peers reach this replica.
        advertise: Address,
    },
    /// It neither bootstraps nor joins, so it must already be a member.
    Returns,
}

impl Options {
    /// If `address` uses this replica's client port, returns it with the peer port instead. An address that equals
    /// `--advertise` is not corrected, because ports may be mapped.
    pub(crate) fn corrected_peer_address(&self, address: &str) -> Option<String> {
        let (host, port) = address.rsplit_once(':')?;
        let (client_port, peer_port) = (self.listen.port(), self.peer_listen.port());
        let is_advertised = self.consensus.advertise.as_ref().is_some_and(|own| own.to_string() == address);
        (port.parse() == Ok(client_port) && client_port != peer_port && !is_advertised)
            .then(|| format!("{host}:{peer_port}"))
    }

    /// The node key under which the replica publishes its own tables.
    pub(crate) fn own_node(&self) -> NodeKey {
        NodeKey::of_replica(self.id)
    }
}

/// The address of an optional listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Served {
    /// Listen on this address.
    At(SocketAddr),
    /// The listener is disabled.
    Nowhere,
}

/// Parses `HOST:PORT` or `none`.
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

/// The flags of `unumd serve` that configure the replica.
#[derive(Debug, Clone)]
pub(crate) struct Flags {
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
    /// `--all-local-users`
    pub all_local_users: bool,
    /// `--http-hosts`
    pub http_hosts: Vec<String>,
    /// `--token`
    pub token: Option<EnrolmentToken>,
}

impl Flags {
    /// Sets the required flags, and leaves all others at their defaults.
    pub(crate) fn new(id: ReplicaId, data_dir: PathBuf, listen: SocketAddr, http_listen: SocketAddr) -> Self {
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
            all_local_users: false,
            http_hosts: Vec::new(),
            token: None,
        }
    }
}

/// The parameters with which a new replica obtains its certificates.
#[derive(Debug)]
pub(crate) struct Enrolment {
    /// The replica to enroll.
    pub replica: ReplicaId,
    /// The token that authorizes the request.
    pub token: EnrolmentToken,
    /// The directory in which to store the certificates.
    pub dir: PathBuf,
    /// The host names by which peers reach the replica.
    pub hosts: Vec<String>,
}

/// The enrollment that `--token` requests, if any. Enroll before building the options, which load the certificates.
pub(crate) fn enrolment(flags: &Flags) -> Result<Option<Enrolment>, Invalid> {
    let Some(token) = &flags.token else { return Ok(None) };
    let advertise = match entry(flags)? {
        Entry::Joiner { advertise, .. } => advertise,
        // The replica already used the token when it joined.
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
    Ok(Some(Enrolment { replica: flags.id, token: token.clone(), dir, hosts }))
}

/// Combines the flags and the configuration file into validated options.
pub(crate) fn build(flags: Flags, file: File) -> Result<Options, Invalid> {
    let (entry, advertise, peer_listen) = (entry(&flags)?, advertise(&flags)?, peer_listen(&flags)?);
    let mysql_listen = mysql_listen(&flags)?;
    let certificates = certificates(&flags, peer_listen, mysql_listen)?;
    file.check()?;
    let tunables = Tunables::new(&file);
    Ok(Options {
        id: flags.id,
        data_dir: flags.data_dir.clone(),
        key_file: flags.key_file,
        engine: None,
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
        all_local_users: flags.all_local_users,
        http_hosts: flags.http_hosts,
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

fn entry(flags: &Flags) -> Result<Entry, Invalid> {
    if u64::from(flags.id) == 0 {
        return Err(Invalid::new("--id 0 is not valid", "replica ids start at 1"));
    }
    match (&flags.initial_cluster, &flags.join, flags.single) {
        (Some(initial_cluster), None, false) => Ok(Entry::Founder { founders: parse_members(initial_cluster)? }),
        (None, Some(endpoints), false) => {
            // Default to the first `--join` address. `serve` may later select another one that responds.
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

/// Loads the replica's certificates. A replica that other hosts can reach requires them, unless `--insecure` is set.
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
                "listen on 127.0.0.1, or create certificates with `unum setup` and pass --certs DIR \
                 (docs/operate/SECURITY.md)",
            )),
            _ => Ok(None),
        };
    };
    if flags.insecure {
        return Err(Invalid::new("--insecure and --certs are mutually exclusive", "omit --insecure"));
    }
    if dir.is_relative() && matches!(dir.try_exists(), Ok(false)) {
        return Err(Invalid::new(
            format!("--certs: {} does not exist in the working directory", dir.display()),
            "use an absolute path, or copy the whole replica-N directory from `unum setup`, including certs; for a \
             new replica, run `unum cert issue`",
        ));
    }
    if dir.is_file() {
        return Err(Invalid::new(
            format!("--certs: {} is a file, not a directory", dir.display()),
            "specify the whole directory from `unum setup` or `unum cert issue`; for your own certificates, see \
             docs/operate/SECURITY.md#use-an-external-ca",
        ));
    }
    let certificates = Certificates::read(dir).map_err(|wrong| of_flag("--certs", wrong))?;
    let owner = match certificates.own() {
        Some(own) if own.who == Who::Replica(flags.id) => return Ok(Some(certificates)),
        Some(other) => other.who.to_string(),
        None => {
            let cause = format!("--certs {} has no certificate.pem", dir.display());
            let remedy =
                format!("use replica-{0}/certs from `unum setup`, or run `unum cert issue replica/{0}`", flags.id);
            return Err(Invalid::new(cause, remedy));
        }
    };
    Err(Invalid::new(
        format!("--certs {}: the certificate was issued to {owner}, but this is replica {}", dir.display(), flags.id),
        format!("use replica-{0}/certs from `unum setup`, or run `unum cert issue replica/{0}`", flags.id),
    ))
}

/// The offset of the default peer port from the client port.
pub(crate) const PEER_PORT: u16 = 2;
/// The offset of the default MySQL port from the client port.
const MYSQL_PORT: u16 = 6;

/// Adds an offset to the client port. Port 0 stays 0.
fn with_port_offset(listen: SocketAddr, by: u16, flag: &str) -> Result<SocketAddr, Invalid> {
    let port = if listen.port() == 0 { Some(0) } else { listen.port().checked_add(by) };
    port.map(|port| SocketAddr::new(listen.ip(), port)).ok_or_else(|| {
        Invalid::new(
            format!("the default port, --listen {listen} plus {by}, exceeds 65535"),
            format!("specify an address with {flag}"),
        )
    })
}

fn peer_listen(flags: &Flags) -> Result<SocketAddr, Invalid> {
    flags.peer_listen.map_or_else(|| with_port_offset(flags.listen, PEER_PORT, "--peer-listen"), Ok)
}

fn mysql_listen(flags: &Flags) -> Result<Option<SocketAddr>, Invalid> {
    match flags.mysql_listen {
        Some(Served::At(addr)) => Ok(Some(addr)),
        Some(Served::Nowhere) => Ok(None),
        None => with_port_offset(flags.listen, MYSQL_PORT, "--mysql-listen").map(Some),
    }
}

/// Parses `--advertise`, if it is set.
fn advertise(flags: &Flags) -> Result<Option<Address>, Invalid> {
    let advertise = flags.advertise.as_deref().map(Address::of_peer).transpose();
    advertise.map_err(|wrong| of_flag("--advertise", wrong))
}

/// The address at which peers reach this replica.
fn own_address(flags: &Flags) -> Result<Address, Invalid> {
    match advertise(flags)? {
        Some(advertise) => Ok(advertise),
        None => {
            let listen = peer_listen(flags)?;
            Address::of_peer(&listen.to_string()).map_err(|_| {
                let authentication = match flags.certs.is_none() && !flags.insecure && !listen.ip().is_loopback() {
                    true => {
                        "; serving other hosts also requires authentication, so run `unum setup` and pass --certs DIR"
                    }
                    false => "",
                };
                Invalid::new(
                    format!("the other replicas cannot reach {listen}"),
                    format!("specify this host's address and that port with --advertise HOST:PORT{authentication}"),
                )
            })
        }
    }
}

fn of_flag(flag: &str, wrong: Invalid) -> Invalid {
    Invalid::new(format!("{flag}: {}", wrong.what), wrong.remedy)
}

/// Parses `1=HOST:PORT,2=HOST:PORT,…`.
pub(crate) fn parse_members(text: &str) -> Result<BTreeMap<ReplicaId, String>, Invalid> {
    let invalid = |why: String, remedy: String| Invalid::new(format!("--initial-cluster {text:?}: {why}"), remedy);
    let unclear =
        |why: String| invalid(why, "use 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT with unique ids and addresses".into());
    let mut members: BTreeMap<ReplicaId, Address> = BTreeMap::new();
    for part in text.split(',').map(str::trim) {
        let (id, addr) = part.split_once('=').ok_or_else(|| unclear(format!("{part:?} has no '='")))?;
        let id = id.parse().ok().filter(|id| u64::from(*id) != 0);
        let id = id.ok_or_else(|| unclear(format!("{part:?} needs a positive integer id before '='")))?;
        let addr = Address::of_peer(addr).map_err(|wrong| match addr.contains("://") {
            true => invalid(wrong.what, "use ID=HOST:PORT without a scheme, with the peer port (default: 7402)".into()),
            false => invalid(wrong.what, wrong.remedy),
        })?;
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
    fn invalid_option_error_includes_the_value_and_remedy() {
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
