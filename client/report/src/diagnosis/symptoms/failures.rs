//! Failed requests and refused connections.

use unum_proto::schemas::measures::Measure;

use super::episodes::{Episode, Point, mean};
use super::signals::{
    ABORTS, CODED_ERRORS, CONNECTED, DENIALS, DISCONNECTS, FAILED_LOGINS, LOST_CLIENTS, REFUSED, ROLLBACKS,
    SERVER_ERRORS, SERVER_REQUESTS, STATEMENT_ERRORS, TIMEOUTS,
};
use super::{Class, Symptom, add_distinct};
use crate::diagnosis::case::{Case, Outcome, heaviest};
use crate::diagnosis::text::{abridged, from_to, is_write, shape, starts_with, tables};
use crate::diagnosis::workload::Statement;
use crate::model::Link;
use crate::units::{counted, number, percent};

/// A statement that fails this often per second, with at most this share of successes, is reported without a healthy
/// reference period.
pub(super) const STEADY_RATE_MIN: f64 = 0.5;
pub(super) const SUCCESS_SHARE_MAX: f64 = 0.01;

/// The maximum number of connections that ordinary users can have, and the evidence for that limit.
pub(in crate::diagnosis) fn connection_limit(case: Case<'_>) -> Outcome<Option<(f64, Link)>> {
    let (limits, reserves) = (Measure::ConnectionLimit.variables(), Measure::ReservedConnections.variables());
    let settings = case.settings(&[limits, reserves].concat())?;
    let reserved = settings.named(reserves, "value");
    Ok(settings.find(|row| limits.contains(&row.string("name")) && row.value("value") > 0.0).map(|row| {
        let rest = if reserved > 0.0 { format!(", of which {reserved} are reserved") } else { String::new() };
        (
            row.value("value") - reserved,
            settings.claim(format!("{} is {}{rest}.", row.string("name"), row.value("value"))),
        )
    }))
}

pub(super) fn connections(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = REFUSED.symptoms(case, |episode| {
        format!("The server refused {} at its limit.", counted(episode.total.round() as u64, "connection"))
    })?;
    let points = CONNECTED.points(case)?;
    for episode in CONNECTED.episodes(case)? {
        let Some((limit, _)) = connection_limit(episode.within(case))? else { continue };
        // Short connections come and go, so a full server is rarely seen at exactly its limit.
        let full = points
            .iter()
            .rfind(|point| (episode.first..=episode.last).contains(&point.sample) && point.value >= 0.96 * limit);
        if let Some(last) = full {
            let rise = from_to(episode.usual.round(), episode.peak);
            let text =
                format!("Connection slots ran out: sessions rose {rise}, and clients can have {}.", number(limit));
            let range = Episode { last: last.sample, ..episode }.within(case).range;
            add_distinct(
                &mut symptoms,
                vec![Symptom::new(Class::Connections, range, CONNECTED.evidence(case)?.claim(text))],
            );
        }
    }
    Ok(symptoms)
}

pub(super) fn errors(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = Vec::new();
    for (signal, what) in [
        (STATEMENT_ERRORS, "statements failed"),
        (CODED_ERRORS, "requests failed"),
        (SERVER_ERRORS, "requests failed"),
        (ROLLBACKS, "transactions failed or were rolled back"),
        (ABORTS, "transactions failed"),
        (TIMEOUTS, "statements timed out"),
        (FAILED_LOGINS, "connection attempts failed"),
        (DENIALS, "requests were denied access"),
        (DISCONNECTS, "sessions were terminated"),
        (LOST_CLIENTS, "connections were aborted"),
    ] {
        let points = signal.points(case)?;
        for episode in signal.episodes(case)?.iter().flat_map(|episode| episode.split_at_step(&points)) {
            let during = episode.within(case);
            // Rollbacks only stand in for errors that are not counted.
            let is_rollback = signal.name == ROLLBACKS.name;
            if follows_traffic(case, &episode)?
                || signal.name == FAILED_LOGINS.name && are_refusals(during, &episode)?
                || is_rollback && (case.has_error_codes()? || is_deliberate(during, &episode)?)
            {
                continue;
            }
            let (count, rate, usual) = (number(episode.total.round()), number(episode.mean), number(episode.usual));
            let text = format!("{count} {what}: {rate} a second, against {usual} in the reference.");
            let symptom = Symptom::new(Class::Errors, during.range, signal.evidence(case)?.claim(text));
            add_distinct(&mut symptoms, vec![Symptom { rate: episode.peak - episode.usual, ..symptom }]);
        }
    }
    for symptom in &mut symptoms {
        name_statement(case.during(symptom.range), symptom)?;
    }
    let is_new = |steady: &Symptom| symptoms.iter().all(|known| shape(known.statement()) != shape(steady.statement()));
    let steady = never_succeeding(case)?.filter(is_new);
    symptoms.extend(steady);
    Ok(symptoms)
}

/// Finds a write, or a fifth of the requests, that fails every time. That is an outage whatever the reference period
/// shows, whereas occasional errors such as duplicate keys can be part of an application's design.
fn never_succeeding(case: Case<'_>) -> Outcome<Option<Symptom>> {
    let (workload, errors) = (case.workload()?, case.errors()?);
    // Redis does not count a rejected command as an execution.
    let always_fails = |one: &&Statement<'_>| {
        let (all, failed) = (one.now.sum("exec_count"), one.now.sum("sum_errors"));
        all.min((all - failed).abs()) <= SUCCESS_SHARE_MAX * failed
    };
    let counted = workload.statements.iter().filter(always_fails);
    let counted = counted.map(|one| (&STATEMENT_ERRORS, one.text, Some(one.digest), one.now.per_second("sum_errors")));
    // PostgreSQL counts only successes, and its log can spell a statement differently, so any similar success counts.
    let logged = errors.rows.iter().filter(|_| !workload.statements.is_empty()).filter_map(|row| {
        let (text, rate) = (row.text("digest_text")?, row.ratio("error_count", "interval_s"));
        let kind = |text: &str| (shape(text).split(' ').next().map(str::to_owned), tables(text).into_iter().next());
        let own = (rate >= STEADY_RATE_MIN).then(|| kind(text))?;
        let successes = workload.total(|one| if kind(one.text) == own { one.now.successes() } else { 0.0 });
        (successes <= SUCCESS_SHARE_MAX * rate).then_some((&CODED_ERRORS, text, row.text("digest"), rate))
    });
    let successes = workload.total(|one| one.now.successes());
    let serious = counted
        .chain(logged)
        .filter(|(_, text, _, rate)| *rate >= STEADY_RATE_MIN && (is_write(text) || *rate >= 0.2 * (rate + successes)));
    let Some((signal, statement, digest, rate)) = heaviest(serious, |(.., rate)| *rate) else { return Ok(None) };
    let is_failing = |point: &&Point| point.value >= 0.5 * rate;
    if !signal.points(case.usual())?.iter().any(|point| is_failing(&point)) {
        return Ok(None);
    }
    let Some(last) = signal.points(case)?.iter().rfind(is_failing).copied() else { return Ok(None) };
    let text = format!(
        "A statement failed every time, {} times a second. It also failed in the reference period.",
        number(rate)
    );
    let (range, claim) = (case.between(case.range.first_sample, last.sample).range, signal.evidence(case)?.claim(text));
    Ok(Some(Symptom {
        kind: "failing_statement",
        digest: digest.map(Into::into),
        rate,
        is_steady: true,
        ..Symptom::new(Class::Errors, range, claim.about(statement))
    }))
}

/// Whether most failed logins are refusals at the connection limit, which are a symptom of their own.
fn are_refusals(case: Case<'_>, episode: &Episode) -> Outcome<bool> {
    let refused: f64 = REFUSED.episodes(case)?.iter().map(|refusals| refusals.total).sum();
    Ok(2.0 * refused >= episode.total)
}

/// Whether the failures merely grew in proportion to the requests, or are a negligible share of the requests.
fn follows_traffic(case: Case<'_>, episode: &Episode) -> Outcome<bool> {
    let mut requests = SERVER_REQUESTS.points(case)?;
    requests.retain(|point| (episode.first..=episode.last).contains(&point.sample));
    let (now, usual) = (mean(&requests), mean(&SERVER_REQUESTS.points(case.usual())?));
    Ok(usual > 0.0 && episode.mean < 2.0 * episode.usual * now / usual || episode.peak < (1e-4 * now).min(1.0))
}

/// Whether the extra rollbacks are explicit `ROLLBACK` statements rather than failures. Many drivers end each read with
/// one, and PostgreSQL's statistics count that statement only if nothing failed.
fn is_deliberate(case: Case<'_>, episode: &Episode) -> Outcome<bool> {
    let workload = case.workload()?;
    let sent = workload.total(|one| if starts_with(one.text, &["rollback"]) { one.growth("exec_count") } else { 0.0 });
    let lost = workload.total(|one| (-one.growth("exec_count")).max(0.0));
    let extra = episode.mean - episode.usual;
    Ok(sent >= 0.9 * extra && lost < 0.3 * extra)
}

fn name_statement(case: Case<'_>, symptom: &mut Symptom) -> Outcome<()> {
    let (workload, errors) = (case.workload()?, case.new_errors()?);
    // The first and last interval are partly healthy, which would dilute the figures.
    let edge = u64::from(case.range.intervals() > 3);
    let steady = case.between(case.range.first_sample + edge, case.range.last_sample - edge).workload()?;
    let logged = heaviest(errors.iter().filter(|(row, _)| row.text("digest_text").is_some()), |(_, count)| *count);
    let (usual, now) = case.rates(Measure::Rollbacks.variables())?;
    let (text, digest) = if let Some(top) =
        workload.top(|one| one.growth("sum_errors")).filter(|top| top.now.sum("sum_errors") >= 3.0)
    {
        let own = steady.statements.iter().find(|one| one.shape == top.shape).unwrap_or(top);
        let (failed, all) = (own.now.sum("sum_errors"), own.now.sum("exec_count"));
        // Redis does not count a rejected command as an execution.
        let share = if failed > 0.0 && failed <= all {
            format!(", in {} of its executions", percent(100.0 * failed / all))
        } else {
            String::new()
        };
        symptom.details.push(steady.evidence.claim(format!(
            "This statement failed {} times a second{share}.",
            number(own.now.per_second("sum_errors"))
        )));
        (top.text, Some(top.digest))
    } else if let Some((row, _)) = logged {
        (row.string("digest_text"), row.text("digest"))
    } else if let Some(top) =
        workload.top(|one| if one.now.rate() < 0.7 * one.usual.rate() { -one.growth("exec_count") } else { 0.0 })
        && now > usual
        && -top.growth("exec_count") >= 0.2 * (now - usual)
    {
        let fall =
            from_to(top.usual.rate(), steady.total(|one| if one.shape == top.shape { one.now.rate() } else { 0.0 }));
        let text = format!(
            "Successful executions of this statement fell {fall} a second. PostgreSQL does not count failed ones."
        );
        symptom.details.push(case.usual().statement_totals()?.claim(text));
        (top.text, Some(top.digest))
    } else {
        return Ok(());
    };
    (symptom.kind, symptom.claim.statement, symptom.digest) =
        ("failing_statement", Some(abridged(text)), digest.map(Into::into));
    Ok(())
}
