//! Waiting sessions, changes in traffic, and backlogs that will become outages.

use unum_proto::schemas::measures::Measure;

use super::episodes::{self, Episode, Point, Threshold, mean};
use super::signals::{
    ACTIVE, BLOCKED, CONNECTS, DELAYED_WRITES, DROP_RATE_MIN, DROP_RATIO, EVENT_LOOP_US, EVICTIONS, EXECUTIONS, LOCKED,
    MEMORY, MISSES, PEER_LAG, RETAINED, RUNNING, SERVER_REQUESTS, STALLED, UNARCHIVED, UNPURGED,
};
use super::{Class, Symptom, add_distinct};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome};
use crate::diagnosis::evidence::in_class;
use crate::diagnosis::text::{abridged, client, from_to, shape};
use crate::units::{bytes, number, percent, seconds};

/// The maximum number of entries in the breakdown of a symptom's time, and the minimum share of an entry.
const PARTS_MAX: usize = 3;
const PART_SHARE_MIN: f64 = 0.1;

const LONG_WAIT_S: f64 = 60.0;

/// The minimum duration for a drop in traffic to be reported. Shorter pauses are normal.
const DROP_MIN_S: f64 = 25.0;

pub(super) fn locks(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let describe =
        |one: &Episode| format!("Sessions waited for locks, {} at a time in the worst interval.", number(one.peak));
    let mut symptoms = LOCKED.symptoms(case, describe)?;
    // A long wait for a table or row is a problem even if the reference has it too.
    let long_waits = BLOCKED.points(case)?;
    for episode in episodes::find(&LOCKED.points(case)?, &[], Threshold { factor: 0.0, margin: 0.9, total: 30.0 }) {
        if long_waits
            .iter()
            .any(|wait| wait.value >= LONG_WAIT_S && (episode.first..=episode.last).contains(&wait.sample))
        {
            let symptom = Symptom::new(
                Class::Locks,
                episode.within(case).range,
                LOCKED.evidence(case)?.claim(describe(&episode)),
            );
            add_distinct(&mut symptoms, vec![Symptom { cost_s: Some(episode.total), ..symptom }]);
        }
    }
    for symptom in &mut symptoms {
        split_time(case, symptom, in_class(&["lock"]))?;
    }
    // Also report long waits on their own, because session sampling can be disabled, or yield too few samples in a
    // short range.
    for episode in episodes::find(&long_waits, &[], Threshold { factor: 0.0, margin: LONG_WAIT_S, total: 0.0 }) {
        let text = format!("A session waited {} or more for a lock.", crate::units::seconds(episode.peak));
        let symptom = Symptom::new(Class::Locks, episode.within(case).range, BLOCKED.evidence(case)?.claim(text));
        add_distinct(&mut symptoms, vec![symptom]);
    }
    Ok(symptoms)
}

pub(super) fn waits(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = ACTIVE.symptoms(case, |one| format!("Active sessions rose {}", from_to(one.usual, one.mean)))?;
    add_distinct(
        &mut symptoms,
        STALLED.symptoms(case, |one| format!("Waiting sessions rose {}", from_to(one.usual, one.mean)))?,
    );
    // On a busy node, one extra active session is a symptom only if a single statement accounts for it.
    for symptom in RUNNING.symptoms(case, |one| format!("Running sessions rose {}", from_to(one.usual, one.mean)))? {
        let during = case.during(symptom.range);
        let is_long = |row: &Record| {
            row.text("info").is_some() && (60.0..during.range.seconds + 60.0).contains(&row.value("time"))
        };
        if during.sessions()?.find(is_long).is_some() {
            add_distinct(&mut symptoms, vec![symptom]);
        }
    }
    for symptom in &mut symptoms {
        let activity = case.during(symptom.range).activity()?;
        let is_counted = |row: &Record| !in_class(&["lock", "sleep"])(row);
        let phrases = [
            ("cpu", ", mostly running on the CPU."),
            ("commit", ", mostly waiting for their commits."),
            ("io", ", mostly waiting for I/O."),
            ("latch", ", mostly waiting for internal locks."),
            ("client", ", mostly waiting for their clients."),
        ];
        let main =
            phrases.iter().find(|(class, _)| 2.0 * activity.seconds(in_class(&[class])) > activity.seconds(is_counted));
        symptom.claim.text += main.map_or(".", |(_, phrase)| phrase);
        split_time(case, symptom, is_counted)?;
    }
    let busy = |one: &Episode| {
        format!(
            "The server's main thread was busy {} of the time, against {}.",
            percent(one.mean / 1e4),
            percent(one.usual / 1e4)
        )
    };
    add_distinct(&mut symptoms, EVENT_LOOP_US.symptoms(case, busy)?);
    add_distinct(
        &mut symptoms,
        DELAYED_WRITES.symptoms(case, |one| format!("Writes stalled {} times.", number(one.total.round())))?,
    );
    Ok(symptoms)
}

/// Splits the extra time by statement, wait and client, and names the statement with the most.
fn split_time(case: Case<'_>, symptom: &mut Symptom, is_counted: impl Fn(&Record) -> bool) -> Outcome<()> {
    let activity = case.during(symptom.range).activity()?;
    let mut parts: Vec<(_, &Record, f64)> = Vec::new();
    for (row, seconds) in activity.extra.iter().filter(|(row, _)| is_counted(row)) {
        let event = row.text("wait_event").filter(|event| !event.is_empty()).unwrap_or(row.string("wait_class"));
        let key = (shape(row.string("digest_text")), event, client(row));
        match parts.iter_mut().find(|part| part.0 == key) {
            Some(part) => part.2 += seconds,
            None => parts.push((key, row, *seconds)),
        }
        symptom.is_lower_bound |= row.count("is_lower_bound") > 0;
    }
    parts.sort_by(|a, b| b.2.total_cmp(&a.2));
    let total = activity.seconds(&is_counted);
    for ((_, event, client), row, seconds) in
        parts.iter().take(PARTS_MAX).filter(|part| part.2 >= PART_SHARE_MIN * total)
    {
        let text =
            format!("{} of the sampled extra time was in \"{event}\", for {client}.", percent(100.0 * seconds / total));
        symptom.details.push(activity.evidence.claim(text).about(row.text("digest_text")));
    }
    if let Some((_, row, _)) = parts.first().filter(|part| part.2 >= PART_SHARE_MIN * total) {
        (symptom.claim.statement, symptom.digest) =
            (row.text("digest_text").map(abridged), row.text("digest").map(Into::into));
    }
    Ok(())
}

fn rose(what: &str) -> impl Fn(&Episode) -> String {
    move |episode| format!("{what} rose {} a second.", from_to(episode.usual, episode.mean))
}

pub(super) fn cache(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = EVICTIONS.symptoms(case, rose("Evicted keys"))?;
    for mut symptom in MISSES.symptoms(case, rose("Cache misses"))? {
        let during = case.during(symptom.range);
        let (hits, all) = (during.rates(&["keyspace_hits"])?, during.rates(&["keyspace_hits", "keyspace_misses"])?);
        let (usual, now) = (100.0 * hits.0 / all.0, 100.0 * hits.1 / all.1);
        if now <= usual - 10.0 {
            let text = format!("The hit rate fell from {} to {}.", percent(usual), percent(now));
            symptom.details.push(during.counters()?.claim(text));
            symptoms.push(symptom);
        }
    }
    Ok(symptoms)
}

pub(super) fn backlogs(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let sizes = |one: &Episode| format!("from {} to {}", bytes(one.usual), bytes(one.peak));
    let mut lags =
        PEER_LAG.symptoms(case, |one| format!("A replica of this server lagged by up to {}.", seconds(one.peak)))?;
    lags.iter_mut().for_each(|lag| lag.kind = Class::Lag.kind());
    let symptoms = [
        lags,
        RETAINED
            .symptoms(case, |one| format!("The log kept for a replica or replication slot grew {}.", sizes(one)))?,
        UNARCHIVED.symptoms(case, |one| format!("WAL archiving failed {} times.", number(one.total.round())))?,
        UNPURGED
            .symptoms(case, |one| format!("InnoDB's history list grew {}.", from_to(one.usual.round(), one.peak)))?,
        MEMORY.symptoms(case, |one| format!("Memory usage grew {}.", sizes(one)))?,
    ];
    Ok(symptoms.concat())
}

pub(super) fn traffic(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = EXECUTIONS.symptoms(case, rose("Requests"))?;
    add_distinct(&mut symptoms, SERVER_REQUESTS.symptoms(case, rose("Requests"))?);
    symptoms.extend(CONNECTS.symptoms(case, rose("New connections"))?);

    let (points, reference) = (EXECUTIONS.points(case)?, EXECUTIONS.points(case.usual())?);
    let quietest = reference.iter().map(|point| point.value).reduce(f64::min).unwrap_or_default();
    let is_low = |point: &Point| quietest >= DROP_RATE_MIN && point.value <= DROP_RATIO * quietest;
    for run in points.chunk_by(|a, b| is_low(a) == is_low(b)).filter(|run| is_low(&run[0])) {
        let (first, last) = (run[0].sample, run[run.len() - 1].sample);
        let mut requests = SERVER_REQUESTS.points(case)?;
        requests.retain(|point| (first..=last).contains(&point.sample));
        // The server's request counter must confirm the drop, or the statement statistics were merely reset. That
        // counter includes the agent's requests, and on PostgreSQL it counts transactions.
        let usual_requests = mean(&SERVER_REQUESTS.points(case.usual())?);
        let is_confirmed = usual_requests - mean(&requests) > 0.5 * (mean(&reference) - mean(run)).min(usual_requests);
        let range = case.between(first.saturating_sub(1), last).range;
        if is_confirmed && range.seconds >= DROP_MIN_S && !was_reset(case.during(range))? {
            let text = format!("Completed requests fell {} a second.", from_to(mean(&reference), mean(run)));
            symptoms.push(Symptom::new(Class::Drop, range, EXECUTIONS.evidence(case)?.claim(text)));
        }
    }
    Ok(symptoms)
}

fn was_reset(case: Case<'_>) -> Outcome<bool> {
    Ok(case.counters()?.named(Measure::Requests.variables(), "is_lower_bound") > 0.0)
}
