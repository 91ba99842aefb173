//! Errors and warnings in a form that programs can act on.

use std::fmt;

use serde::{Serialize, Serializer};

/// An error or a warning. Programs branch on its code; its texts are for people, and may change in any release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Diagnostic {
    /// The kind of problem.
    pub code: DiagnosticCode,
    /// How serious it is.
    pub level: DiagnosticLevel,
    /// The cause. Without a `hint`, it may end with a remedy.
    pub message: String,
    /// The remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The line and column of a syntax error, both starting at 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<(u32, u32)>,
    /// The node that it concerns, as `type/id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The table that it concerns, without the prefix `cluster_`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
}

#[doc(hidden)]
impl Diagnostic {
    pub fn new(code: DiagnosticCode, message: impl Into<String>) -> Self {
        Self { code, level: code.level(), message: message.into(), hint: None, position: None, node: None, table: None }
    }

    /// A warning without a code of its own.
    pub fn other(message: impl Into<String>) -> Self {
        Self::new(DiagnosticCode::Other, message)
    }

    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    pub fn with_node(self, node: impl fmt::Display) -> Self {
        Self { node: Some(node.to_string()), ..self }
    }

    pub fn with_table(self, table: impl fmt::Display) -> Self {
        Self { table: Some(table.to_string()), ..self }
    }
}

/// The text of the error or warning: the message, and then the hint.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, "; {hint}"))
    }
}

/// How serious a [`Diagnostic`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum DiagnosticLevel {
    /// The request, or the change that it waited for, failed.
    Error,
    /// Data is stale, missing or converted, or the request had less effect than it asked for.
    Warning,
    /// A fact that needs no action.
    Note,
}

macro_rules! codes {
    ($($level:ident { $($variant:ident $name:literal $meaning:literal,)* })*) => {
        /// The kind of a [`Diagnostic`]. A released code keeps its meaning. A later release may give a problem a more
        /// specific one than `Failed`, `InvalidRequest`, `Other` or `DataMissing`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum DiagnosticCode {
            $($(#[doc = $meaning] $variant,)*)*
        }

        impl DiagnosticCode {
            /// Every code with its meaning.
            #[doc(hidden)]
            pub const ALL: &[(Self, &str)] = &[$($((Self::$variant, $meaning),)*)*];

            /// The name in protocols and tables, such as `node_stale`.
            pub fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                }
            }

            /// The code with this name, unless a later release added it.
            pub(crate) fn named(name: &str) -> Option<Self> {
                Self::ALL.iter().map(|(code, _)| *code).find(|code| code.as_str() == name)
            }

            #[doc(hidden)]
            pub fn level(self) -> DiagnosticLevel {
                match self {
                    $($(Self::$variant)|* => DiagnosticLevel::$level,)*
                }
            }
        }
    };
}

codes! {
    Error {
        Failed "failed" "A request or a source failed, for a reason without a code of its own.",
        InvalidRequest "invalid_request" "The statement or request is invalid, for a reason without a code of its own.",
        Syntax "syntax" "The statement is empty or cannot be parsed.",
        UnknownSchema "unknown_schema" "The schema does not exist.",
        UnknownTable "unknown_table" "The table does not exist, or no node has pushed it.",
        UnknownColumn "unknown_column" "The column does not exist, or no node has pushed it.",
        UnknownFunction "unknown_function" "The function does not exist.",
        NotFound "not_found" "The variable, session, query or HTTP route does not exist.",
        ReadOnly "read_only" "The statement writes, and either Unum does not support it or the session is read-only.",
        AuthenticationFailed "authentication_failed" "The credentials are missing or wrong.",
        PermissionDenied "permission_denied" "The user lacks a privilege.",
        LimitExceeded "limit_exceeded" "The request or its result is too large, or needs too much memory.",
        Overloaded "overloaded" "The replica is busy and did nothing. Retry after a pause.",
        Unavailable "unavailable" "No replica could serve the request, for example without a quorum. Retry.",
        HistoryUnavailable "history_unavailable" "This replica lacks samples that the query needs. Try another.",
        TooFewSamples "too_few_samples" "History has too few samples from the time of the finding to diagnose it.",
        Timeout "timeout" "The time limit expired.",
        Killed "killed" "The statement was cancelled.",
        Conflict "conflict" "The current state of the cluster rejects the change.",
        DuplicateKey "duplicate_key" "An operator table already has a row with this primary key.",
        InvalidRow "invalid_row" "A row does not fit the columns of an operator table.",
        LeaseHeld "lease_held" "Another publisher holds the lease on the node's name.",
        KeyExpired "key_expired" "The cluster no longer knows whether a push with this idempotency key was applied.",
        OtherCluster "other_cluster" "The replica belongs to another cluster than the request names.",
        SchemaChanged "schema_changed" "The columns of a watched result changed.",
        OutcomeUnknown "outcome_unknown" "The change may have been applied. Check before repeating it.",
        Internal "internal" "A bug in Unum.",
        ChangeFailed "change_failed" "The change that `WAIT` waited for failed.",
        ChangePending "change_pending" "`WAIT` expired while a running node was still pending. The change continues.",
    }
    Warning {
        Other "other" "A warning without a code of its own.",
        NodeStale "node_stale" "The node is not up, is overdue or cannot read its source, so its rows may be old or omitted.",
        TableStale "table_stale" "The node is up, but cannot collect the table.",
        NodeUnreported "node_unreported" "The node did not report the table for part of the range.",
        MoreNodes "more_nodes" "More nodes are stale or did not report than the other warnings name.",
        TableNotSampled "table_not_sampled" "The result is empty because no sample in the range has the table.",
        HistoryIncomplete "history_incomplete" "Part or all of the range has no samples, or none with the table.",
        InvalidValue "invalid_value" "A value could not be converted completely to a number or a time.",
        DivisionByZero "division_by_zero" "A division by zero gave NULL.",
        ColumnConverted "column_converted" "A column has held both numbers and strings, so its values are converted.",
        LocalTableEmpty "local_table_empty" "The query reads `T`, but only `cluster_T` has rows.",
        FindingsIncomplete "findings_incomplete" "Findings are missing, hidden or out of date.",
        DataMissing "data_missing" "A source lacks data, for a reason without a code of its own.",
        Truncated "truncated" "A source has published only a part of a table, such as its first `rows_max` rows.",
        MissingPrivilege "missing_privilege" "The monitoring account cannot read the data.",
        MissingExtension "missing_extension" "The database lacks an extension that provides the data.",
        ReadOnlyAccount "read_only_account" "The monitoring account cannot change settings.",
        NeverCollected "never_collected" "The agent omits this data on every server of this engine.",
    }
    Note {
        SampleRead "sample_read" "`AS OF` selected this sample.",
        HistoryStart "history_start" "The condition reaches back before the oldest sample.",
    }
}

impl Serialize for DiagnosticCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
