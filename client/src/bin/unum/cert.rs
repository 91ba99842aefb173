//! `unum cert`: manages the cluster's certificate authority (CA) and issues certificates.
//!
//! Anyone with the CA directory can impersonate any identity, so it must not be stored on a replica. An issued
//! directory holds one identity's certificate, private key and trusted CA certificates. A replica's directory also
//! holds its signing certificates and keys.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use unum_proto::model::{AuthorityId, HostName, Who};
use unum_proto::pki::tls::{CERTIFICATE_FILE, REPLICAS_AUTHORITY_FILE, certificates_in, hosts_of};
use unum_sdk::certs::authority;
use unum_sdk::{Certificates, Client, Error};
use x509_cert::der::Decode;

use crate::output::warn;
use crate::{Connection, print};

#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Create the certificate authority (CA) for a new cluster. It signs replica, node and user certificates. Do not
    /// store it on a replica's host.
    Init {
        /// Directory to create for the CA.
        #[arg(long, default_value = "authority")]
        authority: PathBuf,
    },
    /// Start a CA rotation: create a new CA for the same cluster. Certificate directories issued by either CA then trust
    /// both. See docs/operate/SECURITY.md.
    Rotate {
        /// Directory of the current CA.
        #[arg(long, default_value = "authority")]
        authority: PathBuf,
        /// Directory to create for the new CA.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Finish a CA rotation: certificate directories issued from now on trust only this CA.
    FinishRotation {
        /// Directory of the new CA.
        #[arg(long)]
        authority: PathBuf,
    },
    /// Issue a certificate and write it to a directory with its key and the CA certificates, or renew the certificate
    /// in that directory.
    Issue {
        /// Identity: replica/ID, node/TYPE/ID or user/NAME. A node certificate can publish only that node. A user has
        /// the privileges granted in SQL; user/root has all privileges.
        who: Who,
        /// Output directory, created if necessary. Pass it to other commands as --certs.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// DNS name or IP address of the replica, for host name verification by third-party clients. Can be repeated.
        /// By default, a renewal keeps the existing hosts.
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,
        /// CA directory, as created by `unum cert init` or `unum setup` (cluster/authority).
        #[arg(long, default_value = "authority")]
        authority: PathBuf,
        /// Certificate validity in days.
        #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..=3650))]
        days: u16,
    },
    /// Print the CA certificate for browsers to import. It is valid only for the given hosts.
    Browser {
        /// DNS name or IP address of a replica. Repeat it for every --host value in the replicas' certificates.
        #[arg(long = "host", value_name = "HOST", required = true, value_delimiter = ',')]
        hosts: Vec<String>,
        /// CA directory, as created by `unum cert init` or `unum setup` (cluster/authority).
        #[arg(long, default_value = "authority")]
        authority: PathBuf,
    },
    /// Revoke all certificates issued so far for an identity, and close their connections.
    Revoke {
        /// Identity: replica/ID, node/TYPE/ID or user/NAME.
        who: Who,
        /// Revoke a replica's certificates even if the cluster would lose quorum.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show the identity and expiry date of a certificate.
    Show {
        /// Certificate directory.
        dir: PathBuf,
    },
}

pub(crate) async fn run(command: CertCommand) -> Result<(), Error> {
    let done = match command {
        CertCommand::Revoke { who, force, connection } => {
            let force = if force { " FORCE" } else { "" };
            // `who` cannot contain quotes, so it needs no escaping.
            let client = connection.open().await?;
            let result = client.query(&format!("REVOKE CERTIFICATES OF '{who}'{force}")).await?;
            result.warnings.iter().for_each(|warning| warn(warning));
            // Issue times have one-second resolution. Wait so that any new certificate postdates the revocation.
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            check_locked_out(&client, &who).await?;
            Ok(format!(
                "revoked the certificates of {who}; to issue a new one, run `unum cert issue {who} --out DIR --authority DIR`"
            ))
        }
        CertCommand::Init { authority } => init(&authority),
        CertCommand::Issue { out, .. } if authority::has_signing_key(&out) => {
            Err(format!("{} contains the CA's keys, so it cannot be handed out; choose another --out", out.display()))
        }
        CertCommand::Issue { who, out, hosts, authority, days } => issue(who, &out, hosts, &authority, days),
        CertCommand::Browser { hosts, authority } => {
            return authority::for_browsers(&authority, &hosts).map_err(Error::Refused)?.lines().try_for_each(print);
        }
        CertCommand::Rotate { authority, out } => authority::rotate(&authority, &out),
        CertCommand::FinishRotation { authority } => {
            if certificates_in(&authority.join(REPLICAS_AUTHORITY_FILE)).is_ok_and(|trusted| trusted.len() == 1) {
                warn("no rotation is in progress, so nothing changes; to start one, run `unum cert rotate`");
            }
            authority::finish_rotation(&authority)
        }
        CertCommand::Show { dir } if dir.is_file() => {
            Err(format!("{} is a file, not a directory; specify the directory that contains it", dir.display()))
        }
        CertCommand::Show { dir } => show(&dir),
    };
    print(&done.map_err(Error::Refused)?)
}

/// Fails if the node that the revoked identity names has a publisher that is still authorized.
async fn check_locked_out(client: &Client, revoked: &Who) -> Result<(), Error> {
    let Who::Node(identity) = revoked else { return Ok(()) };
    let node = HostName::of_identity(identity).map_or_else(|| identity.clone(), |host| host.node());
    // Names cannot contain quotes.
    let sql = format!("SELECT * FROM publishers WHERE node_type = '{}' AND node_id = '{}'", node.node_type, node.id);
    let result = match client.query(&sql).await {
        // Revoking does not require SELECT.
        Err(Error::NotPermitted(why)) => {
            warn(&format!("cannot check that node {node} is locked out: {why}"));
            return Ok(());
        }
        result => result?,
    };
    let Some(lease) = result.rows().next() else { return Ok(()) };
    if lease.get::<Option<bool>>("is_authorized")? != Some(true) {
        return Ok(());
    }
    let publisher: String = lease.get("identity")?;
    // The revoked identity can have registered again, with a new certificate.
    if publisher == revoked.to_string() {
        return Ok(());
    }
    Err(Error::Refused(format!("{publisher} can still publish node {node}; only {revoked} was revoked")))
}

/// Creates the CA for a new cluster.
pub(crate) fn init(dir: &Path) -> Result<String, String> {
    authority::create(dir, AuthorityId::from(rand::random::<u64>()))
}

/// Issues or renews a certificate, and describes it.
pub(crate) fn issue(who: Who, out: &Path, hosts: Vec<String>, dir: &Path, days: u16) -> Result<String, String> {
    authority::issue(who, out, hosts, dir, days)?;
    show(out)
}

fn show(dir: &Path) -> Result<String, String> {
    let path = dir.join(CERTIFICATE_FILE);
    let identity = Certificates::read(dir).map_err(|e| e.to_string())?.own().ok_or_else(|| {
        format!("{} does not exist; use a directory that `unum cert issue --out` created", path.display())
    })?;
    let certificate = &certificates_in(&path)?[0];
    let read = x509_cert::Certificate::from_der(certificate).map_err(|e| format!("{}: {e}", path.display()))?;
    let until = read.tbs_certificate.validity.not_after.to_date_time();
    let hosts = hosts_of(certificate).map_err(|e| format!("{}: {e}", path.display()))?;
    let at = if hosts.is_empty() { String::new() } else { format!(" at {}", hosts.join(", ")) };
    Ok(format!("{}: {}{at}, issued by CA {}, valid until {until}", dir.display(), identity.who, identity.authority))
}
