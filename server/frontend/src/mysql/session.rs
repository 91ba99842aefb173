//! The command loop of a MySQL connection.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use mysql_common::constants::{CapabilityFlags, Command, StatusFlags};
use tokio_util::sync::CancellationToken;
use unum_proto::model::limits::{QUERY_TIMEOUT_MS_DEFAULT, QUERY_TIMEOUT_MS_MAX, SQL_BYTES_MAX};
use unum_proto::model::{Principal, Query, ResultFooter, SqlSession, Value};
use unum_service::auth::principal::Requester;
use unum_service::query::{Error, Part, Parts, QueryService, ResultStream};
use unum_service::query_registry::OpenConnection;

use super::compression::Method;
use super::cursor::Cursor;
use super::error::Failure;
use super::handshake::{AuthenticatedClient, Authenticator, LOGIN_TIMEOUT, Refused};
use super::prepared::{Execution, Prepared};
use super::results::{self, End};
use super::rows::{Form, Rows};
use super::wire::{ConnectionError, Wire};

const QUIT: u8 = Command::COM_QUIT as u8;
const INIT_DB: u8 = Command::COM_INIT_DB as u8;
const QUERY: u8 = Command::COM_QUERY as u8;
const FIELD_LIST: u8 = Command::COM_FIELD_LIST as u8;
const STATISTICS: u8 = Command::COM_STATISTICS as u8;
const PROCESS_INFO: u8 = Command::COM_PROCESS_INFO as u8;
const PROCESS_KILL: u8 = Command::COM_PROCESS_KILL as u8;
const PING: u8 = Command::COM_PING as u8;
const CHANGE_USER: u8 = Command::COM_CHANGE_USER as u8;
const STMT_PREPARE: u8 = Command::COM_STMT_PREPARE as u8;
const STMT_EXECUTE: u8 = Command::COM_STMT_EXECUTE as u8;
const STMT_SEND_LONG_DATA: u8 = Command::COM_STMT_SEND_LONG_DATA as u8;
const STMT_CLOSE: u8 = Command::COM_STMT_CLOSE as u8;
const STMT_RESET: u8 = Command::COM_STMT_RESET as u8;
const STMT_FETCH: u8 = Command::COM_STMT_FETCH as u8;
const SET_OPTION: u8 = Command::COM_SET_OPTION as u8;
const RESET_CONNECTION: u8 = Command::COM_RESET_CONNECTION as u8;

/// The services that a MySQL connection uses.
#[derive(Debug, Clone)]
pub struct Services {
    /// Executes SQL statements.
    pub queries: Arc<QueryService>,
    /// Authenticates MySQL clients.
    pub doorkeeper: Authenticator,
}

/// A connection that has completed the handshake.
#[derive(Debug)]
pub(super) struct Session<'a> {
    services: &'a Services,
    connection: &'a OpenConnection,
    wire: Wire,
    host: IpAddr,
    /// The identity in the client's certificate, if any.
    shown: Option<Principal>,
    both: CapabilityFlags,
    requester: Requester,
    user: String,
    /// The session's SQL settings.
    sql: SqlSession,
    /// The highest revision read so far, which keeps the session's reads monotonic.
    seen: u64,
    prepared: Prepared,
}

/// Why a statement failed: an error for the client, or a broken connection.
enum StatementError {
    Told(Failure),
    Broken(ConnectionError),
}

impl From<ConnectionError> for StatementError {
    fn from(broken: ConnectionError) -> Self {
        Self::Broken(broken)
    }
}

impl From<Failure> for StatementError {
    fn from(failure: Failure) -> Self {
        Self::Told(failure)
    }
}

impl From<Error> for StatementError {
    fn from(error: Error) -> Self {
        Self::Told(error.into())
    }
}

impl From<unum_sql::Error> for StatementError {
    fn from(error: unum_sql::Error) -> Self {
        Error::from(error).into()
    }
}

impl<'a> Session<'a> {
    /// Creates a session. `both` holds the negotiated capabilities.
    pub(super) fn new(
        (services, connection): (&'a Services, &'a OpenConnection),
        mut wire: Wire,
        (host, shown, both): (IpAddr, Option<Principal>, CapabilityFlags),
        guest: AuthenticatedClient,
    ) -> Self {
        let requester = Requester {
            who: guest.who,
            host: host.to_string(),
            connection: Some(connection.id()),
            keeps_session: true,
        };
        connection.set_user(&guest.user, &requester.host);
        wire.admit();
        Self {
            services,
            connection,
            wire,
            host,
            shown,
            both,
            requester,
            user: guest.user,
            sql: SqlSession::default(),
            seen: 0,
            prepared: Prepared::default(),
        }
    }

    /// Serves commands until either side closes the connection.
    pub(super) async fn run(mut self, schema: Option<String>, stop: &CancellationToken) -> Result<(), ConnectionError> {
        if let Some(schema) = schema {
            match self.use_schema(&schema).await {
                Ok(()) => {}
                Err(StatementError::Told(failure)) => return self.end(&failure.without_schema_name()).await,
                Err(StatementError::Broken(broken)) => return Err(broken),
            }
        } else {
            self.done(0);
        }
        self.wire.flush().await?;
        // Like MySQL, prefer zlib if the client supports both.
        if self.both.contains(CapabilityFlags::CLIENT_COMPRESS) {
            self.wire.compress(Method::Zlib);
        } else if self.both.contains(CapabilityFlags::CLIENT_ZSTD_COMPRESSION_ALGORITHM) {
            self.wire.compress(Method::Zstd);
        }
        loop {
            self.connection.set_idle(unum_sql::current_schema(&self.sql));
            if !unum_sql::transaction::has_snapshot(&self.sql) {
                self.connection.release_snapshot();
            }
            self.wire.begin();
            let silent = tokio::time::sleep(self.wait_timeout());
            let packet = tokio::select! {
                // A command that arrives after KILL has returned must not run.
                biased;
                () = self.connection.killed() => return self.end(&Failure::killed()).await,
                () = stop.cancelled() => return self.end(&Failure::stopping()).await,
                packet = self.wire.read() => packet,
                () = silent => return Ok(()),
            };
            let packet = match packet {
                Ok(Some(packet)) => packet,
                Ok(None) => return Ok(()),
                Err(broken) => {
                    if matches!(broken, ConnectionError::TooLarge(_)) {
                        self.wire.discard_oversized().await;
                    }
                    let failure = Failure::from(&broken);
                    // The client may already have disconnected.
                    let _ = self.end(&failure).await;
                    return Err(broken);
                }
            };
            let Some((&command, packet)) = packet.split_first() else { return Err(ConnectionError::OutOfOrder) };
            if command == QUIT {
                return Ok(());
            }
            match self.answer(command, packet).await {
                Ok(()) => {}
                Err(StatementError::Told(failure)) => self.wire.put(&failure.packet()),
                Err(StatementError::Broken(broken)) => return Err(broken),
            }
            tokio::select! {
                sent = self.wire.flush() => sent?,
                () = self.connection.killed() => return Ok(()),
            }
        }
    }

    async fn answer(&mut self, command: u8, packet: &[u8]) -> Result<(), StatementError> {
        match command {
            QUERY => return self.script(packet).await,
            PING => self.done(0),
            INIT_DB => return self.use_schema(text(packet)?).await,
            FIELD_LIST => return self.fields(packet).await,
            STATISTICS => return self.statistics().await,
            PROCESS_INFO => return self.statement("SHOW PROCESSLIST", Vec::new(), Form::Text, false).await,
            PROCESS_KILL => {
                let id = packet.first_chunk().map(|id| u32::from_le_bytes(*id));
                let id = id.ok_or_else(|| ConnectionError::Malformed("KILL has no id".to_owned()))?;
                return self.statement(&format!("KILL CONNECTION {id}"), Vec::new(), Form::Text, false).await;
            }
            CHANGE_USER => return self.change_user(packet).await,
            RESET_CONNECTION => {
                self.sql = SqlSession { schema: std::mem::take(&mut self.sql.schema), ..SqlSession::default() };
                self.prepared = Prepared::default();
                self.done(0);
            }
            STMT_PREPARE => return self.prepare(text(packet)?).await,
            STMT_EXECUTE => {
                let Execution { sql, values, cursor_of } = self.prepared.execute(packet)?;
                return match cursor_of {
                    Some(id) => self.open_cursor(id, sql, values).await,
                    None => self.statement(&sql, values, Form::Binary, false).await,
                };
            }
            STMT_FETCH => return self.fetch(packet).await,
            STMT_SEND_LONG_DATA => self.prepared.append_long_data(packet),
            STMT_CLOSE => self.prepared.close(packet),
            STMT_RESET => {
                self.prepared.reset(packet)?;
                self.done(0);
            }
            SET_OPTION => {
                // Option 0 enables multiple statements.
                self.both.set(CapabilityFlags::CLIENT_MULTI_STATEMENTS, packet.first() == Some(&0));
                let end = self.status(0, false);
                self.wire.put(&end.old());
            }
            other => return Err(Failure::unknown_command(other).into()),
        }
        Ok(())
    }

    /// Sends an error and closes the connection.
    async fn end(mut self, failure: &Failure) -> Result<(), ConnectionError> {
        self.wire.put(&failure.packet());
        self.wire.flush().await?;
        self.wire.close().await;
        Ok(())
    }

    /// Writes the OK packet for a statement without rows.
    fn done(&mut self, warnings: usize) {
        let end = self.status(warnings, false);
        self.wire.put(&end.done());
    }

    fn status(&self, warnings: usize, more: bool) -> End {
        let set = |name: &str| self.sql.variables.get(name).map(String::as_str);
        let mut status = StatusFlags::empty();
        status.set(StatusFlags::SERVER_STATUS_AUTOCOMMIT, set(unum_sql::AUTOCOMMIT) != Some("0"));
        // PHP's PDO commits only if this flag is set.
        status.set(StatusFlags::SERVER_STATUS_IN_TRANS, set(unum_sql::IN_TRANSACTION) == Some("1"));
        status.set(StatusFlags::SERVER_MORE_RESULTS_EXISTS, more);
        // Clients choose their string escaping by this flag.
        status.set(StatusFlags::SERVER_STATUS_NO_BACKSLASH_ESCAPES, unum_sql::has_no_escapes(&self.sql));
        End { status, warnings, affected_rows: 0 }
    }

    /// The end of a statement that has this footer.
    fn end_of(&self, footer: &ResultFooter, warnings: usize, more: bool) -> End {
        let written = footer.written.unwrap_or_default();
        let counts_matches = self.both.contains(CapabilityFlags::CLIENT_FOUND_ROWS);
        End {
            affected_rows: if counts_matches { written.matched } else { written.affected },
            ..self.status(warnings, more)
        }
    }

    /// The idle timeout.
    fn wait_timeout(&self) -> Duration {
        let set = self.sql.variables.get(unum_sql::WAIT_TIMEOUT).and_then(|seconds| seconds.parse().ok());
        Duration::from_secs(set.unwrap_or(unum_sql::WAIT_S))
    }

    /// Whether the client expects legacy EOF packets.
    fn is_old(&self) -> bool {
        !self.both.contains(CapabilityFlags::CLIENT_DEPRECATE_EOF)
    }

    async fn change_user(&mut self, packet: &[u8]) -> Result<(), StatementError> {
        let who = (self.host, self.shown.clone());
        let admitted = self.services.doorkeeper.admit_other(&mut self.wire, packet, who);
        let late = |_| ConnectionError::Io(std::io::ErrorKind::TimedOut.into());
        let guest = match tokio::time::timeout(LOGIN_TIMEOUT, admitted).await.map_err(late)? {
            Ok(guest) => guest,
            Err(Refused::Broken(broken)) => return Err(broken.into()),
            // A failed user change leaves no authenticated user, so close the connection.
            Err(Refused::Told(failure)) => {
                self.wire.put(&failure.packet());
                self.wire.flush().await?;
                return Err(ConnectionError::Io(std::io::ErrorKind::PermissionDenied.into()).into());
            }
        };
        let before = (self.requester.who.clone(), self.user.clone(), std::mem::take(&mut self.sql));
        self.requester.who = guest.who;
        self.user = guest.user;
        let came = match guest.schema {
            Some(schema) => self.use_schema(&schema).await,
            None => {
                self.done(0);
                Ok(())
            }
        };
        match came {
            Ok(()) => {
                self.connection.set_user(&self.user, &self.requester.host);
                self.prepared = Prepared::default();
            }
            // Undo the user change if the schema cannot be selected.
            Err(_) => (self.requester.who, self.user, self.sql) = before,
        }
        came
    }

    async fn use_schema(&mut self, schema: &str) -> Result<(), StatementError> {
        self.statement(&format!("USE `{}`", schema.replace('`', "``")), Vec::new(), Form::Text, false).await
    }

    /// Handles `COM_FIELD_LIST`, which clients use for name completion.
    async fn fields(&mut self, packet: &[u8]) -> Result<(), StatementError> {
        let mut arguments = packet.split(|byte| *byte == 0);
        let (table, pattern) =
            (text(arguments.next().unwrap_or_default())?, text(arguments.next().unwrap_or_default())?);
        let sql = format!("SELECT * FROM `{}` LIMIT 0", table.replace('`', "``"));
        let (head, _) = self.begun(sql, Vec::new()).await?.head().await?;
        let mut matches = None;
        if !pattern.is_empty() {
            const SQL: &str = "SELECT column_name, data_type FROM information_schema.columns \
                WHERE table_schema = DATABASE() AND LOWER(table_name) = ? AND LOWER(column_name) LIKE ?";
            let values = [table, pattern].map(|value| Value::Text(value.to_lowercase()));
            matches = Some(self.pairs(SQL, values.into()).await?);
        }
        for (field, definition) in head.schema.fields().iter().zip(results::definitions(&head.schema, &head.origins)) {
            if matches.as_ref().is_some_and(|matches| !matches.contains_key(field.name())) {
                continue;
            }
            // Append the column's default value, which is always NULL.
            self.wire.put(&[definition.as_slice(), &[0xfb]].concat());
        }
        let end = self.status(0, false);
        self.wire.put(&end.of_rows(self.is_old()));
        Ok(())
    }

    /// The result of a query with two columns, as a map.
    async fn pairs(&mut self, sql: &str, values: Vec<Value>) -> Result<BTreeMap<String, String>, StatementError> {
        let (_, mut parts) = self.begun(sql.to_owned(), values).await?.head().await?;
        let mut pairs = BTreeMap::new();
        while let Part::Rows(batch) = parts.next().await? {
            pairs.extend(results::pairs(&batch)?);
        }
        Ok(pairs)
    }

    /// Handles `COM_STATISTICS`. Clients parse the numbers in its response.
    async fn statistics(&mut self) -> Result<(), StatementError> {
        const SQL: &str = "SELECT variable_name, variable_value FROM information_schema.session_status";
        let status = self.pairs(SQL, Vec::new()).await?;
        let of = |name: &str| status.get(name).map_or("0", String::as_str);
        let line = format!(
            "Uptime: {}  Threads: {}  Questions: {}  Slow queries: {}  Opens: 0  Open tables: {}  Queries per second avg: 0",
            of("Uptime"),
            of("Threads_connected"),
            of("Queries"),
            of("Slow_queries"),
            of("Unum_tables"),
        );
        self.wire.put(line.as_bytes());
        Ok(())
    }

    async fn prepare(&mut self, sql: &str) -> Result<(), StatementError> {
        let sql = &*unum_sql::plain(sql, &self.sql)?.into_owned();
        let integers = unum_sql::integer_parameters(sql)?;
        let parameters = integers.len();
        let query = self.query(sql.to_owned(), Vec::new())?;
        let described = self.services.queries.describe_prepared(query, parameters, self.requester.clone());
        let columns = tokio::select! {
            columns = described => columns?,
            gone = self.wire.disconnected() => return Err(ConnectionError::Io(gone).into()),
        };
        let id = self.prepared.add(sql.to_owned(), integers)?;
        let end = self.is_old().then(|| self.status(0, false));
        let columns = results::definitions(&columns.schema, &columns.origins).collect();
        results::put_prepared(&mut self.wire, id, [vec![results::parameter(); parameters], columns], end);
        Ok(())
    }

    /// Executes a query's statements in order, stopping at the first failure.
    async fn script(&mut self, packet: &[u8]) -> Result<(), StatementError> {
        // Parse the whole text with the session settings in effect on arrival.
        let text = text(packet)?;
        // Some editors add a byte order mark.
        // `mysql < FILE` sends the file's byte order mark.
        let text = unum_sql::plain(text.strip_prefix('\u{feff}').unwrap_or(text), &self.sql)?.into_owned();
        let statements = unum_sql::statements(&text);
        let last = statements.len() - 1;
        // Multiple statements from a client that did not enable them may be SQL injection.
        if last > 0 && !self.both.contains(CapabilityFlags::CLIENT_MULTI_STATEMENTS) {
            let why =
                "the query contains several statements; enable multi statements in the client, or send them separately";
            return Err(unum_sql::Error::Syntax(why.to_owned()).into());
        }
        for (at, statement) in statements.into_iter().enumerate() {
            if self.connection.is_killed() {
                return Err(Failure::killed().into());
            }
            self.statement(statement, Vec::new(), Form::Text, at < last).await?;
            if self.wire.is_full() {
                self.wire.flush().await?;
            }
        }
        Ok(())
    }

    /// Builds a query with this session's settings.
    fn query(&self, sql: String, values: Vec<Value>) -> Result<Query, StatementError> {
        let set =
            self.sql.variables.get(unum_sql::MAX_EXECUTION_TIME).and_then(|ms| ms.parse().ok()).filter(|ms| *ms > 0);
        let timeout_ms = set.unwrap_or(QUERY_TIMEOUT_MS_DEFAULT).min(QUERY_TIMEOUT_MS_MAX);
        let mut query = Query::new(sql, timeout_ms).map_err(|invalid| unum_sql::Error::Invalid(invalid.to_string()))?;
        query.parameters = values;
        query.session = self.sql.clone();
        query.user.clone_from(&self.user);
        query.min_revision = self.seen;
        Ok(query)
    }

    /// Starts executing a statement.
    async fn begun(&mut self, sql: String, values: Vec<Value>) -> Result<ResultStream, StatementError> {
        let query = self.query(sql, values)?;
        // A statement that fails must not leave the count of the one before.
        self.sql.variables.remove(SqlSession::ROW_COUNT);
        let begun = self.services.queries.execute(query, self.requester.clone());
        tokio::select! {
            begun = begun => Ok(begun?),
            gone = self.wire.disconnected() => Err(ConnectionError::Io(gone).into()),
        }
    }

    /// Answers one statement; `more` says that others follow.
    async fn statement(&mut self, sql: &str, values: Vec<Value>, form: Form, more: bool) -> Result<(), StatementError> {
        let sent = self.sql.clone();
        let result = self.begun(sql.to_owned(), values).await?;
        let (head, mut parts) = tokio::select! {
            head = result.head() => head?,
            gone = self.wire.disconnected() => return Err(ConnectionError::Io(gone).into()),
        };
        self.seen = self.seen.max(head.header.revision);
        let has_rows = !head.schema.fields().is_empty();
        if has_rows {
            let end = self.is_old().then(|| self.status(0, more));
            results::put_columns(&mut self.wire, (&head.schema, &head.origins), end);
        }
        let footer = self.rows(&mut parts, form).await?;
        self.sql.apply(&sent, &footer);
        let end = self.end_of(&footer, parts.raised_warnings(&footer), more);
        let packet = if has_rows { end.of_rows(self.is_old()) } else { end.done() };
        self.wire.put(&packet);
        Ok(())
    }

    async fn rows(&mut self, parts: &mut Parts, form: Form) -> Result<ResultFooter, StatementError> {
        // Clients treat column definitions as success, so hold them until the first rows are ready.
        let mut have_begun = false;
        loop {
            let part = match parts.ready() {
                Some(part) => part,
                None => {
                    // Flush buffered output before waiting.
                    if have_begun {
                        self.flush(parts).await?;
                    }
                    tokio::select! {
                        part = parts.next() => part?,
                        gone = self.wire.disconnected() => return Err(ConnectionError::Io(gone).into()),
                    }
                }
            };
            have_begun |= !matches!(&part, Part::Rows(batch) if batch.num_rows() == 0);
            let batch = match part {
                Part::Rows(batch) => batch,
                Part::End(footer) => return Ok(footer),
            };
            let mut rows = Rows::new(batch)?;
            while rows.has_remaining() {
                rows.encode(form, |row| {
                    self.wire.put(row);
                    !self.wire.is_full()
                })?;
                if self.wire.is_full() {
                    self.flush(parts).await?;
                }
            }
        }
    }

    /// Runs a prepared statement to its end, sends only the column definitions, and stores the rows for `fetch`.
    async fn open_cursor(&mut self, id: u32, sql: String, values: Vec<Value>) -> Result<(), StatementError> {
        let sent = self.sql.clone();
        let result = self.begun(sql, values).await?;
        let materialize = async {
            let (head, mut parts) = result.head().await?;
            let mut cursor = Cursor::default();
            loop {
                let batch = match parts.next().await? {
                    Part::Rows(batch) => batch,
                    Part::End(footer) => {
                        let warnings = parts.raised_warnings(&footer);
                        return Ok::<_, StatementError>((head, cursor, footer, warnings));
                    }
                };
                let mut stored = Ok(());
                Rows::new(batch)?.encode(Form::Binary, |row| {
                    stored = cursor.push(row);
                    stored.is_ok()
                })?;
                stored?;
            }
        };
        let (head, cursor, footer, warnings) = tokio::select! {
            materialized = materialize => materialized?,
            gone = self.wire.disconnected() => return Err(ConnectionError::Io(gone).into()),
        };
        self.seen = self.seen.max(head.header.revision);
        self.sql.apply(&sent, &footer);
        if head.schema.fields().is_empty() {
            self.wire.put(&self.end_of(&footer, warnings, false).done());
            return Ok(());
        }
        self.prepared.put_cursor(id, cursor)?;
        let mut end = self.status(warnings, false);
        end.status |= StatusFlags::SERVER_STATUS_CURSOR_EXISTS;
        results::put_columns(&mut self.wire, (&head.schema, &head.origins), None);
        self.wire.put(&end.of_rows(self.is_old()));
        Ok(())
    }

    /// Sends the next rows of a cursor. As in MySQL, the cursor closes when a fetch runs out of rows.
    async fn fetch(&mut self, packet: &[u8]) -> Result<(), StatementError> {
        let (id, mut cursor, count) = self.prepared.take_cursor(packet)?;
        let mut end = self.status(0, false);
        for _ in 0..count {
            let Some(row) = cursor.pop() else {
                end.status |= StatusFlags::SERVER_STATUS_LAST_ROW_SENT;
                self.wire.put(&end.of_rows(self.is_old()));
                return Ok(());
            };
            self.wire.put(&row);
            if self.wire.is_full() {
                tokio::select! {
                    sent = self.wire.flush() => sent?,
                    () = self.connection.killed() => return Err(Failure::killed().into()),
                }
            }
        }
        self.prepared.put_cursor(id, cursor)?;
        end.status |= StatusFlags::SERVER_STATUS_CURSOR_EXISTS;
        self.wire.put(&end.of_rows(self.is_old()));
        Ok(())
    }

    /// Flushes output unless the query is cancelled or times out first.
    async fn flush(&mut self, parts: &Parts) -> Result<(), StatementError> {
        tokio::select! {
            sent = self.wire.flush() => Ok(sent?),
            // The error is sent after the buffered output.
            error = parts.cut_short() => Err(error.into()),
        }
    }
}

/// Decodes SQL text. The single-statement size limit covers all of it, because splitting runs on a thread shared with
/// other connections.
fn text(packet: &[u8]) -> Result<&str, StatementError> {
    if packet.len() > SQL_BYTES_MAX {
        let why = format!(
            "the statement has {} bytes; the limit is {SQL_BYTES_MAX}: bind long values as parameters",
            packet.len()
        );
        return Err(unum_sql::Error::Syntax(why).into());
    }
    std::str::from_utf8(packet).map_err(|error| {
        let why =
            format!("the statement is not valid UTF-8 at byte {}; use the utf8mb4 character set", error.valid_up_to());
        unum_sql::Error::Syntax(why).into()
    })
}
