//! Tests of the built-in rules' queries, against the cases in `cases.txt`.

mod cases;
mod doc;
mod fleet;

use unum_proto::stored::RuleDefinition;

use self::cases::Case;
use self::fleet::Fleet;

/// The built-in rules, except for two that need a running replica. The integration tests `analysis` and `rollouts`
/// cover those two.
fn builtin() -> Vec<RuleDefinition> {
    let mut rules = unum_sql::rules::builtin_definitions(&unum_databases::Databases).unwrap();
    rules.retain(|rule| !["incident", "rollout_stopped"].contains(&rule.name.as_str()));
    rules
}

fn rule(name: &str) -> RuleDefinition {
    builtin().into_iter().find(|rule| rule.name == name).unwrap_or_else(|| panic!("no built-in rule is named {name}"))
}

/// Whether a row equals the expected one, in which `?` stands for any character.
fn matches(row: &str, expected: &str) -> bool {
    row.len() == expected.len() && row.chars().zip(expected.chars()).all(|(own, wanted)| wanted == '?' || own == wanted)
}

#[tokio::test]
async fn rules_return_the_expected_rows() {
    let mut failures = Vec::new();
    for Case { rule: name, title, steps, expected } in cases::all() {
        match Fleet::after(&steps).evaluate(&rule(name).select).await {
            Ok(rows) if rows.len() == expected.len() && rows.iter().zip(&expected).all(|(a, b)| matches(a, b)) => {}
            other => failures.push(format!("{name}, {title}: expected {expected:#?}, got {other:#?}")),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_rule_has_a_firing_and_a_quiet_case() {
    let cases = cases::all();
    for RuleDefinition { name, .. } in builtin() {
        for (fires, kind) in [(true, "firing"), (false, "quiet")] {
            let is_one = |case: &Case| case.rule == name && case.expected.is_empty() != fires;
            assert!(cases.iter().any(is_one), "add a {kind} case for {name} to cases.txt");
        }
    }
}

#[tokio::test]
async fn rules_do_not_fire_from_the_rows_of_nodes_that_are_down() {
    for case in cases::all().into_iter().filter(|case| !case.expected.is_empty() && case.rule != "node_down") {
        let mut fleet = Fleet::after(&case.steps);
        fleet.stop_all();
        let rows = fleet.evaluate(&rule(case.rule).select).await.unwrap();
        assert!(rows.iter().all(|row| row.ends_with(" | stale")), "{}, {}: {rows:#?}", case.rule, case.title);
    }
}

#[tokio::test]
async fn rules_are_quiet_on_rows_of_nulls() {
    let fleet = Fleet::of_nulls();
    for RuleDefinition { name, select, .. } in builtin() {
        assert_eq!(fleet.evaluate(&select).await.unwrap_or_else(|error| panic!("{name}: {error}")), [""; 0], "{name}");
    }
}
