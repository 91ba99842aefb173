//! Query requests, SQL session state, consistency levels and result metadata.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use super::Diagnostic;
use super::invalid::{at_most, quoted};
use super::limits::{
    DESCRIPTION_CHARS_MAX, QUERY_TIMEOUT_MS_DEFAULT, QUERY_TIMEOUT_MS_MAX, SESSION_VARIABLES_MAX, SESSION_WARNINGS_MAX,
    SQL_BYTES_MAX, WARNING_BYTES_MAX,
};
use super::{Invalid, ReplicaId, Value};

/// One SQL statement and its execution options.
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    /// The statement.
    pub sql: String,
    /// The time limit from the request's arrival to the last row.
    pub timeout: Duration,
    /// The read consistency level.
    pub consistency: Consistency,
    /// The minimum revision of the result, at any consistency level.
    pub min_revision: u64,
    /// Session state from earlier statements.
    pub session: SqlSession,
    /// The client-supplied user name, which is not authenticated.
    pub user: String,
    /// The idempotency key shared by retries of this statement. If empty, each attempt is a separate change.
    pub change_key: String,
    /// A value for each `?` of the statement, in order.
    pub parameters: Vec<Value>,
    /// A memory limit that can only lower the replica's limit. `None` selects the replica's limit.
    pub memory_bytes_max: Option<NonZeroU64>,
    /// In a retry, the time since the first attempt began. Otherwise zero.
    pub retry_age: Duration,
}

/// The state set by USE and SET, and the latest warnings. It is sent with each request instead of being stored on a
/// replica, so any replica can run the next statement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SqlSession {
    /// The schema for unqualified names; empty selects the default.
    pub schema: String,
    /// Variables assigned with SET. Names are lower case, and user variables include the `@`.
    pub variables: BTreeMap<String, String>,
    /// Warnings from the previous statement, each with only its code and its whole text as the message.
    pub warnings: Vec<Diagnostic>,
}

impl SqlSession {
    /// The variable behind `ROW_COUNT()`. Only a write of rows leaves it set.
    pub const ROW_COUNT: &str = "row_count";

    /// Creates a session, checking its size limits.
    pub fn new(
        schema: String,
        variables: BTreeMap<String, String>,
        warnings: Vec<Diagnostic>,
    ) -> Result<Self, Invalid> {
        at_most("the session's schema", schema.chars().count(), DESCRIPTION_CHARS_MAX, "characters")?;
        at_most("the session", variables.len(), SESSION_VARIABLES_MAX, "variables")?;
        for text in variables.iter().flat_map(|(name, value)| [name, value]) {
            at_most("a session variable", text.chars().count(), DESCRIPTION_CHARS_MAX, "characters")?;
        }
        at_most("the session", warnings.len(), SESSION_WARNINGS_MAX, "warnings")?;
        for warning in &warnings {
            at_most("a warning", warning.message.len(), WARNING_BYTES_MAX, "bytes")?;
        }
        Ok(Self { schema, variables, warnings })
    }

    /// Merges a statement's changes relative to the session it was `sent` with, and replaces the warnings. Changes made
    /// by concurrent statements are preserved.
    pub fn apply(&mut self, sent: &Self, footer: &ResultFooter) {
        if let Some(changed) = &footer.session {
            if changed.schema != sent.schema {
                self.schema.clone_from(&changed.schema);
            }
            let news = changed.variables.iter().filter(|(name, value)| sent.variables.get(*name) != Some(*value));
            self.variables.extend(news.map(|(name, value)| (name.clone(), value.clone())));
        }
        self.variables.remove(Self::ROW_COUNT);
        if let Some(written) = footer.written.filter(|_| self.variables.len() < SESSION_VARIABLES_MAX) {
            self.variables.insert(Self::ROW_COUNT.to_owned(), written.affected.to_string());
        }
        // Truncate the warnings so that the next request stays within the session limits.
        let cut = |warning: &Diagnostic| {
            let text = warning.to_string();
            Diagnostic::new(warning.code, &text[..text.floor_char_boundary(WARNING_BYTES_MAX)])
        };
        self.warnings = footer.warnings.iter().take(SESSION_WARNINGS_MAX).map(cut).collect();
    }
}

/// The read consistency level of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// The result includes every write acknowledged before the call. Requires a quorum.
    #[default]
    Linearizable,
    /// Bounded staleness: the result includes every write acknowledged at least this long ago.
    Bounded(Duration),
    /// Reads the replica's local state without contacting other replicas.
    Stale,
}

/// Uses the format that `from_str` accepts.
impl std::fmt::Display for Consistency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Linearizable => f.write_str("linearizable"),
            Self::Bounded(staleness) => write!(f, "bounded:{}ms", staleness.as_millis()),
            Self::Stale => f.write_str("stale"),
        }
    }
}

impl std::str::FromStr for Consistency {
    type Err = Invalid;

    /// Parses `linearizable`, `stale` or `bounded:DURATION`, where the duration is an integer followed by `ms` or `s`.
    fn from_str(text: &str) -> Result<Self, Invalid> {
        let invalid = || {
            Invalid::new(
                format!("the consistency {} is unknown", quoted(text)),
                "use linearizable, bounded:DURATION (such as bounded:5s or bounded:500ms) or stale",
            )
        };
        match text.split_once(':') {
            None if text == "linearizable" => Ok(Self::Linearizable),
            None if text == "stale" => Ok(Self::Stale),
            Some(("bounded", staleness)) => {
                let digits = staleness.trim_end_matches(|c: char| c.is_ascii_alphabetic());
                let number: u32 = digits.parse().map_err(|_| invalid())?;
                match &staleness[digits.len()..] {
                    "ms" => Ok(Self::Bounded(Duration::from_millis(number.into()))),
                    "s" => Ok(Self::Bounded(Duration::from_secs(number.into()))),
                    _ => Err(invalid()),
                }
            }
            _ => Err(invalid()),
        }
    }
}

impl Query {
    /// Creates a linearizable query, checking the statement's size. A `timeout_ms` of 0 selects the default.
    pub fn new(sql: String, timeout_ms: u32) -> Result<Self, Invalid> {
        at_most("the statement", sql.len(), SQL_BYTES_MAX, "bytes")?;
        let timeout_ms = match timeout_ms {
            0 => QUERY_TIMEOUT_MS_DEFAULT,
            asked => asked.min(QUERY_TIMEOUT_MS_MAX),
        };
        let timeout = Duration::from_millis(timeout_ms.into());
        Ok(Self {
            sql,
            timeout,
            consistency: Consistency::Linearizable,
            min_revision: 0,
            session: SqlSession::default(),
            user: String::new(),
            change_key: String::new(),
            parameters: Vec::new(),
            memory_bytes_max: None,
            retry_age: Duration::ZERO,
        })
    }
}

/// Result metadata sent before the first row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResultHeader {
    /// The applied Raft index of the consistent snapshot that was read.
    pub revision: u64,
    /// The replica that served the query.
    pub replica: ReplicaId,
    /// How many of the nodes in `nodes_total` are up.
    pub nodes_up: u32,
    /// The number of nodes with rows in the queried tables.
    pub nodes_total: u32,
}

/// Result metadata sent after the last row.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResultFooter {
    /// The number of rows in the result.
    pub rows: u64,
    /// Time spent on the server, including the read barrier.
    pub elapsed: Duration,
    /// Warnings about the result, for example that a node is down.
    pub warnings: Vec<Diagnostic>,
    /// The new session state, if the statement changed it.
    pub session: Option<SqlSession>,
    /// The row counts, if the statement wrote an operator table.
    pub written: Option<WrittenRows>,
}

/// The row counts of an `INSERT`, `REPLACE`, `UPDATE` or `DELETE`, as MySQL reports them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WrittenRows {
    /// The rows that were inserted, changed or deleted. One that `REPLACE` or `ON DUPLICATE KEY UPDATE` changes counts
    /// twice.
    pub affected: u64,
    /// The same, and the rows that were set to the values that they had.
    pub matched: u64,
}
