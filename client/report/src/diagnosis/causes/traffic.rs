//! Changes in the work that clients send.

use super::{Cause, DEFAULTS, Depth, Explanation, SQL_ENGINES, connections, plans, waits};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, optional, require};
use crate::diagnosis::evidence::in_class;
use crate::diagnosis::symptoms::Class::{Churn, Drop, Heavier, Slower, Surge, Waits};
use crate::diagnosis::text::{abridged, client, from_to, is_maintenance, mentions, shape, shares_table};
use crate::diagnosis::workload::Statement;
use crate::model::Link;
use crate::units::{number, percent, seconds};

/// A single execution that runs longer than this can be reported as the cause.
const LONG_S: f64 = 20.0;

/// Fewer open transactions than this are not taken for an exhausted pool.
const POOL_MIN: usize = 3;

/// Describes who sent a statement.
pub(super) fn sender(case: Case<'_>, statement: &Statement<'_>) -> Outcome<Option<Link>> {
    let activity = case.activity()?.of(statement.text, Some(statement.digest));
    let sampled = activity
        .top(|row| row.text("user").is_some())
        .map(|row| activity.evidence.claim(format!("The statement came from {}.", client(row))));
    let user = statement.now.0.first().and_then(|row| row.text("sample_user"));
    let totals = case.statement_totals()?;
    Ok(sampled.or(user.map(|user| totals.claim(format!("The statement came from user {user}.")))))
}

/// Half of the extra time belongs to a dump, a vacuum, an index build or another schema change.
pub(super) const MAINTENANCE: Cause = Cause {
    id: "maintenance",
    title: "Backup or maintenance job",
    symptoms: &[Waits, Heavier],
    engines: SQL_ENGINES,
    test: |case, symptom| {
        let is_job = |row: &Record| {
            let text = row.string("digest_text");
            is_maintenance(text)
                || mentions(text, &["sql_no_cache", "to stdout"])
                || mentions(row.string("application"), &["dump", "backup"])
        };
        let activity = waits(case, symptom)?;
        require(activity.share(is_job) >= 0.5)?;
        let job = found(activity.top(is_job))?;
        let text =
            format!("A backup or maintenance job of {} took about {}.", client(job), seconds(activity.seconds(is_job)));
        Ok(Explanation::new(
            activity.evidence.claim(text).about(job.text("digest_text")).sharing(activity.share(is_job)),
        )
        .depth(Depth::Proximate)
        .advise("If the job disturbs the application, throttle it, or move it to a quiet hour or a replica."))
    },
    ..DEFAULTS
};

/// Most extra time is spent sending results to a client, or waiting for its data.
pub(super) const SLOW_CLIENT: Cause = Cause {
    id: "slow_client",
    title: "Slow client or network",
    symptoms: &[Waits, Slower, Heavier],
    engines: SQL_ENGINES,
    test: |case, symptom| {
        let activity = waits(case, symptom)?;
        let share = activity.share(in_class(&["client"]));
        require(share >= 0.6)?;
        let top = found(activity.top(in_class(&["client"])))?;
        let text = format!("The server waited for its client ({}), in \"{}\".", client(top), top.string("wait_event"));
        Ok(Explanation::new(activity.evidence.claim(text).about(top.text("digest_text")).sharing(share))
            .advise("Check the client and its network, and fetch fewer rows."))
    },
    ..DEFAULTS
};

/// The statement with the most extra time had been running for 20 seconds in one session, without waiting for others.
pub(super) const LONG_STATEMENT: Cause = Cause {
    id: "long_statement",
    title: "Long-running statement",
    symptoms: &[Waits, Heavier],
    engines: SQL_ENGINES,
    needs: &["processlist"],
    test: |case, symptom| {
        let own = case.activity()?.of(symptom.statement(), symptom.digest.as_deref());
        require(own.share(in_class(&["cpu", "io", "ipc", "sleep"])) >= 0.5)?;
        // A routine statement that suddenly hangs is an effect of the problem, not its cause.
        require(optional(plans::statement(case, symptom))?.is_none_or(|one| one.usual.rate() < 0.1))?;
        let (sessions, wanted) = (case.sessions()?, shape(symptom.statement()));
        let is_own = |row: &Record| {
            let is_same = row.text("digest").is_some() && row.text("digest") == symptom.digest.as_deref()
                || shape(&abridged(row.string("info"))) == wanted;
            is_same
                && row.text("info").is_some()
                && row.string("command") != "parallel worker"
                && row.string("user") != "system user"
        };
        let session = found(sessions.find(|row| row.value("time") >= LONG_S && is_own(row)))?;
        let (id, length) = (session.count("id"), session.value("time"));
        let text = format!(
            "Session {id} ({}) started a statement that was still running {} later.",
            client(session),
            seconds(length)
        );
        let claim = sessions
            .claim(text)
            .about(session.text("info"))
            .at(session.time("collected_at").map(|time| time.plus(-length)));
        let explanation = Explanation::new(claim).kill(case, id, session, true);
        plans::with_plan(
            case,
            symptom,
            explanation.advise("Give this user a statement timeout, or move its queries to a replica."),
        )
    },
    ..DEFAULTS
};

/// Most of the usual statements run at least twice as often.
pub(super) const MORE_TRAFFIC: Cause = Cause {
    id: "more_traffic",
    title: "More of the same traffic",
    symptoms: &[Surge, Churn, Heavier, Waits, Slower],
    test: |case, _| {
        let workload = case.workload()?;
        let grown: Vec<_> = workload
            .statements
            .iter()
            .filter(|one| !one.is_new() && one.now.rate() >= 2.0 * one.usual.rate())
            .collect();
        let (usual, now) = (workload.total(|one| one.usual.rate()), workload.total(|one| one.now.rate()));
        require(grown.len() >= 2 && grown.iter().map(|one| one.usual.rate()).sum::<f64>() >= 0.7 * usual)?;
        let text = format!(
            "Traffic rose across {} of the usual statements, {} executions a second in total.",
            grown.len(),
            from_to(usual, now)
        );
        let clients = case.clients()?;
        let sender = connections::most_grown(case, case.usual())?.map(|(row, usual)| {
            clients.claim(format!("The sessions of {} rose {}.", client(row), from_to(usual, row.value("sessions"))))
        });
        let top =
            workload.top(|one| one.growth("exec_count")).map(|one| workload.claim("This statement grew most.", one));
        Ok(Explanation::new(workload.evidence.claim(text)).depth(Depth::Proximate).detail(sender).detail(top).advise(
            "Look for retries, a failed cache or traffic that moved from another server. Limit it, or add capacity.",
        ))
    },
    ..DEFAULTS
};

/// One statement accounts for a third of the extra requests, as with a query in a loop, a retry storm or a lost cache.
/// A statement on the same table that stopped at that time is named.
pub(super) const REPEATED_STATEMENT: Cause = Cause {
    id: "repeated_statement",
    title: "One statement runs far more often",
    symptoms: &[Surge],
    test: |case, _| {
        let workload = case.workload()?;
        let top = found(workload.top(|one| one.growth("exec_count")))?;
        let share = top.growth("exec_count") / workload.total(|one| one.growth("exec_count").max(0.0));
        require(share >= 0.3 && top.growth("exec_count") >= 5.0)?;
        let text = match top.is_new() {
            true => format!("A new statement ran {} times a second", number(top.now.rate())),
            false => format!("One statement went {} executions a second", from_to(top.usual.rate(), top.now.rate())),
        };
        let replaced = workload.top(|one| {
            if one.now.rate() < 0.5 * one.usual.rate() && shares_table(top.text, one.text) {
                one.usual.rate()
            } else {
                0.0
            }
        });
        let usual = case.usual().statement_totals()?;
        let replaced = replaced.map(|old| {
            let each = number((top.growth("exec_count") / -old.growth("exec_count")).round());
            usual
                .claim(format!(
                    "It seems to replace this statement, with about {each} executions for each one (an N+1 pattern)."
                ))
                .about(old.text)
        });
        Ok(Explanation::new(workload.claim(format!("{text}, which is {} of the extra requests.", percent(100.0 * share)), top))
            .depth(Depth::Proximate).detail(sender(case, top)?).detail(replaced)
            .advise("Check the latest deployment for a query in a loop, retries without backoff, or a cache that no longer works."))
    },
    ..DEFAULTS
};

/// A new or much more frequent statement accounts for the extra time. Its sender and the rows that it reads are named.
pub(super) const HEAVY_STATEMENT: Cause = Cause {
    id: "heavy_statement",
    title: "New or more frequent expensive statement",
    symptoms: &[Heavier, Waits, Slower],
    test: |case, symptom| {
        let workload = case.workload()?;
        let added = |one: &Statement<'_>| {
            if one.now.rate() >= 2.0 * one.usual.rate() { one.growth("sum_latency") / 1e9 } else { 0.0 }
        };
        let top = found(
            workload.top(|one| if symptom.class != Heavier || symptom.is_about(one) { added(one) } else { 0.0 }),
        )?;
        let needed_s = 0.3 * symptom.cost_s.unwrap_or_default().max(case.range.seconds);
        require(symptom.class == Heavier || added(top) * case.range.seconds >= needed_s)?;
        let what = if top.is_new() { "A new statement" } else { "A more frequent statement" };
        let claim = workload.claim(format!("{what} kept {} more sessions busy on average.", number(added(top))), top);
        let each = |counter| top.now.per_execution(counter).round();
        let (rows, blocks) = (each("sum_rows_examined"), each("sum_blocks_hit") + each("sum_blocks_read"));
        let read = if rows > 0.0 {
            format!("examined {} rows", number(rows))
        } else {
            format!("read {} blocks", number(blocks))
        };
        let scan = if each("sum_no_index_used") > 0.0 { ", in a scan without an index" } else { "" };
        let result = number(each("sum_result_rows") + each("sum_affected_rows"));
        let work = (rows + blocks >= 100.0).then(|| {
            workload.evidence.claim(format!("Each execution {read}{scan}. Rows returned or changed: {result}."))
        });
        let spill = (each("sum_temp_bytes") + each("sum_temp_disk_tables") > 0.0)
            .then(|| workload.evidence.claim("It wrote temporary files."));
        let explanation = Explanation::new(claim)
            .depth(Depth::Proximate)
            .detail(sender(case, top)?)
            .detail(work)
            .detail(spill)
            .advise("Find the deployment or job that sends it. Make it cheaper, or run it less often.");
        if symptom.is_about(top) { plans::with_plan(case, symptom, explanation) } else { Ok(explanation) }
    },
    ..DEFAULTS
};

/// Requests fell while the database was not busier than usual, so the problem lies before it. Sessions that are idle in
/// a transaction, which exhaust a pool, and clients that disconnected are named.
pub(super) const CLIENTS_STOPPED: Cause = Cause {
    id: "clients_stopped",
    title: "Requests do not reach the database",
    symptoms: &[Drop],
    needs: &["session_samples"],
    test: |case, _| {
        let activity = case.activity()?;
        if activity.seconds(|_| true) >= 0.5 * case.range.seconds {
            let top = found(activity.top(|_| true))?;
            let text = format!("The connections of {} were occupied by this statement.", client(top));
            let claim = activity.evidence.claim(text).about(top.text("digest_text"));
            return Ok(Explanation::new(claim)
                .depth(Depth::Consequence)
                .advise("Check whether the client's or the proxy's pool is exhausted."));
        }
        let transactions = case.transactions()?;
        let is_stuck =
            |row: &Record| row.value("seconds") >= 10.0 && row.time("started_at") >= Some(case.onset().range.from);
        let oldest = transactions.find(is_stuck).map(|open| {
            let deed = transactions.claim("had the oldest open transaction").about(open.text("query")).coincident();
            super::locks::blame(case, open.count("session_id"), open, deed)
        });
        let oldest = oldest.transpose()?;
        let last = transactions.rows.iter().map(|row| row.count("sample_id")).max().unwrap_or_default();
        let stuck: Vec<_> =
            transactions.rows.iter().filter(|row| is_stuck(row) && row.count("sample_id") == last).collect();
        if stuck.len() >= POOL_MIN {
            let (count, who) = (stuck.len(), client(stuck[0]));
            let text = format!(
                "{count} sessions stayed in open transactions, which can exhaust a connection pool. The oldest belonged to {who}."
            );
            return Ok(Explanation::new(transactions.claim(text).about(stuck[0].text("query")))
                .depth(Depth::Proximate)
                .caused_by(oldest)
                .advise("Find the code that leaves its transactions open."));
        }
        let (workload, clients) = (case.workload()?, case.usual().clients()?);
        let top = found(workload.top(|one| -one.growth("exec_count")))?;
        let text = format!(
            "The database was not busy, but received less: this statement fell {} a second.",
            from_to(top.usual.rate(), top.now.rate())
        );
        let gone = connections::most_grown(case.usual(), case)?.map(|(row, left)| {
            clients.claim(format!("The sessions of {} fell {}.", client(row), from_to(row.value("sessions"), left)))
        });
        Ok(Explanation::new(case.usual().statement_totals()?.claim(text).about(top.text))
            .depth(Depth::Consequence)
            .because(gone)
            .caused_by(oldest)
            .advise("Check the application, its pool or proxy, DNS and the network."))
    },
    ..DEFAULTS
};
