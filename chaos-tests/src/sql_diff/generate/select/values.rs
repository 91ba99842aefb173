//! Select list generator: columns, simple values, aggregates and window functions.

use rand::Rng;

use super::{Generator, optional, value, words};
use crate::sql_diff::generate::expression::{Scope, filled, leaf, letters};
use crate::sql_diff::tree::Tree;

/// The functions used in select list items.
const PLAIN_VALUES: &[&str] = &["COALESCE", "IF", "CASE", "IFNULL", "NULLIF"];

impl Generator<'_> {
    pub(super) fn aggregates(&mut self, columns: &[char], scope: &Scope) -> Vec<Tree> {
        columns.iter().map(|letter| self.aggregate(*letter, scope)).collect()
    }

    pub(super) fn aggregate(&mut self, letter: char, scope: &Scope) -> Tree {
        let form: (&str, &str) = match letter {
            't' | 'S' | 'B' => self.pick(&[("MAX", "MAX({x})"), ("MIN", "MIN({x})"), ("COUNT", "COUNT({x})")]),
            'g' => self.pick(&[("SUM", "SUM({g})"), ("AVG", "AVG({g})"), ("MAX", "MAX({g})")]),
            _ => self.pick(&[
                ("COUNT", "COUNT(*)"),
                ("COUNT", "COUNT({k})"),
                ("COUNT(DISTINCT)", "COUNT(DISTINCT {t})"),
                ("SUM", "SUM({k})"),
                ("MAX", "MAX({k})"),
                ("MIN", "MIN({i})"),
                ("COUNT(DISTINCT)", "COUNT(DISTINCT {i})"),
            ]),
        };
        let values = letters(form.1)
            .into_iter()
            .map(|slot| self.column_or_literal(if slot == 'x' { letter } else { slot }, scope))
            .collect();
        let aggregate = filled(form.0, form.1, values);
        // Move the aggregate into a subquery only if its correct result for empty input is NULL. For empty input
        // without `GROUP BY`, MySQL returns NULL instead of evaluating the subquery.
        let can_move = aggregate.has_columns() && !form.0.starts_with("COUNT");
        if can_move && self.chance(0.15) { self.in_subquery_of_its_own(aggregate) } else { aggregate }
    }

    /// Moves an aggregate into a subquery. It still belongs to the query whose columns it reads.
    fn in_subquery_of_its_own(&mut self, aggregate: Tree) -> Tree {
        let alias = self.alias();
        let (before, after) = match self.random.random_range(0..4) {
            0 => {
                // Send MariaDB the aggregate without the subquery. For a subquery without `FROM`, MariaDB can return a
                // single row's value instead of the aggregate.
                let open = Tree::Dialects("(SELECT ".into(), "(".into());
                return value("outer aggregate", vec![open, aggregate, words(")")]);
            }
            1 => ("(SELECT ".to_owned(), format!(" FROM cluster_x {alias} WHERE {alias}.k > 1 LIMIT 1)")),
            2 => (format!("(SELECT IF(MAX({alias}.k) > 0, "), format!(", NULL) FROM cluster_w {alias})")),
            _ => (format!("(SELECT MAX({alias}.k) FROM cluster_w {alias} WHERE {alias}.k < LENGTH("), "))".to_owned()),
        };
        value("outer aggregate", vec![words(before), aggregate, words(after)])
    }

    /// A column or an expression to group by. Its constants are fixed, because it is repeated in the select list.
    pub(super) fn group_key(&mut self, letter: char, scope: &Scope) -> Tree {
        let column = self.key(letter, scope);
        if !column.has_columns() || self.chance(0.6) {
            return column;
        }
        let (before, after) = match letter {
            'k' | 'i' => self.pick(&[("(", " + 1)"), ("(", " % 3)"), ("IFNULL(", ", 0)"), ("IF(", " > 2, 1, NULL)")]),
            't' => self.pick(&[("IFNULL(", ", '-')"), ("COALESCE(", ", 'a')"), ("LEFT(", ", 1)")]),
            _ => return column,
        };
        value("GROUP BY expression", vec![words(before), column, words(after)])
    }

    /// Generates a window function whose result does not depend on the order of ties.
    pub(super) fn window(&mut self, scope: &Scope) -> Tree {
        let (by, order, of) = (self.window_key('i', scope), self.window_key('k', scope), self.key('k', scope));
        let partition = optional("PARTITION BY", vec![words("PARTITION BY "), by]);
        let order_by = optional("window ORDER BY", vec![words(" ORDER BY "), order.clone()]);
        let whole = |construct, call: Vec<Tree>| {
            let mut parts = call;
            parts.extend([words(" OVER ("), partition.clone(), order_by.clone(), words(")")]);
            value(construct, parts)
        };
        match self.random.random_range(0..7) {
            0 => whole("RANK", vec![words("RANK()")]),
            1 => whole("DENSE_RANK", vec![words("DENSE_RANK()")]),
            2 => whole("COUNT OVER", vec![words("COUNT(*)")]),
            3 => whole("SUM OVER", vec![words("SUM("), of, words(")")]),
            4 => whole("MAX OVER", vec![words("MAX("), of, words(")")]),
            // Force a double, because MariaDB keeps only ten digits of CUME_DIST in a derived table.
            5 => whole("CUME_DIST", vec![Tree::Dialects("CUME_DIST()".into(), "0e0 + CUME_DIST()".into())]),
            _ => whole("MIN OVER", vec![words("MIN("), of, words(")")]),
        }
    }

    /// Generates a window's partition or sort key.
    fn window_key(&mut self, letter: char, scope: &Scope) -> Tree {
        match self.random.random_range(0..100) {
            0..15 => self.simple_condition(scope),
            15..30 => self.item(letter, scope, 0),
            30..35 => value("- (unary)", vec![words("(- "), self.key(letter, scope), words(")")]),
            _ => self.key(letter, scope),
        }
    }

    /// A column to group by, or a constant where no column fits.
    pub(super) fn key(&mut self, letter: char, scope: &Scope) -> Tree {
        scope.column(letter, self.random).or_else(|| scope.column('k', self.random)).unwrap_or_else(|| words("1 + 1"))
    }

    pub(super) fn column_or_literal(&mut self, letter: char, scope: &Scope) -> Tree {
        scope.column(letter, self.random).unwrap_or_else(|| leaf(letter, scope, self.random))
    }

    pub(super) fn item(&mut self, letter: char, scope: &Scope, depth: usize) -> Tree {
        match self.random.random_range(0..100) {
            0..62 => self.column_or_literal(letter, scope),
            62..74 if depth > 0 => self.scalar_subquery(letter, scope),
            74..82 if depth > 0 && letter == 'B' => self.condition(scope, depth - 1),
            82..92 if letter == 'B' => self.in_lists(scope),
            _ => {
                let name = self.pick(PLAIN_VALUES);
                let form = match name {
                    "COALESCE" => "COALESCE({x}, {x})",
                    "IF" => "IF({b}, {x}, {x})",
                    "IFNULL" => "IFNULL({x}, {x})",
                    "NULLIF" => "NULLIF({x}, {x})",
                    _ => "CASE WHEN {b} THEN {x} ELSE {x} END",
                };
                let values = letters(form)
                    .into_iter()
                    .map(|slot| match slot {
                        'b' => self.simple_condition(scope),
                        _ => self.column_or_literal(letter, scope),
                    })
                    .collect();
                filled(name, form, values)
            }
        }
    }
}
