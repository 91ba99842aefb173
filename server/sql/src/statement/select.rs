//! A statement that returns rows: a SELECT, or a SHOW or DESC rewritten into one.

use std::sync::Arc;

use sqlparser::ast::Statement as Ast;
use unum_dialect::rewrite;
use unum_dialect::syntax::{Digest, Fingerprint};
use unum_dialect::variables::Context;

use super::column_names::ColumnNames;
use crate::Error;
use crate::opaque::Opaque;

/// A statement that returns rows, in DataFusion's dialect.
#[derive(Debug)]
pub struct Select {
    pub(crate) statement: Opaque<Ast>,
    pub(crate) column_names: ColumnNames,
    pub(crate) kind: ResultKind,
    /// Whether the query reports the serving replica's status. Such a query is cheap, and must stay available when
    /// other queries cannot run.
    pub(crate) is_status: bool,
    /// Whether all tables include the nodes that no longer run.
    pub(crate) reads_last_known: bool,
    /// Whether the result is stored. A quotient then keeps the digits that a client would not see, as in MySQL.
    pub(crate) is_stored: bool,
    /// The plan cache key, if the statement's text alone determines the plan.
    pub(crate) kept_under: Option<PlanKey>,
    /// An object name, and the statement to run instead if that object is a view. `SHOW CREATE` returns different
    /// columns for views and tables.
    pub(crate) if_view: Option<(String, Box<Select>)>,
}

/// A plan cache key, with the digest of the statements that share it.
#[derive(Debug)]
pub struct PlanKey {
    pub(crate) fingerprint: Fingerprint,
    pub(crate) digest: Arc<Digest>,
}

/// Determines which node counts and warnings accompany a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultKind {
    /// Rows pushed by nodes. The result reports how many of those nodes are up.
    NodeRows,
    /// Metadata about tables, columns or the cluster, for which node status is irrelevant.
    Metadata,
    /// The previous statement's warnings, which the session keeps.
    Warnings,
}

impl Select {
    /// Rewrites a user's SELECT to DataFusion's dialect.
    pub(super) fn new(mut statement: Ast, column_names: ColumnNames, context: &Context<'_>) -> Result<Self, Error> {
        rewrite::to_datafusion(&mut statement, context)?;
        Ok(Self::uncached(statement, column_names))
    }

    /// A SELECT that is already in DataFusion's dialect, and whose plan is not cached.
    pub(crate) fn uncached(statement: Ast, column_names: ColumnNames) -> Self {
        Self {
            statement: statement.into(),
            column_names,
            kind: ResultKind::NodeRows,
            is_status: false,
            reads_last_known: false,
            is_stored: false,
            kept_under: None,
            if_view: None,
        }
    }

    /// A query that the server writes itself, and whose result does not depend on which nodes are up.
    pub(super) fn metadata(statement: Ast) -> Self {
        Self { kind: ResultKind::Metadata, ..Self::uncached(statement, ColumnNames::default()) }
    }
}
