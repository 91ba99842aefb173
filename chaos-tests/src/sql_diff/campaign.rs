//! Runs many cases concurrently, shrinks the failures and collects them in a report.

use std::time::Instant;

use futures::stream::{self, StreamExt, TryStreamExt};

use super::case::Case;
use super::compare::Verdict;
use super::generate::{self, Kind};
use super::report::{Failure, Report, group_of};
use super::runner::{IN_FLIGHT, Runner};
use super::shrink;
use super::tree::Dialect;
use crate::harness::host::print_line;

/// Maximum number of failures to shrink. The rest are only counted.
const SHRUNK_MAX: usize = 1500;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Options {
    /// The minimum number of statements.
    pub cases: usize,
    /// The generator's seed.
    pub seed: u64,
    /// The kind of case to generate.
    pub kind: Kind,
}

/// Generates and runs cases.
pub async fn run(runner: &Runner, options: &Options) -> anyhow::Result<Report> {
    let mut made = Vec::new();
    let mut statements = 0;
    for number in 0.. {
        if statements >= options.cases {
            break;
        }
        let cases = generate::cases(options.kind, options.seed, number);
        statements += cases.len();
        made.push(cases);
    }
    judge_all(runner, made).await
}

/// Runs the groups concurrently and each group's cases in order, then shrinks the failures.
pub(super) async fn judge_all(runner: &Runner, groups: Vec<Vec<Case>>) -> anyhow::Result<Report> {
    let started = Instant::now();
    let judged: Vec<Vec<Judged>> =
        stream::iter(groups).map(|cases| in_turn(runner, cases)).buffered(IN_FLIGHT).try_collect().await?;
    let judged: Vec<Judged> = judged.into_iter().flatten().collect();
    let took = started.elapsed().as_secs_f64();
    print_line(&format!("{} statements in {took:.0} s, {:.0} per second", judged.len(), judged.len() as f64 / took));
    let mut report = Report::default();
    let (mut failing, mut grouped) = (Vec::new(), Vec::new());
    for judged in judged {
        match &judged.verdict {
            Verdict::Same => report.counts.same += 1,
            Verdict::BothRefuse => report.counts.both_refuse += 1,
            Verdict::MatchesMySql => report.counts.matches_mysql += 1,
            Verdict::Undecided => report.counts.undecided += 1,
            Verdict::UnumRefuses(_) | Verdict::UnumOnly(_) if judged.cached_by.is_none() => grouped.push(judged),
            _ => failing.push(judged),
        }
    }
    failing.sort_by_key(|failure| matches!(failure.verdict, Verdict::Shape(_)));
    let smaller = |(position, failure)| smaller(runner, failure, position < SHRUNK_MAX);
    let shrunk: Vec<Failure> =
        stream::iter(failing.into_iter().enumerate()).map(smaller).buffered(IN_FLIGHT).try_collect().await?;
    for failure in shrunk {
        match &failure.verdict {
            _ if failure.is_listed() => {
                report.counts.listed += 1;
                report.listed.push(failure);
                continue;
            }
            Verdict::Shape(_) => report.counts.shape += 1,
            Verdict::Broken(_) => report.counts.broken += 1,
            Verdict::TimedOut => report.counts.late += 1,
            _ => report.counts.wrong += 1,
        }
        report.failures.push(failure);
    }
    refusals(runner, grouped, &mut report).await?;
    print_line(&format!("and minimized in {:.0} s", started.elapsed().as_secs_f64() - took));
    Ok(report)
}

/// A case and its verdict, before shrinking.
type Judged = Failure;

/// Runs a group's cases in order. If a later case passes only with a fresh plan, blames the cached plan.
async fn in_turn(runner: &Runner, cases: Vec<Case>) -> anyhow::Result<Vec<Judged>> {
    let mut judged = Vec::with_capacity(cases.len());
    let mut before: Option<String> = None;
    for case in cases {
        let verdict = runner.judge(&case).await?;
        let mut cached_by = None;
        if let (false, Some(before)) = (verdict.is_fine(), &before) {
            let fresh = runner.judge_with_a_fresh_plan(&case).await?;
            cached_by = fresh.is_fine().then(|| before.clone());
        }
        before = Some(case.statement(Dialect::Unum));
        judged.push(Judged { case, verdict, cached_by });
    }
    Ok(judged)
}

/// Shrinks a failure if `wanted`, except for plan cache failures and timeouts.
async fn smaller(runner: &Runner, failure: Failure, wanted: bool) -> anyhow::Result<Failure> {
    if !wanted || failure.cached_by.is_some() || failure.verdict == Verdict::TimedOut {
        return Ok(failure);
    }
    let (case, verdict) = shrink::shrink(runner, failure.case, failure.verdict).await?;
    Ok(Failure { case, verdict, cached_by: None })
}

/// Handles the statements that only one database rejects: groups them by error message, and shrinks the shortest
/// statement of each group.
async fn refusals(runner: &Runner, mut all: Vec<Judged>, report: &mut Report) -> anyhow::Result<()> {
    all.sort_by_key(|judged| judged.case.weight());
    for judged in all {
        let (groups, why) = match &judged.verdict {
            Verdict::UnumRefuses(why) => (&mut report.refused, why),
            Verdict::UnumOnly(why) => (&mut report.taken, why),
            _ => continue,
        };
        let (count, example) = groups.entry(group_of(why)).or_default();
        *count += 1;
        example.get_or_insert(judged);
    }
    for (groups, is_refusal) in [(&mut report.refused, true), (&mut report.taken, false)] {
        let examples: Vec<Failure> = groups.values().filter_map(|(_, example)| example.clone()).collect();
        let asked = stream::iter(examples).map(|failure| smaller(runner, failure, true)).buffered(IN_FLIGHT);
        let shrunk: Vec<Failure> = asked.try_collect().await?;
        for ((count, example), smallest) in groups.values_mut().zip(shrunk) {
            let counted = match (smallest.is_listed(), is_refusal) {
                (true, _) => &mut report.counts.listed,
                (false, true) => &mut report.counts.unum_refuses,
                (false, false) => &mut report.counts.unum_only,
            };
            *counted += *count;
            *example = Some(smallest);
        }
    }
    Ok(())
}
