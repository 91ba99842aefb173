//! Transaction statements. Only `START TRANSACTION WITH CONSISTENT SNAPSHOT` affects what a session reads.
//!
//! No change can be rolled back. So a write of rows is refused where a client expects that it can, and any other change commits
//! the transaction, as MySQL's DDL does.

use sqlparser::tokenizer::Token;
use unum_dialect::syntax::cursor::Cursor;
pub use unum_dialect::variables::has_snapshot;
use unum_dialect::variables::{
    AUTOCOMMIT, Context, IN_READ_ONLY_TRANSACTION, IN_TRANSACTION, READ_ONLY, SNAPSHOT_REVISION,
};
use unum_proto::model::SqlSession;

use super::configure::ConfigOperation;
use super::{Command, Statement};
use crate::{Action, Error, Prepared};

/// The warning for a transaction statement that has no effect.
pub const NO_TRANSACTIONS: &str = "transactions are not supported; each statement reads one revision and \
    commits at once, so ROLLBACK undoes nothing: preview SET CONFIG with DRY RUN, and undo it with ROLLBACK CHANGE id";

fn has(session: &SqlSession, variable: &str, value: &str) -> bool {
    session.variables.get(variable).is_some_and(|own| own == value)
}

/// Refuses a statement that cannot do what the session's transaction promises. `keeps_session` is false if the client's
/// next statement starts a new session.
pub fn check(prepared: &Prepared, session: &SqlSession, keeps_session: bool) -> Result<(), Error> {
    let Action::Command(command) = &prepared.action else { return Ok(()) };
    let next = match command {
        Command::Nothing { session, .. } => session.as_deref(),
        Command::BeginSnapshot(session) => Some(&**session),
        Command::SetSession(new) => Some(&new.session),
        _ => None,
    };
    if !keeps_session && next.is_some_and(|next| expects_rollback(next) && !expects_rollback(session)) {
        return Err(Error::Invalid(
            "HTTP has no transactions, so each later statement would commit at once; run the statements without one, \
             and preview a change with DRY RUN"
                .into(),
        ));
    }
    if !prepared.changes() {
        return Ok(());
    }

    if has(session, IN_READ_ONLY_TRANSACTION, "1") {
        let why = "this statement makes changes and cannot run in a READ ONLY transaction; run COMMIT first";
        return Err(Error::ReadsOnly(why.into()));
    }
    if has(session, READ_ONLY, "1") || has(session, "tx_read_only", "1") {
        let why = "this statement makes changes and cannot run in a read-only session or request \
                   (transaction_read_only); run it in a new `unum sql` session, or with HTTP POST";
        return Err(Error::ReadsOnly(why.into()));
    }
    if matches!(command, Command::Write(_)) && expects_rollback(session) {
        let why = "a write commits at once and ROLLBACK cannot undo it, so it cannot run in a transaction or with \
                   autocommit off; run COMMIT and turn autocommit on (in SQLAlchemy, isolation_level=\"AUTOCOMMIT\")";
        return Err(Error::ReadsOnly(why.into()));
    }
    let is_update = matches!(command, Command::Configure(one) if matches!(one.what, ConfigOperation::Update { .. }));
    if is_update && expects_rollback(session) {
        let why = "UPDATE takes effect at once and ROLLBACK cannot undo it, so it cannot run in a transaction or with \
                   autocommit off; run COMMIT and turn autocommit on, or preview it with DRY RUN";
        return Err(Error::ReadsOnly(why.into()));
    }
    Ok(())
}

fn expects_rollback(session: &SqlSession) -> bool {
    has(session, IN_TRANSACTION, "1") || has(session, AUTOCOMMIT, "0")
}

/// The session after `command`, if that commits an open transaction.
pub fn implicitly_committed(command: &Command, session: &SqlSession) -> Option<SqlSession> {
    let commits = command.changes() && !matches!(command, Command::KillSession(_)) && has(session, IN_TRANSACTION, "1");
    commits.then(|| {
        let mut session = session.clone();
        set_status(&mut session, false);
        session
    })
}

/// Ends the transaction if a `SET` has switched autocommit on, which commits in MySQL.
pub fn commit_on_autocommit(before: &SqlSession, after: &mut SqlSession) {
    if has(before, AUTOCOMMIT, "0") && !has(after, AUTOCOMMIT, "0") {
        set_status(after, false);
    }
}

/// Ends the current transaction, and begins another one if `is_begun`.
fn set_status(session: &mut SqlSession, is_begun: bool) {
    // `SET TRANSACTION READ ONLY` applies to the next transaction.
    if !is_begun || has(session, IN_TRANSACTION, "1") {
        session.variables.remove(IN_READ_ONLY_TRANSACTION);
    }
    session.variables.insert(IN_TRANSACTION.to_owned(), u8::from(is_begun).to_string());
    if let Some(revision) = session.variables.get_mut(SNAPSHOT_REVISION) {
        *revision = "0".to_owned();
    }
}

/// Sets the access mode of the current or next transaction.
pub(super) fn set_read_only(session: &mut SqlSession, is_read_only: bool) {
    session.variables.insert(IN_READ_ONLY_TRANSACTION.to_owned(), u8::from(is_read_only).to_string());
}

/// Parses what follows `START TRANSACTION`; sqlparser does not know snapshots.
pub(super) fn start(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<Statement, Error> {
    let (mut is_snapshot, mut is_read_only) = (false, None);
    loop {
        if statement.take("WITH") {
            is_snapshot = statement.take("CONSISTENT") && statement.take("SNAPSHOT");
            if !is_snapshot {
                return statement.expected("CONSISTENT SNAPSHOT");
            }
        } else if statement.take("READ") {
            is_read_only = Some(statement.take("ONLY"));
            if is_read_only == Some(false) && !statement.take("WRITE") {
                return statement.expected("ONLY or WRITE");
            }
        } else if !statement.take_token(&Token::Comma) {
            break;
        }
    }
    statement.end("end of statement, WITH CONSISTENT SNAPSHOT, READ ONLY or READ WRITE")?;

    let mut session = Box::new(context.session().clone());
    set_status(&mut session, true);
    if let Some(is_read_only) = is_read_only {
        set_read_only(&mut session, is_read_only);
    }
    Ok(Statement::Command(if is_snapshot {
        Command::BeginSnapshot(session)
    } else {
        Command::Nothing { why: Some(NO_TRANSACTIONS), session: Some(session) }
    }))
}

/// A statement that begins a plain transaction (`Some(true)`), ends one (`Some(false)`) or leaves the status unchanged.
pub(super) fn other(is_begun: Option<bool>, context: &Context<'_>) -> Statement {
    let session = is_begun.map(|is_begun| {
        let mut session = context.session().clone();
        set_status(&mut session, is_begun);
        Box::new(session)
    });
    let warns = is_begun == Some(true) || !has_snapshot(context.session());
    Statement::Command(Command::Nothing { why: warns.then_some(NO_TRANSACTIONS), session })
}
