//! Session variables, assigned by SET and read by `@@name` and SHOW VARIABLES.
//!
//! Their values are sent with each request (`SqlSession`); the engine does not store them.

use std::cell::Cell;
use std::collections::BTreeSet;

use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{Consistency, QueryId, SqlSession, UserName};

use crate::Dialect;
use crate::functions::zone::Zone;
use crate::running::{self, Audience};
use crate::syntax::modes;
use crate::{Error, ErrorKind, Limits, Named, suggest};

/// A system variable.
struct Variable {
    name: &'static str,
    /// The variable's default value.
    first: DefaultValue,
    takes: AcceptedValues,
}

/// The variable's default value.
enum DefaultValue {
    /// NULL.
    Null,
    Text(&'static str),
    Number(u64),
    /// Computed from the session and the replica.
    Of(fn(&Context<'_>) -> String),
}

/// The values that SET accepts for a variable.
#[derive(Clone, Copy)]
enum AcceptedValues {
    /// The variable is read-only.
    Nothing,
    /// Any value. It is stored and shown for client compatibility, but has no effect.
    Anything,
    /// Any value, for client compatibility. The variable goes on to show what is in effect.
    Ignored,
    /// 0 or 1. It is shown as OFF or ON.
    Flag,
    /// An integer.
    Number,
    /// A list of supported SQL modes, stored without duplicates.
    Modes,
    /// Values that pass a check, whose error describes the valid values.
    Checked(Check),
}

type Check = fn(&str) -> Result<(), String>;

/// Session and replica state available to a statement. Records whether the statement accessed it.
#[derive(Debug, Clone)]
pub struct Context<'a> {
    session: &'a SqlSession,
    limits: &'a Limits,
    own: &'a str,
    user: &'a str,
    query_id: QueryId,
    dialect: Dialect,
    asked: Cell<bool>,
}

impl<'a> Context<'a> {
    /// Creates a context. `own` is the replica's node name, and `query_id` is the statement's ID in `processlist`.
    pub fn new(session: &'a SqlSession, limits: &'a Limits, own: &'a str, user: &'a str, query_id: QueryId) -> Self {
        Self { session, limits, own, user, query_id, dialect: Dialect::Current, asked: Cell::new(false) }
    }

    /// The same context for a stored definition.
    pub fn in_dialect(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// The collation in which constants are compared with each other.
    pub(crate) fn collation(&self) -> &'a str {
        self.session().variables.get(COLLATION_CONNECTION).map_or(COLLATION, String::as_str)
    }

    /// Whether the statement accessed this context, in which case the same text may mean something else next time.
    pub fn was_asked(&self) -> bool {
        self.asked.get()
    }

    fn mark_accessed<T>(&self, what: T) -> T {
        self.asked.set(true);
        what
    }

    pub fn session(&self) -> &'a SqlSession {
        self.mark_accessed(self.session)
    }

    /// The session time zone. It is part of the plan cache key, so this access is not recorded.
    pub fn time_zone(&self) -> &'a str {
        time_zone(self.session)
    }

    /// The default escape character of LIKE. It is part of the plan cache key.
    pub fn escape(&self) -> &'static str {
        if modes::has_no_escapes(self.session) { "" } else { "\\" }
    }

    /// The row limit for a SELECT without LIMIT. It is part of the plan cache key.
    pub fn select_limit(&self) -> Option<u64> {
        select_limit(self.session)
    }

    /// The limits of the replica.
    pub fn limits(&self) -> &'a Limits {
        running::mark_untracked();
        self.mark_accessed(self.limits)
    }

    /// The replica's node name.
    pub fn own(&self) -> &'a str {
        self.mark_accessed(self.own)
    }

    /// The session's user.
    pub fn user(&self) -> &'a str {
        running::restrict_to(Audience::User);
        self.mark_accessed(self.user)
    }

    /// The statement's ID in `processlist`.
    pub fn query_id(&self) -> QueryId {
        running::restrict_to(Audience::Connection);
        self.mark_accessed(self.query_id)
    }
}

/// The variable that clients set to 0 if they commit explicitly. Unum never has pending writes to commit.
pub const AUTOCOMMIT: &str = "autocommit";
/// The variable that `SET NAMES … COLLATE` sets.
pub const COLLATION_CONNECTION: &str = "collation_connection";
/// 1 if the session is read-only.
pub const READ_ONLY: &str = "transaction_read_only";
/// Whether a transaction is open from the client's point of view.
pub const IN_TRANSACTION: &str = "in_transaction";
/// 1 if the current or next transaction is read-only. Clients cannot read or set it by name.
pub const IN_READ_ONLY_TRANSACTION: &str = "in_read_only_transaction";
/// The revision that the session's snapshot transaction reads, or 0.
pub const SNAPSHOT_REVISION: &str = "snapshot_revision";
/// The row limit for a SELECT without LIMIT.
pub const SQL_SELECT_LIMIT: &str = "sql_select_limit";
/// The connection's idle timeout, in seconds.
pub const WAIT_TIMEOUT: &str = "wait_timeout";
/// The roles that are active in the session.
pub const ACTIVE_ROLES: &str = "active_roles";
/// The session's read consistency level.
pub const CONSISTENCY: &str = "consistency";
/// 1 if every table includes the nodes that no longer run, as in schema `last_known`.
pub const LAST_KNOWN: &str = "last_known";
/// The statement timeout in milliseconds. 0 uses the client's deadline.
pub const MAX_EXECUTION_TIME: &str = "max_execution_time";
/// The variable for the per-statement memory limit. A session's limit cannot exceed the replica's.
pub const QUERY_MEMORY_BYTES_MAX: &str = "query_memory_bytes_max";
/// The variable for the maximum number of result rows. Like [`QUERY_MEMORY_BYTES_MAX`], it cannot exceed the replica's
/// limit.
pub const RESULT_ROWS_MAX: &str = "result_rows_max";
/// The time zone used to display, parse and truncate times.
pub(crate) const TIME_ZONE: &str = "time_zone";
/// The variable for the maximum result size. Like [`QUERY_MEMORY_BYTES_MAX`], it cannot exceed the replica's limit.
pub const RESULT_BYTES_MAX: &str = "result_bytes_max";

fn consistency(value: &str) -> Result<(), String> {
    value.parse::<Consistency>().map(drop).map_err(|invalid| invalid.remedy)
}

fn zone(value: &str) -> Result<(), String> {
    match Zone::parse(value) {
        Some(_) => Ok(()),
        None => Err("expected SYSTEM (UTC), an offset such as +02:00, or a name such as Europe/Berlin".into()),
    }
}

fn roles(value: &str) -> Result<(), String> {
    if value == ALL_ROLES || role_names(value).is_some() {
        return Ok(());
    }
    Err("expected ALL, NONE or role names; use SET ROLE".into())
}

const ALL_ROLES: &str = "ALL";

fn role_names(value: &str) -> Option<BTreeSet<UserName>> {
    match value {
        "NONE" => Some(BTreeSet::new()),
        names => names.split(',').map(|name| name.parse().ok()).collect(),
    }
}

/// The roles to which the session has limited itself, if any. An invalid value leaves it none.
pub fn chosen_roles(session: &SqlSession) -> Option<BTreeSet<UserName>> {
    let value = session.variables.get(ACTIVE_ROLES).filter(|value| *value != ALL_ROLES)?;
    Some(role_names(value).unwrap_or_default())
}

/// Whether the session is in a snapshot transaction.
pub fn has_snapshot(session: &SqlSession) -> bool {
    session.variables.get(SNAPSHOT_REVISION).is_some_and(|revision| revision != "0")
}

/// Whether the session has set [`LAST_KNOWN`].
pub fn reads_last_known(session: &SqlSession) -> bool {
    session.variables.get(LAST_KNOWN).is_some_and(|flag| flag != "0")
}

/// The character set of all text.
const CHARACTERS: &str = "utf8mb4";
const COLLATION: &str = "utf8mb4_bin";

/// The default idle timeout, in seconds.
pub const WAIT_S: u64 = 28_800;

/// The locale for month and weekday names.
const LANGUAGE: &str = "en_US";

fn language(value: &str) -> Result<(), String> {
    if value == LANGUAGE { Ok(()) } else { Err(format!("only {LANGUAGE} is supported")) }
}

/// Each statement reads the latest revision, except in a snapshot transaction.
fn isolation(context: &Context<'_>) -> String {
    if has_snapshot(context.session()) { "REPEATABLE-READ" } else { "READ-COMMITTED" }.to_owned()
}

/// The replica ID, taken from the suffix of its node name.
fn server_id(context: &Context<'_>) -> String {
    context.own().rsplit('_').next().unwrap_or_default().to_owned()
}

#[rustfmt::skip]
static VARIABLES: &[Variable] = &[
    Variable { name: ACTIVE_ROLES, first: DefaultValue::Text("ALL"), takes: AcceptedValues::Checked(roles) },
    Variable { name: "auto_increment_increment", first: DefaultValue::Number(1), takes: AcceptedValues::Anything },
    Variable { name: AUTOCOMMIT, first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: "basedir", first: DefaultValue::Text(""), takes: AcceptedValues::Nothing },
    Variable { name: "bulk_insert_buffer_size", first: DefaultValue::Number(8_388_608), takes: AcceptedValues::Number },
    Variable { name: "character_set_client", first: DefaultValue::Text(CHARACTERS), takes: AcceptedValues::Anything },
    Variable { name: "character_set_connection", first: DefaultValue::Text(CHARACTERS), takes: AcceptedValues::Anything },
    Variable { name: "character_set_database", first: DefaultValue::Text(CHARACTERS), takes: AcceptedValues::Anything },
    Variable { name: "character_set_results", first: DefaultValue::Text(CHARACTERS), takes: AcceptedValues::Anything },
    Variable { name: "character_set_server", first: DefaultValue::Text(CHARACTERS), takes: AcceptedValues::Anything },
    Variable { name: "character_set_system", first: DefaultValue::Text(CHARACTERS), takes: AcceptedValues::Nothing },
    Variable { name: COLLATION_CONNECTION, first: DefaultValue::Text(COLLATION), takes: AcceptedValues::Anything },
    Variable { name: "collation_database", first: DefaultValue::Text(COLLATION), takes: AcceptedValues::Anything },
    Variable { name: "collation_server", first: DefaultValue::Text(COLLATION), takes: AcceptedValues::Anything },
    Variable { name: CONSISTENCY, first: DefaultValue::Text("linearizable"), takes: AcceptedValues::Checked(consistency) },
    Variable { name: "datadir", first: DefaultValue::Text(""), takes: AcceptedValues::Nothing },
    Variable { name: "default_storage_engine", first: DefaultValue::Text("Unum"), takes: AcceptedValues::Anything },
    Variable { name: "default_week_format", first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "div_precision_increment", first: DefaultValue::Number(4), takes: AcceptedValues::Nothing },
    Variable { name: "error_count", first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "event_scheduler", first: DefaultValue::Text("DISABLED"), takes: AcceptedValues::Nothing },
    Variable { name: "foreign_key_checks", first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: "group_concat_max_len", first: DefaultValue::Number(u64::MAX), takes: AcceptedValues::Number },
    Variable { name: "hostname", first: DefaultValue::Of(|c| c.own().into()), takes: AcceptedValues::Nothing },
    Variable { name: IN_TRANSACTION, first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "identity", first: DefaultValue::Number(0), takes: AcceptedValues::Anything },
    Variable { name: "information_schema_stats_expiry", first: DefaultValue::Number(0), takes: AcceptedValues::Number },
    Variable { name: "init_connect", first: DefaultValue::Text(""), takes: AcceptedValues::Nothing },
    Variable { name: "innodb_read_only", first: DefaultValue::Number(1), takes: AcceptedValues::Nothing },
    Variable { name: "innodb_lock_wait_timeout", first: DefaultValue::Number(50), takes: AcceptedValues::Number },
    Variable { name: "interactive_timeout", first: DefaultValue::Number(WAIT_S), takes: AcceptedValues::Number },
    Variable { name: "join_buffer_size", first: DefaultValue::Number(262_144), takes: AcceptedValues::Number },
    Variable { name: "last_insert_id", first: DefaultValue::Number(0), takes: AcceptedValues::Anything },
    Variable { name: LAST_KNOWN, first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "lc_messages", first: DefaultValue::Text(LANGUAGE), takes: AcceptedValues::Anything },
    Variable { name: "lc_time_names", first: DefaultValue::Text(LANGUAGE), takes: AcceptedValues::Checked(language) },
    Variable { name: "license", first: DefaultValue::Text(env!("CARGO_PKG_LICENSE")), takes: AcceptedValues::Nothing },
    Variable { name: "local_infile", first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "lock_wait_timeout", first: DefaultValue::Number(31_536_000), takes: AcceptedValues::Number },
    Variable { name: "log_bin", first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "lower_case_table_names", first: DefaultValue::Number(2), takes: AcceptedValues::Nothing },
    Variable { name: "max_allowed_packet", first: DefaultValue::Number(MESSAGE_BYTES_MAX as u64), takes: AcceptedValues::Nothing },
    Variable { name: MAX_EXECUTION_TIME, first: DefaultValue::Number(0), takes: AcceptedValues::Number },
    Variable { name: "max_heap_table_size", first: DefaultValue::Number(16_777_216), takes: AcceptedValues::Number },
    Variable { name: "max_join_size", first: DefaultValue::Number(u64::MAX), takes: AcceptedValues::Number },
    Variable { name: "net_read_timeout", first: DefaultValue::Number(30), takes: AcceptedValues::Number },
    Variable { name: "net_write_timeout", first: DefaultValue::Number(60), takes: AcceptedValues::Number },
    Variable { name: "optimizer_switch", first: DefaultValue::Text(""), takes: AcceptedValues::Anything },
    Variable { name: "performance_schema", first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "profiling", first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "protocol_version", first: DefaultValue::Number(10), takes: AcceptedValues::Nothing },
    Variable { name: QUERY_MEMORY_BYTES_MAX, first: DefaultValue::Of(|c| c.limits().memory_bytes.to_string()), takes: AcceptedValues::Number },
    Variable { name: "read_only", first: DefaultValue::Number(1), takes: AcceptedValues::Nothing },
    Variable { name: RESULT_BYTES_MAX, first: DefaultValue::Of(|c| c.limits().bytes.to_string()), takes: AcceptedValues::Number },
    Variable { name: RESULT_ROWS_MAX, first: DefaultValue::Of(|c| c.limits().rows.to_string()), takes: AcceptedValues::Number },
    Variable { name: "server_id", first: DefaultValue::Of(server_id), takes: AcceptedValues::Nothing },
    Variable { name: "session_track_schema", first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "session_track_system_variables", first: DefaultValue::Text(""), takes: AcceptedValues::Anything },
    Variable { name: "slow_query_log", first: DefaultValue::Number(1), takes: AcceptedValues::Nothing },
    Variable { name: SNAPSHOT_REVISION, first: DefaultValue::Number(0), takes: AcceptedValues::Nothing },
    Variable { name: "socket", first: DefaultValue::Null, takes: AcceptedValues::Nothing },
    Variable { name: "sort_buffer_size", first: DefaultValue::Number(262_144), takes: AcceptedValues::Number },
    Variable { name: "sql_auto_is_null", first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "sql_big_selects", first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: "sql_log_bin", first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: modes::SQL_MODE, first: DefaultValue::Text(modes::PIPES_AS_CONCAT), takes: AcceptedValues::Modes },
    Variable { name: "sql_notes", first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: "sql_quote_show_create", first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: "sql_safe_updates", first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: SQL_SELECT_LIMIT, first: DefaultValue::Number(u64::MAX), takes: AcceptedValues::Number },
    Variable { name: "sql_warnings", first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "super_read_only", first: DefaultValue::Number(1), takes: AcceptedValues::Nothing },
    Variable { name: "system_time_zone", first: DefaultValue::Text(UTC), takes: AcceptedValues::Nothing },
    Variable { name: TIME_ZONE, first: DefaultValue::Text(UTC), takes: AcceptedValues::Checked(zone) },
    Variable { name: "tmp_table_size", first: DefaultValue::Number(16_777_216), takes: AcceptedValues::Number },
    Variable { name: "transaction_isolation", first: DefaultValue::Of(isolation), takes: AcceptedValues::Ignored },
    Variable { name: READ_ONLY, first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "tx_isolation", first: DefaultValue::Of(isolation), takes: AcceptedValues::Ignored },
    Variable { name: "tx_read_only", first: DefaultValue::Number(0), takes: AcceptedValues::Flag },
    Variable { name: "unique_checks", first: DefaultValue::Number(1), takes: AcceptedValues::Flag },
    Variable { name: "version", first: DefaultValue::Of(|_| version()), takes: AcceptedValues::Nothing },
    Variable { name: "version_comment", first: DefaultValue::Text("Unum: many nodes, one SQL table"), takes: AcceptedValues::Nothing },
    Variable { name: "version_compile_machine", first: DefaultValue::Text(std::env::consts::ARCH), takes: AcceptedValues::Nothing },
    Variable { name: "version_compile_os", first: DefaultValue::Text(std::env::consts::OS), takes: AcceptedValues::Nothing },
    Variable { name: WAIT_TIMEOUT, first: DefaultValue::Number(WAIT_S), takes: AcceptedValues::Number },
    Variable { name: "warning_count", first: DefaultValue::Of(|c| c.session().warnings.len().to_string()), takes: AcceptedValues::Nothing },
];

/// The result of `VERSION()`. MySQL clients detect features from its prefix.
pub fn version() -> String {
    concat!("8.4.2-unum-", env!("CARGO_PKG_VERSION")).into()
}

fn find(name: &str) -> Result<&'static Variable, Error> {
    VARIABLES.iter().find(|variable| variable.name == name).ok_or_else(|| {
        // Suggest only close misspellings. A setting of another database may share a prefix such as `innodb_` with a
        // variable without being a typo.
        let names = VARIABLES.iter().map(|variable| variable.name);
        let near = suggest::nearest(name, names).filter(|near| suggest::is_misspelling(name, near));
        let error = suggest::unknown(Named::Variable, name, near, "SHOW VARIABLES");
        Error::Unknown(Named::Variable, format!("{error} (for a database's settings, use SHOW CONFIG and SET CONFIG)"))
    })
}

/// The value of a variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Setting {
    /// NULL, which is also the value of an unset user variable.
    Null,
    /// A number in its original spelling.
    Number(String),
    /// Anything else.
    Text(String),
}

/// Prefixes string values of user variables in the session, to distinguish them from numbers.
const TEXT_MARK: char = '\'';

impl Setting {
    /// Converts to the untyped string in which system variables are validated and stored.
    pub(crate) fn into_plain(self) -> String {
        match self {
            Self::Null => String::new(),
            Self::Number(value) | Self::Text(value) => value,
        }
    }

    /// Encodes the value for storage in the session as variable `name`.
    pub(crate) fn into_stored(self, name: &str) -> String {
        match self {
            Self::Text(value) if name.starts_with('@') => format!("{TEXT_MARK}{value}"),
            other => other.into_plain(),
        }
    }

    fn kept(name: &str, value: &str) -> Self {
        match (name.starts_with('@'), value.strip_prefix(TEXT_MARK)) {
            (true, Some(text)) => Self::Text(text.to_owned()),
            (true, None) if value.is_empty() => Self::Null,
            (true, None) => Self::Number(value.to_owned()),
            (false, _) => Self::plain(value.to_owned()),
        }
    }

    fn plain(value: String) -> Self {
        if value.parse::<f64>().is_ok_and(f64::is_finite) { Self::Number(value) } else { Self::Text(value) }
    }
}

/// The value of a variable.
pub fn get(name: &str, context: &Context<'_>) -> Result<Setting, Error> {
    if let Some(set) = assigned(name, context) {
        return Ok(Setting::kept(name, set));
    }
    match name.starts_with('@') {
        true => Ok(Setting::Null),
        false => first(name, context),
    }
}

/// The value that the session has given to a variable, unless that has no effect on what it shows.
fn assigned<'a>(name: &str, context: &Context<'a>) -> Option<&'a String> {
    let value = context.session().variables.get(name)?;
    let is_ignored = |variable: &Variable| variable.name == name && matches!(variable.takes, AcceptedValues::Ignored);
    (!VARIABLES.iter().any(is_ignored)).then_some(value)
}

/// Returns the default value of a system variable.
pub fn first(name: &str, context: &Context<'_>) -> Result<Setting, Error> {
    Ok(match find(name)?.first {
        DefaultValue::Null => Setting::Null,
        DefaultValue::Text(text) => Setting::Text(text.to_owned()),
        DefaultValue::Number(number) => Setting::Number(number.to_string()),
        DefaultValue::Of(of) => Setting::plain(of(context)),
    })
}

/// All system variables by name, formatted for SHOW VARIABLES.
pub fn all(context: &Context<'_>) -> Vec<(&'static str, String)> {
    let value = |variable: &Variable| {
        let value = match assigned(variable.name, context) {
            Some(set) => set.clone(),
            None => first(variable.name, context).map_or_else(|_| String::new(), Setting::into_plain),
        };
        match (variable.takes, value.as_str()) {
            (AcceptedValues::Flag, "0") => "OFF".to_owned(),
            (AcceptedValues::Flag, "1") => "ON".to_owned(),
            _ => value,
        }
    };
    VARIABLES.iter().map(|variable| (variable.name, value(variable))).collect()
}

/// Validates an assignment to `name`, and encodes the value for storage in the session.
pub fn kept(name: &str, value: Setting) -> Result<String, Error> {
    if name.starts_with('@') {
        return Ok(value.into_stored(name));
    }
    let value = value.into_plain();
    let refused = |remedy: &str| {
        let mistake = if name == TIME_ZONE { ErrorKind::TimeZone } else { ErrorKind::Value };
        Error::Wrong(mistake, format!("invalid value {value:?} for {name}; {remedy}"))
    };
    match find(name)?.takes {
        AcceptedValues::Nothing => Err(Error::Wrong(
            ErrorKind::ReadOnly,
            format!("variable {name} is read-only; to change a monitored database's setting, use SET CONFIG"),
        )),
        AcceptedValues::Anything | AcceptedValues::Ignored => Ok(value),
        AcceptedValues::Flag => match value.to_ascii_uppercase().as_str() {
            "0" | "OFF" | "FALSE" => Ok("0".to_owned()),
            "1" | "ON" | "TRUE" => Ok("1".to_owned()),
            _ => Err(refused("expected ON or OFF")),
        },
        AcceptedValues::Number => match value.parse::<u64>() {
            Ok(number) => Ok(number.to_string()),
            Err(_) => Err(refused("expected a non-negative integer without a unit (see docs/reference/SQL.md)")),
        },
        AcceptedValues::Modes => modes::kept(&value).map_err(|remedy| refused(&remedy)),
        AcceptedValues::Checked(check) => check(&value).map(|()| value.clone()).map_err(|remedy| refused(&remedy)),
    }
}

/// The default time zone.
const UTC: &str = "UTC";

/// The session time zone, which defaults to UTC.
pub fn time_zone(session: &SqlSession) -> &str {
    session.variables.get(TIME_ZONE).map_or(UTC, String::as_str)
}

/// The session's row limit for a SELECT without LIMIT, if set.
pub fn select_limit(session: &SqlSession) -> Option<u64> {
    session.variables.get(SQL_SELECT_LIMIT)?.parse().ok().filter(|limit| *limit < u64::MAX)
}

/// A limit of the session, if one was SET.
pub fn limit(session: &SqlSession, name: &str) -> Option<usize> {
    session.variables.get(name)?.parse().ok()
}
