//! Reads `cases.txt`, whose first lines describe the format.

use std::path::Path;
use std::sync::LazyLock;

static TEXT: LazyLock<String> = LazyLock::new(|| {
    let directory = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    std::fs::read_to_string(Path::new(&directory).join("tests/sql/rules/cases.txt")).unwrap()
});

pub(super) struct Case {
    pub(super) rule: &'static str,
    pub(super) title: &'static str,
    pub(super) steps: Vec<&'static str>,
    /// The rule's rows, sorted.
    pub(super) expected: Vec<&'static str>,
}

pub(super) fn all() -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    for line in TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(heading) = line.strip_prefix("== ") {
            let (rule, title) = heading.split_once(": ").unwrap();
            cases.push(Case { rule, title, steps: Vec::new(), expected: Vec::new() });
            continue;
        }
        let case = cases.last_mut().unwrap();
        match line.strip_prefix("-> ") {
            Some(row) => case.expected.push(row),
            None => case.steps.push(line),
        }
    }
    cases
}
