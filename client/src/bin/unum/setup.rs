//! `unum setup`: generates the CA, certificates and configuration for a new cluster in one directory.
//!
//! It contacts no host and starts nothing. The operator copies each replica's directory to its host.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::Args;
use toml_edit::{DocumentMut, Item, Table, value};
use unum_proto::model::limits::MEMBERS_MAX;
use unum_proto::model::{ReplicaId, Who};
use unum_sdk::certs::private_files::{make_dir, write};
use unum_sdk::{Address, Error};

use crate::connection::{DEFAULT_PROFILE, PROFILE_FILE, Profile, profile_directory};
use crate::{cert, print};

/// The configuration and data directories on a replica's host.
const FOLDER: &str = "/etc/unum";
const DATA_DIR: &str = "/var/lib/unum";

/// The default gRPC port. HTTP, peer traffic and MySQL use offsets 1, 2 and 6.
const PORT: u16 = 7400;
const PORTS: [u16; 4] = [0, 1, 2, 6];

/// The subdirectory of the output that holds the CA keys.
const AUTHORITY: &str = "authority";

const WAN_PRESET: &str =
    "\n[raft]\nheartbeat_interval_ms = 500\nelection_timeout_min_ms = 1500\nelection_timeout_max_ms = 3000\n";

// The Debian packages install the same files.
const SERVER_UNIT: &str = include_str!("systemd/unumd.service");
const AGENT_UNIT: &str = include_str!("systemd/unum-agent.service");
const AGENT_ENVIRONMENT: &str = include_str!("systemd/unum-agent.env");

#[derive(Debug, Args)]
pub(crate) struct SetupArgs {
    /// Comma-separated replica hosts. Three replicas tolerate one failure, and five tolerate two. PORT is the client
    /// port (default 7400); HTTP uses PORT+1, peer traffic PORT+2 and MySQL PORT+6. Specify an IPv6-only host by its
    /// address.
    #[arg(long, required = true, value_delimiter = ',', value_name = "HOST[:PORT]", value_parser = replica)]
    replicas: Vec<Address>,
    /// Output directory. It must not exist yet.
    #[arg(long, default_value = "cluster", value_name = "DIR")]
    out: PathBuf,
    /// Name of the connection profile to create.
    #[arg(long, default_value = DEFAULT_PROFILE, value_name = "NAME")]
    profile: String,
    /// Certificate validity in days.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..=3650))]
    days: u16,
    /// Use the WAN preset: Raft timeouts for round trips of up to 200 ms between replicas. Failover takes seconds.
    #[arg(long)]
    wan: bool,
}

fn replica(text: &str) -> Result<Address, String> {
    let has_port = text.contains(':') && !text.ends_with(']');
    let address = if has_port { Address::of_peer(text) } else { Address::of_peer(&format!("{text}:{PORT}")) };
    address.map_err(|e| e.to_string())
}

/// A replica's host and base port.
struct ReplicaAddress {
    host: String,
    port: u16,
}

impl ReplicaAddress {
    fn of(address: &Address) -> Result<Self, String> {
        let text = address.to_string();
        let split = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
        match split {
            Some((host, port)) if port <= u16::MAX - PORTS[PORTS.len() - 1] => Ok(Self { host, port }),
            _ => Err(format!("the port of {address} is too high: the MySQL port (port + 6) must not exceed 65535")),
        }
    }

    fn reached_at(&self, offset: u16) -> String {
        format!("{}:{}", self.host, self.port + offset)
    }

    fn shares_host(&self, other: &Self) -> bool {
        self.host == other.host || (unum_host::is_loopback(&self.host) && unum_host::is_loopback(&other.host))
    }

    fn console_url(&self) -> String {
        format!("https://{}/", self.reached_at(1))
    }

    /// Listens on all interfaces if the host is a name, because its addresses are unknown.
    fn listens_at(&self, offset: u16) -> String {
        let any = || SocketAddr::from((Ipv4Addr::UNSPECIFIED, self.port + offset));
        self.reached_at(offset).parse().unwrap_or_else(|_| any()).to_string()
    }
}

/// The console of the replica at `endpoint`, if it has the ports that this command assigns.
pub(crate) fn console_url(endpoint: &str) -> Option<String> {
    Some(ReplicaAddress::of(&replica(endpoint).ok()?).ok()?.console_url())
}

pub(crate) fn run(args: &SetupArgs) -> Result<(), Error> {
    make(args).map_err(Error::Refused)?.iter().try_for_each(|line| print(line))
}

/// Creates all files, or none on failure. Returns the instructions to print.
fn make(args: &SetupArgs) -> Result<Vec<String>, String> {
    let places: Vec<ReplicaAddress> = args.replicas.iter().map(ReplicaAddress::of).collect::<Result<_, _>>()?;
    check_conflicts(&places)?;
    let profile = profile_directory(&args.profile)?;
    let outputs = [(&args.out, "--out"), (&profile, "--profile")];
    let (taken, flags): (Vec<_>, Vec<_>) = outputs.into_iter().filter(|(path, _)| path.exists()).unzip();
    if let Some(taken) = taken.first() {
        return Err(format!(
            "{} already exists and setup only creates new clusters; to add a replica to a running one, run `unum \
             cert issue replica/ID` and `unumd serve --join` (docs/operate/CLUSTERING.md#add-a-replica); to renew a \
             certificate, run `unum cert issue`; to start over or create another cluster, choose a different {}",
            taken.display(),
            flags.join(" and ")
        ));
    }
    let made = folders(args, &places).and_then(|told| of_root(args, &profile, &places).map(|()| told));
    let mut told = made.inspect_err(|_| {
        // Neither directory existed before. If removal fails, the next attempt reports the leftover.
        let _ = (fs::remove_dir_all(&args.out), fs::remove_dir_all(&profile));
    })?;
    let named = if args.profile == DEFAULT_PROFILE { String::new() } else { format!(" --profile {}", args.profile) };
    told.push(format!(
        "then run `unum init{named} --admin NAME` to bootstrap the cluster and create a login for the console; the profile in {} authenticates you as root",
        profile.display()
    ));
    told.extend(places.first().map(|place| format!("the console will be at {}", place.console_url())));
    Ok(told)
}

/// Checks that the replicas can form one cluster without conflicts.
fn check_conflicts(places: &[ReplicaAddress]) -> Result<(), String> {
    if places.len() > MEMBERS_MAX {
        return Err(format!(
            "a cluster can have at most {MEMBERS_MAX} replicas, but --replicas lists {}; list three or five Unum \
             servers, and add database hosts later with `unum token create --host NAME`",
            places.len()
        ));
    }
    for (number, place) in places.iter().enumerate() {
        let takes = |port: u16| PORTS.iter().any(|offset| place.port + offset == port);
        let meets =
            |other: &&ReplicaAddress| other.host == place.host && PORTS.iter().any(|offset| takes(other.port + offset));
        if let Some(other) = places[..number].iter().find(meets) {
            return Err(format!(
                "{} and {} have overlapping ports; use other hosts, or ports 10 apart (HOST:7400,HOST:7410)",
                other.reached_at(0),
                place.reached_at(0)
            ));
        }
    }
    Ok(())
}

/// Creates the CA and each replica's directory.
fn folders(args: &SetupArgs, places: &[ReplicaAddress]) -> Result<Vec<String>, String> {
    let members: Vec<String> = (1..).zip(places).map(|(id, place)| format!("{id}={}", place.reached_at(2))).collect();
    let authority = args.out.join(AUTHORITY);
    let mut told = vec![cert::init(&authority)?];
    for (id, place) in (1_u64..).zip(places) {
        let folder = args.out.join(format!("replica-{id}"));
        let (who, hosts) = (Who::Replica(ReplicaId::from(id)), vec![place.host.clone()]);
        cert::issue(who, &folder.join("certs"), hosts, &authority, args.days)?;
        let settings = settings(id, place, &members.join(",")) + if args.wan { WAN_PRESET } else { "" };
        write(&folder, &[("unumd.toml", settings), ("unumd.service", SERVER_UNIT.to_owned())])?;
        // The unit's directories are fixed, so it can run only one replica per host.
        if places.iter().filter(|other| place.shares_host(other)).count() > 1 {
            told.push(format!(
                "{}: replicas on one host fail together and cannot share the systemd unit; on this host, run \
                 `unumd serve --config unumd.toml --data-dir data` in {} or a copy of it",
                place.reached_at(0),
                folder.display()
            ));
            continue;
        }
        told.push(format!(
            "{}: copy {} to {FOLDER} on this host, and run `(id unum || useradd --system unum) && \
             chown -R unum {FOLDER} && \
             chown root:unum {FOLDER} {FOLDER}/unumd.service && chmod 750 {FOLDER} && systemctl enable --now {FOLDER}/unumd.service`",
            place.host,
            folder.display()
        ));
    }
    told.push(agent_files(&args.out.join("agent"), places)?);
    Ok(told)
}

/// Writes the agent's unit and an environment file for this cluster, and returns the instruction for installing them.
fn agent_files(dir: &Path, places: &[ReplicaAddress]) -> Result<String, String> {
    let endpoints: Vec<_> = places.iter().map(|place| place.reached_at(0)).collect();
    let environment = AGENT_ENVIRONMENT
        .replace("#UNUM_ENDPOINTS=127.0.0.1:7400", &format!("UNUM_ENDPOINTS={}", endpoints.join(",")))
        .replace("#UNUM_CERTS=", "UNUM_CERTS=");
    make_dir(dir)?;
    write(dir, &[("unum-agent.service", AGENT_UNIT.to_owned()), ("unum-agent.env", environment)])?;
    Ok(format!(
        "agents: {} has a systemd unit and its environment file; see docs/operate/INSTALL.md#run-an-agent-with-systemd",
        dir.display()
    ))
}

/// Creates the profile for `user/root`.
fn of_root(args: &SetupArgs, dir: &Path, places: &[ReplicaAddress]) -> Result<(), String> {
    let profile = Profile { endpoints: places.iter().map(|place| place.reached_at(0)).collect(), user: None };
    let text = toml::to_string(&profile).map_err(|e| e.to_string())?;
    make_dir(dir)?;
    write(dir, &[(PROFILE_FILE, text)])?;
    let root = "user/root".parse().map_err(|e: unum_sdk::Invalid| e.to_string())?;
    cert::issue(root, dir, Vec::new(), &args.out.join(AUTHORITY), args.days).map(drop)
}

/// Renders a replica's settings file.
fn settings(id: u64, place: &ReplicaAddress, members: &str) -> String {
    let mut replica = Table::new();
    replica.decor_mut().set_prefix(
        "# Defaults for `unumd serve`; command-line flags override them. For other sections, see \
         docs/operate/SETTINGS.md\n",
    );
    for (key, value) in [
        ("id", value(i64::try_from(id).unwrap_or(i64::MAX))),
        ("data_dir", value(DATA_DIR)),
        ("certs", value("certs")),
        ("listen", value(place.listens_at(0))),
        ("http_listen", value(place.listens_at(1))),
        ("peer_listen", value(place.listens_at(2))),
        ("initial_cluster", value(members)),
    ] {
        replica.insert(key, value);
    }
    let mut document = DocumentMut::new();
    document.insert("replica", Item::Table(replica));
    document.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_addresses_use_explicit_or_default_ports() {
        let place = |text: &str| ReplicaAddress::of(&replica(text).unwrap()).unwrap();
        assert_eq!(place("10.0.0.1").listens_at(2), "10.0.0.1:7402");
        assert_eq!(place("[fd00::1]:9000").listens_at(1), "[fd00::1]:9001");
        let named = place("db-1");
        assert_eq!((named.reached_at(0).as_str(), named.listens_at(0).as_str()), ("db-1:7400", "0.0.0.0:7400"));
        for wrong in ["0.0.0.0", "a b", "db-1:x", "fd00::1", ""] {
            assert!(replica(wrong).is_err(), "{wrong}");
        }
        assert!(ReplicaAddress::of(&replica("db-1:65534").unwrap()).is_err());
        assert!(check_conflicts(&[place("a"), place("b"), place("a:7403")]).is_ok());
        assert!(check_conflicts(&[place("a"), place("a:7406")]).is_err());
        assert!(check_conflicts(&[place("a"), place("b"), place("a:7402")]).is_err());
    }
}
