//! The `AS OF` clause of a table.
//!
//! The parser does not know the clause, so it is removed from the tokens and then attached to its table in the AST. It
//! becomes a table argument, which DataFusion rejects if it is left unresolved. DataFusion would silently ignore the
//! AST's table version field.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, Query, Statement as Ast, TableFactor,
    TableFunctionArgs, VisitorMut,
};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::cursor::Cursor;
use super::visit::VisitMut;
use super::{Tokens, is_word, spelling};
use crate::Error;

/// The kind of value that an `AS OF` clause specifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// A time in the session's zone.
    Timestamp,
    /// A sample ID.
    Sample,
    /// The revision of a sample.
    Revision,
}

const UNITS: [(&str, Unit); 3] =
    [("TIMESTAMP", Unit::Timestamp), ("SAMPLE", Unit::Sample), ("REVISION", Unit::Revision)];

/// The name prefix of the synthetic table argument that represents an `AS OF` clause. The keyword of the clause's
/// `Unit` follows the prefix.
const ARGUMENT_PREFIX: &str = "#AS OF ";

/// The clause that [`Split::attach`] gave a table.
pub fn clause_of(factor: &TableFactor) -> Option<(Unit, &Expr)> {
    let TableFactor::Table { args: Some(list), .. } = factor else { return None };
    let [FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }] = list.args.as_slice() else {
        return None;
    };
    // Accept only an unquoted name. Users can write such a name only in quotes, so an unquoted one must be generated.
    let keyword = name.value.strip_prefix(ARGUMENT_PREFIX).filter(|_| name.quote_style.is_none())?;
    UNITS.iter().find(|(word, _)| *word == keyword).map(|(_, unit)| (*unit, value))
}

/// A statement whose `AS OF` clauses were removed.
#[derive(Debug)]
pub struct Split {
    /// The remaining tokens.
    pub tokens: Tokens,
    /// The clauses, by the position of the preceding token.
    clauses: BTreeMap<Location, FunctionArg>,
}

/// Whether the tokens contain an `AS OF` clause.
pub fn is_in(tokens: &[TokenWithSpan]) -> bool {
    let mut before = [&Token::EOF; 2];
    for token in tokens.iter().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_))) {
        if is_word(before[0], &["AS"])
            && is_word(before[1], &["OF"])
            && UNITS.iter().any(|(word, _)| is_word(token, &[word]))
        {
            return true;
        }
        before = [before[1], token];
    }
    false
}

/// Removes the `AS OF` clauses of a statement. Returns `None` if it has none.
pub fn split(tokens: &Tokens) -> Result<Option<Split>, Error> {
    if !is_in(tokens.all()) {
        return Ok(None);
    }
    // The cursor applies the same token rewrites, so its positions are valid in `all`.
    let all = spelling::known(tokens.all().to_vec());
    let mut cursor = Cursor::new(tokens.in_lower_case());
    let (mut clauses, mut removed) = (BTreeMap::new(), Vec::<Range<usize>>::new());
    while cursor.peek().token != Token::EOF {
        let (start, owner) = (cursor.position(), cursor.last().span.start);
        if !cursor.take("AS") {
            cursor.skip(1);
            continue;
        }
        let unit = cursor.take("OF").then(|| UNITS.iter().find(|(word, _)| cursor.take(word))).flatten();
        let Some((keyword, _)) = unit else { continue };
        let value_start = cursor.position();
        let arg = FunctionArgExpr::Expr(cursor.condition()?);
        let end = cursor.position().min(all.len());
        if is_in(&all[value_start..end]) {
            return Err(Error::Invalid("AS OF cannot be nested; use a constant or a variable".into()));
        }
        let name = Ident::new(format!("{ARGUMENT_PREFIX}{keyword}"));
        clauses.insert(owner, FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow });
        removed.push(start..end);
    }
    let mut kept = Vec::with_capacity(all.len());
    let mut next = 0;
    for range in removed {
        kept.extend_from_slice(&all[next..range.start]);
        next = range.end;
    }
    kept.extend_from_slice(&all[next..]);
    Ok((!clauses.is_empty()).then(|| Split { tokens: tokens.with_tokens(kept), clauses }))
}

impl Split {
    /// Attaches each clause to its table in the statement that was parsed from the remaining tokens.
    pub fn attach(self, statement: &mut Ast) -> Result<(), Error> {
        let mut tables = Tables { unclaimed: self.clauses, ..Tables::default() };
        let _ = statement.visit(&mut tables);
        if let Some(Location { line, column }) = tables.unclaimed.keys().next() {
            return Err(Error::Syntax(format!(
                "syntax error: AS OF must follow a table name or its alias, near Line: {line}, Column: {column}"
            )));
        }
        // A table that is named like a common table expression gets the clause that all other tables share, as in 0.2.0.
        if tables.has_namesake {
            let shared = tables.times.first().filter(|first| tables.times.iter().all(|time| time == *first));
            let namesake_clause = shared.cloned().flatten();
            tables.times.push(namesake_clause.clone());
            let _ = statement.visit(&mut Tables { namesake_clause, ..Tables::default() });
        }
        // Reject `AS OF` on a common table expression, unless every table has the same clause, which makes it
        // redundant.
        match tables.common_with_clause.filter(|_| tables.times.windows(2).any(|pair| pair[0] != pair[1])) {
            Some(name) => Err(Error::Invalid(format!(
                "AS OF does not apply to the common table expression {name}; add it to the tables in its definition"
            ))),
            None => Ok(()),
        }
    }
}

#[derive(Default)]
struct Tables {
    unclaimed: BTreeMap<Location, FunctionArg>,
    /// For each enclosing query, the names of its common table expressions and how many of them are in scope.
    scopes: Vec<(Vec<String>, usize)>,
    /// For each table visited so far, its `AS OF` clause, or `None` if it has none.
    times: Vec<Option<FunctionArg>>,
    common_with_clause: Option<String>,
    /// Whether a table without a clause is named like a common table expression that is not in scope yet.
    has_namesake: bool,
    namesake_clause: Option<FunctionArg>,
}

impl VisitorMut for Tables {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        let is_recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        self.scopes.push((named.map(|cte| cte.alias.name.value.to_lowercase()).collect(), usize::from(is_recursive)));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.scopes.pop();
        // A query's common table expressions are visited before its other subqueries, so each finished subquery brings
        // the next one into scope.
        if let Some((_, in_scope)) = self.scopes.last_mut() {
            *in_scope += 1;
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        let TableFactor::Table { name, alias, args, .. } = factor else { return ControlFlow::Continue(()) };
        if args.is_some() {
            self.times.push(None);
            return ControlFlow::Continue(());
        }
        let last = name.0.last().and_then(|part| part.as_ident());
        let mut names = last.into_iter().chain(alias.iter().map(|alias| &alias.name));
        let clause = names.find_map(|name| self.unclaimed.remove(&name.span.start));
        let bare = last.filter(|_| name.0.len() == 1).map(|name| name.value.to_lowercase());
        let mut common = self.scopes.iter().flat_map(|(names, in_scope)| names.iter().take(*in_scope));
        let is_namesake = bare.as_ref().is_some_and(|bare| self.scopes.iter().any(|(names, _)| names.contains(bare)));
        let arguments = |clause| TableFunctionArgs { args: vec![clause], settings: None };
        match bare.filter(|bare| bare == "dual" || common.any(|name| name == bare)) {
            Some(_) if clause.is_none() => return ControlFlow::Continue(()),
            Some(name) => self.common_with_clause = Some(name),
            None if is_namesake && clause.is_none() => {
                self.has_namesake = true;
                *args = self.namesake_clause.clone().map(arguments);
                return ControlFlow::Continue(());
            }
            None => *args = clause.clone().map(arguments),
        }
        self.times.push(clause);
        ControlFlow::Continue(())
    }
}
