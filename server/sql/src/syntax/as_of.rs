//! The `AS OF` clause of a table.
//!
//! DataFusion ignores a table version in the AST and would return current rows, so the clause is removed from the
//! tokens and never reaches it.

use std::collections::HashSet;
use std::ops::{ControlFlow, Range};

use sqlparser::ast::{Expr, Query, Statement as Ast, TableFactor, Visit, Visitor};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::Tokens;
use super::cursor::Cursor;
use super::spelling;
use crate::Error;

/// What the expression of an `AS OF` clause names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    /// A time in the session's zone.
    Timestamp,
    /// A sample ID.
    Sample,
    /// The revision of a sample.
    Revision,
}

const UNITS: [(&str, Unit); 3] =
    [("TIMESTAMP", Unit::Timestamp), ("SAMPLE", Unit::Sample), ("REVISION", Unit::Revision)];

/// The time at which a statement reads its tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AsOf {
    /// The keyword after `AS OF`.
    pub unit: Unit,
    /// The expression after the keyword.
    pub value: Expr,
}

/// A statement whose `AS OF` clauses were removed.
#[derive(Debug)]
pub(crate) struct Split {
    /// The remaining tokens.
    pub tokens: Tokens,
    /// The clause, which is the same for all tables.
    pub as_of: AsOf,
    /// The position of the token before each clause.
    owners: Vec<Location>,
}

fn is_word(token: &Token, expected: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(expected))
}

/// Whether the tokens contain an `AS OF` clause.
pub(crate) fn is_in(tokens: &[TokenWithSpan]) -> bool {
    let mut before = [&Token::EOF; 2];
    for token in tokens.iter().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_))) {
        if is_word(before[0], "AS") && is_word(before[1], "OF") && UNITS.iter().any(|(word, _)| is_word(token, word)) {
            return true;
        }
        before = [before[1], token];
    }
    false
}

/// Removes the `AS OF` clauses of a statement. Returns `None` if it has none.
pub(crate) fn split(tokens: &Tokens) -> Result<Option<Split>, Error> {
    if !is_in(tokens.all()) {
        return Ok(None);
    }
    // The cursor applies the same spellings, so its positions are valid in `all`.
    let all = spelling::known(tokens.all().to_vec());
    let mut cursor = Cursor::new(tokens.in_lower_case());
    let (mut found, mut owners, mut removed) = (None, Vec::new(), Vec::<Range<usize>>::new());
    while cursor.peek().token != Token::EOF {
        let (start, owner) = (cursor.position(), cursor.last().span.start);
        if !cursor.take("AS") {
            cursor.skip(1);
            continue;
        }
        let unit = cursor.take("OF").then(|| UNITS.iter().find(|(word, _)| cursor.take(word))).flatten();
        let Some(&(_, unit)) = unit else { continue };
        let value_start = cursor.position();
        let clause = AsOf { unit, value: cursor.condition()? };
        let end = cursor.position().min(all.len());
        if is_in(&all[value_start..end]) {
            return Err(Error::Invalid("AS OF cannot be nested; use a constant or a variable".into()));
        }
        if *found.get_or_insert_with(|| clause.clone()) != clause {
            let why = "the statement has different AS OF clauses; use the same one for all tables, or compare two \
                       samples with diff()";
            return Err(Error::Invalid(why.into()));
        }
        owners.push(owner);
        removed.push(start..end);
    }
    let mut kept = Vec::with_capacity(all.len());
    let mut next = 0;
    for range in removed {
        kept.extend_from_slice(&all[next..range.start]);
        next = range.end;
    }
    kept.extend_from_slice(&all[next..]);
    Ok(found.map(|as_of| Split { tokens: tokens.with_tokens(kept), as_of, owners }))
}

impl Split {
    /// Checks that every table of the parsed statement had a clause, and that every clause followed a table.
    pub(crate) fn check(&self, statement: &Ast) -> Result<(), Error> {
        let mut tables = Tables { owners: self.owners.iter().copied().collect(), common: HashSet::new() };
        if let ControlFlow::Break(error) = statement.visit(&mut tables) {
            return Err(error);
        }
        match tables.owners.iter().min() {
            None => Ok(()),
            Some(Location { line, column }) => Err(Error::Syntax(format!(
                "syntax error: AS OF must follow a table name or its alias, near Line: {line}, Column: {column}"
            ))),
        }
    }
}

struct Tables {
    /// The owners that no table has claimed yet.
    owners: HashSet<Location>,
    /// The names of common table expressions, which need no clause.
    common: HashSet<String>,
}

impl Visitor for Tables {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<Error> {
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        self.common.extend(named.map(|cte| cte.alias.name.value.to_lowercase()));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<Error> {
        let TableFactor::Table { name, alias, args, .. } = factor else { return ControlFlow::Continue(()) };
        if args.is_some() {
            let why = format!("{name}() cannot be combined with AS OF; run two statements");
            return ControlFlow::Break(Error::Invalid(why));
        }
        let last = name.0.last().and_then(|part| part.as_ident());
        let mut names = last.into_iter().chain(alias.iter().map(|alias| &alias.name));
        let has_clause = names.any(|name| self.owners.remove(&name.span.start));
        let bare = last.filter(|_| name.0.len() == 1).map(|name| name.value.to_lowercase());
        if has_clause || bare.is_some_and(|bare| bare == "dual" || self.common.contains(&bare)) {
            return ControlFlow::Continue(());
        }
        ControlFlow::Break(Error::Invalid(format!(
            "table {name} has no AS OF clause, but a statement reads all tables at one time; add the same clause, or \
             join the current rows with a table of schema history"
        )))
    }
}
