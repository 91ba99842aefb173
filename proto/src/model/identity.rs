//! Certificate identities and the principals on whose behalf requests run.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::invalid::quoted;
use super::{Invalid, NodeKey, ReplicaId, UserName};

const SCHEME: &str = "unum://";

/// Who signs the certificates of a cluster: drawn when its keys are made. A group that is founded anew keeps it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthorityId(u64);

/// As it was drawn.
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
        // As it is shown, and in no other way: two texts are two authorities.
        let id = u64::from_str_radix(text, 16).map(Self).ok().filter(|id| id.to_string() == text);
        id.ok_or_else(|| {
            Invalid::new(format!("{} is not a valid CA id", quoted(text)), "expected 16 lowercase hexadecimal digits")
        })
    }
}

/// Whose a certificate is: `unum://AUTHORITY/replica/1`, `unum://AUTHORITY/node/tikv/tikv_1` or `unum://AUTHORITY/user/ann`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// Who signs for the cluster.
    pub authority: AuthorityId,
    /// Who in it.
    pub who: Who,
}

/// Who.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Who {
    /// A replica.
    Replica(ReplicaId),
    /// The agent of a node.
    Node(NodeKey),
    /// A person, or a program that asks.
    User(UserName),
}

/// The user who may do everything, whatever is granted or taken away: who holds the keys of the authority can be him.
pub const ROOT: &str = "root";

/// On whose behalf something is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Principal {
    /// Nobody shows who he is here, and whoever it is may do everything.
    Anybody,
    /// Somebody who has shown it.
    Known(Who),
    /// A user who has shown it by his password.
    LoggedIn {
        /// Who.
        user: UserName,
        /// The revision since which the password is what it was.
        since: u64,
    },
}

impl Principal {
    /// The name of a user who has shown who he is.
    pub fn user(&self) -> Option<&UserName> {
        match self {
            Self::Known(Who::User(user)) | Self::LoggedIn { user, .. } => Some(user),
            Self::Anybody | Self::Known(Who::Replica(_) | Who::Node(_)) => None,
        }
    }
}

/// As a replica tells another one; empty for anybody.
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
        // `replica/01` is not replica 1.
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
    fn an_identity_is_read_in_the_one_way_in_which_it_is_shown() {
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
