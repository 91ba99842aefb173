//! Certificate identities and the principals on whose behalf requests run.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::invalid::quoted;
use super::{Invalid, NodeKey, ReplicaId, UserName};

const SCHEME: &str = "unum://";

/// Identifies a cluster's certificate authority (CA). It is generated with the CA's keys and stays the same if the
/// cluster is bootstrapped again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthorityId(u64);

/// Wraps a raw ID.
impl From<u64> for AuthorityId {
    fn from(drawn: u64) -> Self {
        Self(drawn)
    }
}

impl fmt::Display for AuthorityId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for AuthorityId {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        // Accept only the canonical form, so that different strings always identify different CAs.
        let id = u64::from_str_radix(text, 16).map(Self).ok().filter(|id| id.to_string() == text);
        id.ok_or_else(|| {
            Invalid::new(format!("{} is not a valid CA id", quoted(text)), "expected 16 lowercase hexadecimal digits")
        })
    }
}

/// The identity in a certificate: `unum://AUTHORITY/replica/1`, `unum://AUTHORITY/node/tikv/tikv_1` or
/// `unum://AUTHORITY/user/ann`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The cluster's CA.
    pub authority: AuthorityId,
    /// The certificate's owner.
    pub who: Who,
}

/// A replica, node or user within a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Who {
    /// A replica.
    Replica(ReplicaId),
    /// The agent of a node.
    Node(NodeKey),
    /// A person or client application.
    User(UserName),
}

/// The superuser, who has all privileges regardless of grants. Any holder of the CA's keys can issue its certificate.
pub const ROOT: &str = "root";

/// The caller on whose behalf a request runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Principal {
    /// An anonymous caller with all privileges, on a cluster where authentication is disabled.
    Anybody,
    /// An authenticated replica, node or user.
    Known(Who),
    /// A user who authenticated with a password.
    LoggedIn {
        /// The user name.
        user: UserName,
        /// The revision at which the password was last set.
        since: u64,
    },
}

impl Principal {
    /// Returns the user name if the caller is an authenticated user.
    pub fn user(&self) -> Option<&UserName> {
        match self {
            Self::Known(Who::User(user)) | Self::LoggedIn { user, .. } => Some(user),
            Self::Anybody | Self::Known(Who::Replica(_) | Who::Node(_)) => None,
        }
    }
}

/// Uses the format of forwarded requests, in which an anonymous caller is the empty string.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anybody => Ok(()),
            Self::Known(who) => who.fmt(f),
            Self::LoggedIn { user, .. } => write!(f, "user/{user}"),
        }
    }
}

impl FromStr for Principal {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        if text.is_empty() { Ok(Self::Anybody) } else { text.parse().map(Self::Known) }
    }
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica(id) => write!(f, "replica/{id}"),
            Self::Node(key) => write!(f, "node/{key}"),
            Self::User(name) => write!(f, "user/{name}"),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}/{}", self.authority, self.who)
    }
}

impl FromStr for Who {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let nobody = || {
            Invalid::new(
                format!("{} is not a valid identity", quoted(text)),
                "use replica/ID, node/TYPE/ID or user/NAME",
            )
        };
        let parts: Vec<&str> = text.split('/').collect();
        let who = match parts[..] {
            ["replica", id] => Self::Replica(id.parse().map_err(|_| nobody())?),
            ["node", node_type, id] => Self::Node(NodeKey::parse(node_type, id)?),
            ["user", name] => Self::User(name.parse()?),
            _ => return Err(nobody()),
        };
        // Reject non-canonical forms such as `replica/01`.
        if who.to_string() == text { Ok(who) } else { Err(nobody()) }
    }
}

impl FromStr for Identity {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parts = text.strip_prefix(SCHEME).and_then(|rest| rest.split_once('/'));
        let (authority, who) = parts.ok_or_else(|| {
            Invalid::new(
                format!("{} is not a valid identity URI", quoted(text)),
                format!("it must start with {SCHEME} followed by a CA id"),
            )
        })?;
        Ok(Self { authority: authority.parse()?, who: who.parse()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_identity_uris_are_accepted() {
        for text in [
            "unum://00000000000000ff/replica/1",
            "unum://f0e1d2c3b4a59687/node/tikv/tikv-1.eu",
            "unum://f0e1d2c3b4a59687/user/Ann.B",
        ] {
            assert_eq!(text.parse::<Identity>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "unum://",
            "unum://ff/replica/1",
            "unum://00000000000000FF/replica/1",
            "unum://+0000000000000ff/replica/1",
            "http://00000000000000ff/replica/1",
            "unum://00000000000000ff/replica/01",
            "unum://00000000000000ff/replica/+1",
            "unum://00000000000000ff/replica/1/",
            "unum://00000000000000ff/replica/",
            "unum://00000000000000ff/node/tikv",
            "unum://00000000000000ff/node/tikv/TiKV",
            "unum://00000000000000ff/node/tikv/a/b",
            "unum://00000000000000ff/user/",
            "unum://00000000000000ff/user/a b",
            "unum://00000000000000ff//user/a",
        ] {
            assert!(text.parse::<Identity>().is_err(), "{text}");
        }
        for text in ["", "user/ann", "node/tikv/1"] {
            assert_eq!(text.parse::<Principal>().unwrap().to_string(), text);
        }
    }
}
