//! Connects the report's analysis to the SQL functions `diagnose()` and `current_incidents()`.
//!
//! - `queries`: runs the analysis with the caller's state and privileges.
//! - `current`: follows incidents from one sample to the next, for the rule `incident`.
//! - `rows`: the result.

mod current;
mod queries;
mod rows;

use std::sync::Arc;
use std::time::Instant;

use futures::future::BoxFuture;
use unum_catalog::rules::INCIDENT_RULE;
use unum_common::clock;
use unum_proto::schemas::current::{MEMORY_CONSUMERS, SOURCE_PROBLEMS, TABLE_DEFINITIONS};
use unum_report::model::Caveat;
use unum_report::periods::Timeline;
use unum_report::{Nodes, Reference, Request, RuleFinding, Screening, Timestamp};
use unum_sql::analysis::{Analysis, Analyzer, Caller, Subject};
use unum_sql::tables::read_context::SystemTable;
use unum_sql::{Engine, Error};

use self::queries::{Queries, error_of};
use self::rows::{Incident, Outcome};

#[derive(Debug, Clone)]
pub(crate) struct ReportAnalyzer {
    engine: Arc<Engine>,
    /// What the built-in rule has read. Other callers have other privileges.
    screening: Arc<Screening>,
}

impl ReportAnalyzer {
    pub(crate) fn new(engine: Arc<Engine>) -> Self {
        Self { engine, screening: Arc::default() }
    }
}

impl Analyzer for ReportAnalyzer {
    fn result(&self) -> &'static SystemTable {
        &rows::TABLE
    }

    fn tables(&self) -> &'static [&'static str] {
        unum_report::TABLES
    }

    /// Declaring these would hide findings from readers with older grants, and a finding stores nothing that only they
    /// have: `source_problems` restates `sources`, `memory_consumers` gives only a detail, and a cause from
    /// `table_definitions` restates its event.
    fn optional_tables(&self) -> &'static [&'static str] {
        &[SOURCE_PROBLEMS.name, MEMORY_CONSUMERS.name, TABLE_DEFINITIONS.name]
    }

    fn analyze<'a>(&'a self, subject: &'a Subject, caller: &'a Caller) -> BoxFuture<'a, Result<Analysis, Error>> {
        Box::pin(async move {
            let is_continuous = matches!(subject, Subject::Current) && caller.rule() == Some(INCIDENT_RULE);
            let screening = is_continuous.then_some(&*self.screening);
            let queries = Queries { engine: &self.engine, caller, screening, started: Instant::now() };
            let mut request = match subject {
                Subject::Current => return current::analyze(&queries).await?.into_analysis(),
                Subject::Finding(id) => request_for_finding(caller, *id)?,
                Subject::Period { range_us: (from, to), nodes, reference_us } => Request {
                    from: Timestamp(*from),
                    to: Timestamp(*to).min(Timestamp(clock::now_us().max(latest_sample_us(caller)))),
                    nodes: Nodes::named(nodes),
                    reference: reference_us
                        .map_or(Reference::Preceding, |(from, to)| Reference::Range(Timestamp(from), Timestamp(to))),
                },
            };
            let delay = caller.readable_until().filter(|(at_us, _)| request.from.0 < *at_us && *at_us < request.to.0);
            request.to = delay.as_ref().map_or(request.to, |(at_us, _)| Timestamp(*at_us));
            let mut diagnosis = queries.diagnose(&request, request.from, &|_: &str| true).await?;
            if let Subject::Period { reference_us: None, .. } = subject {
                let known = (&timeline(caller), &incidents(caller)[..]);
                unum_report::add_recurrences(&queries, known, &request.nodes, &mut diagnosis)
                    .await
                    .map_err(error_of)?;
            }
            diagnosis.caveats.extend(delay.map(|(_, why)| Caveat::no_data("Range", why)));
            let outcome = Outcome {
                incidents: diagnosis.findings.into_iter().map(Incident::new).collect(),
                caveats: diagnosis.caveats,
                omitted: diagnosis.omitted_nodes.len(),
                ..Outcome::default()
            };
            outcome.into_analysis()
        })
    }
}

/// The time of the latest sample, or 0 if there is none. It comes from the leader's clock, which can be ahead of this
/// replica's.
fn latest_sample_us(caller: &Caller) -> i64 {
    caller.state().history().latest().map_or(0, |sample| sample.at_us)
}

fn timeline(caller: &Caller) -> Timeline {
    Timeline::of(caller.state().history().samples().filter(|sample| !sample.is_lost).map(|sample| sample.at_us))
}

/// The findings of the rule `incident` that the caller may see.
fn incidents(caller: &Caller) -> Vec<RuleFinding<'_>> {
    let visible = caller.rules().findings().filter(|(_, found)| found.rule == INCIDENT_RULE && caller.may_see(found));
    visible.map(|(id, stored)| RuleFinding { id, node: current::node_of(stored), stored }).collect()
}

fn request_for_finding(caller: &Caller, id: u64) -> Result<Request, Error> {
    let finding = caller.rules().finding(id).filter(|finding| caller.may_see(finding));
    let finding = finding
        .ok_or_else(|| Error::Invalid(format!("unknown finding {id}; see SELECT id FROM inspection.findings")))?;
    let node = current::node_of(finding);
    let earlier = caller.rules().findings().take_while(|(other, _)| *other < id).map(|(_, other)| other);
    let earlier = earlier.filter(|other| other.rule == finding.rule && current::node_of(other) == node);
    let earlier: Vec<_> = earlier.filter(|other| caller.may_see(other)).collect();
    let nodes = Nodes::named((!node.is_empty()).then_some(&node));
    timeline(caller).request_for_finding(finding, &earlier, nodes).ok_or(Error::TooFewSamples(id))
}
