//! Feature levels, and the state of a rolling upgrade.

use std::fmt;

use super::{Invalid, ReplicaId};

/// Selects the data formats and features that a cluster uses. It is replicated and never decreases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(u32);

impl FeatureLevel {
    /// The level of version 0.1.0.
    pub const V1: Self = Self(1);
    /// The level of version 0.2.0.
    pub const V2: Self = Self(2);
    /// The level of version 0.3.0.
    pub const V3: Self = Self(3);
    /// The level of version 0.4.0.
    pub const V4: Self = Self(4);
    /// The level of version 0.5.0.
    pub const V5: Self = Self(5);
    /// The level of version 0.6.0.
    pub const V6: Self = Self(6);
    /// The lowest level at which this build's publishers push. A replica of the previous release can serve at it.
    pub const PUBLISHER_MIN: Self = Self::V4;
    /// The level of the previous release. A replica serves at no lower one, and raises a cluster to it by itself.
    pub const FLOOR: Self = Self::V5;
    /// The highest level that this build supports.
    pub const NEWEST: Self = Self::V6;

    /// The level with this number. 0, the value of an absent protobuf field, means level 1.
    pub fn new(number: u32) -> Self {
        Self(number.max(1))
    }

    /// The level's number.
    pub const fn get(self) -> u32 {
        self.0
    }

    /// Checks that a cluster at this level supports `feature`.
    ///
    /// # Errors
    /// When the feature requires a higher level.
    pub fn require(self, required: Self, feature: &str) -> Result<(), Invalid> {
        if self >= required {
            return Ok(());
        }
        Err(Invalid::new(
            format!("{feature} requires feature level {required}, but the cluster is at level {self}"),
            "upgrade every replica, then run `unum upgrade finalize`",
        ))
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The binary that a replica runs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Build {
    /// The package version, for display. Compare feature levels instead.
    pub version: String,
    /// The highest feature level that it supports.
    pub feature_level_max: FeatureLevel,
}

impl Build {
    /// A build with this version and highest level.
    pub fn new(version: String, feature_level_max: FeatureLevel) -> Self {
        Self { version, feature_level_max }
    }
}

/// A member and the binary that it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberVersion {
    /// The replica.
    pub id: ReplicaId,
    /// leader, follower or learner.
    pub role: String,
    /// Its binary, or why it did not respond.
    pub build: Result<Build, String>,
}

impl MemberVersion {
    /// A member with this role and binary.
    pub fn new(id: ReplicaId, role: String, build: Result<Build, String>) -> Self {
        Self { id, role, build }
    }
}

/// The state of a rolling upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpgradeStatus {
    /// The cluster's feature level.
    pub feature_level: FeatureLevel,
    /// All members, including learners, by id.
    pub members: Vec<MemberVersion>,
}

impl UpgradeStatus {
    /// A cluster at this level with these members.
    pub fn new(feature_level: FeatureLevel, members: Vec<MemberVersion>) -> Self {
        Self { feature_level, members }
    }

    /// What the operator must do before the cluster can reach `level`: one instruction per member.
    pub fn blockers(&self, level: FeatureLevel) -> Vec<String> {
        let blocker = |MemberVersion { id, build, .. }: &MemberVersion| match build {
            Ok(build) if build.feature_level_max >= level => None,
            Ok(build) => Some(format!("upgrade replica {id}, which runs version {}", build.version)),
            Err(_) => Some(format!("start or remove replica {id}, which is unreachable")),
        };
        self.members.iter().filter_map(blocker).collect()
    }
}
