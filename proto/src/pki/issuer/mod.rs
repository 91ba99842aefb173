//! Certificate issuance by the cluster's CA and by replicas acting as intermediate CAs.
//!
//! The CA's keys are not stored on replicas. Instead, each replica has two signing keys certified by the CA: one issues
//! and renews node certificates, and the other issues certificates to replicas that enroll with a token. Neither can
//! issue user certificates.

#[cfg(feature = "full")]
mod signing;

#[cfg(feature = "full")]
pub(crate) use self::signing::Signer;
#[cfg(feature = "full")]
pub use self::signing::{add_hosts, authority, authority_for_browsers, holding, issuer, owner};

/// Certificates are backdated by this much, to tolerate clock skew.
pub const BACKDATE: std::time::Duration = std::time::Duration::from_secs(3600);

/// Validity of a replica's signing certificates. Until they expire, the replica renews its own certificate.
pub const ISSUER_DAYS: u16 = 3650;

/// The kind of identity that a CA key certifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IssuerKind {
    /// Replicas.
    Replicas,
    /// Nodes and users. A replica's signing key of this kind certifies only nodes.
    Clients,
}

impl IssuerKind {
    /// Returns the file names of a replica's signing certificate and signing key.
    pub fn issuer_files(self) -> [&'static str; 2] {
        match self {
            Self::Replicas => ["replicas-issuer.pem", "replicas-issuer.key"],
            Self::Clients => ["issuer.pem", "issuer.key"],
        }
    }
}
