//! The queries that evaluate a write's expressions. They are built from its tokens, and share the plan cache.

use std::sync::Arc;

use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_catalog::tables::operator::{BYTES_MAX, ROWS_MAX};
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_dialect::value::Value;
use unum_proto::model::Diagnostic;

use crate::statement::write::{Fragment, Selection};
use crate::tables::target::{self, Target};
use crate::values::BatchValues;
use crate::{Engine, Error, ErrorKind, QueryMemory, ReadContext, Rows};

/// The maximum size of a query's result. Arrow needs more space for a table's values than the catalog does.
const RESULT_BYTES_MAX: usize = 64 * BYTES_MAX;

pub(super) type Values = Vec<Value<'static>>;

/// Runs the queries of one write.
pub(super) struct Queries<'a> {
    engine: &'a Engine,
    view: &'a ReadContext,
    text: &'a Tokens,
    memory: &'a Arc<QueryMemory>,
    /// The warnings about the tables that they have read.
    pub(super) warnings: Vec<Diagnostic>,
}

#[derive(Default)]
struct Builder(Fragment);

impl Builder {
    fn push(&mut self, token: Token) -> &mut Self {
        self.0.push(TokenWithSpan::wrap(token));
        self
    }

    fn keywords(&mut self, words: &str) -> &mut Self {
        self.0.extend(words.split(' ').map(|word| TokenWithSpan::wrap(Token::make_keyword(word))));
        self
    }

    fn name(&mut self, name: &str) -> &mut Self {
        self.push(Token::make_word(name, Some('`')))
    }

    fn fragment(&mut self, tokens: &[TokenWithSpan]) -> &mut Self {
        self.0.extend_from_slice(tokens);
        self
    }

    /// Adds select items, under names that hide no column.
    fn items(&mut self, expressions: &[&Fragment]) -> &mut Self {
        for (at, expression) in expressions.iter().enumerate() {
            if self.0.len() > 1 {
                self.push(Token::Comma);
            }
            self.push(Token::LParen).fragment(expression).push(Token::RParen).keywords("AS").name(&format!("#{at}"));
        }
        self
    }
}

impl<'a> Queries<'a> {
    pub(super) fn new(
        engine: &'a Engine,
        view: &'a ReadContext,
        text: &'a Tokens,
        memory: &'a Arc<QueryMemory>,
    ) -> Self {
        Self { engine, view, text, memory, warnings: Vec::new() }
    }

    /// The values of expressions that read no row.
    pub(super) async fn constants(&mut self, expressions: &[&Fragment]) -> Result<Values, Error> {
        if expressions.is_empty() {
            return Ok(Vec::new());
        }
        let mut query = Builder::default();
        query.keywords("SELECT").items(expressions);
        Ok(self.run(query.0, None).await?.1.concat())
    }

    /// The position of each selected row of `target`, with its values of `expressions`, in the order of the selection.
    pub(super) async fn selected(
        &mut self,
        target: Target,
        expressions: &[&Fragment],
        selection: &Selection,
    ) -> Result<Vec<(usize, Values)>, Error> {
        let mut query = Builder::default();
        query.keywords("SELECT").name(target::POSITION).items(expressions);
        query
            .keywords("FROM")
            .name(DEFAULT_SCHEMA)
            .push(Token::Period)
            .name(target::NAME)
            .keywords("AS")
            .name(&selection.alias);
        if let Some(condition) = &selection.condition {
            query.keywords("WHERE").fragment(condition);
        }

        // MySQL visits rows in key order, which decides what a LIMIT selects and whether a new key is free yet.
        let is_ordered = !selection.order.is_empty() || selection.limit.is_some();
        if is_ordered {
            query.keywords("ORDER BY");
            for (key, is_descending) in &selection.order {
                query.fragment(key).keywords(if *is_descending { "DESC" } else { "ASC" }).push(Token::Comma);
            }
            query.name(target::POSITION);
        }
        if let Some(limit) = selection.limit {
            query.keywords("LIMIT").push(Token::Number(limit.min(ROWS_MAX as u64).to_string(), false));
        }

        let split = |mut row: Values| match row.remove(0) {
            Value::UInt(position) => Ok((position as usize, row)),
            other => Err(Error::Internal(format!("a row has the position {other:?}"))),
        };
        let mut rows =
            self.run(query.0, Some(target)).await?.1.into_iter().map(split).collect::<Result<Vec<_>, _>>()?;
        if !is_ordered {
            rows.sort_by_key(|(position, _)| *position);
        }
        Ok(rows)
    }

    /// Runs a query, and returns its number of columns and its rows.
    pub(super) async fn run(&mut self, query: Fragment, target: Option<Target>) -> Result<(usize, Vec<Values>), Error> {
        let view = Arc::new(self.view.for_write(target));
        let execution = self.engine.execute_tokens(&self.text.with_tokens(query), view, self.memory).await?;
        let Rows::Stream(mut stream) = execution.rows else {
            return Err(Error::Internal("the query of a write is a lookup".into()));
        };
        for warning in execution.head.coverage.warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }

        let mut rows = Vec::new();
        while let Some(batch) = stream.next().await? {
            if stream.rows() > ROWS_MAX || stream.bytes() > RESULT_BYTES_MAX {
                let why = format!(
                    "the statement has more than an operator table holds: {ROWS_MAX} rows and {} KiB",
                    BYTES_MAX / 1024
                );
                return Err(Error::Wrong(ErrorKind::TableFull, why));
            }
            let values = BatchValues::of(&batch)?;
            let columns = values.columns()?;
            rows.extend(
                (0..batch.num_rows()).map(|row| columns.iter().map(|column| column.get(row).into_owned()).collect()),
            );
        }
        Ok((execution.head.schema.fields().len(), rows))
    }
}
