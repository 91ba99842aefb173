//! How `apply` behaves at each feature level. Never change what a released level does.
//!
//! A replica serves only at the floor and above, but its log can have entries of any level. They must replay to the
//! same state hash, because history samples store it, and a replica deletes a history file that does not match.
//!
//! - [`ApplyRules`] names each difference between levels. No other module of the catalog compares levels, except the
//!   encoding of commands.
//! - `config`: the rules for settings that level 5 has replaced, and the conversion of their records.
//! - `databases` and `restricted_tables`: what `apply` knows about database engines and their tables.
//! - `refusals`: the texts that level 1 stores.
//! - [`format_1`]: the conversion of the first data format.
//! - `builtin_rules`: the built-in rules that each level has added.

mod builtin_rules;
mod config;
mod databases;
pub mod format_1;
pub(crate) mod refusals;
mod restricted_tables;

use unum_proto::model::FeatureLevel;

pub use self::builtin_rules::{level_of_builtin_rule, level_of_builtin_text};
pub(crate) use self::config::{HeldTypeValues, index_type_value};
pub use self::databases::Database;
use crate::transition::Transition;
use crate::{Command, State};

/// The behavior of `apply` at one feature level.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ApplyRules(FeatureLevel);

/// Defines a method for each rule, which is true from its level on.
macro_rules! since {
    ($($level:ident { $($(#[$doc:meta])* $rule:ident,)* })*) => {
        impl ApplyRules {
            $($(
                $(#[$doc])*
                pub(crate) fn $rule(self) -> bool {
                    self.0 >= FeatureLevel::$level
                }
            )*)*
        }
    };
}

since! {
    V2 {
        /// A table that `apply` refuses is recorded by a code instead of a text, and a retry may reword the others.
        stores_refusals_as_codes,
        /// No push replaces a replica's audit entries, and no removal deletes them.
        protects_audit_log,
        /// A column that strings have widened to TEXT narrows again, unless `ALTER TABLE` confirms its type.
        narrows_text_columns,
        /// The checks of a setting's value depend on the node's kind of database.
        knows_databases,
        /// The settings of replicas are inherited and enforced.
        manages_replica_settings,
        /// `DROP USER` revokes the certificates of the user.
        revokes_dropped_users,
    }

    V3 {
        /// Large tables are stored by column.
        stores_by_column,
        /// A delta is charged for each row that it adds.
        charges_added_rows,
        /// `PURGE HISTORY` also deletes the findings and past settings that have a table's values.
        purges_copies,
        /// The tables of logs, errors and plans need the privilege to read statements.
        restricts_evidence,
        /// A host's certificate may publish the nodes of that host.
        accepts_host_certificates,
        /// A finding gets a number when it first fires.
        numbers_first_firings,
        /// The rule with the most resolved findings loses one first.
        evicts_findings_by_rule,
        /// The rules of a dropped user stop running.
        disowns_rules,
        /// Rules can run without a sample, outages count toward no duration, and the room for findings is shared out.
        evaluates_without_samples,
    }

    V4 {
        /// A table that a push did not update is marked as stale.
        marks_stale_tables,
        /// Table definitions need the privilege to read statements.
        restricts_definitions,
        /// A change of settings may have the higher limit of targets.
        allows_large_changes,
        /// A change can set the value of a whole node type.
        has_type_values,
        /// A node can record, check and undo changes itself, and must persist a value that it already runs with.
        has_transactional_settings,
        /// A restarted node can reject a value that it once applied.
        reopens_applied_targets,
        /// A rollback respects later edits on the node, and restores enforcement.
        restores_exactly,
        /// A rollout's stage records the revision at which it started.
        records_stage_revisions,
    }

    V5 {
        /// A service's settings follow the rules of `config`, instead of those of `replay::config`.
        keeps_service_values,
        /// Every widened column narrows again, by one step at a time, not only those of type TEXT.
        narrows_every_type,
        /// The catalog records which columns a node's push lacks.
        records_omitted_columns,
        /// The catalog tracks the processes that produce declared counters.
        tracks_producers,
        /// Records of the past are pruned, and do not count toward the catalog's quota.
        prunes_past,
    }

    V6 {
        /// A service remembers the keys of its removed nodes, and its secrets are also sealed for each key.
        seals_for_services,
        /// A rollback can return a service's secret to its default.
        rolls_back_to_masked_defaults,
        /// A reported target has no copy of a long value of its node's type.
        shares_long_values,
        /// The catalog records which types were declared, and which rows were appended.
        records_intent_of_pushes,
        /// A value that a restart of a database has undone is sent again.
        reapplies_after_restarts,
        /// Any node's table is marked as stale if it is rejected, or if its publisher has ended a TTL ago.
        marks_tables_of_all_nodes,
        /// A table's declared key and counters survive a reservation, a misspelled declaration and `DROP COLUMN`, and
        /// the history has its marks however wide it is.
        guards_declarations,
        /// A rule can have a finding for every node of a large fleet, and its results list only the changes.
        holds_fleets_of_findings,
        /// A new level's built-in rules replace those of the same name, unless a user has.
        revises_builtin_rules,
        /// The history has the version and labels of each process with declared counters.
        describes_producers,
        /// The catalog records each node type's new versions and reset settings.
        records_milestones,
        /// `CONFIG` on a node type suffices to change its rules and to record its events.
        lets_teams_describe_services,
    }
}

impl ApplyRules {
    pub(crate) fn at(level: FeatureLevel) -> Self {
        Self(level)
    }
}

impl State {
    pub(crate) fn apply_rules(&self) -> ApplyRules {
        ApplyRules::at(self.level())
    }

    /// Raises the feature level without a log, by one revision for each level. Only a state that is about to become a
    /// new cluster's first snapshot may take this step.
    pub fn raise_level_offline(&mut self, level: FeatureLevel, at_us: i64) {
        for level in (self.level().get() + 1..=level.get()).map(FeatureLevel::new) {
            self.apply(self.revision + 1, Command::SetLevel { at_us, level });
        }
    }
}

impl Transition<'_> {
    /// Converts the existing records when the cluster reaches `level`.
    pub(crate) fn convert_to(&mut self, level: FeatureLevel) {
        if level == FeatureLevel::V5 {
            self.convert_config_to_level_5();
        }
    }
}
