//! Installs each built-in rule once, when the cluster reaches the feature level that introduced it, and replaces
//! it at a level that has revised it.
//!
//! The command carries the rules, so that leaders of different versions evaluate the same ones.

use unum_catalog::rules::RULES_MAX;
use unum_catalog::{level_of_builtin_rule, level_of_builtin_text};
use unum_proto::stored::BuiltinAdditions;
use unum_proto::stored::rule_step::Kind as Step;
use unum_raft::Group;
use unum_sql::Application;
use unum_sql::rules::builtin_definitions;

use super::propose;

pub(super) async fn install(group: &Group, application: &dyn Application) {
    let (installed, level) = {
        let state = group.state_reader().newest();
        (state.rules().builtin_level(), state.level())
    };
    if installed >= level || !group.leads_with_majority() {
        return;
    }
    let mut rules = match builtin_definitions(application) {
        Ok(rules) => rules,
        Err(error) => {
            tracing::error!(%error, "the built-in rules do not parse");
            return;
        }
    };
    let is_reached = |at| installed < at && at <= level;
    let exists = |name: &str| group.state_reader().newest().rules().rule(name).is_some();
    rules.retain(|rule| {
        is_reached(level_of_builtin_rule(&rule.name))
            || (is_reached(level_of_builtin_text(&rule.name)) && exists(&rule.name))
    });
    let mut names: Vec<_> = rules.iter().map(|rule| rule.name.clone()).collect();
    let step = Step::AddBuiltins(BuiltinAdditions { from_level: installed.get(), to_level: level.get(), rules });
    if propose(group, step).await {
        let state = group.state_reader().newest();
        names.retain(|name| state.rules().rule(name).is_none());
        if !names.is_empty() && state.rules().all().count() >= RULES_MAX {
            tracing::warn!(?names, "too many rules to add these built-in ones; drop some, then RESTORE DEFAULT RULES");
        }
    }
}
