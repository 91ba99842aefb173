//! Finds the changed settings that bear on a symptom, and the statements that undo them.

use super::Explanation;
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, require};
use crate::diagnosis::symptoms::Symptom;
use crate::events::{SETTING_CHARS_MAX, describe_setting};
use crate::model::{Action, Step};
use crate::sql::quote;

/// The maximum number of settings that one explanation names.
const SETTINGS_MAX: usize = 3;

/// A change that sets a mechanism off. The names are separated by spaces, and can start or end with `*`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Trigger<'a> {
    /// A limit became stricter. Zero and negative values mean that there is none.
    Lowered(&'a str),
    Raised(&'a str),
    /// The new value matches one of the second list.
    SetTo(&'a str, &'a str),
    /// For settings without an order, such as an address.
    Changed(&'a str),
}

impl Trigger<'_> {
    fn matches(self, change: &Record) -> bool {
        let (old, new) = (change.string("old_value"), change.string("new_value"));
        let mut pairs = amounts(old).zip(amounts(new));
        let (names, is_harmful) = match self {
            Self::Lowered(names) => (names, pairs.any(|(old, new)| new > 0.0 && (old <= 0.0 || new < old))),
            Self::Raised(names) => (names, pairs.any(|(old, new)| new > old)),
            Self::SetTo(names, values) => (names, is_listed(new, values)),
            Self::Changed(names) => (names, true),
        };
        is_harmful && is_listed(change.string("setting"), names)
    }
}

fn is_listed(text: &str, patterns: &str) -> bool {
    let text = text.to_lowercase();
    patterns.split_whitespace().any(|pattern| {
        let part = pattern.trim_matches('*');
        match (pattern.starts_with('*'), pattern.ends_with('*')) {
            (true, true) => text.contains(part),
            (true, false) => text.ends_with(part),
            (false, true) => text.starts_with(part),
            (false, false) => text == part,
        }
    })
}

/// The numbers in a value, with sizes in bytes and durations in milliseconds.
fn amounts(value: &str) -> impl Iterator<Item = f64> {
    value.split_whitespace().filter_map(|word| {
        let number = word.trim_end_matches(char::is_alphabetic);
        let unit = match word[number.len()..].to_lowercase().as_str() {
            "" | "b" | "ms" => 1.0,
            "kb" => 1024.0,
            "mb" => 1024.0_f64.powi(2),
            "gb" => 1024.0_f64.powi(3),
            "tb" => 1024.0_f64.powi(4),
            "us" => 1e-3,
            "s" => 1e3,
            "min" => 60e3,
            "h" => 3600e3,
            "d" => 86_400e3,
            _ => return None,
        };
        Some(unit * number.parse::<f64>().ok()?)
    })
}

/// The latest changes in the range that match a trigger, and that may precede the symptom.
pub(super) fn changed(case: Case<'_>, symptom: &Symptom, triggers: &[Trigger<'_>]) -> Outcome<Explanation> {
    require(!triggers.is_empty() && !symptom.is_steady)?;
    let changes = case.changed_settings()?;
    let first_seen = Some(case.history.samples.first_to_show(&symptom.range).at);
    let mut rows: Vec<_> = changes.rows.iter().filter(|row| triggers.iter().any(|one| one.matches(row))).collect();
    rows.retain(|row| row.time("applied_at") <= first_seen);
    // Agents read settings less often than counters, so a trigger can show one sample after its effect. A change that
    // was seen in time is more likely.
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

#[cfg(test)]
mod tests {
    use super::Trigger::{Lowered, Raised, SetTo};
    use crate::{Cell, Record};

    #[test]
    fn only_a_change_in_the_harmful_direction_is_a_trigger() {
        for (trigger, setting, old, new, expected) in [
            (Lowered("*work_mem"), "work_mem", "4MB", "64kB", true),
            (Lowered("*work_mem"), "work_mem", "512kB", "8MB", false),
            (Lowered("*_timeout"), "statement_timeout", "0", "2s", true),
            (Lowered("*_timeout"), "statement_timeout", "1min", "0", false),
            (Lowered("*_timeout"), "statement_timeout", "500ms", "1s", false),
            (Lowered("maxmemory"), "maxmemory-samples", "5", "3", false),
            (
                Lowered("client-*"),
                "client-output-buffer-limit",
                "normal 0 0 slave 900 6",
                "normal 0 0 slave 20 6",
                true,
            ),
            (Raised("*_delay"), "commit_delay", "0", "1000", true),
            (SetTo("*read_only", "on"), "read_only", "OFF", "ON", true),
            (SetTo("*read_only", "on"), "read_only", "ON", "OFF", false),
        ] {
            let cells = [("setting", setting), ("old_value", old), ("new_value", new)];
            let change = Record(cells.map(|(name, text)| (name.to_owned(), Cell::Text(text.into()))).into());
            assert_eq!(trigger.matches(&change), expected, "{setting}: {old} to {new}");
        }
    }
}
