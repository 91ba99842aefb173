//! Why sessions wait for locks.

use std::collections::{BTreeMap, BTreeSet};

use super::errors::{counter_rise, either, matching, with_code};
use super::explanation::kill_step;
use super::settings::Trigger::SetTo;
use super::{Cause, DEFAULTS, Depth, Explanation, SQL_ENGINES, waits};
use crate::Record;
use crate::diagnosis::case::{Case, Evidence, Outcome, Stop, found, heaviest, optional, require};
use crate::diagnosis::evidence::{in_class, in_event};
use crate::diagnosis::symptoms::Class::{Errors, Heavier, Locks, Slower};
use crate::diagnosis::symptoms::{APPLICATION_LOCKS, Symptom};
use crate::diagnosis::text::{client, is_maintenance, is_write, mentions, shape, starts_with};
use crate::model::{Link, Step};
use crate::units::{counted, number, seconds};

/// The minimum time for which a lock must be held to blame its holder. Shorter waits count as contention among many
/// sessions.
pub(super) const HOLD_MIN_S: f64 = 2.0;

/// Replaces `HOLD_MIN_S` if holder and waiter run the same statement, because the holder probably had to wait too.
const TURN_MAX_S: f64 = 10.0;

/// The maximum number of samples in which the holder of a contended lock is looked up.
const HOLDERS_MAX: usize = 7;

pub(super) const LOCKS: Cause =
    Cause { symptoms: &[Locks, Slower, Heavier], engines: SQL_ENGINES, needs: &["lock_waits"], ..DEFAULTS };

/// The share of lock waits in a slowdown, which must be at least half.
pub(super) fn lock_share(case: Case<'_>, symptom: &Symptom) -> Outcome<Option<f64>> {
    if symptom.class == Locks {
        return Ok(None);
    }
    let share = waits(case, symptom)?.share(in_class(&["lock"]));
    require(share >= 0.5).map(|()| Some(share))
}

/// The lock waits whose blocker was not itself waiting, each with the total number of waiters in its sample.
fn heads(case: Case<'_>) -> Outcome<&Evidence> {
    let sql = format!(
        "WITH waits AS (SELECT * FROM history.lock_waits WHERE {})
SELECT w.*, waiters FROM (SELECT sample_id, COUNT(DISTINCT waiting_id) AS waiters FROM waits GROUP BY 1) n
JOIN waits w ON w.sample_id = n.sample_id
WHERE NOT EXISTS (SELECT 1 FROM waits b WHERE b.sample_id = w.sample_id AND b.waiting_id = w.blocking_id)
ORDER BY w.seconds DESC, w.blocking_id LIMIT 500",
        case.sampled()
    );
    case.query("Lock waits", sql)
}

/// Whether the wait is for an advisory lock and began before the sample that precedes the episode.
fn is_standing(case: Case<'_>, wait: &Record) -> bool {
    let began = wait.time("sampled_at").map(|time| time.plus(-wait.value("seconds")));
    APPLICATION_LOCKS.contains(&wait.string("object")) && began.is_some_and(|time| time < case.widened(1, 0).range.from)
}

fn object(wait: &Record) -> &str {
    match wait.string("object") {
        // PostgreSQL reports a wait for a row as a wait for the transaction that changed it.
        "transactionid" | "tuple" => "a row",
        "virtualxid" => "the end of its transaction",
        "advisory" => "an advisory lock",
        "" => "a table",
        name => name,
    }
}

pub(super) fn takes_table_lock(statement: &str) -> bool {
    is_maintenance(statement) || starts_with(statement, &["lock", "flush", "backup"])
}

/// Describes a session in the sample of `seen`, and advises ending it unless it is waiting itself. The text of `deed`
/// says what the session did.
pub(super) fn blame(case: Case<'_>, id: u64, seen: &Record, deed: Link) -> Outcome<Explanation> {
    if id == 0 {
        let (advice, sql) = match case.engine()? {
            super::Engine::Postgres => {
                ("Find its gid, then run COMMIT PREPARED or ROLLBACK PREPARED.", "SELECT * FROM pg_prepared_xacts")
            }
            _ => ("Find its xid, then run XA COMMIT or XA ROLLBACK.", "XA RECOVER"),
        };
        let transactions = case.transactions()?;
        let oldest = transactions.find(|row| row.count("session_id") == 0).map(|row| {
            let (id, age) = (row.string("id"), seconds(row.value("seconds")));
            transactions
                .claim(format!("The oldest prepared transaction, {id} of {}, had been open for {age}.", client(row)))
        });
        let text = format!("A prepared (two-phase) transaction without a session {}.", deed.text);
        let claim = Link { text, statement: None, ..deed };
        return Ok(Explanation::new(claim).detail(oldest).run(case, advice, sql.to_owned()));
    }
    let sessions = case.session(id, seen.count("sample_id"))?;
    let Some(session) = sessions.rows.first() else {
        return Ok(Explanation::new(Link { text: format!("Session {id} {}.", deed.text), ..deed }));
    };
    let wait = session.text("wait").unwrap_or(session.string("state"));
    let is_running = session.text("info").is_some();
    let is_victim =
        is_running && mentions(wait, &["syncrep", "semi-sync", "lock:", "waiting for", "walsync", "walwrite"]);
    let length = seconds(session.value("time"));
    let state = match (is_victim, is_running) {
        (true, _) => format!("It was itself waiting, in \"{wait}\""),
        (_, true) => format!("Its statement had been running for {length}"),
        _ if session.string("state").starts_with("idle in") => {
            format!("It had been idle in its transaction for {length}")
        }
        _ => format!("It had been idle for {length}"),
    };
    let claim = sessions.claim(format!("Session {id} ({}) {}. {state}.", client(session), deed.text));
    let claim = claim.about(session.text("info").or(deed.statement.as_deref()));
    let explanation = Explanation::new(Link { grade: deed.grade, ..claim });
    // Replication and anti-wraparound vacuums must finish, and so must a rollback.
    let is_essential = session.string("user") == "system user"
        || mentions(session.string("info"), &["wraparound"])
        || session.string("command") == "Killed";
    Ok(match (is_victim, is_essential) {
        (true, _) => explanation.depth(Depth::Consequence),
        (_, true) => explanation.advise("Let this session finish: ending it would not help."),
        _ if is_running => explanation.kill(case, id, seen, true).kill(case, id, seen, false),
        _ => explanation.kill(case, id, seen, false),
    })
}

/// Finds the session that held up the most work without waiting itself.
pub(super) fn holder(case: Case<'_>) -> Outcome<Explanation> {
    let (heads, transactions) = (heads(case)?, case.transactions()?);
    let age = |wait: &Record| {
        let own = transactions.find(|row| {
            row.count("session_id") == wait.count("blocking_id") && row.count("sample_id") == wait.count("sample_id")
        });
        own.map(|row| row.value("seconds"))
    };
    let known = heads.rows.iter().filter(|wait| wait.number("blocking_id").is_some() && !is_standing(case, wait));
    let longest = found(heaviest(known.clone(), |wait| {
        wait.value("seconds") * wait.value("head_waiters").max(1.0)
            + age(wait).unwrap_or_default().min(wait.value("seconds") + 60.0)
    }))?;
    let id = longest.count("blocking_id");
    let own: Vec<_> = known.filter(|wait| wait.count("blocking_id") == id).collect();
    let latest = *found(own.iter().max_by_key(|wait| wait.count("sample_id")))?;
    // In a TiDB cluster, the holder can be on another server.
    let place = match longest.text("blocking_instance") {
        Some(address) => case.on(found(case.labeled("instance", address)?.rows.first())?.string("node")),
        None => case,
    };
    // In a long queue for a hot row, waits are long but no transaction holds the lock for long.
    let is_transactional = !APPLICATION_LOCKS.contains(&longest.string("object"));
    require(age(longest).filter(|_| is_transactional).unwrap_or(longest.value("seconds")) >= HOLD_MIN_S)?;
    let takes_turns = shape(longest.string("waiting_query")) == shape(longest.string("blocking_query"));
    let is_idle = |row: &Record| row.text("info").is_none() && row.value("time") >= 2.0 * HOLD_MIN_S;
    require(
        !takes_turns
            || place.session(id, longest.count("sample_id"))?.find(is_idle).is_some()
            || longest.value("seconds") >= TURN_MAX_S,
    )?;
    let together = own.iter().filter(|wait| wait.count("sample_id") == longest.count("sample_id"));
    let blocked = together.map(|wait| wait.count("waiting_id")).collect::<BTreeSet<_>>().len() as u64;
    let (object, length, statement) =
        (object(longest), seconds(longest.value("seconds")), longest.string("waiting_query"));
    let is_queue = takes_table_lock(statement) && longest.count("waiters") > 1;
    let text = if is_queue {
        let (waiter, others) = (longest.count("waiting_id"), counted(longest.count("waiters") - 1, "other session"));
        format!(
            "Session {waiter} waited {length} or more for an exclusive lock on {object}, and {others} queued behind it."
        )
    } else {
        let holder = if id == 0 { "A transaction".into() } else { format!("Session {id}") };
        let all = longest.count("waiters");
        let total = if all > blocked { format!(" In all, {all} sessions were waiting.") } else { String::new() };
        format!("{holder} directly blocked {} on {object} for {length} or more.{total}", counted(blocked, "session"))
    };
    let advice = match is_queue {
        true => "Run schema changes with a short lock timeout and retries, so that no queue forms behind them.",
        false if id == 0 => "Find out why the transaction manager did not finish it.",
        false => "Change the client to hold its locks for less time.",
    };
    // The head of a truncated chain did block others, but may have been waiting too.
    let deed = heads.claim("held the lock").about(latest.text("blocking_query"));
    let deed = if latest.count("is_truncated") == 0 { deed.observed() } else { deed };
    let queue = Explanation::new(heads.claim(text).about(statement).observed());
    let mut explanation = queue.caused_by(blame(place, id, latest, deed)?).advise(advice);
    // Canceling the statement at the front of a queue frees the others, and rolls back none of the holder's work.
    let waiter = longest.count("waiting_id");
    let waits = own.iter().filter(|wait| is_queue && wait.count("waiting_id") == waiter);
    if let Some(step) = waits.filter_map(|wait| kill_step(case, waiter, wait, true)).next() {
        let text = format!(
            "If session {waiter} is still waiting, cancel its statement to release the queue. Run it again later."
        );
        explanation.steps.insert(0, Step { text, ..step });
    }
    Ok(explanation)
}

/// A sample caught a session or prepared transaction at the head of a chain of waits, with a lock that was at least
/// two seconds old. A schema change that made others queue is part of the chain.
pub(super) const HOLDER: Cause = Cause {
    id: "lock_holder",
    title: "Blocking session or transaction",
    test: |case, symptom| {
        // Statistics include a statement only when it ends, which can be one interval after its lock wait.
        let case = case.widened(u64::from(symptom.class.is_about_statement()), 0);
        let share = lock_share(case, symptom)?;
        if heads(case)?.find(|wait| wait.number("blocking_id").is_some()).is_none() {
            return Err(Stop::Unavailable("no sample has the holder of a lock".into()));
        }
        let mut explanation = holder(case)?;
        explanation.chain[0].share = share;
        Ok(explanation)
    },
    ..LOCKS
};

/// Many executions of one statement each wait briefly for the same rows or the same advisory lock.
pub(super) const HOT_ROWS: Cause = Cause {
    id: "hot_rows",
    title: "Contention for the same rows",
    settings: &[SetTo("*isolation", "serializable repeatable*"), SetTo("*autoinc_lock_mode", "0 1")],
    test: |case, symptom| {
        let share = lock_share(case, symptom)?;
        require(optional(holder(case))?.is_none())?;
        let activity = case.activity()?;
        let wait = found(activity.top(in_class(&["lock"])))?;
        require(!in_event(&["relation", "metadata", "global", "backup", "flush"])(wait))?;
        let heads = heads(case)?;
        let held = heads.rows.iter().filter(|head| head.count("blocking_id") > 0 && !is_standing(case, head));
        let held: BTreeMap<_, _> = held.map(|head| (head.count("sample_id"), head)).collect();
        // One long wait between two samples is not contention.
        require(
            !held.is_empty() || case.range.intervals() > 1 || case.slow_queries()?.first("query_time") < HOLD_MIN_S,
        )?;
        let text = format!("Transactions of {} queued for the same locks.", client(wait));
        let mut explanation =
            Explanation::new(activity.evidence.claim(text).about(wait.text("digest_text")).sharing(share))
                .depth(Depth::Proximate);
        let mut holders = Vec::new();
        for (sample, head) in held.into_iter().take(HOLDERS_MAX) {
            let sessions = case.session(head.count("blocking_id"), sample)?;
            holders.extend(sessions.rows.first().map(|session| (sessions, session, head)));
        }
        let idle = holders.iter().filter(|(_, session, _)| session.text("info").is_none()).count();
        let is_idle = 2 * idle >= holders.len();
        if let Some((sessions, session, head)) =
            holders.iter().find(|(_, session, _)| session.text("info").is_none() == is_idle)
        {
            let (state, count) = if is_idle {
                ("idle, waiting for its application", idle)
            } else {
                ("running a statement", holders.len() - idle)
            };
            let samples = counted(holders.len() as u64, "sample");
            let text = format!(
                "The lock passes from session to session. In {count} of {samples}, its holder ({}) was {state}.",
                client(session)
            );
            explanation =
                explanation.because(sessions.claim(text).about(session.text("info").or(head.text("blocking_query"))));
        }
        Ok(explanation.advise(
            "Take the lock last, and do no other work before the commit. Spread a hot counter over several rows.",
        ))
    },
    ..LOCKS
};

/// The deadlock counter or deadlock errors rose. Both statements are named, with the writes that ran equally often,
/// which probably took the first locks.
pub(super) const DEADLOCK: Cause = Cause {
    id: "deadlocks",
    title: "Deadlocks",
    symptoms: &[Errors],
    engines: SQL_ENGINES,
    settings: &[SetTo("*isolation", "serializable repeatable*")],
    test: |case, symptom| {
        let error = with_code(case, &["40P01", "1213"])?;
        require(error.is_some() || matching(case, |_| true)?.is_none())?;
        let count = found(error.or(counter_rise(case, &["deadlocks", "Innodb_deadlocks"], "deadlocks")?))?;
        let (events, event) = (case.events()?, case.event("deadlock")?);
        let victim = event.map(|row| {
            let place = row.text("object").map(|object| format!(" on {object}")).unwrap_or_default();
            events
                .claim(format!(
                    "Transactions of {} deadlocked{place}, and this statement was rolled back.",
                    client(row)
                ))
                .about(row.text("digest_text"))
                .observed()
        });
        let other = event.and_then(|row| row.text("other_digest_text"));
        let activity = case.activity()?;
        let waiter = activity.top(in_class(&["lock"])).map(|row| {
            activity
                .evidence
                .claim(format!("During the deadlocks, this statement of {} waited most.", client(row)))
                .about(row.text("digest_text"))
        });
        let mut explanation = either(Some(count), victim.or(waiter))?
            .detail(other.map(|text| events.claim("The other transaction waited in this statement.").about(text)));
        explanation.details.extend(companions(case, symptom)?);
        Ok(explanation.advise(
            "Lock rows in the same order in all transactions, take the strongest lock first, and retry the victim.",
        ))
    },
    ..DEFAULTS
};

/// The locking statements that ran about as often as the affected statement.
fn companions(case: Case<'_>, symptom: &Symptom) -> Outcome<Vec<Link>> {
    let workload = case.workload()?;
    let (own, others): (Vec<_>, Vec<_>) = workload.statements.iter().partition(|one| symptom.is_about(one));
    let count = own.first().map_or(0.0, |one| one.now.sum("exec_count"));
    let locks = others
        .into_iter()
        .filter(|one| is_write(one.text) || mentions(one.text, &["for update", "for share", "share mode"]));
    let alike = locks.filter(|one| (one.now.sum("exec_count") - count).abs() < 0.03 * count).take(2);
    let text =
        format!("This statement also ran about {} times, so it is probably in the same transaction.", number(count));
    Ok(alike.map(|one| workload.claim(&text, one)).collect())
}
