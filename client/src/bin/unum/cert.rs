//! `unum cert`: manages the cluster's certificate authority (CA) and issues certificates.
//!
//! Anyone with the CA directory can impersonate any identity, so it must not be stored on a replica. An issued
//! directory holds one identity's certificate, private key and trusted CA certificates. A replica's directory also
//! holds its signing certificates and keys.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use rcgen::{Issuer, KeyPair};
use unum_proto::model::{AuthorityId, Identity, Who};
use unum_proto::pki::issuer;
use unum_proto::pki::issuer::SignsFor;
use unum_proto::pki::tls::{
    CERTIFICATE_FILE, CLIENTS_AUTHORITY_FILE, KEY_FILE, REPLICAS_AUTHORITY_FILE, certificates_in, hosts_of, identity_of,
};
use unum_sdk::certs::private_files::{make_dir, write};
use unum_sdk::{Certificates, Error};
use x509_cert::der::Decode;

use crate::{Connection, print};

/// Which authority a directory is.
const ID_FILE: &str = "authority";
/// The keys that sign: for replicas, and for all others.
const REPLICAS_KEY_FILE: &str = "replicas-authority.key";
const CLIENTS_KEY_FILE: &str = "clients-authority.key";

#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// Create the certificate authority (CA) for a new cluster. It signs replica, node and user certificates. Do not
    /// store it on a replica's host.
    Init {
        /// Directory to create for the CA.
        #[arg(long, default_value = "authority")]
        authority: PathBuf,
    },
    /// Start a CA rotation: create a new CA for the same cluster. Certificate directories issued by either CA then trust
    /// both. See docs/SECURITY.md.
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

pub async fn run(command: CertCommand) -> Result<(), Error> {
    let done = match command {
        CertCommand::Revoke { who, force, connection } => {
            let force = if force { " FORCE" } else { "" };
            // Its text has no quotes.
            let result = connection.open().await?.query(&format!("REVOKE CERTIFICATES OF '{who}'{force}")).await?;
            result.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
            // Certificates say when they were made in whole seconds: one that is made from here on is a later one.
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            Ok(format!(
                "revoked the certificates of {who}; to issue a new one, run `unum cert issue {who} --out DIR --authority DIR`"
            ))
        }
        CertCommand::Init { authority } => init(&authority),
        CertCommand::Issue { who, out, hosts, authority, days } => issue(who, &out, hosts, &authority, days),
        CertCommand::Rotate { authority, out } => rotate(&authority, &out),
        CertCommand::FinishRotation { authority } => finish_rotation(&authority),
        CertCommand::Show { dir } => show(&dir),
    };
    print(&done.map_err(Error::Refused)?)
}

fn told(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

fn of_rcgen(error: rcgen::Error) -> String {
    format!("cannot create the certificate: {error}")
}

/// Makes the authority of a new cluster.
pub fn init(dir: &Path) -> Result<String, String> {
    create(dir, AuthorityId::from(rand::random::<u64>()))
}

fn read_file(dir: &Path, name: &str) -> Result<String, String> {
    fs::read_to_string(dir.join(name)).map_err(told(&dir.join(name)))
}

fn authority_id(dir: &Path) -> Result<AuthorityId, String> {
    check_authority(dir)?;
    read_file(dir, ID_FILE)?.trim().parse().map_err(|e: unum_sdk::Invalid| e.to_string())
}

/// The CA id identifies the cluster, so it stays. Each CA lists its own certificate first, because tokens refer to that one.
fn rotate(old: &Path, new: &Path) -> Result<String, String> {
    let created = create(new, authority_id(old)?)?;
    for file in [REPLICAS_AUTHORITY_FILE, CLIENTS_AUTHORITY_FILE] {
        let (of_old, of_new) = (read_file(old, file)?, read_file(new, file)?);
        write(new, &[(file, format!("{of_new}{of_old}"))])?;
        write(old, &[(file, format!("{of_old}{of_new}"))])?;
    }
    Ok(format!("{created}\nnext, distribute the .pem files of {} to all replicas and clients", old.display()))
}

fn finish_rotation(dir: &Path) -> Result<String, String> {
    const END: &str = "-----END CERTIFICATE-----";
    check_authority(dir)?;
    for file in [REPLICAS_AUTHORITY_FILE, CLIENTS_AUTHORITY_FILE] {
        let trusted = read_file(dir, file)?;
        let (own, _) = trusted.split_once(END).ok_or_else(|| format!("{file} contains no certificate"))?;
        write(dir, &[(file, format!("{own}{END}\n"))])?;
    }
    Ok(format!(
        "to stop trusting the old CA, distribute the .pem files of {} to all replicas and clients",
        dir.display()
    ))
}

fn create(dir: &Path, id: AuthorityId) -> Result<String, String> {
    let id_file = dir.join(ID_FILE);
    if id_file.exists() {
        return Err(format!("{} already contains a CA; choose a different directory", dir.display()));
    }
    make_dir(dir)?;
    let mut files = Vec::new();
    for (signs_for, key_file, file) in [
        (SignsFor::Replicas, REPLICAS_KEY_FILE, REPLICAS_AUTHORITY_FILE),
        (SignsFor::Clients, CLIENTS_KEY_FILE, CLIENTS_AUTHORITY_FILE),
    ] {
        let key = KeyPair::generate().map_err(of_rcgen)?;
        let certificate = issuer::authority(signs_for, id).self_signed(&key).map_err(of_rcgen)?;
        files.extend([(key_file, key.serialize_pem()), (file, certificate.pem())]);
    }
    // Last: without it there is none.
    files.push((ID_FILE, format!("{id}\n")));
    write(dir, &files)?;
    Ok(format!(
        "created CA {id} in {}; keep this directory private: its keys can issue a certificate for any identity",
        dir.display()
    ))
}

/// Makes the certificates of somebody, or renews them.
pub fn issue(who: Who, out: &Path, mut hosts: Vec<String>, dir: &Path, days: u16) -> Result<String, String> {
    let id = authority_id(dir)?;
    let read = |name: &str| read_file(dir, name);
    let is_replica = matches!(who, Who::Replica(_));
    if !is_replica && !hosts.is_empty() {
        return Err(format!("--host applies only to replica certificates; omit it for {who}"));
    }
    let identity = Identity { authority: id, who };
    let path = out.join(CERTIFICATE_FILE);
    if path.exists() {
        let owner = identity_of(&certificates_in(&path)?[0]).map_err(|e| format!("{}: {e}", path.display()))?;
        if owner != identity {
            return Err(format!(
                "{} already contains the certificate of {owner}; choose a different directory with --out",
                out.display()
            ));
        }
        if hosts.is_empty() {
            hosts = hosts_of(&certificates_in(&path)?[0]).map_err(|e| format!("{}: {e}", path.display()))?;
        }
    }
    let signer = |signs_for: SignsFor, key_file: &str| -> Result<_, String> {
        Ok(Issuer::new(issuer::authority(signs_for, id), KeyPair::from_pem(&read(key_file)?).map_err(of_rcgen)?))
    };
    let (of_replicas, of_clients) =
        (signer(SignsFor::Replicas, REPLICAS_KEY_FILE)?, signer(SignsFor::Clients, CLIENTS_KEY_FILE)?);
    // A replica renews its certificate with the same key, and replicas sign only P-256 keys.
    let key = if is_replica { KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256) } else { KeyPair::generate() };
    let key = key.map_err(of_rcgen)?;
    let mut params = issuer::owner(&identity, days).map_err(|e| e.to_string())?;
    issuer::add_hosts(&mut params, &hosts).map_err(|e| e.to_string())?;
    let certificate = params.signed_by(&key, if is_replica { &of_replicas } else { &of_clients }).map_err(of_rcgen)?;

    make_dir(out)?;
    let mut files = vec![(REPLICAS_AUTHORITY_FILE, read(REPLICAS_AUTHORITY_FILE)?)];
    if is_replica {
        files.push((CLIENTS_AUTHORITY_FILE, read(CLIENTS_AUTHORITY_FILE)?));
        for (signs_for, authority) in [(SignsFor::Replicas, &of_replicas), (SignsFor::Clients, &of_clients)] {
            let key = KeyPair::generate().map_err(of_rcgen)?;
            let issuer = issuer::issuer(&identity, signs_for).map_err(|e| e.to_string())?;
            let issuer = issuer::holding(issuer, issuer::ISSUER_DAYS).signed_by(&key, authority).map_err(of_rcgen)?;
            let [file, key_file] = signs_for.issuer_files();
            files.extend([(key_file, key.serialize_pem()), (file, issuer.pem())]);
        }
    }
    // Who looks whether something has changed looks at the last one.
    files.extend([(KEY_FILE, key.serialize_pem()), (CERTIFICATE_FILE, certificate.pem())]);
    write(out, &files)?;
    show(out)
}

/// Fails if `dir` is not a CA directory, and suggests the one from `unum setup` if it is nearby.
fn check_authority(dir: &Path) -> Result<(), String> {
    let id_file = dir.join(ID_FILE);
    match fs::metadata(&id_file) {
        Ok(metadata) if metadata.is_file() => return Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => return Err(told(&id_file)(error)),
        _ => {}
    }
    let nearby = [dir.join("authority"), PathBuf::from("cluster/authority")];
    let remedy = match nearby.iter().find(|candidate| candidate.join(ID_FILE).is_file()) {
        Some(found) => format!("did you mean --authority {}?", found.display()),
        None => "pass --authority DIR with the CA directory created by `unum setup` or `unum cert init`".to_owned(),
    };
    Err(format!("no CA found in directory {}; {remedy}", dir.display()))
}

fn show(dir: &Path) -> Result<String, String> {
    let path = dir.join(CERTIFICATE_FILE);
    let certificate = &certificates_in(&path)?[0];
    let identity =
        Certificates::read(dir).map_err(|e| e.to_string())?.own().ok_or("the certificate contains no Unum identity")?;
    let read = x509_cert::Certificate::from_der(certificate).map_err(|e| format!("{}: {e}", path.display()))?;
    let until = read.tbs_certificate.validity.not_after.to_date_time();
    let hosts = hosts_of(certificate).map_err(|e| format!("{}: {e}", path.display()))?;
    let at = if hosts.is_empty() { String::new() } else { format!(" at {}", hosts.join(", ")) };
    Ok(format!("{}: {}{at}, issued by CA {}, valid until {until}", dir.display(), identity.who, identity.authority))
}
