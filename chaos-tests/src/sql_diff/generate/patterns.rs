//! Expands the grammar in `patterns.txt`.
//!
//! Random expressions almost never build a query whose answer depends on one detail, such as a threshold between a
//! ratio and its rounded value, or a condition that excludes exactly the rows that would overflow. The patterns do.

use std::collections::HashMap;
use std::sync::LazyLock;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::harness::source_path;
use crate::sql_diff::case::{Case, ORDER_BY};
use crate::sql_diff::tree::{NodeKind, Tree};

/// It is read at run time, so that a new pattern needs no build.
static TEXT: LazyLock<String> = LazyLock::new(|| {
    std::fs::read_to_string(source_path("chaos-tests/src/sql_diff/generate/patterns.txt")).expect("the grammar exists")
});

/// The alternatives of each symbol.
static GRAMMAR: LazyLock<HashMap<&'static str, Vec<&'static str>>> = LazyLock::new(|| {
    let mut grammar: HashMap<_, Vec<_>> = HashMap::new();
    for line in TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (symbol, alternatives) = line.split_once(": ").expect("a line starts with its symbol");
        grammar.entry(symbol).or_default().extend(alternatives.split(" | "));
    }
    grammar
});

/// The cases take the families of patterns that `root` lists in turn.
pub(super) fn case(root: &str, number: u64, random: &mut StdRng) -> Case {
    let families = &GRAMMAR[root];
    let family = families[number as usize % families.len()];
    let sql = expand(family, &mut HashMap::new(), random);
    let ordered = sql.ends_with(';');
    let mut tree = Tree::words(sql.trim_end_matches(';').to_owned());
    if ordered {
        tree = Tree::Node(ORDER_BY, NodeKind::Plain, vec![tree]);
    }
    Case::Query { tree: Tree::Node(family, NodeKind::Plain, vec![tree]), ordered }
}

/// `shared` has the text of each `{=symbol}` that the statement has used.
fn expand(symbol: &'static str, shared: &mut HashMap<&'static str, String>, random: &mut StdRng) -> String {
    if let Some(symbol) = symbol.strip_prefix('=') {
        let text = shared.get(symbol).cloned().unwrap_or_else(|| expand(symbol, shared, random));
        shared.insert(symbol, text.clone());
        return text;
    }
    let alternative = GRAMMAR.get(symbol).and_then(|all| all.choose(random));
    let parts = alternative.unwrap_or_else(|| panic!("patterns.txt does not define {symbol}")).split(['{', '}']);
    parts
        .enumerate()
        .map(|(at, part)| if at % 2 == 0 { part.to_owned() } else { expand(part, shared, random) })
        .collect()
}
