//! How agents and replicas get certificates from a replica: the token for the first one has whom to believe, and a secret that the cluster
//! knows.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::model::{Invalid, NodeKey, NodeName, ReplicaId, Who};

/// What such a token begins with, so that people and programs that look for secrets know it.
const PREFIX: &str = "unum_enroll_";

/// Who may get certificates by a token. The order of the variants is a disk format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Newcomers {
    /// The agents of all nodes.
    Nodes,
    /// Those of a type.
    OfType(NodeName),
    /// That of one node.
    Node(NodeKey),
    /// A replica that joins the group.
    Replica(ReplicaId),
}

impl Newcomers {
    /// Whether somebody is one of them.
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

impl fmt::Display for Newcomers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nodes => f.write_str("all nodes"),
            Self::OfType(node_type) => write!(f, "nodes of type {node_type}"),
            Self::Node(node) => write!(f, "node/{node}"),
            Self::Replica(replica) => write!(f, "replica/{replica}"),
        }
    }
}

/// A certificate that somebody asks a replica for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateRequest {
    /// Whose: a node's or a replica's.
    pub who: Who,
    /// The other half of his key: the uncompressed point of one on P-256.
    pub public_key: Vec<u8>,
    /// Of a replica: which hosts it runs on, as foreign clients call them.
    pub hosts: Vec<String>,
}

impl CertificateRequest {
    /// That of an agent.
    pub fn of_node(node: NodeKey, public_key: &[u8]) -> Self {
        Self { who: Who::Node(node), public_key: public_key.to_vec(), hosts: Vec::new() }
    }
}

/// What a replica made, as PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MadeCertificate {
    /// The owner's certificate, and that of the replica which signed it.
    pub certificates: String,
    /// Who signs for replicas.
    pub replicas_authority: String,
    /// Of a replica: who signs for nodes and users.
    pub clients_authority: Option<String>,
}

/// The token for a first certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct EnrolmentToken {
    /// The fingerprint of the authority of replicas.
    pub authority: [u8; 32],
    /// Whoever has it may enroll.
    pub secret: [u8; 32],
}

impl EnrolmentToken {
    /// What the cluster keeps of a secret.
    pub fn hash(secret: &[u8]) -> [u8; 32] {
        Sha256::digest(secret).into()
    }
}

/// Without the secret.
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
        // The text is a secret, and is not repeated.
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
    fn a_token_is_read_as_it_is_shown_and_told_to_nobody() {
        let token = EnrolmentToken { authority: [7; 32], secret: [9; 32] };
        assert_eq!(token.to_string().parse::<EnrolmentToken>().unwrap(), token);
        for text in ["", "unum_enroll_", "unum_enroll_AAAA", &token.to_string()[1..]] {
            let error = text.parse::<EnrolmentToken>().unwrap_err().to_string();
            assert!(!error.contains("AAAA") && !format!("{token:?}").contains("CQkJ"), "{error}");
        }
    }
}
