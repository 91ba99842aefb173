//! Who probably held a lock whose holder no sample names.

use super::locks::{HOLD_MIN_S, LOCKS, blame, holder, lock_share, takes_table_lock};
use super::{Cause, Explanation};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, optional, require};
use crate::diagnosis::evidence::{in_class, in_event};
use crate::diagnosis::text::{client, is_write, mentions, shape, shares_table, starts_with};
use crate::model::Grade;
use crate::units::seconds;

/// Infers the holder of a lock from open transactions and running statements, if the database did not report it.
fn probable_holder(case: Case<'_>, statement: &str, is_table_lock: bool) -> Outcome<Explanation> {
    let older = optional(older_session(case, statement))?;
    if older.as_ref().is_some_and(|older| older.grade() > Grade::Coincident) {
        return found(older);
    }
    let activity = case.activity()?;
    let has_waited =
        |text: &str| -> Outcome<bool> { Ok(case.activity()?.of(text, None).share(in_class(&["lock"])) >= 0.5) };
    let could_block = |text: &str| {
        shares_table(statement, text) && (is_table_lock || is_write(text) || mentions(text, &["for update"]))
    };
    let slow = case.slow_queries()?;
    for row in slow
        .rows
        .iter()
        .filter(|row| row.value("query_time") >= HOLD_MIN_S && could_block(row.string("query")))
        .take(20)
    {
        if !has_waited(row.string("query"))? {
            let (id, length) = (row.count("conn_id"), seconds(row.value("query_time")));
            let text = format!(
                "Session {id} ({}) probably held the lock: it used the table for {length} without waiting.",
                client(row)
            );
            return Ok(Explanation::new(slow.claim(text).about(row.text("query"))));
        }
    }
    let workload = case.workload()?;
    if let Some(long) = workload.top(|one| {
        if could_block(one.text) && one.is_new() && one.now.latency_s() >= 1.0 { one.now.latency_s() } else { 0.0 }
    }) && !has_waited(long.text)?
    {
        let by = activity
            .top(|row| shape(row.string("digest_text")) == shape(long.text))
            .map_or("an unknown client".into(), client);
        let text = format!(
            "A statement of {by} probably held the lock: it used the table for {}.",
            seconds(long.now.latency_s())
        );
        return Ok(Explanation::new(workload.claim(text, long)));
    }
    let locks_tables = |text: &str| {
        takes_table_lock(text)
            && (shares_table(statement, text) || starts_with(text, &["flush", "backup", "lock instance"]))
    };
    // Other statements release their locks when they end, and none of them took long.
    let keeps_lock = |text: &str| starts_with(text, &["lock", "flush", "backup"]);
    let locking = case.widened(1, 0).ran_connected("A statement locked the table.", locks_tables, keeps_lock)?;
    let locking = locking.filter(|_| is_table_lock).map(Explanation::new);
    found(locking.into_iter().chain(older).max_by_key(Explanation::grade))
}

/// Finds a session that is not waiting, and whose work began before that of a session that waits for a table. It is
/// measured if it is running a statement on the table of `statement`.
fn older_session(case: Case<'_>, statement: &str) -> Outcome<Explanation> {
    let (sessions, transactions) = (case.sessions()?, case.transactions()?);
    let is_waiting = |row: &Record| {
        row.string("state").starts_with("Waiting for") && mentions(row.string("state"), &[" lock", "table flush"])
    };
    let waiter = found(sessions.find(is_waiting))?;
    let is_older = |row: &Record, id, age| {
        let is_free = sessions.find(|other| other.count("id") == row.count(id) && is_waiting(other)).is_none();
        is_free && row.count("sample_id") == waiter.count("sample_id") && row.value(age) + 1.0 >= waiter.value("time")
    };
    let is_running = |row: &Record| row.text("info").is_some() && is_older(row, "id", "time");
    if let Some(row) = sessions.find(|row| is_running(row) && shares_table(statement, row.string("info"))) {
        let deed = sessions.claim("probably held the lock: it had been using the table since before the wait");
        return blame(case, row.count("id"), row, deed);
    }
    let transaction = transactions.find(|row| is_older(row, "session_id", "seconds")).map(|row| (row, "session_id"));
    let (row, id) = found(transaction.or(sessions.find(is_running).map(|row| (row, "id"))))?;
    let deed = transactions.claim("began its work before the wait").about(row.text("query"));
    blame(case, row.count(id), row, deed.coincident())
}

/// The database did not name the holder, or the wait fell between two samples. A long statement on the same table,
/// or a statement that locks tables, is named as the probable holder. An older transaction is only coincident.
pub(super) const UNSAMPLED_HOLDER: Cause = Cause {
    id: "probable_lock_holder",
    title: "Lock held by a long or locking statement",
    test: |case, symptom| {
        lock_share(case, symptom)?;
        require(optional(holder(case))?.is_none())?;
        let activity = case.activity()?;
        let wait = found(activity.top(in_class(&["lock"])))?;
        let queue =
            activity.top(|row| in_class(&["lock"])(row) && takes_table_lock(row.string("digest_text"))).map(|row| {
                let text = format!(
                    "A statement of {} waited for an exclusive lock, and others queued behind it.",
                    client(row)
                );
                activity.evidence.claim(text).about(row.text("digest_text"))
            });
        let explanation =
            probable_holder(case, wait.string("digest_text"), in_event(&["relation", "waiting for"])(wait))?;
        Ok(explanation
            .through(queue)
            .advise("Run such work with a short lock timeout, in small steps, or on a replica."))
    },
    ..LOCKS
};
