//! Result column names, as the user wrote them.
//!
//! The plan's own names differ because they are lowercased and derived from the rewritten statement.

use std::collections::HashMap;
use std::rc::Rc;

use sqlparser::ast::{
    Expr, JoinConstraint, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, SetExpr, Statement, TableAlias,
    TableFactor, TableWithJoins, Value, WildcardAdditionalOptions,
};
use unum_dialect::error_messages::closing;
use unum_dialect::syntax::complexity::COLUMNS_MAX;
use unum_dialect::syntax::dialect::INTERVAL;
use unum_dialect::{expr, json_table};

/// Maximum length of a column name generated from an expression, as in MySQL.
const TYPED_CHARS_MAX: usize = 256;

/// Result column names, indexed from both ends because the width of a `*` between them is not known yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ColumnNames {
    front: Vec<String>,
    /// In reverse order, starting at the last column.
    back: Vec<String>,
}

/// A query's column names in order. `None` represents an unexpanded wildcard.
type OutputNames = Vec<Option<String>>;

/// The column names of common table expressions, keyed by lowercase name.
type Common = HashMap<String, Rc<OutputNames>>;

impl ColumnNames {
    /// Specifies the name of every column.
    pub fn all(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { front: names.into_iter().map(Into::into).collect(), back: Vec::new() }
    }

    /// Derives the column names of a statement. `texts` is the source text of its select items, or empty if
    /// unavailable.
    pub fn of(statement: &Statement, texts: &[&str]) -> Self {
        let Statement::Query(query) = statement else { return Self::default() };
        let known = of_query(query, &Common::new(), texts);
        let back = known.iter().rev().map_while(Clone::clone).collect();
        Self { front: known.into_iter().map_while(|name| name).collect(), back }
    }

    /// The name of column `position` in a result of `count` columns, if the statement determines it.
    pub fn get(&self, position: usize, count: usize) -> Option<&str> {
        let from_back = || self.back.get(count - 1 - position);
        self.front.get(position).or_else(from_back).map(String::as_str)
    }
}

fn of_query(query: &Query, around: &Common, texts: &[&str]) -> OutputNames {
    let mut common = around.clone();
    for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
        let columns = renamed(of_query(&cte.query, &common, &[]), Some(&cte.alias));
        common.insert(cte.alias.name.value.to_lowercase(), Rc::new(columns));
    }
    let mut body = query.body.as_ref();
    loop {
        match body {
            SetExpr::Select(select) => return of_select(select, &common, texts),
            // A set operation takes its column names from its first operand.
            SetExpr::SetOperation { left, .. } => body = left,
            // `texts` applies only to an unparenthesized SELECT.
            SetExpr::Query(query) => return of_query(query, &common, &[]),
            _ => return vec![None],
        }
    }
}

fn of_select(select: &Select, common: &Common, texts: &[&str]) -> OutputNames {
    let mut texts = texts.iter().copied().map(Some).filter(|_| texts.len() == select.projection.len());
    let is_all = |item: &SelectItem| matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..));
    // Resolve FROM once for all items. Doing it per item would multiply the work at each nesting level.
    let tables = if select.projection.iter().any(is_all) { of_tables(select, common) } else { Vec::new() };
    let mut known = OutputNames::new();
    for item in &select.projection {
        let text = texts.next().flatten();
        match item {
            SelectItem::ExprWithAlias { alias, .. } => known.push(Some(alias.value.clone())),
            SelectItem::UnnamedExpr(expr) => known.push(Some(heading(expr, text))),
            SelectItem::Wildcard(all) if *all == WildcardAdditionalOptions::default() => {
                known.extend(tables.iter().flat_map(|(_, columns)| columns.iter().cloned()));
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                let wanted = name.0.last().and_then(|part| part.as_ident()).map(|name| name.value.to_lowercase());
                let of = tables.iter().find(|(name, _)| name.is_some() && *name == wanted);
                known.extend(of.map_or_else(|| vec![None], |(_, columns)| columns.clone()));
            }
            _ => known.push(None),
        }
        // Nested wildcards can multiply the column count, so stop at the limit.
        if known.len() > COLUMNS_MAX {
            return vec![None];
        }
    }
    known
}

/// The lowercase name or alias, and the columns, of each table in FROM.
fn of_tables(select: &Select, common: &Common) -> Vec<(Option<String>, OutputNames)> {
    let joins = || select.from.iter().flat_map(|table| &table.joins);
    // USING and NATURAL joins merge their join columns and move them to the front.
    if joins().any(|join| {
        let mut operator = join.join_operator.clone();
        matches!(expr::constraint(&mut operator), Some(JoinConstraint::Using(_) | JoinConstraint::Natural))
    }) {
        return vec![(None, vec![None])];
    }
    let of = |factor: &TableFactor| match factor {
        TableFactor::Derived { subquery, alias, .. } => {
            let name = alias.as_ref().map(|alias| alias.name.value.to_lowercase());
            (name, renamed(of_query(subquery, common, &[]), alias.as_ref()))
        }
        TableFactor::Table { name, alias, .. } => {
            let own = name.0.last().and_then(|part| part.as_ident()).map(|name| name.value.to_lowercase());
            let known = own.as_ref().filter(|_| name.0.len() == 1).and_then(|own| common.get(own));
            let known = known.map_or_else(|| vec![None], |known| known.as_ref().clone());
            (alias.as_ref().map(|alias| alias.name.value.to_lowercase()).or(own), renamed(known, alias.as_ref()))
        }
        TableFactor::JsonTable { columns, alias, .. } => {
            let names = json_table::column_names(columns).into_iter().map(|name| Some(name.value.clone())).collect();
            (alias.as_ref().map(|alias| alias.name.value.to_lowercase()), renamed(names, alias.as_ref()))
        }
        _ => (None, vec![None]),
    };
    let factors = |table: &TableWithJoins| {
        std::iter::once(&table.relation)
            .chain(table.joins.iter().map(|join| &join.relation))
            .map(of)
            .collect::<Vec<_>>()
    };
    select.from.iter().flat_map(factors).collect()
}

/// Applies the column list of an alias such as `AS t (a, b)`.
fn renamed(columns: OutputNames, alias: Option<&TableAlias>) -> OutputNames {
    match alias {
        Some(alias) if !alias.columns.is_empty() => {
            alias.columns.iter().map(|column| Some(column.name.value.clone())).collect()
        }
        _ => columns,
    }
}

/// The name of an unaliased select item: a column's name, a string literal's content, or otherwise the source text.
fn heading(expr: &Expr, text: Option<&str>) -> String {
    let typed = || text.map_or_else(|| as_typed(&expr.to_string()), str::to_owned);
    let name = match expr {
        Expr::Identifier(name) if !name.value.starts_with("@@") => name.value.clone(),
        Expr::CompoundIdentifier(parts) if !parts[0].value.starts_with("@@") => {
            parts.last().map(|part| part.value.clone()).unwrap_or_default()
        }
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) | Value::DoubleQuotedString(text) => text.clone(),
            _ => typed(),
        },
        _ => typed(),
    };
    match name.char_indices().nth(TYPED_CHARS_MAX) {
        Some((end, _)) => name[..end].to_owned(),
        None => name,
    }
}

/// Restores INTERVAL syntax in a printed expression. The syntax tree represents intervals as calls.
pub(super) fn as_typed(text: &str) -> String {
    let start = format!("{INTERVAL}(");
    let mut left = text;
    let mut typed = String::with_capacity(text.len());
    while let Some(at) = left.find(&start) {
        let inner = &left[at + start.len()..];
        let Some(end) = closing(inner, '\'') else { break };
        let Some((count, unit)) = inner[..end].rsplit_once(", '") else { break };
        typed.push_str(&left[..at]);
        typed.push_str(&format!("INTERVAL {} {}", as_typed(count), unit.trim_end_matches('\'')));
        left = &inner[end + 1..];
    }
    typed.push_str(left);
    typed.replace("interval_of(", "INTERVAL(").replace("char_text(", "CHAR(")
}

#[cfg(test)]
mod tests {
    use sqlparser::parser::Parser;
    use unum_dialect::syntax::dialect::UnumDialect;

    use super::*;

    #[test]
    fn nested_wildcards_do_not_expand_exponentially() {
        let items = vec!["a.*"; 60].join(", ");
        let nested = (0..6).fold("SELECT * FROM t".to_owned(), |sql, _| format!("SELECT {items} FROM ({sql}) a"));
        let statement = Parser::parse_sql(&UnumDialect, &nested).expect("legal SQL").remove(0);
        assert_eq!(ColumnNames::of(&statement, &[]), ColumnNames::default());
    }

    #[test]
    fn column_names_preserve_the_original_spelling() {
        for (sql, count, expected) in [
            ("SELECT Id, n.CPU, COUNT(*) AS `N 1`, 1+1", 4, vec![Some("Id"), Some("CPU"), Some("N 1"), Some("1 + 1")]),
            ("SELECT 1 AS a, t.*, 2 AS b FROM t", 4, vec![Some("a"), None, None, Some("b")]),
            ("SELECT * FROM (SELECT id AS `A b`, 1+1 FROM t) AS d", 2, vec![Some("A b"), Some("1 + 1")]),
            ("WITH c AS (SELECT 1 AS Ab) SELECT t.*, c.*, c.* FROM c, t", 4, vec![None, None, Some("Ab"), Some("Ab")]),
            ("WITH c (X) AS (SELECT 1) SELECT * FROM c, (SELECT Y FROM t) AS d", 2, vec![Some("X"), Some("Y")]),
            (
                "SELECT @@global.time_zone, 'it''s', @@version",
                3,
                vec![Some("@@global.time_zone"), Some("it's"), Some("@@version")],
            ),
            ("SELECT A FROM t UNION SELECT b FROM t", 1, vec![Some("A")]),
            ("SELECT * FROM t", 2, vec![None, None]),
            ("SELECT a + INTERVAL (1) DAY", 1, vec![Some("a + INTERVAL (1) DAY")]),
        ] {
            let statement = Parser::parse_sql(&UnumDialect, sql).expect("legal SQL").remove(0);
            let typed = ColumnNames::of(&statement, &[]);
            let names: Vec<_> = (0..count).map(|position| typed.get(position, count)).collect();
            assert_eq!(names, expected, "{sql}");
        }
    }
}
