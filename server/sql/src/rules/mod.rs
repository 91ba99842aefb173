//! Rules: stored SELECTs whose rows are findings. `unum_catalog::rules` has the findings' life cycle.
//!
//! - `builtin.sql`: the rules that a new cluster has.
//! - `inputs`: the tables that a rule reads, and whether they exist and are current.
//! - `evaluation`: validating a new rule, and running a rule on a sample.
//! - `last_results`: skipping a rule whose inputs are unchanged.

mod evaluation;
mod inputs;
mod last_results;

use unum_proto::model::{FeatureLevel, NodeDescription};
use unum_proto::stored::RuleDefinition;

pub use self::evaluation::{MEMORY_BYTES_MAX, failed, owner};
pub(crate) use self::inputs::Inputs;
pub(crate) use self::last_results::LastResults;
use crate::Error;
use crate::analysis::CURRENT_INCIDENTS;
use crate::statement::rule;
use crate::syntax::Tokens;
use crate::syntax::cursor::Cursor;
use crate::syntax::names::DEFAULT_SCHEMA;

const BUILTIN: &str = include_str!("builtin.sql");

/// Whether a rule calls `current_incidents()`. It then has higher limits, and its findings are incidents.
pub fn follows_incidents(rule: &RuleDefinition) -> bool {
    rule.select.to_lowercase().split(CURRENT_INCIDENTS).skip(1).any(|rest| rest.trim_start().starts_with('('))
}

/// The feature level that introduced a built-in rule. A cluster gets the rule when it reaches that level.
pub fn level_of(rule: &RuleDefinition) -> FeatureLevel {
    if follows_incidents(rule) || rule.name == "rollout_stopped" { FeatureLevel::V3 } else { FeatureLevel::V2 }
}

/// The built-in rules as the catalog stores them.
///
/// # Errors
/// Never, unless `builtin.sql` does not parse.
pub fn builtin_definitions() -> Result<Vec<RuleDefinition>, Error> {
    let text = BUILTIN.replace("{expects_pushes}", &NodeDescription::expects_pushes_sql());
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with("--")).collect();
    let parse = |lines: &[&str]| {
        let mut statement = Cursor::new(Tokens::parse(&lines.join("\n"))?.all().to_vec());
        if !(statement.take("CREATE") && statement.take("RULE")) {
            return statement.expected("CREATE RULE");
        }
        Ok(RuleDefinition { default_schema: DEFAULT_SCHEMA.to_owned(), ..rule::definition(&mut statement)? })
    };
    let statements = lines.split_inclusive(|line| line.ends_with(';'));
    statements.filter(|lines| lines.iter().any(|line| !line.is_empty())).map(parse).collect()
}
