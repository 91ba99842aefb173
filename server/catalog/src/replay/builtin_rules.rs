//! The feature levels at which a cluster has received each built-in rule. It receives none twice, so that a dropped
//! rule stays dropped.

use unum_proto::model::FeatureLevel;
use unum_proto::stored::RuleCounters;

use crate::rules::Rules;

/// The feature level that introduced a built-in rule.
pub fn level_of_builtin_rule(name: &str) -> FeatureLevel {
    match name {
        "render_failing" | "table_failing" => FeatureLevel::V6,
        "collector_failing" | "logins_failing" | "redis_cluster_down" | "schema_drift" | "writes_failing" => {
            FeatureLevel::V4
        }
        "incident" | "rollout_stopped" => FeatureLevel::V3,
        _ => FeatureLevel::V2,
    }
}

/// The feature level at which a cluster that still has a built-in rule gets its current text.
pub fn level_of_builtin_text(name: &str) -> FeatureLevel {
    match name {
        "node_down" => FeatureLevel::V6,
        _ => level_of_builtin_rule(name),
    }
}

impl Rules {
    /// The highest feature level whose built-in rules the cluster has received. Level 1 has none.
    pub fn builtin_level(&self) -> FeatureLevel {
        match self.counters() {
            RuleCounters { builtin_level: 0, has_installed_builtins: true, .. } => FeatureLevel::V2,
            RuleCounters { builtin_level, .. } => FeatureLevel::new(builtin_level),
        }
    }
}
