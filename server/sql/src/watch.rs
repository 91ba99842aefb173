//! What a watched statement may depend on: it must be a SELECT that reads no history.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{TableFactor, Visitor};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;
use unum_dialect::syntax::names::{HISTORY, last_part, schema_of};
use unum_dialect::syntax::visit::Visit;
use unum_dialect::syntax::{Tokens, as_of};
use unum_proto::model::SqlSession;

use crate::history::signatures;
use crate::tables::stored_views::has_as_of;
use crate::{Digest, Error, Read, ReadContext};

/// The error for an attempt to watch a statement that is not a SELECT.
pub fn not_a_select() -> Error {
    Error::Invalid("only a SELECT can be watched; for SHOW, select from the tables of information_schema".to_owned())
}

/// Checks that a statement starts like a SELECT, and returns its digest. After parsing, a SHOW would look like one.
///
/// # Errors
/// If it starts with another word, or cannot be tokenized.
pub fn select_digest(sql: &str) -> Result<Digest, Error> {
    let tokens = Tokens::parse(sql)?;
    let mut words = tokens.all().iter().map(|token| &token.token);
    match words.find(|token| !matches!(token, Token::Whitespace(_) | Token::LParen)) {
        Some(Token::Word(word)) if matches!(word.keyword, Keyword::SELECT | Keyword::WITH) => Ok(tokens.digest()),
        Some(Token::Word(word)) if word.value.eq_ignore_ascii_case("watch") => {
            Err(Error::Invalid("send only the SELECT, without the word WATCH".to_owned()))
        }
        _ => Err(not_a_select()),
    }
}

/// Whether a statement uses `AS OF`, a history function or a table of schema `history`, directly or through views.
pub fn reads_history(read: &Read, view: &ReadContext) -> bool {
    let mut open = match read {
        // Check a cached plan's tables too, because its views may have been redefined since the plan was cached.
        Read::Kept(kept) => kept.plan.tables.clone(),
        Read::New(select) => {
            let mut named = NamedTables { session: &view.session, tables: Vec::new() };
            if Visit::visit(&*select.statement, &mut named).is_break() {
                return true;
            }
            named.tables
        }
    };
    let mut expanded = BTreeSet::new();
    while let Some((schema, table)) = open.pop() {
        if schema == HISTORY {
            return true;
        }
        // Do not expand a view that the reader may not see. Planning denies access to it later, without revealing which
        // tables it reads.
        if let Some(definition) = view.stored_view(&schema, &table)
            && view.may_see_view(definition).is_ok()
            && expanded.insert(table)
        {
            if has_as_of(definition) {
                return true;
            }
            open.extend(definition.reads.iter().map(|read| (read.schema.clone(), read.table.clone())));
        }
    }
    false
}

/// Collects schema and table names, and breaks at `AS OF` or a history function.
struct NamedTables<'a> {
    session: &'a SqlSession,
    tables: Vec<(String, String)>,
}

impl Visitor for NamedTables<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        // Planning reports invalid names.
        if let TableFactor::Table { name, args, .. } = factor
            && let Ok(table) = last_part(name)
        {
            if as_of::clause_of(factor).is_some() || (args.is_some() && signatures::exists(&table)) {
                return ControlFlow::Break(());
            }
            self.tables.push((schema_of(name, self.session), table));
        }
        ControlFlow::Continue(())
    }
}
