//! Predicate generator: comparisons, and subqueries in every position that allows them.

use rand::Rng;

use super::{Generator, list, node, optional, value, words};
use crate::sql_diff::generate::expression;
use crate::sql_diff::generate::expression::{Scope, filled, leaf, letters};
use crate::sql_diff::generate::functions::FUNCTIONS;
use crate::sql_diff::tables;
use crate::sql_diff::tree::Tree;

/// The operators used in simple predicates.
const PLAIN_CONDITIONS: &[&str] = &[
    "=",
    "<>",
    "<",
    "<=",
    ">",
    ">=",
    "<=>",
    "BETWEEN",
    "NOT BETWEEN",
    "IN",
    "NOT IN",
    "IS NULL",
    "IS NOT NULL",
    "LIKE",
];

impl Generator<'_> {
    pub(super) fn where_clause(&mut self, scope: &Scope, depth: usize) -> Tree {
        let condition = self.condition(scope, depth);
        optional("WHERE", vec![words(" WHERE "), condition])
    }

    pub(super) fn condition(&mut self, scope: &Scope, depth: usize) -> Tree {
        match self.random.random_range(0..100) {
            0..10 => self.in_lists(scope),
            10..40 => self.simple_condition(scope),
            40..52 if depth > 0 => {
                let (construct, sign) =
                    self.pick(&[("AND", " AND "), ("OR", " OR "), ("XOR", " XOR "), ("AND", " AND ")]);
                let (one, other) = (self.condition(scope, depth - 1), self.condition(scope, depth - 1));
                value(construct, vec![words("("), one, words(sign), other, words(")")])
            }
            52..58 if depth > 0 => {
                let inner = self.condition(scope, depth - 1);
                let (construct, before, after) = self.pick(&[
                    ("NOT", "(NOT ", ")"),
                    ("IS TRUE", "(", " IS TRUE)"),
                    ("IS NULL", "(", " IS NULL)"),
                    ("IS NOT TRUE", "(", " IS NOT TRUE)"),
                ]);
                value(construct, vec![words(before), inner, words(after)])
            }
            58..70 if depth > 0 => self.exists(scope),
            70..85 if depth > 0 => self.in_subquery(scope),
            85..95 if depth > 0 => self.compared_subquery(scope),
            95..100 if depth > 0 => self.any_or_all(scope),
            _ => self.simple_condition(scope),
        }
    }

    pub(super) fn simple_condition(&mut self, scope: &Scope) -> Tree {
        let name = self.pick(PLAIN_CONDITIONS);
        let function = FUNCTIONS.iter().find(|function| function.name == name).expect("the function is in FUNCTIONS");
        let forms: Vec<&'static str> = function.forms.iter().copied().filter(|form| !form.contains("(({")).collect();
        let form = self.pick(&forms);
        let letter = if name == "LIKE" { 't' } else { self.pick(&['k', 'i', 't', 'g', 'k', 'i']) };
        let values = letters(form)
            .into_iter()
            .map(|slot| match slot {
                'n' | 'c' | 'x' | 'T' | 't' => {
                    let literal = self.chance(0.4);
                    if literal { leaf(letter, &Scope::default(), self.random) } else { self.key(letter, scope) }
                }
                slot => expression::leaf(slot, scope, self.random),
            })
            .collect();
        filled(name, form, values)
    }

    /// Several membership tests on one column, which an optimizer may combine.
    pub(super) fn in_lists(&mut self, scope: &Scope) -> Tree {
        let letter = self.pick(&['k', 'i', 'i', 't']);
        let column = self.key(letter, scope);
        let mut tree = self.in_list(&column, letter);
        for _ in 0..self.random.random_range(1..=2) {
            let (other, sign) = (self.in_list(&column, letter), self.pick(&[" AND ", " OR "]));
            let before = self.pick(&["(", "(", "(", "(NOT ("]);
            let after = if before == "(" { ")" } else { "))" };
            tree = value("IN lists", vec![words(before), tree, words(sign), other, words(after)]);
        }
        tree
    }

    /// A list of up to seven values, some of them NULL, written with IN or as a chain of comparisons.
    fn in_list(&mut self, column: &Tree, letter: char) -> Tree {
        let is_text = letter == 't' && ["t", "n", "dt", "j"].iter().any(|name| column.names(name));
        let item = |generator: &mut Self| match (generator.random.random_range(0..14), is_text) {
            (0, _) => words("NULL"),
            (1, false) => words("NULLIF(1, 1)"),
            (1, true) => words("NULLIF('a', 'a')"),
            (_, false) => words(generator.random.random_range(-1..9).to_string()),
            (_, true) => words(generator.pick(&["''", "'a'", "'A'", "'b'", "'abc'", "'x'", "'1'"])),
        };
        let items: Vec<Tree> = (0..self.random.random_range(2..8)).map(|_| item(self)).collect();
        let (sign, separator) = match self.random.random_range(0..10) {
            0 => (" = ", " OR "),
            1 => (" <> ", " AND "),
            kind => {
                let sign = if kind % 2 == 0 { " IN (" } else { " NOT IN (" };
                return value("", vec![words("("), column.clone(), words(sign), list(", ", items), words("))")]);
            }
        };
        let compared = items.into_iter().map(|item| node("", vec![column.clone(), words(sign), item]));
        value("", vec![words("("), list(separator, compared.collect()), words(")")])
    }

    /// Picks a table for a subquery, and gives it a fresh alias.
    pub(super) fn inner_table(&mut self) -> (Tree, Scope, String) {
        let alias = self.alias();
        let (name, columns) = self.pick(&[
            ("cluster_w", tables::SIDE),
            ("cluster_w", tables::SIDE),
            ("cluster_x", tables::SMALL),
            ("cluster_e", tables::SMALL),
            ("cluster_v", tables::MAIN),
        ]);
        (words(format!("{name} {alias}")), Scope::of(columns, Some(&alias)), alias)
    }

    /// Generates a subquery's conditions, usually including a correlation with the outer query.
    pub(super) fn correlated(&mut self, inner: &Scope, outer: &Scope) -> Tree {
        let mut conditions = Vec::new();
        if !outer.0.is_empty() && self.chance(0.75) {
            let sign = self.pick(&[" = ", " = ", " = ", " < ", " > ", " <= ", " <> ", " <=> "]);
            let letter = self.pick(&['k', 'k', 'i', 't']);
            let (one, other) = (self.key(letter, inner), self.key(letter, outer));
            conditions.push(node("correlated", vec![one, words(sign), other]));
        }
        if self.chance(0.35) {
            let both = if self.chance(0.3) { inner.and(outer) } else { inner.clone() };
            conditions.push(self.simple_condition(&both));
        }
        match conditions.is_empty() {
            true => words(""),
            false => optional("", vec![words(" WHERE "), list(" AND ", conditions)]),
        }
    }

    pub(super) fn scalar_subquery(&mut self, letter: char, outer: &Scope) -> Tree {
        let (table, scope, alias) = self.inner_table();
        let condition = self.correlated(&scope, outer);
        match self.random.random_range(0..10) {
            0..6 => {
                let aggregate = self.aggregate(letter, &scope);
                value(
                    "scalar subquery",
                    vec![words("(SELECT "), aggregate, words(" FROM "), table, condition, words(")")],
                )
            }
            _ => {
                let item = self.column_or_literal(letter, &scope);
                let direction = self.pick(&["", " DESC"]);
                let offset = self.pick(&["", "", " OFFSET 1"]);
                // `cluster_x` has duplicate keys, so break ties by the selected value.
                let order = words(format!(" ORDER BY {alias}.k{direction}, 1"));
                let limit = words(format!(" LIMIT 1{offset})"));
                value(
                    "scalar subquery LIMIT 1",
                    vec![words("(SELECT "), item, words(" FROM "), table, condition, order, limit],
                )
            }
        }
    }

    pub(super) fn exists(&mut self, outer: &Scope) -> Tree {
        let (table, scope, _) = self.inner_table();
        let condition = self.correlated(&scope, outer);
        let (construct, text) = self.pick(&[("EXISTS", "EXISTS (SELECT "), ("NOT EXISTS", "NOT EXISTS (SELECT ")]);
        let item = self.pick(&["1", "NULL", "*"]);
        let limit = self.pick(&["", "", " LIMIT 1"]);
        value(
            construct,
            vec![words("("), words(format!("{text}{item} FROM ")), table, condition, words(format!("{limit}))"))],
        )
    }

    pub(super) fn in_subquery(&mut self, outer: &Scope) -> Tree {
        let (table, scope, _) = self.inner_table();
        let condition = self.correlated(&scope, outer);
        let letter = self.pick(&['k', 'k', 'i', 't']);
        let (one, other) = (self.key(letter, outer), self.key(letter, &scope));
        let (construct, sign) =
            self.pick(&[("IN (subquery)", " IN (SELECT "), ("NOT IN (subquery)", " NOT IN (SELECT ")]);
        if self.chance(0.1) {
            let (two, more) = (self.key('i', outer), self.key('i', &scope));
            let row = vec![
                words("(("),
                one,
                words(", "),
                two,
                words(")"),
                words(sign),
                other,
                words(", "),
                more,
                words(" FROM "),
                table,
                condition,
                words("))"),
            ];
            return value("row IN (subquery)", row);
        }
        value(construct, vec![words("("), one, words(sign), other, words(" FROM "), table, condition, words("))")])
    }

    pub(super) fn compared_subquery(&mut self, outer: &Scope) -> Tree {
        let letter = self.pick(&['k', 'i', 't', 'g']);
        let (one, other) = (self.key(letter, outer), self.scalar_subquery(letter, outer));
        let sign = self.pick(&[" = ", " < ", " > ", " <> ", " >= ", " <=> "]);
        value("", vec![words("("), one, words(sign), other, words(")")])
    }

    pub(super) fn any_or_all(&mut self, outer: &Scope) -> Tree {
        let (table, scope, _) = self.inner_table();
        let condition = self.correlated(&scope, outer);
        let letter = self.pick(&['k', 'i']);
        let (one, other) = (self.key(letter, outer), self.key(letter, &scope));
        let sign = self.pick(&[
            " = ANY (SELECT ",
            " > ALL (SELECT ",
            " < ANY (SELECT ",
            " <> ALL (SELECT ",
            " >= SOME (SELECT ",
        ]);
        value("ANY and ALL", vec![words("("), one, words(sign), other, words(" FROM "), table, condition, words("))")])
    }
}
