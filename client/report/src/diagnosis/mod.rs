//! The analysis engine: from history to incidents with their causes.
//!
//! 1. `symptoms::screen` selects suspect nodes with a few aggregate queries.
//! 2. `symptoms` finds the episodes on each suspect.
//! 3. `causes` tests the usual causes of each symptom, on the node, its host and its peers.
//! 4. `incidents` merges the symptoms that belong together.
//! 5. `impact` measures each incident's harm, which sets its severity.
//! 6. `coincidences` and `shifts` list what else changed.

mod case;
mod causes;
mod coincidences;
mod evidence;
mod impact;
mod incidents;
mod link;
mod peers;
mod shifts;
mod symptoms;
mod text;
mod workload;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use unum_sdk::Error;

use self::case::{Case, Outcome, Reader};
use self::causes::Verdict;
use self::impact::Harm;
use self::incidents::{Incident, Member};
pub use self::symptoms::screening::Screening;
use self::symptoms::{Class, Symptom};
pub use self::text::shape as statement_shape;
use crate::context::Context;
use crate::model::{Caveat, Diagnosis, Grade, Step};
use crate::units::counted;

/// Every table that [`diagnose`](crate::diagnose) can read, except the lists of history samples and the tables that it
/// can do without: `source_problems`, `memory_consumers` and `table_definitions`.
pub const TABLES: &[&str] = &[
    "config",
    "config_change_nodes",
    "config_changes",
    "database_errors",
    "database_events",
    "database_log",
    "hardware",
    "index_usage",
    "io_stats",
    "load",
    "lock_waits",
    "node_info",
    "nodes",
    "processes",
    "processlist",
    "replication",
    "replication_topology",
    "sequence_usage",
    "session_activity",
    "session_samples",
    "slow_query",
    "sources",
    "statement_plans",
    "statements_summary",
    "status",
    "table_activity",
    "table_sizes",
    "transactions",
];

/// The limits on the number of suspect nodes that are examined, and on their total number of sampling intervals.
const SUSPECTS_MAX: usize = 100;
const INTERVALS_MAX: u64 = 50_000;

/// The maximum number of suspects with a symptom whose causes are tested.
const INVESTIGATIONS_MAX: usize = 20;

/// Once this many nodes have the same symptom with the same statement, further nodes are added to the incident without
/// testing their causes.
const TWINS_MAX: usize = 3;

/// Which problems become findings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Incidents,
    /// Also high replication lag that is usual for the replica. It ranks last, because the delay may be intended.
    WithSteadyLag,
}

/// Finds the incidents of the range, and describes the first `findings_max`.
pub(crate) async fn run(
    context: &Context<'_>,
    scope: Scope,
    findings_max: usize,
    examines: &(dyn Fn(&str) -> bool + Sync),
) -> Result<Diagnosis, Error> {
    let mut reader = Reader::new(context);
    let (members, mut omitted_nodes) = investigate(&mut reader, examines).await?;
    let steady = match scope {
        Scope::Incidents => Vec::new(),
        Scope::WithSteadyLag => steady_lags(&mut reader, &members, &mut omitted_nodes).await?,
    };
    let mut incidents = Vec::new();
    for incident in incidents::merge(members) {
        let harm = harm(&mut reader, &incident).await?;
        incidents.push((incident, harm));
    }
    incidents.sort_by_key(|(incident, harm)| Reverse(incident.severity(harm.as_ref())));
    let first_steady = incidents.len();
    incidents.extend(incidents::merge(steady).into_iter().map(|incident| (incident, None)));
    let mut findings = Vec::new();
    for (incident, harm) in incidents.iter().take(findings_max) {
        let mut finding = incident.finding(&context.samples, &context.range, harm.clone());
        if findings.len() >= first_steady {
            let text = "Unless the delay is intended, find when it began, and build a report of that time.".into();
            let own = crate::Nodes::named([&finding.node]).condition();
            let sql = format!("SELECT sampled_at, lag_s FROM history.replication WHERE {own} ORDER BY sampled_at");
            finding.next_steps = vec![Step { text, sql: Some(sql), run_on: None, action: None }];
            findings.push(finding);
            continue;
        }
        if finding.runner_up.as_ref().is_none_or(|rival| rival.grade == Grade::Coincident) {
            let mirrored = incidents.iter().find_map(|(other, _)| other.mirrors(incident));
            finding.runner_up = mirrored.or(finding.runner_up);
        }
        let node = &finding.node;
        if !finding.is_steady {
            (finding.changes, finding.named_changes) = reader
                .evaluate(node, finding.onset, |case| coincidences::changes(case, incident.symptom(), &finding))
                .await?;
            finding.changes.extend(reader.evaluate(node, finding.onset, shifts::on_node).await?);
            let others = incidents.iter().flat_map(|(other, _)| other.symptoms());
            let others = others.filter(|other| !finding.nodes.contains(&other.claim.node));
            finding.changes.extend(shifts::elsewhere(&context.samples, incident.symptom(), others));
        }
        if let Some(cost_s) = incident.node_cost_s(node) {
            finding.db_time_percent =
                Some(100.0 * cost_s / reader.evaluate(node, context.range, database_time).await?.max(cost_s));
        }
        if finding.next_steps.is_empty() {
            let (sample, own) = (finding.onset.last_sample, crate::Nodes::named([node]).condition());
            let sql = format!(
                "SELECT id, `user`, time, state, info FROM history.processlist WHERE sample_id = {sample} AND {own} ORDER BY time DESC"
            );
            finding.next_steps.push(Step {
                text: "See what the sessions were doing when it began.".into(),
                sql: Some(sql),
                run_on: None,
                action: None,
            });
        }
        findings.push(finding);
        reader.clear();
    }
    let mut caveats = [context.caveats.clone(), reader.caveats].concat();
    if let Some(example) = omitted_nodes.first() {
        let count = counted(omitted_nodes.len() as u64, "further node");
        let message = format!(
            "the analysis reached its limit before {count} with unusual figures, such as {example}; select nodes or shorten the range"
        );
        caveats.push(Caveat::no_data("Findings", message));
    }
    Ok(Diagnosis {
        range: context.range,
        reference: context.reference,
        omitted_findings: incidents.len() - findings.len(),
        findings,
        omitted_nodes: omitted_nodes.into_iter().collect(),
        caveats,
    })
}

/// Measures an incident on the node of its main symptom, unless that node was down.
async fn harm(reader: &mut Reader<'_>, incident: &Incident) -> Result<Option<Harm>, Error> {
    let main = incident.symptom();
    if main.class == Class::Down {
        return Ok(None);
    }
    let is_local = |other: &&Symptom| other.claim.node == main.claim.node && other.range.overlaps(&main.range);
    let symptoms: Vec<_> = incident.symptoms().filter(is_local).collect();
    let harm = reader.evaluate(&main.claim.node, main.range, |case| impact::measure(case, &symptoms)).await;
    reader.clear();
    harm
}

/// Returns the symptoms with their causes, and the suspect nodes that were skipped because of the limits.
async fn investigate(
    reader: &mut Reader<'_>,
    examines: &(dyn Fn(&str) -> bool + Sync),
) -> Result<(Vec<Member>, BTreeSet<String>), Error> {
    let (mut members, mut omitted) = (Vec::<Member>::new(), BTreeSet::new());
    let (mut investigations, mut intervals) = (0, 0);
    for (position, suspect) in symptoms::screen::suspects(reader).await?.into_iter().enumerate() {
        if position >= SUSPECTS_MAX
            || investigations >= INVESTIGATIONS_MAX
            || intervals >= INTERVALS_MAX
            || !examines(&suspect.node)
        {
            omitted.insert(suspect.node);
            continue;
        }
        intervals += suspect.range.intervals();
        let mut is_investigated = false;
        for symptom in reader.evaluate(&suspect.node, suspect.range, |case| symptoms::detect(case, &suspect)).await? {
            if members.iter().filter(|member| member.symptom.is_twin_of(&symptom)).count() >= TWINS_MAX
                && symptom.class != Class::SlightlySlower
            {
                members.push(Member::new(symptom, Verdict::default()));
                continue;
            }
            let verdict = causes::explain(reader, &symptom).await?;
            if verdict.cause.is_some() || symptom.class != Class::SlightlySlower {
                is_investigated = true;
                members.push(Member::new(symptom, verdict));
            }
        }
        investigations += usize::from(is_investigated);
        reader.clear();
    }
    Ok((members, omitted))
}

/// The high lag of replicas for which `known` has no lag or stopped replication.
async fn steady_lags(
    reader: &mut Reader<'_>,
    known: &[Member],
    omitted: &mut BTreeSet<String>,
) -> Result<Vec<Member>, Error> {
    let reported =
        known.iter().map(|member| &member.symptom).filter(|one| matches!(one.class, Class::Lag | Class::Stopped));
    let reported: BTreeSet<_> = reported.map(|symptom| &symptom.claim.node).collect();
    let mut nodes = symptoms::screen::lagging(reader).await?;
    nodes.retain(|node| !reported.contains(node) && !omitted.contains(node));
    omitted.extend(nodes.split_off(nodes.len().min(INVESTIGATIONS_MAX)));
    let mut members = Vec::new();
    for node in nodes {
        let symptom = reader.evaluate(&node, reader.context.range, symptoms::steady_lag).await?;
        members.extend(symptom.map(|symptom| Member::new(symptom, Verdict::default())));
        reader.clear();
    }
    Ok(members)
}

/// The node's database time: the higher of two measures. Statistics miss running statements, and sampling misses short
/// ones by chance.
fn database_time(case: Case<'_>) -> Outcome<f64> {
    let mut highest = 0.0_f64;
    for (table, seconds) in
        [("statements_summary", "IF(is_top_level IS FALSE, 0, sum_latency / 1e9)"), ("session_samples", "db_time_s")]
    {
        let sql =
            format!("SELECT SUM({seconds}) AS time_s FROM {} t WHERE {}", case.range.call("totals", table), case.own());
        highest = highest.max(case.query("Shares of database time", sql)?.first("time_s"));
    }
    Ok(highest)
}
