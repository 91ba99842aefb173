//! Changed settings and schemas that bear on the symptom. Other changes are listed as coincidences.

use super::{Cause, DEFAULTS, Depth, Explanation, SQL_ENGINES, plans};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, optional, require};
use crate::diagnosis::symptoms::Class::{Errors, Lag, SlightlySlower, Slower, Waits};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::{is_ddl, mentions, shares_table, starts_with};
use crate::events::{SETTING_CHARS_MAX, describe_setting};
use crate::model::{Action, Step};
use crate::sql::quote;

/// The maximum number of settings that one explanation names.
const SETTINGS_MAX: usize = 3;

/// How long a lowered limit or a disabled process can take to show its effect.
const DELAY_MAX_S: f64 = 900.0;

/// The latest changes in the range of the settings with one of these parts in their names.
pub(super) fn changed(case: Case<'_>, symptom: &Symptom, parts: &[&str]) -> Outcome<Explanation> {
    let changes = case.changed_settings()?;
    let first_seen = case.history.samples.after(symptom.range.first_sample).map(|sample| sample.at);
    let mut rows: Vec<_> = changes.rows.iter().filter(|row| mentions(row.string("setting"), parts)).collect();
    rows.retain(|row| row.time("applied_at") <= first_seen);
    // A change after the symptom's first sample can be an attempt to fix it.
    if rows.iter().any(|row| row.time("seen_at") <= first_seen) || symptom.range.intervals() == 1 {
        rows.retain(|row| row.time("seen_at") <= first_seen || row.time("applied_at").is_some());
    }
    let latest = *found(rows.first())?;
    let claim = |row: &Record| changes.claim(describe_setting(row)).at(row.time("applied_at"));
    let mut explanation = Explanation::new(claim(latest));
    rows.retain(|row| row.time("seen_at") == latest.time("seen_at"));
    rows.truncate(SETTINGS_MAX);
    explanation.details.extend(rows.iter().skip(1).map(|row| claim(row)));
    // A change that has been undone or replaced needs no rollback.
    let names: Vec<_> = rows.iter().map(|row| row.string("setting")).collect();
    let current = case.on(latest.text("node").unwrap_or(case.node)).during(case.history.range).settings(&names)?;
    rows.retain(|row| {
        current
            .find(|now| now.text("name") == row.text("setting"))
            .is_none_or(|now| now.string("value").chars().take(SETTING_CHARS_MAX).eq(row.string("new_value").chars()))
    });
    explanation.steps.extend(rows.into_iter().filter_map(undo));
    explanation.steps.dedup_by(|a, b| a.sql == b.sql);
    Ok(explanation)
}

fn undo(change: &Record) -> Option<Step> {
    let (node, key, change_id) = (change.node(), change.string("setting"), change.count("change_id"));
    let (sql, action) = if change_id > 0 {
        (format!("ROLLBACK CHANGE {change_id}"), Action::RollbackChange { change_id })
    } else {
        let is_complete = |value: &&str| value.chars().count() < SETTING_CHARS_MAX && !value.contains("******");
        let value = change.text("old_value").filter(is_complete)?;
        let sql = format!("SET CONFIG {} `{}` = {}", quote(&node), key.replace('`', "``"), quote(value));
        (sql, Action::SetConfig { node, key: key.into(), value: value.into() })
    };
    Some(Step {
        text: format!("Unless the change was intended, restore {key}."),
        sql: Some(sql),
        run_on: None,
        action: Some(action),
    })
}

/// Continues a chain with a recent change of a setting that can bring its cause about.
pub(super) fn with_settings(
    case: Case<'_>,
    symptom: &Symptom,
    mut explanation: Explanation,
    parts: &[&str],
) -> Outcome<Explanation> {
    if !parts.is_empty()
        && let Some(change) = optional(changed(case.onset().since(DELAY_MAX_S), symptom, parts))?
    {
        explanation.depth = Depth::Root;
        explanation.chain.extend(change.chain);
        explanation.details.extend(change.details);
        explanation.steps.splice(..0, change.steps);
    }
    Ok(explanation)
}

/// As the symptom began, a setting changed that is known to have this effect: one for durability, logging, concurrency,
/// caches or JIT for a slowdown, and one for timeouts, modes or limits for errors.
pub(super) const SETTING: Cause = Cause {
    id: "setting_change",
    title: "Changed setting",
    symptoms: &[Errors, Lag, Slower, SlightlySlower, Waits],
    test: |case, symptom| {
        const FAILURES: &str = "timeout max_execution_time max_statement_time read_only sql_mode sql_safe search_path \
            isolation max_ _limit quota require ssl character_set";
        const SPEED: &str = "sync flush commit_delay commit_wait commit_siblings general_log log_statement \
            log_min_duration long_query_time auto_explain jit parallel concurrency thread_pool io_capacity buffer \
            _cache adaptive_hash isolation appendonly compression listpack ziplist";
        let parts: Vec<_> = if symptom.class == Errors { FAILURES } else { SPEED }.split_whitespace().collect();
        changed(case.onset(), symptom, &parts)
    },
    ..DEFAULTS
};

/// As a statement slowed, the definition of one of its tables changed, for example by a new trigger, index, constraint
/// or column type.
pub(super) const SCHEMA: Cause = Cause {
    id: "schema_change",
    title: "Changed table definition",
    symptoms: &[Slower, SlightlySlower, Waits],
    engines: SQL_ENGINES,
    test: |case, symptom| {
        let work = optional(plans::more_work(case, symptom))?;
        require(work.is_some() || symptom.class != SlightlySlower)?;
        let is_related =
            |ddl: &str| is_ddl(ddl) && !starts_with(ddl, &["truncate"]) && shares_table(symptom.statement(), ddl);
        require(!is_ddl(symptom.statement()))?;
        let change = found(case.onset().ran("The definition of one of the statement's tables changed.", is_related)?)?;
        plans::with_plan(
            case,
            symptom,
            Explanation::new(change).through(work).advise("Review the schema change, and revert it if you can."),
        )
    },
    ..DEFAULTS
};
