//! Finds the changed settings that bear on a symptom, and the statements that undo them.

use super::{Depth, Explanation};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, optional};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::mentions;
use crate::events::{SETTING_CHARS_MAX, describe_setting};
use crate::model::{Action, Step};
use crate::sql::quote;

/// The maximum number of settings that one explanation names.
const SETTINGS_MAX: usize = 3;

/// The latest changes in the range to settings whose names contain one of `parts`.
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

/// Extends a causal chain with a recent change of a setting that can trigger the cause.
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

/// How long a lowered limit or a disabled process can take to show its effect.
const DELAY_MAX_S: f64 = 900.0;
