//! Unum's workload report: what the monitored databases did in a range of history samples, and what went wrong.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! [`collect`] runs SQL through the [`Sql`] trait and builds a [`Report`], which [`render`] writes as HTML, Markdown or
//! JSON. The server aggregates, and every list has a row limit, so a report's size does not grow with the fleet.
//!
//! [`diagnose`] runs only the analysis that finds incidents and their causes.
//!
//! No query's memory may grow with the range. Counters come from stored totals (`scope`), and events are
//! searched in `slices`. The server holds the left input of a join in memory, so the small input comes first.
//!
//! A query that is denied or fails marks its own table or check. It does not fail the report.

mod context;
mod database_events;
mod diagnosis;
mod events;
mod gaps;
pub mod model;
mod nodes;
pub mod periods;
mod range;
mod recurrences;
mod render;
mod request;
mod rules;
mod scope;
mod sections;
mod slices;
mod sql;
mod time;
mod units;

use unum_sdk::Error;

use self::context::Context;
pub use self::diagnosis::{Screening, TABLES, statement_shape};
pub use self::model::{Diagnosis, Report};
pub use self::nodes::Nodes;
pub use self::recurrences::{RuleFinding, add_recurrences};
pub use self::render::{Format, RenderError, render};
pub use self::request::{Reference, Request};
pub use self::sql::{Cell, Failure, Record, Rows, Sql, records_of};
pub use self::time::{TimeError, Timestamp, When};

/// The maximum number of findings and changes on the first page.
const FINDINGS_MAX: usize = 12;
const CHANGES_MAX: usize = 8;

/// The step that [`collect`] is starting.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Its number, from 1.
    pub step: usize,
    /// The number of steps.
    pub steps: usize,
    pub title: &'static str,
}

/// Queries the history and builds a report.
///
/// # Errors
/// [`Error::Refused`] if a range has fewer than two samples, or a baseline or a selected node does not exist. Any error
/// of a [`Failure::Fatal`] query.
pub async fn collect(
    sql: &dyn Sql,
    request: &Request,
    progress: &mut (dyn FnMut(Progress) + Send),
) -> Result<Report, Error> {
    let mut step = 0;
    let mut start = |title| {
        step += 1;
        progress(Progress { step, steps: sections::ALL.len() + 2, title });
    };
    start("Samples");
    let context = Context::open(sql, request).await?;
    let mut sections = Vec::new();
    for kind in sections::ALL {
        start(kind.title());
        sections.push(kind.collect(&context).await?);
    }
    start("Findings");
    let mut diagnosis = diagnosis::run(&context, diagnosis::Scope::WithSteadyLag, FINDINGS_MAX, &|_| true).await?;
    if matches!(request.reference, Reference::Preceding) {
        recurrences::add_to_report(sql, &context, FINDINGS_MAX, &mut diagnosis).await?;
    }
    let Diagnosis { findings, omitted_findings, mut caveats, .. } = diagnosis;
    let (rules, unread) = rules::collect(&context, &findings).await?;
    let tables: Vec<_> = sections.iter().flat_map(|section| &section.tables).collect();
    for caveat in gaps::caveats(&context, &tables).await?.into_iter().chain(unread) {
        if !caveats.contains(&caveat) {
            caveats.push(caveat);
        }
    }
    let blind_spots = gaps::blind_spots(&context, &tables, &mut caveats).await?;
    let changes = events::latest(tables.into_iter().flat_map(events::changes).collect(), CHANGES_MAX);
    sections.insert(0, rules);
    Ok(Report {
        range: context.range,
        reference: context.reference,
        reference_origin: context.reference_origin,
        node_filter: request.nodes.names(),
        gaps: context.gaps,
        caveats,
        blind_spots,
        findings,
        omitted_findings,
        changes,
        sections,
    })
}

/// Finds the incidents of a range and their causes, as on the first page of a report.
///
/// # Errors
/// As [`collect`].
pub async fn diagnose(sql: &dyn Sql, request: &Request) -> Result<Diagnosis, Error> {
    diagnose_since(sql, request, request.from).await
}

/// Like [`diagnose`], but examines only the nodes that look unusual after `since`, each over the whole range. This saves
/// work for a caller that has already analyzed the earlier samples.
///
/// # Errors
/// As [`collect`].
pub async fn diagnose_since(sql: &dyn Sql, request: &Request, since: Timestamp) -> Result<Diagnosis, Error> {
    diagnose_selected(sql, request, since, &|_| true, None).await
}

/// Like [`diagnose_since`], but asks `examines` just before it examines each suspect node, the worst first. A rejected
/// node is listed as omitted.
///
/// With the `screening` of earlier calls, it reads only the new samples of the nodes that are not suspects.
///
/// # Errors
/// As [`collect`].
pub async fn diagnose_selected(
    sql: &dyn Sql,
    request: &Request,
    since: Timestamp,
    examines: &(dyn Fn(&str) -> bool + Sync),
    screening: Option<&Screening>,
) -> Result<Diagnosis, Error> {
    let mut context = Context::open(sql, request).await?;
    context.screened = context.samples.tail(&context.range, since);
    context.screening = screening.filter(|_| request.nodes.names().is_empty());
    let mut diagnosis = diagnosis::run(&context, diagnosis::Scope::Incidents, usize::MAX, examines).await?;
    diagnosis.caveats.extend(gaps::caveats(&context, &[]).await?);
    // Report blind spots, or a database that cannot show a symptom would look healthy.
    if diagnosis.findings.is_empty() {
        let spots = gaps::blind_spots(&context, &[], &mut diagnosis.caveats).await?;
        for spot in spots {
            let others = if spot.other_nodes > 0 { format!(" and {} more", spot.other_nodes) } else { String::new() };
            let message = format!("{}{others}: {}", spot.node, spot.message);
            diagnosis.caveats.push(model::Caveat::no_data(spot.subject, message));
        }
    }
    Ok(diagnosis)
}
