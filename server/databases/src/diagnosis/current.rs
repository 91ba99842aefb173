//! `current_incidents()`: the incidents of the latest samples, with a row for each affected database.
//!
//! The only replicated state between calls is the calling rule's findings. They determine each node's reference period (see
//! `unum_report::periods`), and keep the `kind` of an incident stable while its diagnosis changes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use unum_catalog::rules::INCIDENT_RULE;
use unum_catalog::tables::pushed_rows;
use unum_catalog::{Node, NodeStatus, State};
use unum_common::clock;
use unum_proto::stored::{Finding, RuleStatus, Severity};
use unum_report::model::Caveat;
use unum_report::periods::{Period, SAMPLES_MIN, Timeline};
use unum_report::{Nodes, Timestamp};
use unum_sql::Error;

use super::queries::Queries;
use super::rows::{Incident, Outcome};

/// Tables that describe a database's workload. A node that has pushed any of them is treated as a database.
const WORKLOAD_TABLES: [&str; 4] = ["status", "statements_summary", "session_samples", "session_activity"];

/// The other tables that show symptoms.
const SYMPTOM_TABLES: [&str; 3] = ["replication", "lock_waits", "database_errors"];

/// Time limit after which the analysis starts no further node, so that a widespread incident or a starved replica
/// yields the worst nodes' results before the rule times out.
const TIME_MAX: Duration = Duration::from_secs(30);

/// The subject of the caveat that reports omitted nodes. That caveat is dropped, because the omitted nodes are analyzed
/// separately.
const OMITTED_SUBJECT: &str = "Findings";

/// The latest sample is out of date after two intervals plus this grace period.
const SAMPLE_GRACE_S: u64 = 60;

/// A finding's node as `type/id`, its node type, or nothing.
pub(super) fn node_of(finding: &Finding) -> String {
    let name = finding.row.as_ref().map(|row| format!("{}/{}", row.node_type, row.node_id));
    name.unwrap_or_default().trim_end_matches('/').to_owned()
}

fn has_pushed(state: &State, node: &Node, table: &str) -> bool {
    pushed_rows::table(state, table).is_some_and(|table| table.snapshots.contains_key(&node.description.key))
}

/// A monitored database and its findings, oldest first.
struct Database<'a> {
    node: &'a Node,
    findings: Vec<&'a Finding>,
}

impl<'a> Database<'a> {
    fn open(&self) -> impl Iterator<Item = &'a Finding> {
        self.findings.iter().copied().filter(|finding| finding.resolution == 0)
    }

    /// Whether the node's data after `after_us` is too stale to conclude that a symptom has ended.
    fn is_stale(&self, state: &State, after_us: i64) -> bool {
        let mut pushed =
            WORKLOAD_TABLES.iter().chain(&SYMPTOM_TABLES).filter(|name| has_pushed(state, self.node, name));
        self.node.received_at_us <= after_us || pushed.any(|table| self.node.status_of(Some(table)) != NodeStatus::Up)
    }
}

type Databases<'a> = BTreeMap<String, Database<'a>>;

fn databases<'a>(state: &'a State, findings: impl Iterator<Item = &'a Finding>) -> Databases<'a> {
    let mut databases = Databases::new();
    for (key, node) in &state.nodes {
        let is_monitored = key.node_type.as_str() != "unum" && node.status != NodeStatus::Removed;
        if is_monitored && WORKLOAD_TABLES.iter().any(|table| has_pushed(state, node, table)) {
            databases.insert(format!("{}/{}", key.node_type, key.id), Database { node, findings: Vec::new() });
        }
    }
    for finding in findings {
        if let Some(database) = databases.get_mut(&node_of(finding)) {
            database.findings.push(finding);
        }
    }
    databases
}

fn is_history_current(state: &State) -> bool {
    let age_s_max = 2 * state.history().policy().interval_s + SAMPLE_GRACE_S;
    let age_s = |at_us: i64| u64::try_from(clock::now_us().saturating_sub(at_us) / 1_000_000).unwrap_or(0);
    state.history().latest().is_some_and(|sample| !sample.is_lost && age_s(sample.at_us) <= age_s_max)
}

pub(super) async fn analyze(queries: &Queries<'_>) -> Result<Outcome, Error> {
    let (caller, state) = (queries.caller, queries.caller.state());
    let no_data = |why: String| Ok(Outcome { no_data: Some(why), ..Outcome::default() });
    let delay = caller.readable_until();
    let timeline = super::timeline(caller).until(delay.as_ref().map_or(i64::MAX, |(at_us, _)| *at_us));
    let Some(recent) = timeline.recent() else {
        return no_data(format!("the analysis needs {SAMPLES_MIN} history samples"));
    };
    if caller.rule().is_none() && !is_history_current(state) {
        return no_data("history has no recent sample; see information_schema.history_policy and alarms".to_owned());
    }
    let rule = caller.rule().unwrap_or(INCIDENT_RULE);
    let findings = caller.rules().findings().map(|(_, finding)| finding);
    let databases = databases(state, findings.filter(|finding| finding.rule == rule && caller.may_see(finding)));
    // The findings of dropped nodes must still resolve.
    if databases.is_empty() && caller.rules().open_of(rule).next().is_none() {
        return no_data("no database is monitored".to_owned());
    }

    let after_us = timeline.current_after_us(recent);
    // Also report incidents that began and ended since the rule's previous evaluation.
    let previous = caller.rule().and_then(|name| caller.rules().rule(name)).filter(|rule| rule.sample_id > 0);
    let reported_after_us = previous.map_or(after_us, |rule| rule.sampled_at_us.min(after_us));
    let unscreened = match previous.map(|rule| rule.status()) {
        // The previous evaluation screened the earlier samples.
        Some(RuleStatus::Ok) => Some(Timestamp(reported_after_us)),
        // It may have run out of time, so this one must not have more to read.
        Some(RuleStatus::Error) => Some(Timestamp(after_us)),
        _ => None,
    };
    let is_behind = previous.is_some_and(|rule| matches!(rule.status(), RuleStatus::Truncated | RuleStatus::Error));
    let groups = groups(&timeline, recent, &databases, unscreened);
    let mut outcome = diagnose_groups(queries, &timeline, groups, is_behind).await?;
    outcome.caveats.extend(delay.map(|(_, why)| Caveat::no_data("Range", why)));
    // Warn about skipped samples: an incident that began in them may now be part of the reference period.
    if previous.is_some_and(|rule| rule.status() == RuleStatus::Ok && timeline.precedes(recent, rule.sampled_at_us)) {
        let why =
            "the analysis fell behind and skipped samples; run diagnose() for them, or raise the history interval";
        outcome.skipped = Some(why.to_owned());
    }
    outcome.incidents.retain(|incident| incident.details.last_seen.0 > reported_after_us);
    let pages_by_impact = caller.pages_by_impact();
    outcome.incidents.retain(|incident| !pages_by_impact || incident.severity() > Severity::Info);
    outcome.incidents.sort_by_key(|incident| Reverse(incident.severity()));
    for (name, database) in databases.iter().filter(|(_, database)| database.open().next().is_some()) {
        let mut incidents: Vec<_> = outcome.incidents.iter_mut().filter(|incident| incident.node == *name).collect();
        let symptoms: Vec<_> = incidents.iter().map(|one| (one.kind.as_str(), one.details.onset.from.0)).collect();
        for (index, finding) in continued(&symptoms, database.open().collect()) {
            let (incident, row) = (&mut incidents[index], finding.row.clone().unwrap_or_default());
            incident.kind = row.item;
            if timeline.has_lost_onset(recent, finding) && !row.reference.is_empty() && incident.cause.is_none() {
                incident.cause = Some(row.reference);
                incident.grade = row.incident.map(|details| details.grade).filter(|grade| !grade.is_empty());
            }
        }
    }
    if pages_by_impact {
        for incident in &outcome.incidents {
            caller.describe_incident(&incident.node, &incident.kind, incident.stored());
        }
    }
    let is_stale =
        |finding: &Finding| databases.get(&node_of(finding)).is_some_and(|own| own.is_stale(state, after_us));
    outcome.stale_findings =
        caller.rules().open_of(rule).filter(|(_, open)| is_stale(open)).map(|(id, _)| id).collect();
    Ok(outcome)
}

/// Databases that are analyzed together.
struct Group {
    period: Period,
    members: BTreeSet<String>,
    /// Whether the queries read all nodes instead of filtering by a long list of `members`.
    is_fleet: bool,
    /// Where screening starts, if not at the start of the period.
    since: Option<Timestamp>,
}

/// Groups the databases by analysis period. Databases without findings come first, then the groups whose open findings
/// were confirmed least recently.
fn groups(
    timeline: &Timeline,
    recent: Period,
    databases: &Databases<'_>,
    unscreened: Option<Timestamp>,
) -> VecDeque<Group> {
    let mut by_period = BTreeMap::<Period, BTreeSet<String>>::new();
    for (name, database) in databases {
        by_period.entry(timeline.following(recent, &database.findings)).or_default().insert(name.clone());
    }
    let group = |(period, members): (Period, BTreeSet<String>)| {
        // Screen the whole period if a database has an open finding, because the incident's latest samples alone may be
        // too weak to detect.
        let since = unscreened.filter(|_| members.iter().all(|name| databases[name].open().next().is_none()));
        Group { period, members, is_fleet: period == recent, since }
    };
    let mut groups: Vec<_> = by_period.into_iter().map(group).collect();
    groups.sort_by_cached_key(|group| {
        let open = group.members.iter().flat_map(|name| databases[name].open());
        (!group.is_fleet, open.map(|finding| finding.last_seen_at_us).min().unwrap_or(i64::MAX))
    });
    groups.into()
}

/// Decides which suspect nodes there is time for.
struct Budget {
    deadline: Instant,
    has_begun: AtomicBool,
}

impl Budget {
    fn new(time: Duration) -> Self {
        Self { deadline: Instant::now() + time, has_begun: AtomicBool::new(false) }
    }

    /// Whether to examine one more node. The worst one is examined even if screening has used up the time.
    fn admit(&self) -> bool {
        !self.has_begun.swap(true, Ordering::Relaxed) || Instant::now() < self.deadline
    }
}

/// `is_behind` says that the previous evaluation did not finish.
async fn diagnose_groups(
    queries: &Queries<'_>,
    timeline: &Timeline,
    mut groups: VecDeque<Group>,
    is_behind: bool,
) -> Result<Outcome, Error> {
    let (budget, mut outcome) = (Budget::new(TIME_MAX), Outcome::default());
    while Instant::now() < budget.deadline
        && let Some(Group { period, members, is_fleet, since }) = groups.pop_front()
    {
        let nodes = if is_fleet { Nodes::default() } else { Nodes::named(&members) };
        let request = timeline.request(period, nodes);
        // The fleet's suspects include nodes of other groups. They help to merge incidents across nodes, but would use
        // up the time of every evaluation of a replica that is behind.
        let examines = |node: &str| (!is_behind || members.contains(node)) && budget.admit();
        let diagnosis = queries.diagnose(&request, since.unwrap_or(request.from), &examines).await?;
        for finding in diagnosis.findings.into_iter().map(Arc::new) {
            let affected = finding.nodes.iter().filter(|node| members.contains(*node));
            outcome.incidents.extend(affected.map(|node| Incident::on(node, &finding)));
        }
        for caveat in diagnosis.caveats {
            if caveat.subject != OMITTED_SUBJECT && !outcome.caveats.contains(&caveat) {
                outcome.caveats.push(caveat);
            }
        }
        let rest: BTreeSet<_> = diagnosis.omitted_nodes.into_iter().filter(|node| members.contains(node)).collect();
        if !rest.is_empty() {
            groups.push_back(Group { period, members: rest, is_fleet: false, since });
        }
    }
    outcome.omitted = groups.iter().map(|group| group.members.len()).sum();
    Ok(outcome)
}

/// Matches a node's incidents, given as kind and onset, to the open findings that they continue. Prefers a finding of
/// the same kind, and otherwise takes a finding that was last seen after the incident's onset.
fn continued<'a>(incidents: &[(&str, i64)], mut open: Vec<&'a Finding>) -> BTreeMap<usize, &'a Finding> {
    let mut pairs = BTreeMap::new();
    for needs_same_kind in [true, false] {
        for (index, (kind, onset_us)) in incidents.iter().enumerate() {
            let is_continued = |finding: &&Finding| match needs_same_kind {
                true => finding.row.as_ref().is_some_and(|row| row.item == *kind),
                false => *onset_us < finding.last_seen_at_us,
            };
            if let Some(position) = open.iter().position(is_continued) {
                pairs.entry(index).or_insert_with(|| open.remove(position));
            }
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use unum_proto::stored::RuleRow;

    use super::*;

    #[test]
    fn only_the_worst_node_is_examined_after_the_time_limit() {
        for (time, expected) in [(Duration::ZERO, [true, false, false]), (Duration::from_secs(3600), [true; 3])] {
            let budget = Budget::new(time);
            assert_eq!([(); 3].map(|()| budget.admit()), expected);
        }
    }

    #[test]
    fn incident_keeps_its_finding_when_its_diagnosis_changes_but_a_new_incident_does_not_reuse_it() {
        let row = Some(RuleRow { item: "waits".into(), ..RuleRow::default() });
        let open = Finding { row, last_seen_at_us: 100, ..Finding::default() };
        for (incidents, expected) in [
            (vec![("waits", 100)], vec![0]),
            (vec![("lock_waits", 50)], vec![0]),
            (vec![("crash", 100)], vec![]),
            (vec![("crash", 50), ("waits", 50)], vec![1]),
        ] {
            assert_eq!(Vec::from_iter(continued(&incidents, vec![&open]).into_keys()), expected, "{incidents:?}");
        }
    }
}
