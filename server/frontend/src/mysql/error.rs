//! MySQL errors: an error number, a SQLSTATE and Unum's message.
//!
//! Drivers depend on the number: they use 1146 to detect a missing table, expect 1317 from a cancelled statement, and
//! reconnect on 1053.

use std::net::IpAddr;

use mysql_common::packets::{ErrPacket, ServerError, SqlState};
use mysql_common::proto::MySerialize;
use unum_common::log_throttle::LogThrottle;
use unum_service::auth::login::LogInError;
use unum_service::{live, query};
use unum_sql::{ErrorKind, Named};

use super::wire::ConnectionError;

/// An error in MySQL's format.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    /// The MySQL error number.
    pub code: u16,
    /// SQLSTATE.
    pub state: &'static [u8; 5],
    /// The human-readable description.
    pub message: String,
}

const UNKNOWN_SCHEMA: u16 = 1049;

const GENERAL: &[u8; 5] = b"HY000";
const SYNTAX: &[u8; 5] = b"42000";
const CONNECTION: &[u8; 5] = b"08S01";

/// The number and SQLSTATE for a limit on concurrent statements or watches.
pub(crate) const TOO_MANY: (u16, &[u8; 5]) = (1226, SYNTAX);

impl Failure {
    const fn new(code: u16, state: &'static [u8; 5], message: String) -> Self {
        Self { code, state, message }
    }

    /// The connection limit was reached.
    pub(crate) fn too_many_connections(why: &str) -> Self {
        Self::new(1040, b"08004", format!("too many connections: {why}; try another replica"))
    }

    /// The replica is shutting down.
    pub(crate) fn stopping() -> Self {
        Self::new(1053, CONNECTION, "the replica is stopping; connect to another one".to_owned())
    }

    /// The connection was closed by `KILL`.
    pub(crate) fn killed() -> Self {
        Self::new(1317, b"70100", "the connection was killed".to_owned())
    }

    /// Authentication failed.
    pub(crate) fn denied(user: &str, host: IpAddr, why: impl std::fmt::Display) -> Self {
        Self::new(1045, b"28000", format!("access denied for user '{user}'@'{host}': {why}"))
    }

    /// The connection's local user has no access.
    pub(super) fn local_user(why: String) -> Self {
        Self::new(1130, GENERAL, why)
    }

    /// Omits the name of an unknown default schema, because `mysql -p secret` sends the password as that name.
    pub(super) fn without_schema_name(self) -> Self {
        let message = "unknown schema in the connection's settings; use unum or none (monitored databases are not \
                       schemas). A word after -p and a space is read as the schema: type the password only at the prompt";
        if self.code == UNKNOWN_SCHEMA { Self { message: message.to_owned(), ..self } } else { self }
    }

    /// The client did not use TLS, which the cluster requires.
    pub(crate) fn insecure() -> Self {
        let why = "this cluster requires TLS; connect with --ssl-ca=replicas-authority.pem and --ssl-mode=VERIFY_CA \
             (mysql) or --ssl-verify-server-cert (mariadb)";
        Self::new(3159, GENERAL, why.to_owned())
    }

    /// The replica is waiting for bootstrap.
    pub(crate) fn waits(why: String) -> Self {
        Self::new(3032, GENERAL, why)
    }

    /// The command is unsupported.
    pub(crate) fn unknown_command(command: u8) -> Self {
        Self::new(1047, CONNECTION, format!("unknown command {command:#04x}"))
    }

    /// The prepared statement does not exist.
    pub(crate) fn unknown_statement(id: u32) -> Self {
        Self::new(1243, GENERAL, format!("unknown prepared statement {id}; prepare it on this connection"))
    }

    /// A fetch from a statement that has no open cursor.
    pub(super) fn no_cursor(id: u32) -> Self {
        Self::new(1421, GENERAL, format!("prepared statement {id} has no open cursor; execute it with a cursor first"))
    }

    /// The open cursors would hold more than `max` bytes.
    pub(super) fn cursors_too_large(max: usize) -> Self {
        let why = format!(
            "the open cursors on this replica would exceed {max} bytes; select fewer rows, or execute the statement \
             without a cursor"
        );
        Self::new(1041, GENERAL, why)
    }

    /// The prepared statement limit was reached.
    pub(crate) fn too_many_statements(max: usize) -> Self {
        let why = format!(
            "a connection is limited to {max} prepared statements and 8 MiB in total; close some or open another \
             connection"
        );
        Self::new(1461, SYNTAX, why)
    }

    /// The parameters of a prepared statement are malformed.
    pub(crate) fn wrong_arguments(why: impl std::fmt::Display) -> Self {
        Self::new(1210, GENERAL, format!("invalid prepared statement parameters: {why}"))
    }

    /// Encodes an ERR packet.
    pub(crate) fn packet(&self) -> Vec<u8> {
        let state = SqlState::new(*self.state);
        let mut packet = Vec::new();
        ErrPacket::Error(ServerError::new(self.code, Some(state), self.message.as_bytes())).serialize(&mut packet);
        packet
    }
}

impl From<&ConnectionError> for Failure {
    fn from(broken: &ConnectionError) -> Self {
        let (code, state) = match broken {
            ConnectionError::TooLarge(_) => (1153, CONNECTION),
            ConnectionError::OutOfOrder => (1156, CONNECTION),
            ConnectionError::Malformed(_) => (1835, GENERAL),
            ConnectionError::Io(_) => (1159, CONNECTION),
        };
        Self::new(code, state, broken.to_string())
    }
}

impl From<LogInError> for Failure {
    fn from(error: LogInError) -> Self {
        match error {
            LogInError::Wrong | LogInError::NotNeeded => Self::new(1045, b"28000", error.to_string()),
            LogInError::Busy | LogInError::Barrier(_) => Self::new(1105, GENERAL, error.to_string()),
        }
    }
}

impl From<query::Error> for Failure {
    fn from(error: query::Error) -> Self {
        static LOG: LogThrottle = LogThrottle::new();
        let (code, state) = number_and_state(&error);
        if let query::Error::Sql(unum_sql::Error::Internal(_)) = &error
            && let Some(before) = LOG.now()
        {
            tracing::error!(%error, before, "query failed");
        }
        Self::new(code, state, error.to_string())
    }
}

/// The MySQL error number and SQLSTATE of a failed statement, for every protocol.
pub(crate) fn number_and_state(error: &query::Error) -> (u16, &'static [u8; 5]) {
    match error {
        query::Error::Sql(error) => of_statement(error),
        query::Error::Deadline(_) | query::Error::Interrupted(_) => (3024, GENERAL),
        query::Error::Killed(_) | query::Error::Gone | query::Error::ChangeEnded(_) => (1317, b"70100"),
        query::Error::NoQuery(_) => (1094, GENERAL),
        query::Error::OverMemory(_) => (1041, GENERAL),
        query::Error::TooMany(_) => TOO_MANY,
        query::Error::Stopping { .. } => (1053, CONNECTION),
        query::Error::Barrier(_)
        | query::Error::NoLeader(_)
        | query::Error::ChangeUnknown(_)
        | query::Error::KillUnknown(_)
        | query::Error::ChangeFailed(_)
        | query::Error::ChangePending(_)
        | query::Error::ChangeRefused(_)
        | query::Error::KillFailed { .. } => (1105, GENERAL),
    }
}

/// The MySQL error number and SQLSTATE of a failed watch.
pub(crate) fn number_and_state_of_watch(error: &live::Error) -> (u16, &'static [u8; 5]) {
    match error {
        live::Error::Query(error) => number_and_state(error),
        live::Error::LiveLimit { .. } => TOO_MANY,
        live::Error::SchemaChanged => (1412, GENERAL),
        live::Error::Overtaken => (1161, CONNECTION),
    }
}

fn of_statement(error: &unum_sql::Error) -> (u16, &'static [u8; 5]) {
    match error {
        unum_sql::Error::Invalid(_) | unum_sql::Error::Unavailable(_) | unum_sql::Error::TooFewSamples(_) => {
            (1105, GENERAL)
        }
        unum_sql::Error::Wrong(ErrorKind::Ambiguous, _) => (1052, b"23000"),
        unum_sql::Error::Wrong(ErrorKind::Ungrouped, _) => (1055, SYNTAX),
        unum_sql::Error::Wrong(ErrorKind::Undistinct, _) => (3065, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::OutOfRange, _) => (1690, b"22003"),
        unum_sql::Error::Wrong(ErrorKind::Value, _) => (1231, SYNTAX),
        unum_sql::Error::Wrong(ErrorKind::TimeZone, _) => (1298, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::ReadOnly, _) => (1238, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::TableExists, _) => (1050, b"42S01"),
        unum_sql::Error::Wrong(ErrorKind::UnknownView, _) => (1051, b"42S02"),
        unum_sql::Error::Wrong(ErrorKind::NotAView, _) => (1347, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::InvalidView, _) => (1356, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::ViewCycle, _) => (1462, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::ViewVariable, _) => (1351, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::ViewColumnCount, _) => (1353, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::DuplicateColumn, _) => (1060, b"42S21"),
        unum_sql::Error::Wrong(ErrorKind::DuplicateKey, _) => (1062, b"23000"),
        unum_sql::Error::Wrong(ErrorKind::ValueCount, _) => (1136, b"21S01"),
        unum_sql::Error::Wrong(ErrorKind::NullValue, _) => (1048, b"23000"),
        unum_sql::Error::Wrong(ErrorKind::NoDefault, _) => (1364, GENERAL),
        unum_sql::Error::Wrong(ErrorKind::WrongType, _) => (1366, b"22007"),
        unum_sql::Error::Wrong(ErrorKind::ColumnRange, _) => (1264, b"22003"),
        unum_sql::Error::Wrong(ErrorKind::TooLong, _) => (1406, b"22001"),
        unum_sql::Error::Wrong(ErrorKind::TableFull, _) => (1114, GENERAL),
        unum_sql::Error::Syntax(_) => (1064, SYNTAX),
        unum_sql::Error::Empty => (1065, SYNTAX),
        unum_sql::Error::Unknown(Named::Schema, _) => (UNKNOWN_SCHEMA, SYNTAX),
        unum_sql::Error::Unknown(Named::Table, _) => (1146, b"42S02"),
        unum_sql::Error::Unknown(Named::Column, _) => (1054, b"42S22"),
        unum_sql::Error::Unknown(Named::Function, _) => (1305, SYNTAX),
        unum_sql::Error::Unknown(Named::Variable, _) => (1193, GENERAL),
        unum_sql::Error::Unknown(Named::Session, _) => (1094, GENERAL),
        unum_sql::Error::ReadsOnly(_) => (1290, GENERAL),
        unum_sql::Error::Denied(_) => (1142, SYNTAX),
        unum_sql::Error::TooLarge(_) => (1104, SYNTAX),
        unum_sql::Error::Internal(_) => (1815, GENERAL),
    }
}
