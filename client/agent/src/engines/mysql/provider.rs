//! Managed services. They have no local process or files, and change settings only through their own APIs.

use std::collections::BTreeMap;

/// The operator of a managed server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Provider {
    Rds,
    /// Amazon Aurora, with the instance name.
    Aurora(String),
    CloudSql,
}

impl Provider {
    pub(super) fn detect(version: &str, variables: &BTreeMap<String, String>) -> Option<Self> {
        match variables.get("aurora_server_id") {
            Some(instance) => Some(Self::Aurora(instance.clone())),
            None if variables.get("basedir").is_some_and(|path| path.starts_with("/rdsdbbin/")) => Some(Self::Rds),
            None => version.contains("-google").then_some(Self::CloudSql),
        }
    }

    /// The instruction that replaces `SET GLOBAL`.
    pub(super) fn how_to_set(&self, setting: &str) -> String {
        match self {
            Self::Rds | Self::Aurora(_) => format!("set {setting} in the instance's DB parameter group"),
            Self::CloudSql => format!("set {setting} in the instance's database flags"),
        }
    }
}
