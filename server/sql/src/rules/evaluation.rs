//! Validation of a new rule, and the evaluation of a rule on a sample.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use unum_catalog::rules::{Rules, TEXT_BYTES_MAX, identity};
use unum_dialect::Dialect;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::names::current_schema;
use unum_proto::model::{Principal, Who};
use unum_proto::stored::rule_change::Kind as Change;
use unum_proto::stored::{CreateRule, Rule, RuleDefinition, RuleResult, RuleRow, RuleStatus};

use super::collected::{BYTES_PER_ROW, Collected, Positions, shortened, shortened_details};
use super::inputs::Inputs;
use super::lost_columns::LostColumns;
use crate::analysis::{Gaps, RuleContext};
use crate::plan::Planner;
use crate::statement::{self, Select};
use crate::tables::information_schema::pushed::is_documented;
use crate::tables::read_context::ReadContext;
use crate::tables::unum::nodes;
use crate::{Engine, Error, Named, QueryMemory, Read, Rows};

/// The memory limit for one evaluation of a rule, in bytes.
pub const MEMORY_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The user whose privileges a rule runs with.
///
/// # Errors
/// If the user was dropped, or the stored name is not a user name.
pub fn owner(rule: &Rule) -> Result<Principal, Error> {
    if rule.owner.is_empty() {
        return Ok(Principal::Anybody);
    }
    if rule.is_owner_dropped {
        let why = format!("the rule's owner {} was dropped; run its create_statement as another user", rule.owner);
        return Err(Error::Invalid(why));
    }
    let user = rule.owner.parse().map_err(|invalid| Error::Invalid(format!("{invalid}")))?;
    Ok(Principal::Known(Who::User(user)))
}

const NO_SAMPLES: &str = "the rule reads history, but no samples are being taken";

/// The result of an evaluation that failed.
pub fn failed(rule: &Rule, why: &str) -> RuleResult {
    let RuleDefinition { name, reads, .. } = rule.definition.clone().unwrap_or_default();
    let (status, message) = (RuleStatus::Error.into(), shortened(why, TEXT_BYTES_MAX));
    RuleResult { rule: name, rule_version: rule.version, status, message, reads, ..RuleResult::default() }
}

/// Whether a rule was not evaluated because it reads history, and the state was not a sample's.
pub fn lacks_sample(result: &RuleResult) -> bool {
    result.status() == RuleStatus::NoData && result.message == NO_SAMPLES
}

/// An error if a rule for one type has a row about another. Its finding could stop another team's rollout.
fn foreign_node(RuleDefinition { node_type, .. }: &RuleDefinition, rows: &[RuleRow]) -> Option<String> {
    let is_foreign = |row: &&RuleRow| !node_type.is_empty() && !row.node_type.is_empty() && row.node_type != *node_type;
    let other = &rows.iter().find(is_foreign)?.node_type;
    Some(format!(
        "the rule is for type {node_type}, but has a row of type {other}; add WHERE node_type = '{node_type}'"
    ))
}

impl Engine {
    /// Validates a statement with its author's privileges. Returns the change to commit, and warnings.
    pub fn check_rule_change<'a>(
        &'a self,
        mut change: Change,
        view: ReadContext,
        memory: &'a Arc<QueryMemory>,
    ) -> BoxFuture<'a, Result<(Change, Vec<String>), Error>> {
        async move {
            if let Change::Restore(builtin) = &mut change {
                builtin.rules = super::builtin_definitions(view.application)?;
                builtin.rules.retain(|rule| unum_catalog::level_of_builtin_rule(&rule.name) <= view.state.level());
            }
            let Change::Create(CreateRule { definition: Some(mut definition), or_replace }) = change else {
                return Ok((change, Vec::new()));
            };
            current_schema(&view.session).clone_into(&mut definition.default_schema);
            definition.dialect = Dialect::number_at(view.state.level());
            let view = Arc::new(view.for_rule(&definition.default_schema, None).in_dialect(definition.dialect));
            let (select, inputs) = self.parse_rule(&view, &definition, memory)?;
            let is_expected = |table: &str| {
                is_documented(table)
                    || table == nodes::TABLE.name
                    || view.state.tables.keys().any(|t| t.as_str() == table)
            };
            let missing = inputs.missing(&view);
            let mut warnings = Vec::new();
            // Run the query to check its columns. Do so even if an unexpected table is missing, so that planning
            // reports the misspelled name.
            if missing.is_empty() || missing.iter().any(|missing| !is_expected(missing.table)) {
                Positions::of(&self.execute(&Read::from(select), Arc::clone(&view), memory).await?.head.schema)?;
            } else {
                let why = &missing[0].why;
                warnings.push(format!("the rule's columns were not checked, and it has no data yet: {why}"));
            }
            if view.state.history().policy().is_paused && inputs.reads_history() {
                warnings.push("this rule needs history samples, which are off; run ALTER HISTORY ON".to_owned());
            }
            definition.reads = inputs.reads.iter().cloned().collect();
            Ok((Change::Create(CreateRule { definition: Some(definition), or_replace }), warnings))
        }
        .boxed()
    }

    /// Evaluates a rule. If the state in `view` is that of a history sample, `NOW()` returns the sample's time.
    /// `findings` holds the current findings.
    pub fn evaluate_rule<'a>(
        &'a self,
        rule: &'a Rule,
        mut view: ReadContext,
        findings: &'a Rules,
        memory: &'a Arc<QueryMemory>,
    ) -> BoxFuture<'a, RuleResult> {
        async move {
            let definition = rule.definition.clone().unwrap_or_default();
            let sample = view.state.history().latest().filter(|sample| sample.revision == view.state.revision);
            let sampled_at_us = sample.map(|sample| sample.at_us);
            let context = RuleContext::new(&definition.name, findings);
            view.reader.rule = Some(Arc::clone(&context));
            let view =
                Arc::new(view.for_rule(&definition.default_schema, sampled_at_us).in_dialect(definition.dialect));
            let (select, inputs) = match self.parse_rule(&view, &definition, memory) {
                Ok(parsed) => parsed,
                Err(error) => return failed(rule, &error.to_string()),
            };
            let reads = inputs.reads.iter().cloned().collect();
            let missing = inputs.missing(&view);
            if let Some(gone) = missing.iter().find(|missing| missing.is_gone && !rule.is_builtin) {
                return RuleResult { reads, ..failed(rule, &gone.why) };
            }
            if let Some(missing) = missing.first() {
                return RuleResult { status: RuleStatus::NoData.into(), reads, ..failed(rule, &missing.why) };
            }
            if sampled_at_us.is_none() && inputs.reads_history() {
                return RuleResult { status: RuleStatus::NoData.into(), reads, ..failed(rule, NO_SAMPLES) };
            }
            self.rule_results.retain(findings);
            let (mut rows, lost) = match self.collect(&definition.name, &select, &view, &inputs, memory).await {
                Ok(rows) => rows,
                // A built-in table has only the columns that nodes have pushed.
                Err(Error::Unknown(Named::Column, why)) if rule.is_builtin => {
                    return RuleResult { status: RuleStatus::NoData.into(), reads, ..failed(rule, &why) };
                }
                // The error may name a setting that does not apply to rules.
                Err(Error::TooLarge(why)) => {
                    let why = format!(
                        "a rule may use at most {} MiB of memory, whatever the settings: {why}",
                        MEMORY_BYTES_MAX >> 20
                    );
                    return RuleResult { reads, ..failed(rule, &why) };
                }
                Err(error) => return RuleResult { reads, ..failed(rule, &error.to_string()) },
            };
            if let Some(why) = foreign_node(&definition, &rows.current) {
                return RuleResult { reads, ..failed(rule, &why) };
            }
            let declared: BTreeSet<_> = rows.stale.iter().map(identity).collect();
            let is_stale = |row: &RuleRow| declared.contains(&identity(row)) || inputs.is_stale(&view.state, row);
            let stale = findings
                .open_of(&definition.name)
                .filter(|(_, open)| open.row.as_ref().is_some_and(is_stale) || lost.hide(open));
            let Gaps { problem, mut stale_findings } = context.gaps();
            stale_findings.extend(stale.map(|(id, _)| id));
            let collision = if rule.is_builtin { None } else { rows.collision() };
            let (status, message) = match rows.is_truncated {
                true => (
                    RuleStatus::Truncated,
                    format!(
                        "the result exceeds {} rows or {} bytes; return fewer rows for each node, or split the rule",
                        view.state.rule_rows_max(),
                        view.state.rule_rows_max() * BYTES_PER_ROW,
                    ),
                ),
                false => problem
                    .or(lost.problem)
                    .unwrap_or_else(|| (RuleStatus::Ok, collision.unwrap_or_default().to_owned())),
            };
            for row in &mut rows.current {
                row.incident = context.incident(row).map(shortened_details);
            }
            RuleResult { status: status.into(), reads, rows: rows.current, stale_findings, ..failed(rule, &message) }
        }
        .boxed()
    }

    fn parse_rule(
        &self,
        view: &Arc<ReadContext>,
        definition: &RuleDefinition,
        memory: &Arc<QueryMemory>,
    ) -> Result<(Select, Inputs), Error> {
        let own = view.own.to_string();
        let select = statement::view::select(
            &Tokens::parse(&definition.select)?,
            &view.context(&own).in_dialect(Dialect::of(definition.dialect)),
        )?;
        let inputs = Inputs::of(view, &self.planner.session(Arc::clone(view), memory)?, &select)?;
        Ok((select, inputs))
    }

    async fn collect(
        &self,
        rule: &str,
        select: &Select,
        view: &Arc<ReadContext>,
        inputs: &Inputs,
        memory: &Arc<QueryMemory>,
    ) -> Result<(Collected, LostColumns), Error> {
        let session = self.planner.session(Arc::clone(view), memory)?;
        let (plan, _) = Planner::plan(view, &session, select).await?;
        let lost = inputs.lost_columns(view, select, &plan);
        let key = self.rule_results.key(select, &plan, view);
        if let Some(rows) = key.and_then(|key| self.rule_results.get(rule, key)) {
            metrics::counter!("unum_rules_reused_total").increment(1);
            return Ok((rows, lost));
        }
        let execution = self.run_once(view, &session, &plan)?;
        let positions = Positions::of(&execution.head.schema)?;
        let is_stale = |row: &RuleRow| inputs.is_stale(&view.state, row);
        let mut rows = Collected::default();
        let Rows::Stream(mut stream) = execution.rows else {
            return Err(Error::Internal("a rule was answered by a lookup".into()));
        };
        while !rows.is_truncated
            && let Some(batch) = stream.next().await?
        {
            rows.add(&batch, &positions, view.state.rule_rows_max(), is_stale)?;
        }
        if let Some(key) = key {
            self.rule_results.put(rule, key, rows.clone());
        }
        Ok((rows, lost))
    }
}
