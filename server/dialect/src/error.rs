//! Statement errors, grouped by what the user should do next.

use datafusion::error::DataFusionError;
use serde::{Deserialize, Serialize};
use sqlparser::parser::ParserError;

use crate::error_messages;

/// The reason a statement failed. The leader sends that of a write to other replicas, with the variants' names.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Error {
    /// The statement is invalid and must be corrected.
    #[error("{0}")]
    Invalid(String),
    /// The statement is invalid, and MySQL has a specific error code for the cause.
    #[error("{1}")]
    Wrong(ErrorKind, String),
    /// The statement cannot be parsed.
    #[error("{0}")]
    Syntax(String),
    /// The input contains no statement.
    #[error("the statement is empty")]
    Empty,
    /// The statement refers to an object that does not exist.
    #[error("{1}")]
    Unknown(Named, String),
    /// The statement is not read-only.
    #[error("{0}")]
    ReadsOnly(String),
    /// The user lacks a required privilege.
    #[error("{0}")]
    Denied(String),
    /// The result, or the resources needed to compute it, would exceed this replica's limits.
    #[error("{0}")]
    TooLarge(String),
    /// This replica lacks history that the statement needs. It can succeed later, or on another replica.
    #[error("cannot read history: {0}")]
    Unavailable(String),
    /// A finding cannot be diagnosed.
    #[error("history has too few samples from the time of finding {0}; use diagnose(from, to)")]
    TooFewSamples(u64),
    /// A bug in Unum.
    #[error("internal error: {0}")]
    Internal(String),
}

impl Error {
    /// The user lacks a privilege, for this reason.
    pub fn denied(why: impl std::fmt::Display) -> Self {
        Self::Denied(why.to_string())
    }

    pub fn unavailable(cause: &str) -> Self {
        Self::Unavailable(cause.to_owned())
    }

    /// Wraps the error, so that it keeps its type on its way through DataFusion.
    pub fn external(self) -> DataFusionError {
        DataFusionError::External(Box::new(self))
    }

    /// An overflow in an expression that DataFusion evaluates.
    pub fn overflow(what: String) -> DataFusionError {
        Self::Wrong(ErrorKind::OutOfRange, what).external()
    }

    /// Whether this replica lacks data that the statement needs. It can succeed later, or on another replica.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::Unavailable(_))
    }
}

/// A semantic error in a statement that parses and refers only to existing objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    /// A column name matches several tables.
    Ambiguous,
    /// A column is neither grouped by nor aggregated.
    Ungrouped,
    /// ORDER BY uses a column that is not in the SELECT DISTINCT list.
    Undistinct,
    /// A result is out of range for its type.
    OutOfRange,
    /// SET assigns an invalid value to a variable.
    Value,
    /// The time zone is unknown.
    TimeZone,
    /// SET assigns to a read-only variable.
    ReadOnly,
    /// A table or view already has the name of a new view.
    TableExists,
    /// `DROP VIEW` names something that does not exist.
    UnknownView,
    /// A view statement names a table.
    NotAView,
    /// A view reads a table or column that no longer exists.
    InvalidView,
    /// A view would read itself.
    ViewCycle,
    /// A view contains a variable.
    ViewVariable,
    /// A view's column list and its SELECT differ in length.
    ViewColumnCount,
    /// Two columns of a view or an operator table have the same name.
    DuplicateColumn,
    /// Two rows of an operator table would have the same key.
    DuplicateKey,
    /// A row has more or fewer values than there are columns.
    ValueCount,
    /// A NOT NULL column would be NULL.
    NullValue,
    /// A NOT NULL column has neither a value nor a default.
    NoDefault,
    /// A value does not have its column's type.
    WrongType,
    /// A value is out of its column's range.
    ColumnRange,
    /// A value or a row is too long.
    TooLong,
    /// An operator table would exceed its limits.
    TableFull,
}

/// The kind of object that a name refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Named {
    Schema,
    Table,
    Column,
    Function,
    /// A system variable.
    Variable,
    /// A session of a monitored database.
    Session,
}

impl std::fmt::Display for Named {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Schema => "schema",
            Self::Table => "table",
            Self::Column => "column",
            Self::Function => "function",
            Self::Variable => "variable",
            Self::Session => "session",
        })
    }
}

impl From<ParserError> for Error {
    fn from(error: ParserError) -> Self {
        let what = match error {
            ParserError::TokenizerError(what) | ParserError::ParserError(what) => what,
            ParserError::RecursionLimitExceeded => {
                "the statement is nested too deeply; move inner parts into WITH clauses".to_owned()
            }
        };
        Self::Syntax(format!("syntax error: {what}"))
    }
}

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Self {
        let root = error.find_root();
        if let DataFusionError::External(external) = root
            && let Some(own) = external.downcast_ref::<Self>()
        {
            return own.clone();
        }
        let message = root.strip_backtrace();
        match root {
            DataFusionError::ResourcesExhausted(_) => Self::TooLarge(format!(
                "the query needs more memory than sql.query_memory_bytes_max allows; filter earlier, check the join \
                 conditions, or raise the limit: {message}"
            )),
            DataFusionError::Internal(_) | DataFusionError::IoError(_) => {
                tracing::error!(error = %error.strip_backtrace(), "query failed with an internal error");
                Self::Internal(error_messages::first_sentence(&message).to_owned())
            }
            _ => match error_messages::in_sql(&message) {
                Some(message) => Self::Invalid(message),
                None => {
                    tracing::warn!(error = %error.strip_backtrace(), "failed to plan statement");
                    Self::Invalid(
                        "the statement uses an unsupported construct; split it into derived tables or WITH \
                         clauses (see docs/reference/SQL.md)"
                            .into(),
                    )
                }
            },
        }
    }
}
