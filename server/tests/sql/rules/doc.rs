//! Verifies that the table in `docs/reference/BUILTIN-RULES.md` agrees with the rules.

use std::collections::BTreeSet;
use std::path::Path;

use unum_proto::stored::RuleDefinition;

/// The tables after `FROM` and `JOIN`, without subqueries and common table expressions.
fn tables(select: &str) -> String {
    let words: Vec<_> = select.split_whitespace().collect();
    let is_table = |name: &&str| !name.starts_with('(') && !select.contains(&format!(" {name} AS ("));
    let named = words.windows(2).filter(|pair| matches!(pair[0], "FROM" | "JOIN")).map(|pair| pair[1]);
    let names: BTreeSet<_> = named.filter(is_table).map(|name| format!("`{name}`")).collect();
    Vec::from_iter(names).join(", ")
}

/// The cells of a rule's row, without its condition.
fn cells(rule: &RuleDefinition) -> String {
    let duration = match rule.for_s {
        0 => "None".to_owned(),
        seconds if seconds % 3600 == 0 => format!("{} h", seconds / 3600),
        seconds if seconds % 60 == 0 => format!("{} min", seconds / 60),
        seconds => format!("{seconds} s"),
    };
    let severity = match unum_sql::rules::follows_incidents(rule) {
        true => "Warning or critical, [by impact](RULES.md#incidents)".to_owned(),
        false => format!("{:?}", rule.severity()),
    };
    format!("`{}` | {severity} | {duration} | {}", rule.name, tables(&rule.select))
}

#[test]
fn manual_lists_every_builtin_rule_in_order() {
    let path = Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../docs/reference/BUILTIN-RULES.md");
    let page = std::fs::read_to_string(path).unwrap();
    let without_condition = |line: &str| {
        let mut cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
        cells.remove(3);
        cells.join(" | ")
    };
    let mut written: Vec<_> = page.lines().filter(|line| line.starts_with("| `")).map(without_condition).collect();
    let mut rules = unum_sql::rules::builtin_definitions(&unum_databases::Databases).unwrap();
    written.sort();
    rules.sort_by_key(cells);
    for (written, rule) in written.iter().zip(&rules) {
        assert_eq!(*written, cells(rule), "update docs/reference/BUILTIN-RULES.md");
    }
    assert_eq!(written.len(), rules.len(), "update docs/reference/BUILTIN-RULES.md");
}
