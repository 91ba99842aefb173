//! Certificate issuance by the cluster's CA and by replicas acting as intermediate CAs.
//!
//! The CA's keys are not stored on replicas. Instead, each replica has two signing keys certified by the CA: one issues
//! and renews node certificates, and the other issues certificates to replicas that enroll with a token. Neither can
//! issue user certificates.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType, SignatureAlgorithm,
};
use rustls::pki_types::ServerName;
use time::{Duration, OffsetDateTime};

use crate::model::{AuthorityId, Identity, Invalid, Who};
use crate::pki::enrollment::CertificateRequest;

/// Certificates are backdated by this much, to tolerate clock skew.
pub const HOLDS_BEFORE: std::time::Duration = std::time::Duration::from_secs(3600);

/// For how many days the certificate of a node holds: it is renewed by itself …
const DAYS_OF_NODE: u16 = 30;
/// … and that of a replica as long as that of whoever signed it: `unum cert issue` renews both.
const DAYS_OF_REPLICA: u16 = 3650;

/// Validity of a replica's signing certificates. Until they expire, the replica renews its own certificate.
pub const ISSUER_DAYS: u16 = 3650;

/// Bytes of a key on P-256, uncompressed.
const PUBLIC_KEY_BYTES: usize = 65;

fn of_rcgen(error: rcgen::Error) -> Invalid {
    Invalid::new(format!("cannot create the certificate: {error}"), "reissue the replica's certificates")
}

fn named(name: String) -> DistinguishedName {
    let mut named = DistinguishedName::new();
    named.push(DnType::CommonName, name);
    named
}

/// Whom one key of an authority signs for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignsFor {
    /// Replicas.
    Replicas,
    /// Nodes and users; a replica that does it signs for nodes alone.
    Clients,
}

impl SignsFor {
    /// Where a replica has what it signs with for them: its certificate for that, and the key.
    pub fn issuer_files(self) -> [&'static str; 2] {
        match self {
            Self::Replicas => ["replicas-issuer.pem", "replicas-issuer.key"],
            Self::Clients => ["issuer.pem", "issuer.key"],
        }
    }
}

/// What the certificate of an authority says: always the same, as what it signs refers to it.
pub fn authority(signs_for: SignsFor, id: AuthorityId) -> CertificateParams {
    let name = match signs_for {
        SignsFor::Replicas => "replicas",
        SignsFor::Clients => "clients",
    };
    signer(format!("unum {name} {id}"), 1)
}

/// What the certificate says by which a replica signs for others.
///
/// # Errors
/// None that is expected: an identity is text that can stand there.
pub fn issuer(replica: &Identity, signs_for: SignsFor) -> Result<CertificateParams, Invalid> {
    let name = match signs_for {
        SignsFor::Replicas => "replicas",
        SignsFor::Clients => "nodes",
    };
    let mut params = signer(format!("unum {name} {} by {}", replica.authority, replica.who), 0);
    // Whoever revokes the replica's certificates revokes what this one has signed.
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

/// From when on, and until when, a certificate holds that is made now.
pub fn holding(mut params: CertificateParams, days: u16) -> CertificateParams {
    params.not_before = OffsetDateTime::now_utc() - HOLDS_BEFORE;
    params.not_after = OffsetDateTime::now_utc() + Duration::days(days.into());
    params.use_authority_key_identifier_extension = true;
    params
}

/// What the certificate of somebody says.
///
/// # Errors
/// None that is expected: an identity is text that can stand there.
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

/// Says in a replica's certificate which hosts it runs on: foreign clients go by that.
///
/// # Errors
/// When one is neither an address nor a name that can stand there.
pub fn add_hosts(params: &mut CertificateParams, hosts: &[String]) -> Result<(), Invalid> {
    for host in hosts {
        let wrong = || Invalid::new(format!("invalid host {host:?}"), "use a host name or IP address without a port");
        let name = ServerName::try_from(host.trim_matches(['[', ']'])).map_err(|_| wrong())?;
        params.subject_alt_names.push(match name {
            ServerName::IpAddress(address) => SanType::IpAddress(address.into()),
            ServerName::DnsName(name) => SanType::DnsName(name.as_ref().try_into().map_err(|_| wrong())?),
            _ => return Err(wrong()),
        });
    }
    Ok(())
}

/// A key whose other half somebody else has.
struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// What a replica signs with for others.
#[derive(Debug)]
pub(crate) struct Signer<'a> {
    pub(crate) replica: &'a Identity,
    /// PEM.
    pub(crate) key: &'a str,
    /// Until when its own certificate holds, since the epoch: nothing that it signs holds for longer.
    pub(crate) until: std::time::Duration,
}

impl Signer<'_> {
    /// The certificate that somebody asks for: PEM. One that takes the place of another was made when that one was, in microseconds since the
    /// epoch: who revokes the one revokes the other.
    pub(crate) fn sign(&self, request: &CertificateRequest, made_at_us: Option<i64>) -> Result<String, Invalid> {
        let CertificateRequest { who, public_key, hosts } = request;
        if public_key.len() != PUBLIC_KEY_BYTES || public_key[0] != 4 {
            let what = format!("invalid public key of {} bytes", public_key.len());
            return Err(Invalid::new(what, "send an uncompressed P-256 point"));
        }
        let (signs_for, days) = match who {
            Who::Replica(_) => (SignsFor::Replicas, DAYS_OF_REPLICA),
            _ => (SignsFor::Clients, DAYS_OF_NODE),
        };
        let issuer = Issuer::new(issuer(self.replica, signs_for)?, KeyPair::from_pem(self.key).map_err(of_rcgen)?);
        let mut params = owner(&Identity { authority: self.replica.authority, who: who.clone() }, days)?;
        add_hosts(&mut params, hosts)?;
        params.not_after = params.not_after.min(OffsetDateTime::UNIX_EPOCH + self.until);
        if let Some(made_at_us) = made_at_us {
            params.not_before = OffsetDateTime::UNIX_EPOCH + Duration::microseconds(made_at_us) - HOLDS_BEFORE;
        }
        Ok(params.signed_by(&PublicKey(public_key), &issuer).map_err(of_rcgen)?.pem())
    }
}
