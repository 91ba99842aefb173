//! Classifies a server's messages by SQLSTATE and origin.

use crate::readers::redact::Origin;

/// The SQLSTATE, its condition name, and how its messages start. The text after a `*` must occur later in the message.
const CONDITIONS: &[(&str, &str, &[&str])] = &[
    ("00000", "successful_completion", &[]),
    ("01000", "warning", &[]),
    (
        "08006",
        "connection_failure",
        &["could not receive data from client", "could not send data to client", "connection to client lost"],
    ),
    ("08P01", "protocol_violation", &[]),
    ("0A000", "feature_not_supported", &["cached plan must not change result type"]),
    ("21000", "cardinality_violation", &["more than one row returned by a subquery"]),
    ("22001", "string_data_right_truncation", &["value too long for type "]),
    (
        "22003",
        "numeric_value_out_of_range",
        &[
            "integer out of range",
            "smallint out of range",
            "bigint out of range",
            "numeric field overflow",
            r#"value "*" is out of range for type "#,
        ],
    ),
    (
        "22007",
        "invalid_datetime_format",
        &[
            "invalid input syntax for type date",
            "invalid input syntax for type time",
            "invalid input syntax for type interval",
        ],
    ),
    ("22008", "datetime_field_overflow", &["date/time field value out of range"]),
    ("2200H", "sequence_generator_limit_exceeded", &["nextval: reached "]),
    ("22012", "division_by_zero", &["division by zero"]),
    ("22021", "character_not_in_repertoire", &["invalid byte sequence for encoding "]),
    ("22023", "invalid_parameter_value", &["invalid value for parameter "]),
    (
        "22P02",
        "invalid_text_representation",
        &["invalid input syntax for ", "invalid input value for enum ", "malformed array literal"],
    ),
    ("23502", "not_null_violation", &["null value in column "]),
    ("23503", "foreign_key_violation", &["insert or update on table ", "update or delete on table "]),
    ("23505", "unique_violation", &["duplicate key value violates "]),
    ("23514", "check_violation", &["new row for relation ", "no partition of relation "]),
    ("23P01", "exclusion_violation", &["conflicting key value violates "]),
    ("25006", "read_only_sql_transaction", &["cannot execute * in a read-only transaction"]),
    ("25P02", "in_failed_sql_transaction", &["current transaction is aborted"]),
    ("25P03", "idle_in_transaction_session_timeout", &["terminating connection due to idle-in-transaction timeout"]),
    ("26000", "invalid_sql_statement_name", &[r#"prepared statement "*" does not exist"#]),
    ("28000", "invalid_authorization_specification", &["no pg_hba.conf entry ", "pg_hba.conf rejects "]),
    ("28P01", "invalid_password", &["password authentication failed "]),
    ("3D000", "invalid_catalog_name", &[r#"database "*" does not exist"#]),
    (
        "40001",
        "serialization_failure",
        &[
            "could not serialize access ",
            "canceling statement due to conflict with recovery",
            "terminating connection due to conflict with recovery",
        ],
    ),
    ("40P01", "deadlock_detected", &["deadlock detected"]),
    ("42501", "insufficient_privilege", &["permission denied ", "must be owner of "]),
    (
        "42601",
        "syntax_error",
        &["syntax error ", "unterminated ", "trailing junk after ", "zero-length delimited identifier"],
    ),
    ("42703", "undefined_column", &["column * does not exist"]),
    ("42704", "undefined_object", &[]),
    ("42804", "datatype_mismatch", &[]),
    ("42883", "undefined_function", &["function * does not exist", "operator does not exist"]),
    ("42P01", "undefined_table", &[r#"relation "*" does not exist"#]),
    ("42P05", "duplicate_prepared_statement", &[r#"prepared statement "*" already exists"#]),
    ("42P07", "duplicate_table", &[r#"relation "*" already exists"#]),
    ("53100", "disk_full", &["could not *: No space left on device"]),
    ("53200", "out_of_memory", &["out of memory", "out of shared memory"]),
    (
        "53300",
        "too_many_connections",
        &["sorry, too many clients already", "remaining connection slots are reserved ", "too many connections for "],
    ),
    ("53400", "configuration_limit_exceeded", &["temporary file size exceeds "]),
    ("54000", "program_limit_exceeded", &["database is not accepting commands "]),
    ("55000", "object_not_in_prerequisite_state", &[]),
    ("55P03", "lock_not_available", &["canceling statement due to lock timeout", "could not obtain lock on "]),
    (
        "57014",
        "query_canceled",
        &[
            "canceling statement due to statement timeout",
            "canceling statement due to user request",
            "canceling autovacuum task",
        ],
    ),
    ("57P01", "admin_shutdown", &["terminating connection due to administrator command"]),
    ("57P02", "crash_shutdown", &["terminating connection because of crash "]),
    ("57P03", "cannot_connect_now", &["the database system is "]),
    ("58030", "io_error", &["could not *: Input/output error"]),
    ("58P01", "undefined_file", &["requested WAL segment "]),
    ("P0001", "raise_exception", &[]),
    ("XX000", "internal_error", &[]),
    ("XX001", "data_corrupted", &["invalid page in block "]),
    ("XX002", "index_corrupted", &[]),
];

/// Who wrote a message. `RAISE` can give any code and text, but the first line of the context then names it.
pub(super) fn origin(code: &str, context: &str, may_lack_context: bool) -> Origin {
    let mut words = context.lines().next().unwrap_or_default().split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    if ["P0001", "P0004"].contains(&code) || words.any(|word| word == "RAISE" || word == "ASSERT") {
        Origin::Application
    } else if context.is_empty() && !may_lack_context {
        Origin::Server
    } else {
        // Other procedural languages do not mark the errors that a function raises.
        Origin::Unknown
    }
}

pub(super) fn name(code: &str) -> Option<&'static str> {
    CONDITIONS.iter().find(|(known, ..)| *known == code).map(|(_, name, _)| *name)
}

pub(super) fn is_known(code: &str) -> bool {
    name(code).is_some()
}

/// The SQLSTATE of an English message. By default, the `stderr` format has none.
pub(super) fn code(message: &str) -> Option<&'static str> {
    let matches = |pattern: &&str| {
        let (start, later) = pattern.split_once('*').unwrap_or((pattern, ""));
        message.strip_prefix(start).is_some_and(|rest| rest.contains(later))
    };
    CONDITIONS.iter().find(|(.., patterns)| patterns.iter().any(matches)).map(|(code, ..)| *code)
}
