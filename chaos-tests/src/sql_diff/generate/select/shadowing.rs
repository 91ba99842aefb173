//! Generates SELECTs whose aliases are also column names, and refers to those names in every clause.

use rand::Rng;
use rand::seq::SliceRandom;

use super::{Generator, list, node, optional, query, value, words};
use crate::sql_diff::case::ORDER_BY;
use crate::sql_diff::tree::{NodeKind, Tree};

/// FROM clauses that each have exactly one integer column named `k`, `v` and `s`.
const SOURCES: &[&str] = &[
    "cluster_w",
    "cluster_w w",
    "(SELECT k, k % 4 AS v, s FROM cluster_v) d",
    "cluster_w LEFT JOIN (SELECT k AS x FROM cluster_x) d ON x = v",
];

/// The aliases to choose from: the three column names, and `z`, which shadows no column.
const NAMES: [&str; 4] = ["k", "v", "s", "z"];

/// `(prefix, suffix)` pairs that wrap an operand in an expression, so that rows may sort differently than by the
/// operand itself.
const SCRAMBLES: &[(&str, &str)] =
    &[("(- ", ")"), ("(", " % 3)"), ("ABS(", " - 4)"), ("IFNULL(", ", 5)"), ("(", " + 0)")];

impl Generator<'_> {
    pub(super) fn shadowing(&mut self) -> (Tree, bool) {
        let mut aliases = NAMES;
        aliases.shuffle(self.random);
        let aliases = &aliases[..self.random.random_range(2..=3)];
        let from = words(format!(" FROM {}", self.pick(SOURCES)));
        let condition = self.name_condition(&NAMES[..3]);
        let condition = if self.chance(0.3) { optional("WHERE", vec![words(" WHERE "), condition]) } else { words("") };
        let Parts { head, items, tail, keys } =
            if self.chance(0.45) { self.grouped_parts(aliases) } else { self.ungrouped_parts(aliases) };
        let aliased = |(item, alias): (Tree, &&str)| node("", vec![item, words(format!(" AS {alias}"))]);
        let items =
            Tree::Node("", NodeKind::List(", ", aliases.len()), items.into_iter().zip(aliases).map(aliased).collect());
        let mut order = vec![words(" ORDER BY ")];
        for key in keys {
            let direction = self.pick(&[", ", " DESC, "]);
            order.push(optional("ORDER BY expression", vec![key, words(direction)]));
        }
        // Break ties by sorting on every column position, so that `LIMIT` is deterministic.
        order.push(words(["1", "2", "3"][..aliases.len()].join(", ")));
        let is_nested = self.chance(0.25);
        if is_nested || self.chance(0.5) {
            order.push(words(format!(" LIMIT {}", self.random.random_range(1..8))));
        }
        let select = node("shadowing alias", vec![words(head), items, from, condition, tail]);
        if !is_nested {
            return (node("", vec![select, optional(ORDER_BY, order)]), true);
        }
        let (before, after) = match self.chance(0.6) {
            true => (format!("SELECT {} FROM (", aliases.join(", ")), ") q".to_owned()),
            false => ("(".to_owned(), format!(") UNION ALL SELECT {}", vec!["0"; aliases.len()].join(", "))),
        };
        (query(vec![words(before), select, node("inner ORDER BY", order), words(after)]), false)
    }

    fn ungrouped_parts(&mut self, aliases: &[&'static str]) -> Parts {
        let mut items: Vec<Tree> = aliases.iter().map(|_| self.scrambled_name(&NAMES[..3])).collect();
        let visible: Vec<&str> = NAMES[..3].iter().chain(aliases).copied().collect();
        let having = optional("HAVING", vec![words(" HAVING "), self.name_condition(aliases)]);
        let mut keys = vec![self.scrambled_name(&visible), words(self.pick(&visible))];
        keys.shuffle(self.random);
        let (head, tail) = match self.random.random_range(0..10) {
            0..2 => {
                keys = vec![items[0].clone(), words(self.pick(aliases))];
                ("SELECT DISTINCT ", if self.chance(0.3) { having } else { words("") })
            }
            2..4 => {
                let window = self.window_over_names();
                *(if self.chance(0.5) { &mut items[0] } else { &mut keys[0] }) = window;
                // MySQL rejects some references to the alias of a window function.
                keys.truncate(1);
                ("SELECT ", words(""))
            }
            4..7 => ("SELECT ", having),
            _ => ("SELECT ", words("")),
        };
        Parts { head, items, tail, keys }
    }

    fn grouped_parts(&mut self, aliases: &[&'static str]) -> Parts {
        let column = self.pick(&NAMES[..3]);
        let first = self.scrambled_name(&[column]);
        let by_column = self.chance(0.6);
        let key = match by_column {
            true => words(column),
            false if self.chance(0.5) => first.clone(),
            false => words("1"),
        };
        let mut items = vec![first];
        items.extend(aliases[1..].iter().map(|_| self.aggregate_of_name()));
        let mut tail = vec![words(" GROUP BY "), key];
        if self.chance(0.5) {
            let names = if by_column { [aliases, &[column]].concat() } else { aliases.to_vec() };
            let condition = match self.chance(0.6) {
                true => self.name_condition(&names),
                false => value("", vec![self.aggregate_of_name(), words(" > 2")]),
            };
            tail.push(optional("HAVING", vec![words(" HAVING "), condition]));
        }
        let mut keys = vec![self.aggregate_of_name(), words(self.pick(aliases))];
        if by_column {
            keys.push(self.scrambled_name(&[column]));
        }
        keys.shuffle(self.random);
        Parts { head: "SELECT ", items, tail: node("GROUP BY", tail), keys }
    }

    fn scrambled_name(&mut self, names: &[&'static str]) -> Tree {
        let (before, after) = self.pick(SCRAMBLES);
        node("", vec![words(before), words(self.pick(names)), words(after)])
    }

    fn aggregate_of_name(&mut self) -> Tree {
        let (construct, before) =
            self.pick(&[("SUM", "SUM("), ("MAX", "MAX("), ("MIN", "- MIN("), ("COUNT", "COUNT(")]);
        node(construct, vec![words(before), words(self.pick(&NAMES[..3])), words(")")])
    }

    fn name_condition(&mut self, names: &[&'static str]) -> Tree {
        let one = |generator: &mut Self| {
            let operand =
                if generator.chance(0.5) { words(generator.pick(names)) } else { generator.scrambled_name(names) };
            node(
                "",
                vec![operand, words(generator.pick(&[" > 1", " < 2", " <> 1", " IS NOT NULL", " IN (-3, -1, 2, 3)"]))],
            )
        };
        let conditions = (0..self.random.random_range(1..=2)).map(|_| one(self)).collect();
        list(self.pick(&[" AND ", " OR "]), conditions)
    }

    /// Generates a column reference for a window definition. MySQL resolves a bare name there to the column. MariaDB
    /// prefers an alias unless the name is inside an expression, so its variant is `(name + 0)`.
    fn window_name(&mut self) -> Tree {
        let name = self.pick(&NAMES[..3]);
        Tree::Dialects(name.into(), format!("({name} + 0)").into())
    }

    fn window_over_names(&mut self) -> Tree {
        let (construct, call) = self.pick(&[("RANK", "RANK()"), ("COUNT OVER", "COUNT(*)"), ("SUM OVER", "SUM(s)")]);
        let partition = optional("PARTITION BY", vec![words("PARTITION BY "), self.window_name()]);
        let key = if self.chance(0.5) { self.window_name() } else { self.scrambled_name(&NAMES[..3]) };
        node(construct, vec![words(call), words(" OVER ("), partition, words(" ORDER BY "), key, words(")")])
    }
}

/// The clauses that differ between grouped and ungrouped statements.
struct Parts {
    head: &'static str,
    items: Vec<Tree>,
    /// GROUP BY and HAVING.
    tail: Tree,
    /// The leading ORDER BY keys.
    keys: Vec<Tree>,
}
