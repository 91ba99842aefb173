//! Why clients cannot connect, or lose their connections.

use unum_proto::schemas::measures::Measure;

use super::errors::{counter_rise, either, matching, role_default, with_code};
use super::settings::Trigger::{Changed, Lowered, SetTo};
use super::{Cause, DEFAULTS, Depth, Explanation};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, heaviest, require};
use crate::diagnosis::symptoms::Class::{Churn, Connections, Down, Drop, Errors, Surge};
use crate::diagnosis::symptoms::connection_limit;
use crate::diagnosis::text::{client, from_to, mentions, starts_with};
use crate::model::{Grade, Link};
use crate::units::number;

/// Returns the client whose session count in `case` most exceeds its count in `other`, together with the count in
/// `other`.
pub(super) fn most_grown<'a>(case: Case<'a>, other: Case<'a>) -> Outcome<Option<(&'a Record, f64)>> {
    let others = other.clients()?;
    let before = |row: &Record| {
        others.sum("sessions", |old| ["user", "application"].iter().all(|key| old.text(key) == row.text(key)))
    };
    Ok(heaviest(case.clients()?.rows.iter().map(|row| (row, before(row))), |(row, usual)| {
        row.value("sessions") - usual
    }))
}

/// Finds evidence that connections were refused at a limit.
fn refusals(case: Case<'_>) -> Outcome<Option<Link>> {
    const MESSAGES: &[&str] = &[
        "too many connections",
        "too many clients",
        "connection slots",
        "max number of clients",
        "max_user_connections",
    ];
    let error = with_code(case, &["53300", "1040", "1203", "1226"])?.or(case.poll_error(MESSAGES)?);
    let counted = counter_rise(case, Measure::RefusedConnections.variables(), "refused connections")?;
    Ok(error.or(case.logged(MESSAGES)?).or(counted))
}

/// The server's or a user's connection limit was reached. The client whose sessions grew most is named. If those
/// sessions were busy, the cause of the slowness continues the chain.
pub(super) const LIMIT: Cause = Cause {
    id: "connection_limit",
    title: "Connections used up",
    symptoms: &[Connections, Errors, Down],
    settings: &[Lowered("max_connections max_user_connections maxclients")],
    test: |case, symptom| {
        let error = refusals(case)?;
        require(symptom.class == Connections || error.is_some())?;
        let clients = case.clients()?;
        let grown = most_grown(case, case.usual())?.filter(|(row, usual)| row.value("sessions") >= usual + 2.0);
        let row = found(grown.map(|(row, _)| row).or(clients.rows.first()))?;
        let [sessions, idle, open] = ["sessions", "idle", "in_transaction"].map(|column| row.value(column));
        let state = if 2.0 * open > sessions {
            format!("{open} were idle in a transaction")
        } else {
            format!("{idle} were idle")
        };
        let count =
            grown.map_or(format!("numbered {sessions}"), |(_, usual)| format!("rose {}", from_to(usual, sessions)));
        let explanation =
            Explanation::new(clients.claim(format!("The sessions of {} {count}, of which {state}.", client(row))));
        let explanation = explanation
            .through(error)
            .detail(connection_limit(case)?.map(|(_, claim)| claim))
            .because(role_default(case, &["connection"])?);
        if 2.0 * idle < sessions || case.activity()?.seconds(|_| true) > 0.3 * sessions * case.range.seconds {
            return Ok(explanation
                .depth(Depth::Consequence)
                .advise("The sessions pile up behind slow work, so a higher limit would not help."));
        }
        let select = "id, `user`, application, host, time FROM cluster_processlist";
        Ok(explanation
            .advise("Restart that client or limit its pool, and look for connections that it never closes.")
            .inspect(
                case,
                "List the sessions that have been idle longest.",
                select,
                "AND info IS NULL ORDER BY time DESC",
            ))
    },
    ..DEFAULTS
};

/// Logins are rejected. A change of the user or of its password at that time is named.
pub(super) const LOGIN: Cause = Cause {
    id: "login_rejected",
    title: "Rejected logins",
    symptoms: &[Errors, Down, Drop],
    needs: &["database_errors"],
    settings: &[Changed("requirepass"), SetTo("require_secure* offline_mode", "on"), SetTo("ssl", "off")],
    test: |case, symptom| {
        const MESSAGES: &[&str] =
            &["authentication failed", "using password", "pg_hba", "wrongpass", "noauth", "is blocked", "certificate"];
        if symptom.class == Down {
            let advice =
                "The server is running. Correct the agent's credentials, and check whether other clients are affected.";
            return Ok(Explanation::new(found(case.poll_error(MESSAGES)?)?).advise(advice));
        }
        let mut error = with_code(
            case,
            &["28P01", "28000", "1045", "1129", "1130", "1820", "1862", "3118", "3159", "4151", "WRONGPASS", "NOAUTH"],
        )?;
        const LOCKOUTS: &[&str] = &[
            "password",
            "identified",
            "nologin",
            "valid until",
            "connection limit",
            "account lock",
            "require",
            "drop ",
            "acl ",
        ];
        let mut change = role_default(case, LOCKOUTS)?;
        if let Some(link) = &mut change
            && mentions(link.statement.as_deref().unwrap_or_default(), &["password", "identified"])
        {
            link.text = "A user's password was changed.".into();
        }
        if error.is_none() && symptom.statement().is_empty() {
            let count = counter_rise(case, Measure::FailedLogins.variables(), "failed logins")?;
            // The counter includes the refusals at the connection limit.
            let is_explained = count.is_some() && refusals(case)?.is_some();
            error = if count.is_some() { case.logged(MESSAGES)?.or(count.filter(|_| !is_explained)) } else { None };
        }
        // Fewer requests alone do not show that logins were rejected.
        if error.is_none() {
            require(symptom.class == Drop)?;
            change = change.filter(|link| link.grade > Grade::Coincident).map(Link::coincident);
        }
        Ok(either(error, change)?.advise("Give the client the current credentials, or restore the account."))
    },
    ..DEFAULTS
};

/// Sessions were killed, or closed by an idle timeout.
pub(super) const TERMINATED: Cause = Cause {
    id: "sessions_terminated",
    title: "Terminated sessions",
    symptoms: &[Errors],
    settings: &[Lowered("idle_* wait_timeout *transaction_timeout net_* max_allowed_packet timeout")],
    test: |case, _| {
        let error = with_code(case, &["57P01", "57P05", "25P03", "25P04", "1927", "4031"])?;
        let killer = case
            .ran("Another session killed them.", |text| {
                starts_with(text, &["kill", "client kill"])
                    || mentions(text, &["pg_terminate_backend", "pg_cancel_backend"])
            })?
            .map(Link::measured);
        let count = counter_rise(
            case,
            &["sessions_killed", "sessions_fatal", "Com_kill", "Aborted_clients"],
            "sessions that ended abnormally",
        )?;
        require(error.is_some() || killer.is_some() || matching(case, |_| true)?.is_none())?;
        let depth = if error.is_some() || killer.is_some() { Depth::Proximate } else { Depth::Consequence };
        Ok(Explanation::new(found(error.or(count))?)
            .because(killer)
            .depth(depth)
            .advise("Look for a job that kills sessions, and for an idle timeout that is shorter than the pool's."))
    },
    ..DEFAULTS
};

/// Clients open a connection for every few statements instead of reusing one.
pub(super) const CHURN: Cause = Cause {
    id: "connection_churn",
    title: "Connections are not reused",
    symptoms: &[Churn, Surge],
    test: |case, _| {
        let (usual, now) = case.rates(&["Connections", "sessions", "total_connections_received"])?;
        let workload = case.workload()?;
        let (statements, usual_statements) =
            (workload.total(|one| one.now.rate()), workload.total(|one| one.usual.rate()));
        require(
            now >= 5.0 * usual.max(0.5)
                && statements < 20.0 * now
                && 2.0 * statements * usual <= usual_statements * now,
        )?;
        let text = format!(
            "Clients opened {} connections a second, and ran only {} statements on each.",
            number(now),
            number(statements / now)
        );
        let busiest =
            workload.top(|one| one.now.rate()).map(|top| workload.claim("This was the most frequent statement.", top));
        let clients = case.clients()?;
        let newcomer = most_grown(case, case.usual())?
            .map(|(row, _)| clients.claim(format!("The sessions of {} grew most.", client(row))));
        Ok(Explanation::new(case.counters()?.claim(text))
            .depth(Depth::Proximate)
            .detail(busiest)
            .detail(newcomer)
            .advise("Restore the application's connection pool."))
    },
    ..DEFAULTS
};
