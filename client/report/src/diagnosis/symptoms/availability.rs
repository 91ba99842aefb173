//! Outages, crashes, role changes and replication problems.

use super::signals::{ABSENT, HIGH_LAG, LAG, RESYNCS, STOPPED, UNACKNOWLEDGED, UNREADABLE};
use super::{Class, Symptom, add_distinct};
use crate::diagnosis::case::{Case, Outcome};
use crate::units::{counted, seconds};

pub(super) fn outages(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = UNREADABLE.symptoms(case, |_| "The database was down or unreachable.".into())?;
    for symptom in &mut symptoms {
        symptom.claim.time = case.during(symptom.range).poll_error(&[""])?.and_then(|error| error.time);
    }
    let mut absences = ABSENT.symptoms(case, |_| "The node was not up: it stopped reporting.".into())?;
    for symptom in &mut absences {
        // Date the outage from the node's last push, because its status changes only when the TTL expires.
        let (sample, own) = (symptom.range.last_sample, case.nodes().condition_on("id"));
        let sql = format!("SELECT received_at FROM history.nodes WHERE sample_id = {sample} AND {own}");
        let pushed = case.query("Outages", sql)?.rows.first().and_then(|row| row.time("received_at"));
        symptom.claim.time = pushed.filter(|time| *time < symptom.range.to);
        let before = case.history.samples.0.iter().rfind(|sample| Some(sample.at) <= symptom.claim.time);
        let first = before.map_or(u64::MAX, |sample| sample.id.max(case.range.first_sample));
        symptom.range = case.between(first.min(symptom.range.first_sample), sample).range;
    }
    add_distinct(&mut symptoms, absences);

    let events = case.events()?;
    for event in events.rows.iter().filter(|event| event.string("node_type") != "unum") {
        let (class, text) = match (event.string("kind"), event.number("duration_s")) {
            ("crash", _) => (Class::Crash, "The database crashed, which ended all sessions.".into()),
            ("restart", _) => (Class::Restart, "The database restarted, which ended all sessions.".into()),
            ("promotion", _) => (Class::Failover, "The replica was promoted to primary.".into()),
            ("demotion", _) => (Class::Failover, "The primary became a replica.".into()),
            ("server_change", _) => (Class::Failover, "Another server began to answer at the address.".into()),
            ("outage", Some(length)) => {
                (Class::Down, format!("The database was down or unreachable for up to {}.", seconds(length)))
            }
            _ => continue,
        };
        let (time, sample) = (event.time("time"), event.count("sample_id"));
        let before = case.history.samples.0.iter().rfind(|one| one.id < sample && Some(one.at) <= time);
        let range = case.between(before.map_or(0, |one| one.id).max(case.range.first_sample), sample).range;
        add_distinct(&mut symptoms, vec![Symptom::new(class, range, events.claim(text).at(time))]);
    }
    Ok(symptoms)
}

pub(super) fn replication(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let count = |total: f64, noun| counted(total.round() as u64, noun);
    let stopped = STOPPED.symptoms(case, |_| "Replication was stopped.".into())?;
    let mut lags = LAG.symptoms(case, |one| format!("Replication lagged by up to {}.", seconds(one.peak)))?;
    lags.retain(|lag| !stopped.iter().any(|stop| stop.range.overlaps(&lag.range)));
    let resyncs =
        RESYNCS.symptoms(case, |one| format!("Replicas needed {}.", count(one.total, "full resynchronization")))?;
    let unprotected = UNACKNOWLEDGED.symptoms(case, |one| {
        format!("Semi-synchronous replication fell back to asynchronous for {}.", count(one.total, "commit"))
    })?;
    Ok([stopped, lags, resyncs, unprotected].concat())
}

/// The worst period of high lag on a replica whose lag has not risen.
pub(in crate::diagnosis) fn steady_lag(case: Case<'_>) -> Outcome<Option<Symptom>> {
    let periods = HIGH_LAG.symptoms(case, |one| {
        format!("Replication lagged by up to {}. It also lagged in the reference period.", seconds(one.peak))
    })?;
    Ok(periods.into_iter().next().map(|symptom| Symptom { is_steady: true, ..symptom }))
}
