//! The directory of the built-in certificate authority (CA): creation, rotation and certificate issuance.

use std::fs;
use std::path::Path;

use rcgen::{Issuer, KeyPair, PKCS_ECDSA_P256_SHA256, SignatureAlgorithm};
use unum_proto::io_error;
use unum_proto::model::{AuthorityId, Identity, Invalid, Who};
use unum_proto::pki::issuer::{self, IssuerKind};
use unum_proto::pki::tls::{
    CERTIFICATE_FILE, CLIENTS_AUTHORITY_FILE, KEY_FILE, REPLICAS_AUTHORITY_FILE, certificates_in, hosts_of, identity_of,
};

use super::private_files::{make_dir, write};

/// Replicas renew only such keys. rcgen's default, P-384, also makes a handshake several times as costly.
const KEY_ALGORITHM: &SignatureAlgorithm = &PKCS_ECDSA_P256_SHA256;

/// Contains the CA id.
const ID_FILE: &str = "authority";
/// Names the new CA's directory in a rotated CA. Their certificates have the same dates, so only this tells them apart.
const SUCCESSOR_FILE: &str = "successor";
/// The signing keys for replicas and for clients.
const REPLICAS_KEY_FILE: &str = "replicas-authority.key";
const CLIENTS_KEY_FILE: &str = "clients-authority.key";

fn path_error(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {}", path.display(), io_error::explain_at(path, &error))
}

fn of_rcgen(error: rcgen::Error) -> String {
    format!("cannot create the certificate: {error}")
}

fn read_file(dir: &Path, name: &str) -> Result<String, String> {
    unum_proto::text::read_file(dir.join(name)).map_err(path_error(&dir.join(name)))
}

fn authority_id(dir: &Path) -> Result<AuthorityId, String> {
    check_authority(dir)?;
    read_file(dir, ID_FILE)?.trim().parse().map_err(|e: Invalid| e.to_string())
}

/// Creates a successor of the CA in `old`, and makes both trust each other. Returns a message for the operator.
///
/// The CA id identifies the cluster, so it stays. Each CA lists its own certificate first, because tokens refer to that
/// one.
///
/// # Errors
/// If `old` is not a CA, `new` already is one, or a file cannot be read or written.
pub fn rotate(old: &Path, new: &Path) -> Result<String, String> {
    let created = create(new, authority_id(old)?)?;
    for file in [REPLICAS_AUTHORITY_FILE, CLIENTS_AUTHORITY_FILE] {
        let (of_old, of_new) = (read_file(old, file)?, read_file(new, file)?);
        write(new, &[(file, format!("{of_new}{of_old}"))])?;
        write(old, &[(file, format!("{of_old}{of_new}"))])?;
    }
    write(old, &[(SUCCESSOR_FILE, format!("{}\n", new.display()))])?;
    Ok(format!("{created}\nnext, distribute the .pem files of {} to all replicas and clients", old.display()))
}

/// Makes the CA in `dir` trust only itself. Returns a message for the operator.
///
/// # Errors
/// If `dir` is not a CA, or a file cannot be read or written.
pub fn finish_rotation(dir: &Path) -> Result<String, String> {
    const END: &str = "-----END CERTIFICATE-----";
    check_authority(dir)?;
    for file in [REPLICAS_AUTHORITY_FILE, CLIENTS_AUTHORITY_FILE] {
        let trusted = read_file(dir, file)?;
        let (own, _) = trusted
            .split_once(END)
            .ok_or_else(|| format!("{file} contains no certificate; restore it from a backup"))?;
        write(dir, &[(file, format!("{own}{END}\n"))])?;
    }
    let marker = dir.join(SUCCESSOR_FILE);
    if marker.exists() {
        let new = read_file(dir, SUCCESSOR_FILE)?;
        fs::remove_file(&marker).map_err(|e| format!("cannot delete {}: {e}", marker.display()))?;
        return Ok(format!(
            "this is the old CA, so distributing its .pem files cancels the rotation and locks out reissued \
             certificates; to finish the rotation instead, repeat this with --authority {}",
            new.trim_end()
        ));
    }
    Ok(format!(
        "to stop trusting the old CA, distribute the .pem files of {} to all replicas and clients",
        dir.display()
    ))
}

/// Creates a CA in `dir`. Returns a message for the operator.
///
/// # Errors
/// If `dir` already contains a CA or cannot be written.
pub fn create(dir: &Path, id: AuthorityId) -> Result<String, String> {
    let id_file = dir.join(ID_FILE);
    if id_file.exists() {
        return Err(format!(
            "{} already contains a CA; use it with `unum cert issue`, or choose a different directory for a new CA",
            dir.display()
        ));
    }
    make_dir(dir)?;
    let mut files = Vec::new();
    for (signs_for, key_file, file) in [
        (IssuerKind::Replicas, REPLICAS_KEY_FILE, REPLICAS_AUTHORITY_FILE),
        (IssuerKind::Clients, CLIENTS_KEY_FILE, CLIENTS_AUTHORITY_FILE),
    ] {
        let key = KeyPair::generate_for(KEY_ALGORITHM).map_err(of_rcgen)?;
        let certificate = issuer::authority(signs_for, id).self_signed(&key).map_err(of_rcgen)?;
        files.extend([(key_file, key.serialize_pem()), (file, certificate.pem())]);
    }
    // Written last, because it marks the directory as a complete CA.
    files.push((ID_FILE, format!("{id}\n")));
    write(dir, &files)?;
    Ok(format!(
        "created CA {id} in {}; keep this directory private: its keys can issue a certificate for any identity",
        dir.display()
    ))
}

/// Issues a certificate for `who` from the CA in `dir` and writes it to `out`, or renews the certificate there.
///
/// # Errors
/// If `dir` is not a CA, `out` belongs to another identity, or a file cannot be read or written.
pub fn issue(who: Who, out: &Path, mut hosts: Vec<String>, dir: &Path, days: u16) -> Result<(), String> {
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
        if owner.who == identity.who && owner.authority != id {
            return Err(format!(
                "{} has a certificate from another cluster's CA; to renew it, pass that CA as --authority, or else \
                 choose a different directory with --out",
                out.display()
            ));
        }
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
    let signer = |signs_for: IssuerKind, key_file: &str| -> Result<_, String> {
        Ok(Issuer::new(issuer::authority(signs_for, id), KeyPair::from_pem(&read(key_file)?).map_err(of_rcgen)?))
    };
    let (of_replicas, of_clients) =
        (signer(IssuerKind::Replicas, REPLICAS_KEY_FILE)?, signer(IssuerKind::Clients, CLIENTS_KEY_FILE)?);
    let key = KeyPair::generate_for(KEY_ALGORITHM).map_err(of_rcgen)?;
    let mut params = issuer::owner(&identity, days).map_err(|e| e.to_string())?;
    issuer::add_hosts(&mut params, &hosts).map_err(|e| e.to_string())?;
    let certificate = params.signed_by(&key, if is_replica { &of_replicas } else { &of_clients }).map_err(of_rcgen)?;

    make_dir(out)?;
    let mut files = vec![(REPLICAS_AUTHORITY_FILE, read(REPLICAS_AUTHORITY_FILE)?)];
    if is_replica {
        files.push((CLIENTS_AUTHORITY_FILE, read(CLIENTS_AUTHORITY_FILE)?));
        for (signs_for, authority) in [(IssuerKind::Replicas, &of_replicas), (IssuerKind::Clients, &of_clients)] {
            let key = KeyPair::generate_for(KEY_ALGORITHM).map_err(of_rcgen)?;
            let issuer = issuer::issuer(&identity, signs_for).map_err(|e| e.to_string())?;
            let issuer = issuer::holding(issuer, issuer::ISSUER_DAYS).signed_by(&key, authority).map_err(of_rcgen)?;
            let [file, key_file] = signs_for.issuer_files();
            files.extend([(key_file, key.serialize_pem()), (file, issuer.pem())]);
        }
    }
    // Reloading is triggered by the certificate, so it is written last.
    files.extend([(KEY_FILE, key.serialize_pem()), (CERTIFICATE_FILE, certificate.pem())]);
    write(out, &files)
}

/// Returns a PEM certificate of the CA in `dir` that is valid only for `hosts`, for browsers to trust.
///
/// # Errors
/// If `dir` is not a CA, or a host is invalid.
pub fn for_browsers(dir: &Path, hosts: &[String]) -> Result<String, String> {
    let mut params = issuer::authority_for_browsers(authority_id(dir)?, hosts).map_err(|e| e.to_string())?;
    // The default derives from the key, and Firefox rejects a second certificate with the same issuer and number.
    params.serial_number = Some(rand::random::<u64>().into());
    let key = KeyPair::from_pem(&read_file(dir, REPLICAS_KEY_FILE)?).map_err(of_rcgen)?;
    Ok(params.self_signed(&key).map_err(of_rcgen)?.pem())
}

/// Whether `dir` contains a CA's signing key.
#[doc(hidden)]
pub fn has_signing_key(dir: &Path) -> bool {
    dir.join(CLIENTS_KEY_FILE).exists()
}

/// Fails if `dir` is not a CA directory.
fn check_authority(dir: &Path) -> Result<(), String> {
    let id_file = dir.join(ID_FILE);
    match fs::metadata(&id_file) {
        Ok(metadata) if metadata.is_file() => return Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => return Err(path_error(&id_file)(error)),
        _ => {}
    }
    let remedy = "pass --authority DIR with the CA directory created by `unum setup` or `unum cert init`";
    Err(format!("no CA found in directory {}; {remedy}", dir.display()))
}
