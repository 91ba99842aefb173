//! Transaction statements. Only `START TRANSACTION WITH CONSISTENT SNAPSHOT` affects what a session reads; the others
//! set the status that clients expect.

use sqlparser::tokenizer::Token;
use unum_proto::model::SqlSession;

use super::{Command, Statement};
use crate::Error;
use crate::syntax::cursor::Cursor;
use crate::variables::{AUTOCOMMIT, Context, IN_TRANSACTION, SNAPSHOT_REVISION};

/// The warning for a transaction statement that has no effect.
pub const NO_TRANSACTIONS: &str = "transactions are not supported; each statement reads one revision and \
    commits at once, so ROLLBACK undoes nothing: preview SET CONFIG with DRY RUN, and undo it with ROLLBACK CHANGE id";

/// Whether the session is in a snapshot transaction.
pub fn has_snapshot(session: &SqlSession) -> bool {
    session.variables.get(SNAPSHOT_REVISION).is_some_and(|revision| revision != "0")
}

/// Ends a snapshot transaction if a `SET` has switched autocommit on, which commits in MySQL.
pub fn commit_on_autocommit(before: &SqlSession, after: &mut SqlSession) {
    let is_off = |session: &SqlSession| session.variables.get(AUTOCOMMIT).is_some_and(|value| value == "0");
    if has_snapshot(after) && is_off(before) && !is_off(after) {
        set_status(after, false);
    }
}

/// Ends the current transaction, and begins another one if `is_begun`.
fn set_status(session: &mut SqlSession, is_begun: bool) {
    session.variables.insert(IN_TRANSACTION.to_owned(), u8::from(is_begun).to_string());
    if let Some(revision) = session.variables.get_mut(SNAPSHOT_REVISION) {
        *revision = "0".to_owned();
    }
}

/// Parses what follows `START TRANSACTION`; sqlparser does not know snapshots.
pub(super) fn start(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<Statement, Error> {
    let mut is_snapshot = false;
    loop {
        if statement.take("WITH") {
            is_snapshot = statement.take("CONSISTENT") && statement.take("SNAPSHOT");
            if !is_snapshot {
                return statement.expected("CONSISTENT SNAPSHOT");
            }
        } else if !["READ", "ONLY", "WRITE"].iter().any(|word| statement.take(word))
            && !statement.take_token(&Token::Comma)
        {
            break;
        }
    }
    statement.end("end of statement, WITH CONSISTENT SNAPSHOT, READ ONLY or READ WRITE")?;
    if !is_snapshot {
        return Ok(other(Some(true), context));
    }
    let mut session = context.session().clone();
    set_status(&mut session, true);
    Ok(Statement::Command(Command::BeginSnapshot(Box::new(session))))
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
