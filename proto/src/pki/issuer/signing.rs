//! Builds and signs certificates with rcgen.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, PKCS_ECDSA_P256_SHA256, PublicKeyData,
    SanType, SignatureAlgorithm,
};
use rustls::pki_types::ServerName;
use time::{Duration, OffsetDateTime};

use super::{BACKDATE, IssuerKind};
use crate::model::{AuthorityId, Identity, Invalid, Who};
use crate::pki::enrollment::CertificateRequest;

/// Validity of a node certificate, which is renewed automatically.
const NODE_VALIDITY_DAYS: u16 = 30;
/// The validity period of a replica certificate, in practice capped by the expiry of the signing certificate. `unum
/// cert issue` renews both certificates.
const REPLICA_VALIDITY_DAYS: u16 = 3650;

/// The size of an uncompressed P-256 public key.
const PUBLIC_KEY_BYTES: usize = 65;

fn of_rcgen(error: rcgen::Error) -> Invalid {
    Invalid::new(format!("cannot create the certificate: {error}"), "reissue the replica's certificates")
}

fn named(name: String) -> DistinguishedName {
    let mut named = DistinguishedName::new();
    named.push(DnType::CommonName, name);
    named
}

/// Returns the parameters of a CA certificate. They must not change, because issued certificates refer to them.
pub fn authority(signs_for: IssuerKind, id: AuthorityId) -> CertificateParams {
    let name = match signs_for {
        IssuerKind::Replicas => "replicas",
        IssuerKind::Clients => "clients",
    };
    signer(format!("unum {name} {id}"), 1)
}

/// Returns the parameters of a second certificate for the key of the replicas' CA, which is valid only for `hosts`.
///
/// # Errors
/// If a host is not a valid IP address or DNS name.
pub fn authority_for_browsers(id: AuthorityId, hosts: &[String]) -> Result<CertificateParams, Invalid> {
    let (mut names, mut permitted, mut excluded) = (Vec::new(), Vec::new(), Vec::new());
    for host in hosts {
        match host_name(host)? {
            SanType::DnsName(name) => names.push(name.as_str().to_ascii_lowercase()),
            SanType::IpAddress(address) => permitted.push(subnet(address, if address.is_ipv4() { 32 } else { 128 })),
            _ => {}
        }
    }
    // A kind of name without a permitted subtree would be unconstrained.
    if permitted.is_empty() {
        excluded.extend([subnet(Ipv4Addr::UNSPECIFIED.into(), 0), subnet(Ipv6Addr::UNSPECIFIED.into(), 0)]);
    }
    if names.is_empty() {
        permitted.push(GeneralSubtree::DnsName("invalid".into()));
    }
    for name in &names {
        permitted.push(GeneralSubtree::DnsName(name.clone()));
        // A name also permits the names below it. For a host named `app`, that is a top-level domain.
        let below = format!(".{name}");
        if !names.iter().any(|other| other.ends_with(&below)) {
            excluded.push(GeneralSubtree::DnsName(below));
        }
    }
    let mut params = authority(IssuerKind::Replicas, id);
    params.name_constraints = Some(NameConstraints { permitted_subtrees: permitted, excluded_subtrees: excluded });
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params)
}

fn subnet(address: IpAddr, prefix: u8) -> GeneralSubtree {
    GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, prefix))
}

/// Returns the parameters of a replica's signing (intermediate CA) certificate.
///
/// # Errors
/// If the identity cannot be encoded as a URI name, which indicates a bug.
pub fn issuer(replica: &Identity, signs_for: IssuerKind) -> Result<CertificateParams, Invalid> {
    let name = match signs_for {
        IssuerKind::Replicas => "replicas",
        IssuerKind::Clients => "nodes",
    };
    let mut params = signer(format!("unum {name} {} by {}", replica.authority, replica.who), 0);
    // Include the replica's identity, so that revoking the replica also revokes the certificates that it signed.
    params.subject_alt_names = vec![uri(replica)?];
    Ok(params)
}

fn uri(identity: &Identity) -> Result<SanType, Invalid> {
    Ok(SanType::URI(identity.to_string().try_into().map_err(of_rcgen)?))
}

fn signer(name: String, signers_below: u8) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(signers_below));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// Sets the validity period to end `days` from now, with its start backdated by [`BACKDATE`].
pub fn holding(mut params: CertificateParams, days: u16) -> CertificateParams {
    params.not_before = OffsetDateTime::now_utc() - BACKDATE;
    params.not_after = OffsetDateTime::now_utc() + Duration::days(days.into());
    params.use_authority_key_identifier_extension = true;
    params
}

/// Returns the parameters of an end-entity certificate for `identity`.
///
/// # Errors
/// If the identity cannot be encoded as a URI name, which indicates a bug.
pub fn owner(identity: &Identity, days: u16) -> Result<CertificateParams, Invalid> {
    let mut params = CertificateParams::default();
    params.distinguished_name = named(identity.who.to_string());
    params.subject_alt_names = vec![uri(identity)?];
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    if matches!(identity.who, Who::Replica(_)) {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    }
    Ok(holding(params, days))
}

/// Adds hosts to a replica's certificate as subject alternative names, which third-party clients verify.
///
/// # Errors
/// If a host is not a valid IP address or DNS name.
pub fn add_hosts(params: &mut CertificateParams, hosts: &[String]) -> Result<(), Invalid> {
    for host in hosts {
        params.subject_alt_names.push(host_name(host)?);
    }
    Ok(())
}

fn host_name(host: &str) -> Result<SanType, Invalid> {
    let wrong = || Invalid::new(format!("invalid host {host:?}"), "use a host name or IP address without a port");
    match ServerName::try_from(host.trim_matches(['[', ']'])).map_err(|_| wrong())? {
        ServerName::IpAddress(address) => Ok(SanType::IpAddress(address.into())),
        ServerName::DnsName(name) => Ok(SanType::DnsName(name.as_ref().try_into().map_err(|_| wrong())?)),
        _ => Err(wrong()),
    }
}

/// A requester's P-256 public key. The private key stays with the requester.
struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// A replica's credentials for issuing certificates.
#[derive(Debug)]
pub(crate) struct Signer<'a> {
    pub(crate) replica: &'a Identity,
    /// The signing key, PEM-encoded.
    pub(crate) key: &'a str,
    /// The latest expiry of an issued certificate, as time since the Unix epoch. It must not exceed the signer's own.
    pub(crate) until: std::time::Duration,
}

impl Signer<'_> {
    /// Issues a PEM-encoded certificate. A renewal passes the original issue time as `made_at_us` (microseconds since
    /// the Unix epoch), so that revoking the original also revokes the renewal.
    pub(crate) fn sign(&self, request: &CertificateRequest, made_at_us: Option<i64>) -> Result<String, Invalid> {
        let CertificateRequest { who, public_key, hosts } = request;
        if public_key.len() != PUBLIC_KEY_BYTES || public_key[0] != 4 {
            let what = format!("invalid public key of {} bytes", public_key.len());
            return Err(Invalid::new(what, "send an uncompressed P-256 point"));
        }
        let (signs_for, days) = match who {
            Who::Replica(_) => (IssuerKind::Replicas, REPLICA_VALIDITY_DAYS),
            _ => (IssuerKind::Clients, NODE_VALIDITY_DAYS),
        };
        let issuer = Issuer::new(issuer(self.replica, signs_for)?, KeyPair::from_pem(self.key).map_err(of_rcgen)?);
        let mut params = owner(&Identity { authority: self.replica.authority, who: who.clone() }, days)?;
        add_hosts(&mut params, hosts)?;
        params.not_after = params.not_after.min(OffsetDateTime::UNIX_EPOCH + self.until);
        if let Some(made_at_us) = made_at_us {
            params.not_before = OffsetDateTime::UNIX_EPOCH + Duration::microseconds(made_at_us) - BACKDATE;
        }
        Ok(params.signed_by(&PublicKey(public_key), &issuer).map_err(of_rcgen)?.pem())
    }
}
