//! Wire conversions for the state of a rolling upgrade.

use crate::model::{Build, FeatureLevel, MemberVersion, UpgradeStatus};
use crate::wire;

impl From<UpgradeStatus> for wire::UpgradeStatusReply {
    fn from(status: UpgradeStatus) -> Self {
        let member = |MemberVersion { id, role, build }| {
            let (version, feature_level_max, error) = match build {
                Ok(build) => (build.version, build.feature_level_max.get(), String::new()),
                Err(error) => (String::new(), 0, error),
            };
            wire::MemberVersion { id: id.into(), role, version, feature_level_max, error }
        };
        Self { feature_level: status.feature_level.get(), members: status.members.into_iter().map(member).collect() }
    }
}

impl From<wire::UpgradeStatusReply> for UpgradeStatus {
    fn from(reply: wire::UpgradeStatusReply) -> Self {
        let member = |member: wire::MemberVersion| {
            let build = match member.feature_level_max {
                0 => Err(member.error),
                level => Ok(Build::new(member.version, FeatureLevel::new(level))),
            };
            MemberVersion::new(member.id.into(), member.role, build)
        };
        Self::new(FeatureLevel::new(reply.feature_level), reply.members.into_iter().map(member).collect())
    }
}
