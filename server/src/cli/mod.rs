//! The command line of `unumd`.

mod allocator;
pub(crate) mod commands;
mod layers;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use crate::config::Served;
use crate::demo;
use crate::telemetry::LogFormat;
use clap::{Args, Parser, Subcommand};
use ipnet::IpNet;
use unum_proto::model::ReplicaId;
use unum_repl::Format;

pub(super) use self::layers::parse;

/// The Unum server: query many nodes as one SQL table.
#[derive(Debug, Parser)]
#[command(name = "unumd", version)]
pub(super) struct Cli {
    /// Log filter, in RUST_LOG syntax. Default: "info,openraft=error" for serve, "off" for demo, otherwise "error".
    #[arg(long, global = true, env = "UNUM_LOG")]
    pub(super) log: Option<String>,
    /// Log format.
    #[arg(long, global = true, value_enum, default_value_t)]
    pub(super) log_format: LogFormat,
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run one replica.
    ///
    /// Every flag can also be set in the environment, as UNUMD_ followed by its name: UNUMD_DATA_DIR for --data-dir.
    /// Switches take true or false. The command line overrides the environment, which overrides the config file.
    Serve(Box<ServeArgs>),
    /// Verify the integrity of a stopped replica's data directory without modifying it.
    Check(CheckArgs),
    /// Restore a backup as the first replica of a new cluster.
    Restore(RestoreArgs),
    /// Inspect data directories after a permanent loss of quorum, and optionally create a new cluster from them.
    Recover(RecoverArgs),
    /// Send a test alert from this host to every destination in a replica's config file.
    TestAlert {
        /// The replica's config file.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// Run a temporary three-replica cluster on loopback, print the URL of its web console and open the SQL prompt.
    Demo(DemoArgs),
    /// A process of the demo's scenario `service`.
    #[command(hide = true)]
    DemoBackend { endpoints: String, id: String, release: String },
}

/// The value of `--id` that selects [`Id::Auto`].
const AUTO: &str = "auto";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Id {
    Fixed(ReplicaId),
    Auto,
}

fn parse_id(text: &str) -> Result<Id, &'static str> {
    if text == AUTO { Ok(Id::Auto) } else { text.parse().map(Id::Fixed).or(Err("use a positive integer, or auto")) }
}

/// Parses a network in CIDR notation, or a single IP address.
fn network(text: &str) -> Result<IpNet, String> {
    let address = || text.parse::<IpAddr>().map(IpNet::from);
    text.parse().or_else(|_| address()).map_err(|_| {
        format!("{text:?} is not a valid IP address or network; use a form such as 10.0.0.7 or 10.0.0.0/8")
    })
}

#[derive(Debug, Args)]
pub(super) struct ServeArgs {
    /// Replica ID. Must be listed in --initial-cluster or, with --join, never have been used. Defaults to 1 with
    /// --single. With "auto", the replica obtains an ID and manages its own membership; see docs/operate/KUBERNETES.md.
    #[arg(long, value_name = "ID|auto", value_parser = parse_id, required_unless_present_any = ["single", "config"])]
    pub(super) id: Option<Id>,
    /// Data directory. Created if it does not exist.
    #[arg(long, required_unless_present = "config")]
    pub(super) data_dir: Option<PathBuf>,
    /// Key file for encryption at rest, with one key per line (`openssl rand -base64 32`). The first key is the active
    /// one. Encryption can only be enabled on a new data directory.
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
    /// Listen address for clients and agents (gRPC and Flight SQL).
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7400")]
    pub(super) listen: SocketAddr,
    /// Listen address for traffic between replicas. Default: the --listen address with its port plus 2 (7402).
    #[arg(long, value_name = "IP:PORT")]
    pub(super) peer_listen: Option<SocketAddr>,
    /// Listen address for MySQL and MariaDB clients, or "none" to disable. Default: the --listen address with its port
    /// plus 6 (7406).
    #[arg(long, value_name = "HOST:PORT|none")]
    pub(super) mysql_listen: Option<Served>,
    /// Listen address for HTTP: the web console, SQL (/v1/query), health checks (/healthz, /readyz) and /metrics. The
    /// default does not depend on --listen. SQL from other hosts requires --certs or --insecure.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7401")]
    pub(super) http_listen: SocketAddr,
    /// IDs and peer addresses of a new cluster's initial members: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT. Pass the same
    /// value to each member, then run `unum init` to bootstrap the cluster.
    #[arg(long, conflicts_with = "single")]
    pub(super) initial_cluster: Option<String>,
    /// Join a running cluster as a learner, through any of these comma-separated client addresses of its replicas.
    /// Can be combined with --initial-cluster only with --id auto.
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "single")]
    pub(super) join: Option<String>,
    /// Bootstrap a single-replica cluster. Other replicas can join later.
    #[arg(long)]
    pub(super) single: bool,
    /// Peer address at which the other replicas reach this one. A changed address is announced to the cluster. Default
    /// for a new replica: its --initial-cluster entry, or --peer-listen.
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) advertise: Option<String>,
    /// Ignore SET CONFIG overrides for this run, to recover from a bad setting.
    #[arg(long)]
    pub(super) safe: bool,
    /// Also write the audit log to a file (JSON Lines) or to syslog.
    #[arg(long, value_name = "FILE|syslog")]
    pub(super) audit_log: Option<String>,
    /// Certificate directory created by `unum cert issue`. Enables TLS and authentication: replicas and agents need a
    /// certificate, and users need a certificate or a password. See docs/operate/SECURITY.md.
    #[arg(long, value_name = "DIR")]
    pub(super) certs: Option<PathBuf>,
    /// With --id auto, the CA directory from which the replica issues its own certificates. Enables TLS and
    /// authentication. Anyone who can read this directory has full access to the cluster.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["certs", "insecure"])]
    pub(super) authority: Option<PathBuf>,
    /// With --authority, comma-separated DNS names or IP addresses to put in the certificate besides the --advertise host.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    pub(super) cert_hosts: Vec<String>,
    /// Enrollment token from `unum token create --replica ID`. With --join, the replica uses it to obtain certificates
    /// and stores them in --certs. Not needed after enrollment.
    #[arg(long, env = "UNUM_TOKEN", hide_env_values = true)]
    pub(super) token: Option<String>,
    /// With --certs, the remote hosts allowed to read /metrics: comma-separated IP addresses or networks, such as
    /// 10.0.0.0/8. The local host is always allowed.
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',', value_parser = network)]
    pub(super) metrics_from: Vec<IpNet>,
    /// Allow non-loopback listen addresses without TLS or authentication. Every client has full access.
    #[arg(long, conflicts_with = "certs")]
    pub(super) insecure: bool,
    /// Without --certs, give every user of this host full access. By default, only root, the replica's user, unum-agent
    /// and the members of the group unum-users have it.
    #[arg(long, conflicts_with = "certs")]
    pub(super) all_local_users: bool,
    /// Comma-separated names under which browsers reach --http-listen without TLS, such as that of a reverse proxy. IP
    /// addresses, localhost and this host's name are always accepted.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(super) http_hosts: Vec<String>,
    /// TOML file with server settings and default values for these flags. See docs/operate/SETTINGS.md.
    #[arg(long)]
    pub(super) config: Option<PathBuf>,
    /// Reload the --config file whenever it changes, not only on SIGHUP.
    #[arg(long, requires = "config")]
    pub(super) watch_config: bool,
}

#[derive(Debug, Args)]
pub(super) struct CheckArgs {
    /// Data directory of a stopped replica.
    #[arg(long)]
    pub(super) data_dir: PathBuf,
    /// Key file, if the data directory is encrypted.
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// Backup file created by `unum backup save`, or `-` for standard input.
    pub(super) file: PathBuf,
    /// Replica ID in the new cluster.
    #[arg(long)]
    pub(super) id: ReplicaId,
    /// Data directory to create.
    #[arg(long)]
    pub(super) data_dir: PathBuf,
    /// Key file for encryption at rest, with one key per line (`openssl rand -base64 32`). The first key is the active
    /// one. Encryption can only be enabled on a new data directory.
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
    /// Restore the backup of an encrypted replica without encryption at rest.
    #[arg(long, conflicts_with = "key_file")]
    pub(super) unencrypted: bool,
    /// ID and peer address of the new replica, such as 1=HOST:PORT.
    #[arg(long)]
    pub(super) initial_cluster: String,
    /// Allow data from a secured cluster to be served without authentication, giving every client full access.
    /// Otherwise the new replica requires --certs.
    #[arg(long)]
    pub(super) insecure: bool,
}

#[derive(Debug, Args)]
pub(super) struct RecoverArgs {
    /// Data directory of a stopped replica. Repeat for each surviving directory. The directories are not modified.
    #[arg(long = "data-dir", value_name = "DIR", required = true)]
    pub(super) data_dirs: Vec<PathBuf>,
    /// Key file for encrypted data directories. Also encrypts the new directory.
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
    /// Create a new cluster from the most up-to-date directory.
    #[arg(long, requires = "to", requires = "id", requires = "initial_cluster")]
    pub(super) new_cluster: bool,
    /// Data directory to create for the new cluster's first replica.
    #[arg(long, value_name = "DIR", requires = "new_cluster")]
    pub(super) to: Option<PathBuf>,
    /// ID of the new replica.
    #[arg(long, requires = "new_cluster")]
    pub(super) id: Option<ReplicaId>,
    /// ID and peer address of the new replica, such as 1=HOST:PORT.
    #[arg(long, requires = "new_cluster")]
    pub(super) initial_cluster: Option<String>,
    /// Allow data from a secured cluster to be served without authentication, giving every client full access.
    /// Otherwise the new replica requires --certs.
    #[arg(long, requires = "new_cluster")]
    pub(super) insecure: bool,
}

#[derive(Debug, Args)]
pub(super) struct DemoArgs {
    /// Run this SQL and exit. Can be repeated.
    #[arg(short = 'e', long = "execute", value_name = "SQL")]
    pub(super) execute: Vec<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(super) format: Format,
    /// Add nodes and play a scenario. With -e, the SQL runs after the scenario's last step. Without -e and a
    /// terminal, the demo runs until it receives a signal.
    #[arg(long, value_enum)]
    pub(super) scenario: Option<demo::Scenario>,
    /// First of six consecutive ports: for each replica, that of its clients and that of its console. Default: any
    /// free ports.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65530))]
    pub(super) first_port: Option<u16>,
}
