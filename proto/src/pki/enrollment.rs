//! Enrollment types, with which agents and replicas obtain certificates from a replica.
//!
//! An enrollment token contains the fingerprint of the CA to trust and a secret that the cluster can verify.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::model::{Invalid, NodeKey, NodeName, ReplicaId, Who};

/// The prefix of every enrollment token, which makes tokens recognizable to people and secret scanners.
const PREFIX: &str = "unum_enroll_";

/// The identities that may enroll with a token. The variant order is part of the on-disk format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnrollmentScope {
    /// The agent of any node.
    Nodes,
    /// The agent of any node of this type.
    OfType(NodeName),
    /// The agent of this node.
    Node(NodeKey),
    /// The replica that joins the cluster with this ID.
    Replica(ReplicaId),
}

impl EnrollmentScope {
    /// Whether `who` is one of these identities.
    pub fn include(&self, who: &Who) -> bool {
        match (self, who) {
            (Self::Nodes, Who::Node(_)) => true,
            (Self::OfType(node_type), Who::Node(node)) => node.node_type == *node_type,
            (Self::Node(known), Who::Node(node)) => known == node,
            (Self::Replica(known), Who::Replica(replica)) => known == replica,
            _ => false,
        }
    }
}

impl fmt::Display for EnrollmentScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes => f.write_str("all nodes"),
            Self::OfType(node_type) => write!(f, "nodes of type {node_type}"),
            Self::Node(node) => write!(f, "node/{node}"),
            Self::Replica(replica) => write!(f, "replica/{replica}"),
        }
    }
}

/// A request for a replica to issue a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateRequest {
    /// The node or replica identity to certify.
    pub who: Who,
    /// The requester's public key, as an uncompressed P-256 point (65 bytes).
    pub public_key: Vec<u8>,
    /// For a replica, the DNS names and IP addresses that third-party clients verify.
    pub hosts: Vec<String>,
}

impl CertificateRequest {
    /// Creates a request for a node certificate.
    pub fn of_node(node: NodeKey, public_key: &[u8]) -> Self {
        Self { who: Who::Node(node), public_key: public_key.to_vec(), hosts: Vec::new() }
    }
}

/// A replica-issued certificate and the CA certificates to trust, all PEM-encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The chain: the new certificate, followed by the issuing replica's signing certificate.
    pub certificates: String,
    /// The certificate of the replica CA.
    pub replicas_authority: String,
    /// The certificate of the client CA, which signs for nodes and users. Only replicas receive it.
    pub clients_authority: Option<String>,
}

/// A token that an agent or replica exchanges for its first certificate. Its `Display` output includes the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct EnrolmentToken {
    /// The fingerprint of the replica CA's certificate.
    pub authority: [u8; 32],
    /// The bearer secret that authorizes enrollment.
    pub secret: [u8; 32],
}

impl EnrolmentToken {
    /// Returns the SHA-256 hash that the cluster stores in place of the secret.
    pub fn hash(secret: &[u8]) -> [u8; 32] {
        Sha256::digest(secret).into()
    }
}

/// Omits the secret.
impl fmt::Debug for EnrolmentToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PREFIX)
    }
}

impl fmt::Display for EnrolmentToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode([self.authority, self.secret].concat()))
    }
}

impl FromStr for EnrolmentToken {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        // The input is a secret, so the error must not include it.
        let no_token = || {
            Invalid::new(
                "invalid enrollment token",
                format!("use a token from `unum token create`, which starts with {PREFIX}"),
            )
        };
        let bytes = URL_SAFE_NO_PAD.decode(text.strip_prefix(PREFIX).ok_or_else(no_token)?).map_err(|_| no_token())?;
        let bytes: [u8; 64] = bytes.try_into().map_err(|_| no_token())?;
        let (authority, secret) = bytes.split_at(32);
        let half = |half: &[u8]| <[u8; 32]>::try_from(half).map_err(|_| no_token());
        Ok(Self { authority: half(authority)?, secret: half(secret)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_round_trips_and_is_hidden_from_errors_and_debug_output() {
        let token = EnrolmentToken { authority: [7; 32], secret: [9; 32] };
        assert_eq!(token.to_string().parse::<EnrolmentToken>().unwrap(), token);
        for text in ["", "unum_enroll_", "unum_enroll_AAAA", &token.to_string()[1..]] {
            let error = text.parse::<EnrolmentToken>().unwrap_err().to_string();
            assert!(!error.contains("AAAA") && !format!("{token:?}").contains("CQkJ"), "{error}");
        }
    }
}
