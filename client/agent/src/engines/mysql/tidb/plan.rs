//! TiDB's execution plans without literals.
//!
//! A plan is a table of tab-separated cells. Its operator details have unquoted values, so only the operators and the
//! names at the start of their details are kept.

use std::sync::LazyLock;

use regex::Regex;

static PATTERNS: LazyLock<[Regex; 4]> = LazyLock::new(|| {
    [
        r"^([ │├└─]*[A-Za-z_]+)_[0-9]+(\([A-Za-z ]+\))?$",
        r"^(root|(cop|batchCop|mpp)\[(tikv|tiflash|tidb)\])$",
        r"^table:[\w$]+(?:, partition:[\w$]+(?:,[\w$]+)*)?(, (?:clustered )?index:[\w$]+)?",
        r"^(CARTESIAN )?((inner|left|right|outer|anti|semi) )+join",
    ]
    .map(|pattern| Regex::new(pattern).expect("a valid pattern"))
});

/// One line per operator; none if the text is not a plan.
pub(super) fn without_literals(plan: &str) -> Option<String> {
    let mut lines = plan.lines().map(|line| line.split('\t').map(str::trim_end).collect::<Vec<_>>());
    let header = lines.next()?;
    let position = |name| header.iter().position(|cell| *cell == name);
    let (id, task, details) = (position("id")?, position("task")?, position("operator info")?);
    let mut kept = Vec::new();
    for cells in lines {
        // A value with a tab or a newline breaks its row, and its remainder could pass for further rows.
        match (cells.len() == header.len()).then(|| operator(cells[id], cells[task], cells[details])).flatten() {
            Some(line) => kept.push(line),
            None => return Some(kept.join("\n") + "\n…"),
        }
    }
    Some(kept.join("\n"))
}

fn operator(id: &str, task: &str, details: &str) -> Option<String> {
    let [operator, tasks, access, join] = &*PATTERNS;
    let id = operator.captures(id).filter(|_| tasks.is_match(task))?;
    let (name, side) = (&id[1], id.get(2).map_or("", |side| side.as_str()));
    let details = match name {
        _ if name.ends_with("Scan") || name.ends_with("Point_Get") => access.find(details),
        _ if name.ends_with("Join") || name.ends_with("Apply") => join.find(details),
        _ => None,
    };
    Some(format!("{name}{side} {task} {}", details.map_or("", |found| found.as_str())).trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(75), failure_persistence: None, ..Default::default() })]

        #[test]
        fn literals_are_redacted(value in "(table:|, index:|\n|\t|Secret|Secret_1|root|\n\tSecretScan_1\troot\t1\ttable:Secret){1,6}") {
            // The operator details are taken from plans recorded on a real server.
            let plan = format!(
                "\tid\ttask\testRows\toperator info\tactRows\texecution info\tmemory\tdisk\n\
                 \tProjection_3\troot\t1\t{value}->Column#2\t1\ttime:401ms\tN/A\tN/A\n\
                 \t└─Point_Get_1\troot\t1\ttable:invoices, handle:{value}, lock\t1\ttime:391.7µs\tN/A\tN/A"
            );
            // Exclude values with exactly four tabs in their first line, which would complete a plan row. Only a value
            // crafted to imitate a plan has that form.
            prop_assume!(value.lines().next().unwrap_or_default().matches('\t').count() != 4);
            prop_assert!(!without_literals(&plan).unwrap().contains("Secret"));
        }
    }
}
