//! The columns of `config_change_nodes` that show what a change will do.

use std::collections::BTreeMap;

use unum_catalog::State;
use unum_catalog::settings::{Setting, pending_edits};
use unum_proto::model::ChangeId;

use super::shown;

/// The maximum number of pending edits that a row names.
const EDITS_MAX: usize = 5;

/// The stage of each node of a rollout, by `type/id`. Empty for other changes.
pub(super) fn stages(state: &State, id: ChangeId) -> BTreeMap<&str, u64> {
    let stages = state.rollout(id).into_iter().flat_map(|rollout| &rollout.stages).zip(1_u64..);
    stages.flat_map(|(stage, number)| stage.nodes.iter().map(move |node| (node.as_str(), number))).collect()
}

/// Appends the setting's unit to a plain number.
pub(super) fn with_unit(value: &str, unit: Option<&str>) -> String {
    match unit.filter(|_| value.parse::<f64>().is_ok_and(f64::is_finite)) {
        Some(unit) if unit.starts_with(|c: char| c.is_ascii_digit()) => format!("{value} x {unit}"),
        Some(unit) => format!("{value} {unit}"),
        None => value.to_owned(),
    }
}

/// The edits of the node's other settings that a change of `setting` would carry.
pub(super) fn carried_edits(state: &State, setting: &Setting) -> Option<String> {
    // One may be the setting itself, and another shows that the list is incomplete.
    let mut edits = pending_edits(state, &setting.node, EDITS_MAX + 2);
    edits.retain(|edit| edit.key != setting.key);
    let named = edits.iter().take(EDITS_MAX).map(|edit| {
        let [running, persisted] = [edit.value, edit.persisted].map(|value| shown(value, false).unwrap_or("unset"));
        format!("{} (running {running}, persisted {persisted})", edit.key)
    });
    let more = if edits.len() > EDITS_MAX { " and more" } else { "" };
    (!edits.is_empty()).then(|| named.collect::<Vec<_>>().join(", ") + more)
}

#[cfg(test)]
mod tests {
    use super::with_unit;

    #[test]
    fn only_a_plain_number_gets_the_unit() {
        for (value, unit, expected) in [
            ("2048", Some("bytes"), "2048 bytes"),
            ("128", Some("8kB"), "128 x 8kB"),
            ("8MB", Some("kB"), "8MB"),
            ("20", None, "20"),
        ] {
            assert_eq!(with_unit(value, unit), expected);
        }
    }
}
