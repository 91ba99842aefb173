//! Why a database was down, restarted or changed its role.

use super::{Cause, DEFAULTS, Depth, Explanation};
use crate::diagnosis::case::{Case, Outcome, found, optional, require};
use crate::diagnosis::evidence::Engine;
use crate::diagnosis::symptoms::Class::{Crash, Down, Drop, Errors, Failover, Restart, Slower, Waits};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::client;
use crate::events;
use crate::model::Link;
use crate::units::seconds;

/// How long after a primary's failure a promotion still counts as its failover.
const FAILOVER_MAX_S: f64 = 900.0;

/// Finds evidence that the node was down in the range.
pub(super) fn outage(case: Case<'_>) -> Outcome<Option<Link>> {
    if let Some(error) = case.poll_error(&[""])? {
        return Ok(Some(Link { text: format!("{} went down. {}", case.node, error.text), ..error }));
    }
    let (samples, own) = (case.widened(0, 1).range.condition(), case.nodes().condition_on("id"));
    let sql = format!(
        "SELECT received_at FROM history.nodes WHERE {samples} AND {own} AND status IN ('stale', 'stopped', 'down') ORDER BY sample_id LIMIT 1"
    );
    let absence = case.query("Outages", sql)?;
    Ok(absence
        .rows
        .first()
        .map(|row| absence.claim(format!("{} stopped reporting.", case.node)).at(row.time("received_at"))))
}

fn promotion(case: Case<'_>) -> Outcome<Link> {
    let time = found(case.event("promotion")?)?.time("time");
    Ok(case.events()?.claim(format!("{} was promoted to primary.", case.node)).at(time).observed())
}

fn read_log(case: Case<'_>, explanation: Explanation) -> Outcome<Explanation> {
    if case.logged(&[""])?.is_none() {
        return Ok(explanation.advise(format!("Read the log of {} on its host.", case.node)));
    }
    let select = "time, severity, message FROM last_known.database_log";
    Ok(explanation.inspect(case, "Read the server's last messages.", select, "ORDER BY time DESC LIMIT 50"))
}

/// A replica was promoted while its source stayed up, writable and a primary.
pub(super) const TWO_PRIMARIES: Cause = Cause {
    id: "two_primaries",
    title: "Promotion beside a running primary",
    symptoms: &[Failover],
    test: |case, _| {
        let promoted = promotion(case)?;
        let old = case.since(FAILOVER_MAX_S).upstream()?.during(case.widened(1, 1).range);
        require(outage(old)?.is_none() && old.event("demotion")?.is_none())?;
        require(old.settings(&["read_only"])?.find(|row| row.string("value") == "ON").is_none())?;
        let text = format!("{} was promoted while {} was still a primary, so both accept writes.", case.node, old.node);
        Ok(Explanation::new(Link { text, ..promoted })
            .advise("Stop the writes to one of the two, then reconcile their data."))
    },
    ..DEFAULTS
};

/// A primary went down or was demoted, and one of its replicas was promoted.
pub(super) const FAILOVER: Cause = Cause {
    id: "failover",
    title: "Failover",
    symptoms: &[Down, Failover],
    test: |case, symptom| {
        let (old, promoted) = match optional(promotion(case))? {
            Some(promoted) if symptom.class == Failover => (case.since(FAILOVER_MAX_S).upstream()?, promoted),
            _ => {
                let promotions = case.replicas()?.into_iter().map(|replica| optional(promotion(replica.widened(1, 1))));
                (case, found(promotions.collect::<Outcome<Vec<_>>>()?.into_iter().flatten().next())?)
            }
        };
        let failure = outage(old)?;
        require(failure.is_some() || old.widened(0, 1).event("demotion")?.is_some())?;
        let what = if failure.is_some() { "went down" } else { "became a replica" };
        let text = format!("The primary {} {what}, and {} was promoted in its place.", old.node, promoted.node);
        let advice = format!(
            "Check that all clients and replicas use {}. Let {} rejoin only as a replica.",
            promoted.node, old.node
        );
        read_log(old, Explanation::new(Link { text, ..promoted }).detail(failure).advise(advice))
    },
    ..DEFAULTS
};

/// The host's boot time lies within the outage.
pub(super) const HOST_REBOOT: Cause = Cause {
    id: "host_reboot",
    title: "Host reboot",
    symptoms: &[Crash, Down, Restart],
    test: |case, _| {
        let usage = case.widened(0, 1).usage()?;
        let booted = found(usage.rows.first().and_then(|row| row.time("booted_at")))?;
        require(booted > case.widened(1, 0).range.from)?;
        Ok(Explanation::new(usage.claim("The host rebooted.").at(Some(booted)).observed())
            .advise("Read the end of the previous boot's system log: journalctl -b -1 -e."))
    },
    ..DEFAULTS
};

/// The server reported a crash, or ran crash recovery. The log names the signal and the statement. Without it, the
/// longest statement that was running is listed.
pub(super) const PROCESS_CRASH: Cause = Cause {
    id: "process_crash",
    title: "Crashed or killed process",
    symptoms: &[Crash, Down, Restart],
    test: |case, _| {
        let around = case.widened(0, 1);
        let crash = found(around.event("crash")?)?;
        let text = format!("The agent reported a crash: {}.", crash.string("message").trim_end_matches('.'));
        let event = around.events()?.claim(text).about(crash.text("digest_text")).at(crash.time("time")).observed();
        let signal = around.logged(&["by signal", "got signal", "assertion"])?;
        let running =
            if signal.as_ref().is_some_and(|link| link.statement.is_some()) { None } else { last_running(case)? };
        let advice = "Search the kernel's log for the OOM killer, which sends signal 9: journalctl -k -g oom.";
        read_log(case, Explanation::new(event).because(signal).detail(running).advise(advice))
    },
    ..DEFAULTS
};

/// Starts the chain with the server's crash, if the symptom is one, so that the explanation extends that of the crash.
pub(super) fn after_crash(case: Case<'_>, symptom: &Symptom, mut explanation: Explanation) -> Outcome<Explanation> {
    if PROCESS_CRASH.symptoms.contains(&symptom.class)
        && let Some(crash) = optional((PROCESS_CRASH.test)(case, symptom))?
    {
        explanation.chain.splice(..0, crash.chain);
    }
    Ok(explanation)
}

/// Finds a long-running statement from around the time when the server stopped.
pub(super) fn last_running(case: Case<'_>) -> Outcome<Option<Link>> {
    let start = case.range.first_sample;
    for (evidence, [id, length, statement]) in [
        (case.between(start, start + 1).slow_queries()?, ["conn_id", "query_time", "query"]),
        (case.between(start, start).sessions()?, ["id", "time", "info"]),
    ] {
        if let Some(row) = evidence.find(|row| {
            row.value(length) >= 1.0 && row.text(statement).is_some() && row.string("command") != "walsender"
        }) {
            let (id, length) = (row.count(id), seconds(row.value(length)));
            let text =
                format!("Around that time, session {id} ({}) had been running a statement for {length}.", client(row));
            return Ok(Some(evidence.claim(text).about(row.text(statement))));
        }
    }
    Ok(None)
}

/// The server logged a shutdown request, or started again without reporting a crash. A new version is named.
pub(super) const SHUTDOWN: Cause = Cause {
    id: "shutdown",
    title: "Shutdown or restart",
    symptoms: &[Down, Restart],
    test: |case, _| {
        let around = case.widened(0, 1);
        require(around.event("crash")?.is_none())?;
        let request = around.logged(&[
            "shutdown request",
            "received shutdown",
            "normal shutdown",
            "requested shutdown",
            "sigterm",
        ])?;
        let restarts =
            around.query(events::RESTARTS.title, events::restarts_sql(&around.range, &case.nodes()) + " LIMIT 20")?;
        let restart = restarts
            .rows
            .last()
            .map(|row| restarts.claim(events::describe_restart(row).1).at(row.time("restarted_at")));
        let explanation = match restart {
            Some(restart) => Explanation::new(restart).because(request),
            None => Explanation::new(found(request)?),
        };
        read_log(case, explanation.advise("Look in the service manager's log for what stopped the server."))
    },
    ..DEFAULTS
};

/// A TiKV or PD member of the same cluster was down, or statements failed because one was unavailable or busy.
pub(super) const STORE_DOWN: Cause = Cause {
    id: "storage_member_down",
    title: "Unavailable TiKV or PD member",
    symptoms: &[Errors, Slower, Waits, Drop],
    engines: &[Engine::Tidb],
    test: |case, _| {
        let error = super::errors::with_code(case, &["9001", "9002", "9003", "9005"])?;
        let members = case.cluster()?.map(|cluster| case.labeled("cluster_node", cluster)).transpose()?;
        let member = members.and_then(|all| {
            all.find(|row| row.string("status") != "up" && ["tikv", "pd"].contains(&row.string("node_type")))
        });
        let down = member.map(|row| outage(case.on(row.string("node")))).transpose()?.flatten();
        let explanation = match down.filter(|down| down.time.is_none_or(|time| time >= case.onset().range.from)) {
            Some(down) => Explanation::new(down).through(error),
            None => Explanation::new(found(error)?),
        };
        Ok(explanation.advise("Restore the member. cluster_pd_stores and cluster_pd_health show the state of each."))
    },
    ..DEFAULTS
};

/// The agent was running, but the database refused its connections or did not answer.
pub(super) const UNREACHABLE: Cause = Cause {
    id: "database_unreachable",
    title: "Stopped or unresponsive server",
    symptoms: &[Down],
    test: |case, _| {
        let (error, advice) = match case.poll_error(&["refused", "no such file"])? {
            Some(error) => (error, "Nothing listens at the address. Find out why the process ended, and start it."),
            None => (
                found(case.poll_error(&[""])?)?,
                "Check whether the process is stopped or waits for its disk, and check the network.",
            ),
        };
        let suspended = optional(suspended_process(case))?.map(Explanation::new);
        let explanation = Explanation::new(error).depth(Depth::Consequence).caused_by(suspended);
        read_log(case, explanation.detail(last_running(case)?).advise(advice))
    },
    ..DEFAULTS
};

fn suspended_process(case: Case<'_>) -> Outcome<Link> {
    let sql = format!(
        "SELECT name, pid FROM history.processes WHERE {} AND state = 'stopped' ORDER BY pid LIMIT 20",
        case.host()?.sampled()
    );
    let (processes, engine) = (case.query("Processes", sql)?, case.engine()?);
    let row = found(processes.find(|row| is_server(engine, row.string("name"))))?;
    Ok(processes.claim(format!(
        "Process {} (PID {}) on the host was suspended by a signal.",
        row.string("name"),
        row.count("pid")
    )))
}

/// The node's agent stopped pushing, so the state of the database is unknown.
pub(super) const AGENT_SILENT: Cause = Cause {
    id: "agent_silent",
    title: "Lost host, network or agent",
    symptoms: &[Down],
    test: |case, _| {
        require(case.poll_error(&[""])?.is_none())?;
        let text = "The agent sent nothing: the host, the network or the agent itself was down.".into();
        let silence = Link { text, ..found(outage(case)?)? };
        Ok(Explanation::new(silence)
            .depth(Depth::Consequence)
            .advise("Check that the host is reachable and that its agent is running."))
    },
    ..DEFAULTS
};

pub(super) fn is_server(engine: Engine, process: &str) -> bool {
    let names: &[&str] = match engine {
        Engine::Mysql => &["mysqld", "mariadbd"],
        Engine::Postgres => &["postgres", "postmaster"],
        Engine::Redis => &["redis-server", "valkey-server"],
        Engine::Tidb | Engine::Other => &["tidb-server", "tikv-server", "pd-server"],
    };
    names.contains(&process)
}
