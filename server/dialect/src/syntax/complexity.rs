//! Statement complexity limits. A length limit is not enough, because a plan can grow faster than its text.
//!
//! An operator chain parses into a tree as deep as the chain is long, and visiting or dropping it uses stack. A common
//! table expression is planned once per reference, so nested references grow exponentially.

use std::collections::HashMap;
use std::ops::ControlFlow;

use sqlparser::ast::{ObjectName, Query, SelectItem, SetExpr, Statement as Ast, Visitor};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::visit::Visit;
use crate::Error;

/// Maximum operators, joins and set operations per statement. Query threads have enough stack for this many, and
/// planning time is quadratic in the length of a chain.
pub(crate) const OPERATORS_MAX: usize = 1_000;

/// Maximum tokens per statement. Even flat input, such as a long list, adds planning work.
const TOKENS_MAX: usize = 20_000;

/// How deep expressions and subqueries may nest: planning recurses.
pub(crate) const NESTING_MAX: usize = 64;

/// Maximum table references per statement, after expanding common table expressions.
const TABLES_READ_MAX: usize = 1_000;

/// Maximum columns per SELECT, as in MySQL. Each column adds planning and encoding work.
pub const COLUMNS_MAX: usize = 4_096;

/// The number of columns that a `*` counts as.
const WILDCARD_COLUMNS: usize = 64;

/// Enforces the token and operator limits before parsing.
pub fn check_tokens(tokens: &[TokenWithSpan]) -> Result<(), Error> {
    let operators = tokens.iter().filter(|token| is_operator(&token.token)).count();
    if operators > OPERATORS_MAX {
        return Err(Error::Invalid(format!(
            "the statement has {operators} operators, but the limit is {OPERATORS_MAX}; replace chains of OR \
             with IN (…)"
        )));
    }
    let words = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))).count();
    if words > TOKENS_MAX {
        return Err(Error::Invalid(format!(
            "the statement has {words} tokens, but the limit is {TOKENS_MAX}; split it into several statements"
        )));
    }
    Ok(())
}

/// Words that are operators or join tables.
#[rustfmt::skip]
const OPERATORS: &[Keyword] = {
    use Keyword::*;
    &[
        AND, AT, BETWEEN, COLLATE, DIV, EXCEPT, ILIKE, IN, INTERSECT, IS, JOIN, LIKE, MATCH, MEMBER, MINUS, NOT, NOTNULL,
        OPERATOR, OR, OVERLAPS, PIVOT, REGEXP, RLIKE, SIMILAR, STRAIGHT_JOIN, UNION, UNPIVOT, XOR,
    ]
};

/// Whether the token takes a left operand, and therefore deepens the syntax tree.
fn is_operator(token: &Token) -> bool {
    match token {
        Token::Word(word) if word.quote_style.is_none() => {
            OPERATORS.contains(&word.keyword) || word.value.eq_ignore_ascii_case("mod")
        }
        Token::Word(_)
        | Token::Number(..)
        | Token::SingleQuotedString(_)
        | Token::DoubleQuotedString(_)
        | Token::Whitespace(_)
        | Token::Comma
        | Token::Period
        | Token::LParen
        | Token::RParen
        | Token::SemiColon
        | Token::EOF => false,
        _ => true,
    }
}

/// Enforces the limits on table references and columns.
pub fn check_reads(statement: &Ast) -> Result<(), Error> {
    count_reads(statement, HashMap::new()).map(drop)
}

/// Like [`check_reads`], given the number of tables that each view reads. Returns the total.
pub fn count_reads(statement: &Ast, views: HashMap<String, usize>) -> Result<usize, Error> {
    let mut reads = Reads { counts: vec![0], known: views, ..Reads::default() };
    match statement.visit(&mut reads) {
        ControlFlow::Continue(()) => Ok(reads.counts.iter().sum()),
        ControlFlow::Break(ExceededLimit::Tables) => Err(Error::Invalid(format!(
            "the statement reads more than {TABLES_READ_MAX} tables, counting every reference to a common \
             table expression or view; split it into several statements"
        ))),
        ControlFlow::Break(ExceededLimit::Columns) => Err(Error::Invalid(format!(
            "a SELECT has more than {COLUMNS_MAX} columns, counting each * as {WILDCARD_COLUMNS}; select fewer \
             columns"
        ))),
    }
}

/// The limit that a statement exceeded.
enum ExceededLimit {
    Tables,
    Columns,
}

/// The column count of the widest SELECT in `body`, excluding subqueries.
fn columns(body: &SetExpr) -> usize {
    let of = |item: &SelectItem| match item {
        SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..) => WILDCARD_COLUMNS,
        _ => 1,
    };
    match body {
        SetExpr::Select(select) => select.projection.iter().map(of).sum(),
        SetExpr::SetOperation { left, right, .. } => columns(left).max(columns(right)),
        // Other bodies are visited separately or have no select list.
        _ => 0,
    }
}

/// Counts table references bottom-up, visiting each common table expression (CTE) before its uses. CTEs with the same
/// name use the larger count regardless of scope, so the total is an upper bound.
#[derive(Default)]
struct Reads {
    /// The counts of the enclosing queries, outermost first.
    counts: Vec<usize>,
    /// Names of the CTEs still to be visited, keyed by the address of their query.
    names: HashMap<*const Query, String>,
    known: HashMap<String, usize>,
}

impl Visitor for Reads {
    type Break = ExceededLimit;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<ExceededLimit> {
        if columns(&query.body) > COLUMNS_MAX {
            return ControlFlow::Break(ExceededLimit::Columns);
        }
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.names.insert(std::ptr::from_ref(cte.query.as_ref()), cte.alias.name.value.to_lowercase());
        }
        self.counts.push(0);
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<ExceededLimit> {
        let name = relation.to_string().to_lowercase().replace('`', "");
        let reads = self.known.get(&name).copied().unwrap_or(1);
        self.add(reads)
    }

    fn post_visit_query(&mut self, query: &Query) -> ControlFlow<ExceededLimit> {
        let reads = self.counts.pop().unwrap_or_default();
        match self.names.remove(&std::ptr::from_ref(query)) {
            Some(name) => {
                let known = self.known.entry(name).or_default();
                *known = reads.max(*known).max(1);
                ControlFlow::Continue(())
            }
            None => self.add(reads),
        }
    }
}

impl Reads {
    fn add(&mut self, reads: usize) -> ControlFlow<ExceededLimit> {
        if let Some(count) = self.counts.last_mut() {
            *count = count.saturating_add(reads);
            if *count > TABLES_READ_MAX {
                return ControlFlow::Break(ExceededLimit::Tables);
            }
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use sqlparser::parser::Parser;
    use sqlparser::tokenizer::Tokenizer;

    use super::*;
    use crate::syntax::dialect::UnumDialect;

    #[test]
    fn long_operator_chains_and_too_many_table_references_are_rejected() {
        let chain = |count: usize| format!("SELECT 1{}", " + 1".repeat(count));
        let unions = |count: usize| format!("SELECT 1{}", " UNION ALL SELECT 1".repeat(count));
        for (sql, fits) in [
            (chain(OPERATORS_MAX), true),
            (chain(OPERATORS_MAX + 1), false),
            (unions(OPERATORS_MAX + 1), false),
            (format!("SELECT id IN ({}1) FROM t", "1,".repeat(9_000)), true),
            (format!("SELECT id IN ({}1) FROM t", "1,".repeat(10_000)), false),
            (format!("SELECT a{}", " AT TIME ZONE 'UTC'".repeat(OPERATORS_MAX + 1)), false),
            (format!("SELECT a{}", " MEMBER OF (b)".repeat(OPERATORS_MAX + 1)), false),
            (format!("SELECT '{}'", "+ OR ".repeat(10_000)), true),
        ] {
            let tokens = Tokenizer::new(&UnumDialect, &sql).tokenize_with_location().expect("tokens");
            assert_eq!(check_tokens(&tokens).is_ok(), fits, "{}", &sql[..sql.len().min(60)]);
        }
        let doubled = |levels: usize| {
            let next = |level: usize| format!(", c{} AS (SELECT 1 FROM c{level} a, c{level} b)", level + 1);
            let rest: String = (0..levels).map(next).collect();
            format!("WITH c0 AS (SELECT 1 FROM t){rest} SELECT * FROM C{levels}")
        };
        let inner = format!("SELECT 1 FROM ({}) x", doubled(30));
        let wide = |columns: usize| format!("SELECT 1 UNION SELECT {}1", "1, ".repeat(columns - 1));
        for (sql, fits) in [
            (doubled(9), true),
            (doubled(10), false),
            (doubled(60), false),
            (inner, false),
            (wide(COLUMNS_MAX), true),
            (wide(COLUMNS_MAX + 1), false),
            (format!("SELECT 1 IN (SELECT {}1)", "*, ".repeat(COLUMNS_MAX / WILDCARD_COLUMNS)), false),
        ] {
            let statement = Parser::parse_sql(&UnumDialect, &sql).expect("a statement").remove(0);
            assert_eq!(check_reads(&statement).is_ok(), fits, "{sql}");
        }
    }
}
