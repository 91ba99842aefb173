//! Statements that became slower, or that take much more time because they are new or more frequent.

use std::collections::{BTreeMap, BTreeSet};

use unum_proto::schemas::measures::MAY_BE_APPLICATION;

use super::episodes::{self, Episode, Point, Threshold, worst};
use super::signals::{Feed, SERVER_TIME, STATEMENT_TIME};
use super::{Class, Symptom};
use crate::Record;
use crate::diagnosis::case::{Case, Evidence, Outcome};
use crate::diagnosis::evidence::Engine;
use crate::diagnosis::text::from_to;
use crate::diagnosis::workload::Statement;
use crate::sql::quote_all;
use crate::units::{number, seconds};

/// In its worst interval, a statement must add at least this fraction of its node's usual load.
pub(super) const LOAD_SHARE_MIN: f64 = 0.1;

/// The minimum number of extra active sessions for a slowdown to be reported without a known cause.
pub(super) const SLOWER_SESSIONS_MIN: f64 = 0.05;

/// Pairs of slowdown factor and extra active sessions. A slowdown that reaches either pair is reported even without a
/// known cause. Ordinary competition for the CPU makes statements about twice as slow.
const CLEAR_SLOWDOWNS: [(f64, f64); 2] = [(3.0, SLOWER_SESSIONS_MIN), (2.0, 1.0)];

const SLOWER: Threshold = Threshold { factor: 1.5, margin: 1e-5, total: 0.3 };
const HEAVIER: Threshold = Threshold { factor: 3.0, margin: 0.15, total: 5.0 };

/// A lower threshold for Redis, which runs one command at a time, so that even a small load delays every client.
const HEAVIER_COMMAND: Threshold = Threshold { factor: 3.0, margin: 0.02, total: 1.0 };

/// The limits on the number of statements that are examined interval by interval, and on the digests per statement.
const CANDIDATES_MAX: usize = 6;
const DIGESTS_MAX: usize = 500;

pub(super) fn regressions(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let workload = case.workload()?;
    let usual_load = workload.total(|one| one.usual.sessions());
    if usual_load == 0.0 && !Feed::Statements.was_read(case.usual(), "Reference")? {
        return Ok(Vec::new());
    }
    let least = STATEMENT_TIME.threshold.margin.max(LOAD_SHARE_MIN * usual_load);
    let extra = |one: &Statement<'_>| {
        (one.growth("sum_latency")).max(one.now.sum("peak_rate") - one.usual.sum("peak_rate")) / 1e9
    };
    // With a fixed number of clients, a slower statement takes no more time: it runs less often.
    let delay = |one: &Statement<'_>| (one.now.latency_s() - SLOWER.factor * one.usual.latency_s()) * one.now.rate();
    let mut candidates: Vec<_> = workload.statements.iter().map(|one| (extra(one).max(delay(one)), one)).collect();
    candidates.retain(|(sessions, _)| *sessions >= least);
    candidates.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut symptoms = Vec::new();
    for (_, statement) in candidates.into_iter().take(CANDIDATES_MAX) {
        let mut own = slower(case, statement, least)?;
        for symptom in heavier(case, statement)? {
            let explains = |slow: &Symptom| {
                slow.range.overlaps(&symptom.range) && slow.cost_s >= symptom.cost_s.map(|cost| 0.8 * cost)
            };
            if !own.iter().any(explains) {
                own.retain(|slow| !slow.range.overlaps(&symptom.range));
                own.push(symptom);
            }
        }
        symptoms.extend(own);
    }
    Ok(symptoms)
}

fn intervals<'a>(case: Case<'a>, statement: &Statement<'_>) -> Outcome<&'a Evidence> {
    let digests: BTreeSet<_> = statement.digests().collect();
    let sql = format!(
        "SELECT sample_id, MAX(interval_s) AS interval_s, SUM(exec_count) AS executions, SUM(sum_latency) / 1e9 AS time_s,
  MAX(is_lower_bound) AS is_lower_bound
FROM {} WHERE {} AND {MAY_BE_APPLICATION} AND exec_count > 0
  AND digest IN ({})
GROUP BY sample_id ORDER BY sample_id",
        case.range.call("deltas", "statements_summary"),
        case.own(),
        quote_all(digests.into_iter().take(DIGESTS_MAX))
    );
    case.query("Statements", sql)
}

fn is_in(episode: &Episode) -> impl Fn(&Record) -> bool {
    |row| (episode.first..=episode.last).contains(&row.count("sample_id"))
}

fn symptom(
    case: Case<'_>,
    class: Class,
    statement: &Statement<'_>,
    episode: &Episode,
    text: String,
) -> Outcome<Symptom> {
    let evidence = intervals(case, statement)?;
    let digests = statement.digests().collect::<BTreeSet<_>>().len();
    let variants =
        (digests > 1).then(|| evidence.claim(format!("The figures cover {digests} digests of this statement.")));
    let reset = (evidence.sum("is_lower_bound", is_in(episode)) > 0.0).then(|| {
        evidence
            .claim("The statement's statistics were reset or incomplete in that time, so some executions are missing.")
    });
    Ok(Symptom {
        digest: Some(statement.digest.into()),
        cost_s: Some(episode.excess),
        is_lower_bound: digests > DIGESTS_MAX || reset.is_some(),
        details: variants.into_iter().chain(reset).collect(),
        ..Symptom::new(class, episode.within(case).range, evidence.claim(text).about(statement.text))
    })
}

fn slower(case: Case<'_>, statement: &Statement<'_>, least_sessions: f64) -> Outcome<Vec<Symptom>> {
    if statement.is_new() {
        return Ok(Vec::new());
    }
    let latency = |row: &Record| Point {
        sample: row.count("sample_id"),
        value: row.ratio("time_s", "executions"),
        weight: row.value("executions"),
    };
    let rows = &intervals(case, statement)?.rows;
    let points: Vec<_> = rows.iter().map(latency).collect();
    let reference: Vec<_> = intervals(case.usual(), statement)?.rows.iter().map(latency).collect();
    let mut symptoms = Vec::new();
    for rough in episodes::find(&points, &reference, SLOWER) {
        let sessions =
            |row: &Record| (row.value("time_s") - rough.usual * row.value("executions")) / row.value("interval_s");
        let peak_sessions = rows.iter().filter(|row| is_in(&rough)(row)).map(sessions).fold(0.0, f64::max);
        // Detect the episode again with a margin scaled to its size, so that jitter before a large slowdown does not
        // move the start ahead of the trigger.
        let own: Vec<_> = rows.iter().filter(|row| is_in(&rough)(row)).map(latency).collect();
        let sharper = Threshold { margin: (0.3 * (rough.mean - rough.usual)).min(6.0 * rough.usual), ..SLOWER };
        let episode = episodes::find(&own, &reference, sharper).first().copied().unwrap_or(rough);
        let factor = (episode.peak / worst(&reference, 1)).max(episode.mean / worst(&reference, own.len()));
        let is_clear = CLEAR_SLOWDOWNS.iter().any(|least| factor >= least.0 && peak_sessions >= least.1);
        if peak_sessions >= least_sessions {
            let text = format!(
                "A statement slowed from {} to {} per execution.",
                seconds(episode.usual),
                seconds(episode.mean)
            );
            symptoms.push(symptom(
                case,
                if is_clear { Class::Slower } else { Class::SlightlySlower },
                statement,
                &episode,
                text,
            )?);
        }
    }
    Ok(symptoms)
}

/// The statement's active sessions in every interval of the node, including those in which it did not run.
fn load(case: Case<'_>, statement: &Statement<'_>) -> Outcome<Vec<Point>> {
    let rows = intervals(case, statement)?.rows.iter();
    let own: BTreeMap<_, _> = rows.map(|row| (row.count("sample_id"), row.ratio("time_s", "interval_s"))).collect();
    let all = STATEMENT_TIME.points(case)?.into_iter();
    Ok(all.map(|point| Point { value: own.get(&point.sample).copied().unwrap_or_default(), ..point }).collect())
}

fn heavier(case: Case<'_>, statement: &Statement<'_>) -> Outcome<Vec<Symptom>> {
    let threshold = if case.engine()? == Engine::Redis { HEAVIER_COMMAND } else { HEAVIER };
    let mut symptoms = Vec::new();
    if statement.now.sum("peak_rate") / 1e9 < threshold.margin {
        return Ok(symptoms);
    }
    for episode in episodes::find(&load(case, statement)?, &load(case.usual(), statement)?, threshold) {
        let executions = intervals(case, statement)?.sum("executions", is_in(&episode));
        let (rate, each) = (executions * episode.mean / episode.total, seconds(episode.total / executions));
        let (kind, text) = if statement.is_new() {
            let runs = match executions {
                ..1.5 => format!("once, for {each}"),
                _ if rate < 1.0 => format!("{} times, at {each} each", number(executions)),
                _ => format!("{} times a second, at {each} each", number(rate)),
            };
            ("new_statement", format!("A statement that is not in the reference ran {runs}."))
        } else if rate >= 2.0 * statement.usual.rate() && executions >= 10.0 {
            let rise = from_to(statement.usual.rate(), rate);
            ("frequent_statement", format!("A statement went {rise} executions a second, at {each} each."))
        } else {
            continue;
        };
        symptoms.push(Symptom {
            kind,
            rate: rate - statement.usual.rate(),
            ..symptom(case, Class::Heavier, statement, &episode, text)?
        });
    }
    Ok(symptoms)
}

/// Detects statement time that the server counts but attributes to no digest, as with some prepared statements or a
/// full digest table.
pub(super) fn without_digest(case: Case<'_>) -> Outcome<Vec<Symptom>> {
    let mut symptoms = Vec::new();
    for episode in SERVER_TIME.episodes(case)? {
        let (during, extra) = (episode.within(case), episode.mean - episode.usual);
        let (workload, activity) = (during.workload()?, during.activity()?);
        let (usual_rate, rate) = during.rates(&["statements.count"])?;
        if workload.total(|one| one.growth("sum_latency")) / 1e9 >= 0.5 * extra || rate == 0.0 || usual_rate == 0.0 {
            continue;
        }
        let (usual, now) = (episode.usual / usual_rate, episode.mean / rate);
        // The server's total includes the agent's own statements, which are not sampled.
        let Some(top) = activity.top(|_| true).filter(|_| now >= 2.0 * usual) else { continue };
        let text = format!("The server's average statement slowed from {} to {}.", seconds(usual), seconds(now));
        let claim = SERVER_TIME.evidence(case)?.claim(text).about(top.text("digest_text"));
        let class = if activity.seconds(|_| true) >= (0.5 * episode.excess).max(10.0) {
            Class::Slower
        } else {
            Class::SlightlySlower
        };
        let note = "The server has no statistics for most of the extra time. Session samples saw this statement most.";
        symptoms.push(Symptom {
            digest: top.text("digest").map(Into::into),
            cost_s: Some(episode.excess),
            details: vec![activity.evidence.claim(note)],
            ..Symptom::new(class, during.range, claim)
        });
    }
    Ok(symptoms)
}
