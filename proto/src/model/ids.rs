//! Numeric identifiers, each a separate type so that they cannot be mixed up.

use std::fmt;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(u64);

        /// Wraps a raw ID without validation.
        impl From<u64> for $name {
            fn from(id: u64) -> Self {
                Self(id)
            }
        }

        impl From<$name> for u64 {
            fn from(id: $name) -> Self {
                id.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id! {
    /// A replica ID. The operator assigns it and must never reuse it for another data directory.
    #[derive(Default)]
    ReplicaId
}

/// Parses a decimal ID.
impl std::str::FromStr for ReplicaId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

id! {
    /// The ID of a node configuration change: the revision at which it was committed.
    ChangeId
}

id! {
    /// The query ID that `processlist` shows and KILL accepts. Its high 32 bits are the low 32 bits of the replica ID,
    /// and its low 32 bits are a counter.
    QueryId
}

/// A cluster's unique ID, generated randomly at bootstrap. Data directories and clients are pinned to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(NonZeroU64);

/// Wraps a randomly generated ID.
impl From<NonZeroU64> for ClusterId {
    fn from(drawn: NonZeroU64) -> Self {
        Self(drawn)
    }
}

impl ClusterId {
    /// Converts from the wire and storage representation. Returns `None` for 0, which means not yet bootstrapped.
    pub fn from_u64(id: u64) -> Option<Self> {
        NonZeroU64::new(id).map(Self)
    }

    /// Returns the wire and storage representation.
    pub fn get(self) -> u64 {
        self.0.get()
    }
}

impl std::str::FromStr for ClusterId {
    type Err = super::Invalid;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let id = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16).and_then(Self::from_u64);
        id.ok_or_else(|| {
            super::Invalid::new(
                format!("invalid cluster ID {text:?}"),
                "use the 16 hexadecimal digits that `unum status` shows",
            )
        })
    }
}

/// Formats the ID as 16 hexadecimal digits.
impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

const REPLICA_SHIFT: u32 = 32;
const COUNT_MASK: u64 = u32::MAX as u64;

/// The bit position of the replica ID within a 32-bit connection ID, which has 10 bits for the replica and 22 for the
/// counter.
const CONNECTION_REPLICA_SHIFT: u32 = 22;
const CONNECTION_REPLICA_MASK: u64 = (1 << (REPLICA_SHIFT - CONNECTION_REPLICA_SHIFT)) - 1;
const CONNECTION_COUNT_MASK: u64 = (1 << CONNECTION_REPLICA_SHIFT) - 1;

impl QueryId {
    /// Creates a query ID from a replica ID and that replica's query counter.
    pub fn new(replica: ReplicaId, number: u64) -> Self {
        Self(((replica.0 & COUNT_MASK) << REPLICA_SHIFT) | (number & COUNT_MASK))
    }

    /// Creates the ID shared by a connection and its queries. It fits in 32 bits, as the MySQL protocol requires.
    pub fn of_connection(replica: ReplicaId, number: u32) -> Self {
        let replica = (replica.0 & CONNECTION_REPLICA_MASK) << CONNECTION_REPLICA_SHIFT;
        Self(replica | (u64::from(number) & CONNECTION_COUNT_MASK))
    }

    /// Returns the 32-bit MySQL connection ID, or `None` if this ID does not identify a connection.
    pub fn connection(self) -> Option<u32> {
        u32::try_from(self.0).ok()
    }

    /// Whether the query or connection can belong to `replica`. Only the low bits of the replica ID are compared.
    pub fn is_of(self, replica: ReplicaId) -> bool {
        match self.connection() {
            Some(_) => replica.0 & CONNECTION_REPLICA_MASK == self.0 >> CONNECTION_REPLICA_SHIFT,
            None => replica.0 & COUNT_MASK == self.0 >> REPLICA_SHIFT,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_id_identifies_its_replica() {
        let replica = ReplicaId::from;
        let id = QueryId::new(replica(3), u64::MAX);
        assert!(id.is_of(replica(3)) && !id.is_of(replica(2)) && id.is_of(replica(3 | 1 << 40)), "{id}");
        assert_ne!(id, QueryId::new(replica(3), 7));
        assert_eq!(QueryId::from(u64::from(id)), id);
        assert_eq!(id.connection(), None);
        let id = QueryId::of_connection(replica(3), u32::MAX);
        assert!(id.is_of(replica(3)) && !id.is_of(replica(2)) && id.connection().is_some(), "{id}");
    }
}
