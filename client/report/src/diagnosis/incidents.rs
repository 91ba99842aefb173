//! Merges symptoms that have one cause into incidents, and ranks them.

use std::cmp::{Ordering, Reverse};

use super::causes::{Candidate, Depth, Explanation, Verdict};
use super::impact::{Harm, Severity};
use super::symptoms::{Class, Symptom};
use super::text::shape;
use crate::model::{Cause, Detail, Effect, Finding, Grade, Link, Range, Step};
use crate::range::Samples;

/// The maximum number of effects that a finding lists.
const EFFECTS_MAX: usize = 8;

/// A slowdown is minor if a simultaneous one on its node costs this many times as much.
const MINOR_FACTOR: f64 = 4.0;

/// The number of intervals after a stall in which the statements that it held up can be counted.
const RELEASE_INTERVALS: u64 = 2;

/// Two rates match if they differ by less than this fraction.
const RATE_TOLERANCE: f64 = 0.25;

/// A symptom, and the result of testing its causes.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) symptom: Symptom,
    verdict: Verdict,
    is_minor: bool,
}

/// Symptoms with one cause. The first names the incident.
#[derive(Debug)]
pub(super) struct Incident(Vec<Member>);

impl Symptom {
    /// Whether another node had the same problem with the same statement at the same time.
    pub(super) fn is_twin_of(&self, other: &Self) -> bool {
        self.claim.node != other.claim.node
            && (self.kind, &self.digest) == (other.kind, &other.digest)
            && self.digest.is_some()
            && (self.class.is_about_statement() || self.class == Class::Errors)
            && self.range.overlaps(&other.range)
    }
}

impl Member {
    pub(super) fn new(symptom: Symptom, verdict: Verdict) -> Self {
        Self { symptom, verdict, is_minor: false }
    }

    fn is_slowdown(&self) -> bool {
        self.symptom.class.tier() == Class::Slower.tier()
    }

    fn is_dwarfed_by(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.symptom, &other.symptom);
        self.node() == other.node()
            && own.range.overlaps(&theirs.range)
            && own.cost_s.zip(theirs.cost_s).is_some_and(|(own, theirs)| theirs > MINOR_FACTOR * own)
    }

    /// Whether more than timing makes `other` the reason for this symptom: requests time out or connections pile up
    /// because of the node's main slowdown, or the statement that fails is the one that is held up.
    fn follows_from(&self, other: &Self) -> bool {
        let statement = self.symptom.statement();
        let is_same = !statement.is_empty() && shape(statement) == shape(other.symptom.statement());
        self.symptom.class.tier() == Class::Errors.tier()
            && other.is_slowdown()
            && self.depth().map_or(is_same, |depth| depth == Depth::Consequence && (is_same || !other.is_minor))
    }

    /// Whether this is an unexplained failure that the root cause of `other` does not explain either. In one finding,
    /// that cause would be only a possibility.
    fn would_hide(&self, other: &Self) -> bool {
        self.symptom.class.tier() == Class::Errors.tier()
            && self.depth().is_none()
            && other.depth() == Some(Depth::Root)
            && !other.is_minor
            && !self.follows_from(other)
    }

    fn node(&self) -> &str {
        &self.symptom.claim.node
    }

    fn cause_id(&self) -> Option<&str> {
        self.verdict.cause.as_ref().map(|candidate| candidate.cause.id)
    }

    fn explanation(&self) -> Option<&Explanation> {
        self.verdict.cause.as_ref().map(|candidate| &candidate.explanation)
    }

    fn depth(&self) -> Option<Depth> {
        self.explanation().map(|explanation| explanation.depth)
    }

    fn chain(&self) -> &[Link] {
        self.explanation().map_or(&[], |explanation| &explanation.chain)
    }

    /// Whether this symptom's causal chain includes the statement of `other`, or an outage or replication problem of
    /// its node.
    fn leads_to(&self, other: &Self) -> bool {
        let is_own = |text: &str| shape(text) == shape(other.symptom.statement());
        let is_about_node = self.node() != other.node() && matches!(other.symptom.class.tier(), 0 | 2);
        let mut links = self.chain().iter().filter(|link| link.node == other.node());
        links.any(|link| is_about_node || link.statement.as_deref().is_some_and(is_own))
    }

    /// Whether this symptom shows the statements that `stall` held up. Statistics count a statement only when it ends,
    /// so those appear slow just after the stall.
    fn was_released_by(&self, stall: &Self) -> bool {
        let (own, end) = (&self.symptom, stall.symptom.range.last_sample);
        self.node() == stall.node()
            && matches!(stall.symptom.class, Class::Locks | Class::Waits)
            && own.class.is_about_statement()
            && self.depth() < Some(Depth::Root)
            && (end..=end + RELEASE_INTERVALS).contains(&own.range.last_sample)
            && own.range.first_sample >= stall.symptom.range.first_sample
    }

    fn belongs_with(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.symptom, &other.symptom);
        let overlaps = own.range.overlaps(&theirs.range);
        let touches =
            own.range.first_sample <= theirs.range.last_sample && theirs.range.first_sample <= own.range.last_sample;
        let is_same_cause = self.cause_id() == other.cause_id();
        let has_same_culprit = self.chain().last().zip(other.chain().last()).is_some_and(|(a, b)| {
            a.node == b.node
                && (is_same_cause && overlaps || (&a.text, &a.statement, a.time) == (&b.text, &b.statement, b.time))
        });
        if has_same_culprit || touches && (self.leads_to(other) || other.leads_to(self)) {
            return true;
        }
        if self.node() != other.node() {
            let is_joint_outage = own.class == Class::Down
                && theirs.class == Class::Down
                && own.start().since(theirs.start()).abs() < 30.0;
            return is_same_cause && is_joint_outage
                || own.is_twin_of(theirs) && (is_same_cause || other.cause_id().is_none());
        }
        let recurs = is_same_cause && own.class == theirs.class && own.digest.is_some() && own.digest == theirs.digest;
        let follows_outage = own.class.tier() == 0
            && touches
            && (theirs.class.tier() == 0 || theirs.range.first_sample >= own.range.first_sample);
        // A replica counts the replicated writes as requests.
        let is_starved = own.class == Class::Stopped && theirs.class == Class::Drop && overlaps;
        recurs || follows_outage || is_starved || self.was_released_by(other) || other.was_released_by(self)
    }

    /// Whether the symptoms coincide on one node, and begin at about the same time or in the order of cause and effect.
    fn coincides_with(&self, other: &Self) -> bool {
        let (effect, cause) = if self.depth() < other.depth() { (self, other) } else { (other, self) };
        let is_in_order =
            self.depth() == other.depth() || cause.symptom.range.first_sample <= effect.symptom.range.first_sample + 2;
        if (self.symptom.class == Class::Stopped) != (other.symptom.class == Class::Stopped) {
            return false;
        }
        // A replication, log retention, archiving or purge backlog cannot cause a more severe symptom on its own node.
        let is_possible = self.depth() == other.depth()
            || cause.symptom.class.tier() <= effect.symptom.class.tier()
            || !matches!(cause.symptom.class, Class::Lag | Class::Retention | Class::Archiving | Class::Purge);
        self.node() == other.node() && self.symptom.range.overlaps(&other.symptom.range) && is_in_order && is_possible
    }

    /// Orders the symptoms of an incident. The first one names the incident.
    fn precedence(&self, other: &Self) -> Ordering {
        let key = |member: &Self| {
            let class = member.symptom.class;
            // Among the main kinds of slowness, the best explained one is closest to the cause.
            (class.tier(), member.is_minor, Reverse(member.depth().filter(|_| member.is_slowdown())), class)
        };
        let cost = |member: &Self| member.symptom.cost_s.unwrap_or_default();
        key(self)
            .cmp(&key(other))
            .then(cost(other).total_cmp(&cost(self)))
            .then(other.symptom.rate.total_cmp(&self.symptom.rate))
            .then(self.symptom.start().cmp(&other.symptom.start()))
    }
}

/// The incidents, by the kind of their main symptom and then by cost.
pub(super) fn merge(mut members: Vec<Member>) -> Vec<Incident> {
    for at in 0..members.len() {
        members[at].is_minor = members.iter().any(|other| members[at].is_dwarfed_by(other));
    }
    members.sort_by(Member::precedence);
    let mut incidents: Vec<Incident> = Vec::new();
    for member in members {
        let linked = incidents.iter().position(|incident| incident.0.iter().any(|known| known.belongs_with(&member)));
        // Symptoms that each have their own root cause stay separate incidents.
        let coinciding = || {
            incidents.iter().position(|incident| {
                let mut local = incident.0.iter().filter(|known| known.node() == member.node());
                (member.depth() < Some(Depth::Root) || local.clone().all(|known| known.depth() < Some(Depth::Root)))
                    && local.any(|known| known.coincides_with(&member) && !known.would_hide(&member))
            })
        };
        match linked.or_else(coinciding) {
            Some(at) => incidents[at].0.push(member),
            None => incidents.push(Incident(vec![member])),
        }
    }
    incidents.sort_by(|a, b| {
        let (tier, cost) =
            (|one: &Incident| one.0[0].symptom.class.tier(), |one: &Incident| one.cost_s().unwrap_or_default());
        tier(a)
            .cmp(&tier(b))
            .then(cost(b).total_cmp(&cost(a)))
            .then(b.0[0].symptom.start().cmp(&a.0[0].symptom.start()))
    });
    incidents
}

impl Incident {
    /// The symptom after which the incident is named. If a failed replica stalls its primary, this is the primary's
    /// symptom, which users notice.
    fn lead(&self) -> &Member {
        let first = &self.0[0];
        let is_felt = |member: &&Member| {
            member.node() != first.node() && matches!(member.symptom.class.tier(), 1 | 3) && member.leads_to(first)
        };
        self.0.iter().find(is_felt).unwrap_or(first)
    }

    pub(super) fn symptom(&self) -> &Symptom {
        &self.lead().symptom
    }

    pub(super) fn symptoms(&self) -> impl Iterator<Item = &Symptom> {
        self.0.iter().map(|member| &member.symptom)
    }

    /// The root cause of this incident as a coincident cause of `other`, if a symptom on another node began at the same
    /// time and grew by the same amount, as cache misses and the queries behind them do.
    pub(super) fn mirrors(&self, other: &Self) -> Option<Cause> {
        let theirs = other.symptom();
        let is_alike = |Member { symptom: own, .. }: &&Member| {
            own.claim.node != theirs.claim.node
                && own.began_with(theirs)
                && (own.rate - theirs.rate).abs() < RATE_TOLERANCE * theirs.rate
        };
        let member = self.0.iter().filter(|member| member.depth() == Some(Depth::Root)).find(is_alike)?;
        let candidate = member.verdict.cause.as_ref().filter(|_| other.lead().depth() < Some(Depth::Root))?;
        let cause = candidate.describe(Grade::Coincident);
        Some(Cause { summary: format!("{} {}", cause.summary, member.symptom.claim.text), ..cause })
    }

    /// The severity, given the measured harm on the main symptom's node.
    pub(super) fn severity(&self, harm: Option<&Harm>) -> Severity {
        // Without statistics, nothing shows that a symptom is harmless or that failures are few.
        let unmeasured =
            if self.symptom().class.tier() == Class::Errors.tier() { Severity::Critical } else { Severity::Warning };
        let measured = harm.map_or(unmeasured, |harm| harm.severity);
        self.symptoms().map(|symptom| Severity::of(symptom.class)).fold(measured, Ord::max)
    }

    fn nodes(&self) -> Vec<String> {
        let mut nodes = vec![self.lead().node().to_owned()];
        for member in &self.0 {
            if !nodes.iter().any(|node| node == member.node()) {
                nodes.push(member.node().into());
            }
        }
        nodes
    }

    /// Returns the incident's extra database time on `node`. Statement statistics and session samples measure the same
    /// time, so this takes the higher of their sums instead of adding them.
    pub(super) fn node_cost_s(&self, node: &str) -> Option<f64> {
        let sum = |is_counted: bool| {
            let own = self
                .0
                .iter()
                .filter(|member| member.node() == node && member.symptom.class.is_about_statement() == is_counted);
            own.filter_map(|member| member.symptom.cost_s).reduce(|a, b| a + b)
        };
        sum(true).into_iter().chain(sum(false)).reduce(f64::max)
    }

    fn cost_s(&self) -> Option<f64> {
        self.nodes().iter().filter_map(|node| self.node_cost_s(node)).reduce(|a, b| a + b)
    }

    /// The finding, without its changes and its share of the node's time.
    pub(super) fn finding(&self, samples: &Samples, range: &Range, harm: Option<Harm>) -> Finding {
        let (lead, nodes) = (self.lead(), self.nodes());
        let Member { symptom, verdict, .. } = lead;
        let others = || self.0.iter().filter(|member| !std::ptr::eq(*member, lead));
        let deeper = others().filter(|member| {
            member.coincides_with(lead) && member.depth() > lead.depth().max(Some(Depth::Consequence))
        });
        let (reasons, bystanders): (Vec<_>, Vec<_>) = deeper.partition(|member| lead.follows_from(member));
        let deeper = reasons.into_iter().min_by_key(|member| Reverse(member.depth()));

        let (mut chain, mut details, mut next_steps) = (lead.chain().to_vec(), Vec::new(), Vec::<Step>::new());
        if let Some(member) = deeper {
            chain.push(member.symptom.claim.clone());
            chain.extend_from_slice(member.chain());
        }
        for explanation in deeper.into_iter().chain([lead]).filter_map(Member::explanation) {
            details.extend(&explanation.details);
            next_steps.extend_from_slice(&explanation.steps);
        }
        details.extend(&symptom.details);
        let severity = self.severity(harm.as_ref());
        if severity == Severity::Info {
            next_steps.retain(|step| step.action.is_none());
        }
        let grade = chain.iter().map(|link| link.grade).fold(Grade::Observed, Ord::min);
        let cause = deeper.unwrap_or(lead).verdict.cause.as_ref().map(|candidate| candidate.describe(grade));
        let rivals = deeper.into_iter().chain([lead]).filter_map(|member| member.verdict.runner_up.as_ref());
        let simultaneous = bystanders.iter().filter_map(|member| member.verdict.cause.as_ref());
        let runner_up = rivals
            .map(|candidate: &Candidate| candidate.describe(Grade::Observed))
            .chain(simultaneous.map(|candidate| candidate.describe(Grade::Coincident)))
            .filter(|rival| cause.as_ref().is_none_or(|cause| cause.id != rival.id))
            .min_by_key(|rival| Reverse(rival.grade));
        let effects = others().filter(|member| !deeper.is_some_and(|deeper| std::ptr::eq(*member, deeper))).map(
            |Member { symptom, .. }| {
                let Link { node, text, statement, sql, .. } = symptom.claim.clone();
                Effect {
                    kind: symptom.kind,
                    node,
                    summary: text,
                    statement,
                    from: symptom.start(),
                    to: symptom.range.to,
                    sql,
                }
            },
        );
        let is_other = |id| self.0.iter().all(|member| member.cause_id() != Some(id));
        let last_seen = self.0.iter().map(|member| member.symptom.range.to).fold(symptom.range.to, Ord::max);
        let first_seen = samples.first_to_show(&symptom.range).id;
        Finding {
            kind: symptom.kind,
            severity: severity.name(),
            impact: harm.map(|harm| harm.impact),
            node: lead.node().into(),
            other_nodes: nodes.len() as u64 - 1,
            nodes,
            summary: symptom.claim.text.clone(),
            statement: symptom.claim.statement.clone(),
            digest: symptom.digest.clone(),
            cause,
            runner_up,
            chain,
            details: details
                .into_iter()
                .cloned()
                .map(|Link { text, statement, sql, .. }| Detail { text, statement, sql })
                .collect(),
            effects: effects.take(EFFECTS_MAX).collect(),
            next_steps,
            ruled_out: verdict.ruled_out.iter().filter(|check| is_other(check.id)).cloned().collect(),
            not_checked: verdict.not_checked.iter().filter(|check| is_other(check.id)).cloned().collect(),
            db_time_s: self.cost_s(),
            db_time_percent: None,
            is_lower_bound: self.0.iter().any(|member| member.symptom.is_lower_bound),
            onset: samples.span(symptom.range.first_sample, first_seen).unwrap_or(symptom.range),
            started_at: symptom.claim.time,
            last_seen,
            is_steady: symptom.is_steady,
            is_ongoing: last_seen >= range.to,
            sql: symptom.claim.sql.clone(),
            changes: Vec::new(),
            named_changes: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::diagnosis::causes::CAUSES;
    use crate::range::Sample;

    /// A node, a symptom, its first sample, and its cause's ID, depth and node.
    type Row = (&'static str, Class, u64, Option<(&'static str, Depth, &'static str)>);

    /// Each finding's kind, nodes and cause.
    fn findings(rows: &[Row]) -> Vec<String> {
        let samples = Samples((0..100).map(|id| Sample { id, at: Timestamp(0).plus(60.0 * id as f64) }).collect());
        let link = |node: &str, text: &str| Link::new(node, text.into(), String::new());
        let member = |&(node, class, first, cause): &Row| {
            let cause = cause.map(|(id, depth, node)| {
                let explanation =
                    Explanation { depth, chain: vec![link(node, id)], details: Vec::new(), steps: Vec::new() };
                Candidate { cause: CAUSES.iter().find(|cause| cause.id == id).unwrap(), explanation }
            });
            let intervals = if class == Class::Heavier { 1 } else { 10 };
            let mut symptom = Symptom::new(class, samples.span(first, first + intervals).unwrap(), link(node, ""));
            symptom.cost_s = (class == Class::Slower).then_some(first as f64);
            Member::new(symptom, Verdict { cause, ..Verdict::default() })
        };
        let describe = |incident: &Incident| {
            let Finding { kind, nodes, cause, .. } = incident.finding(&samples, &samples.span(0, 99).unwrap(), None);
            format!("{kind} {} {}", nodes.join("+"), cause.map_or("none", |cause| cause.id))
        };
        merge(rows.iter().map(member).collect()).iter().map(describe).collect()
    }

    const LOCKS: Row = ("a", Class::Locks, 20, Some(("lock_holder", Depth::Root, "a")));

    #[test]
    fn timeouts_are_attributed_to_the_cause_of_lock_waits_unless_the_timeouts_began_first() {
        let timeouts = |first| ("a", Class::Errors, first, Some(("timeout", Depth::Consequence, "a")));
        assert_eq!(findings(&[LOCKS, timeouts(21)]), ["errors a lock_holder"]);
        assert_eq!(findings(&[LOCKS, timeouts(12)]), ["errors a timeout", "lock_waits a lock_holder"]);
    }

    #[test]
    fn statements_that_end_with_a_lock_queue_belong_to_it() {
        // The queue ends at sample 30. In these rows, a heavier statement lasts one interval.
        for first in [30, 31] {
            assert_eq!(findings(&[LOCKS, ("a", Class::Heavier, first, None)]), ["lock_waits a lock_holder"]);
        }
        for other in [("a", Class::Heavier, 32, None), ("b", Class::Heavier, 30, None), ("a", Class::Slower, 30, None)]
        {
            assert_eq!(findings(&[LOCKS, other]).len(), 2, "{other:?}");
        }
    }

    #[test]
    fn unrelated_problems_are_separate_incidents_and_outages_are_listed_first() {
        let denied = ("a", Class::Errors, 20, Some(("missing_privilege", Depth::Root, "a")));
        let expected = ["node_down b none", "errors a missing_privilege", "lock_waits a lock_holder"];
        assert_eq!(findings(&[LOCKS, denied, ("b", Class::Down, 20, None)]), expected);
    }

    #[test]
    fn unexplained_errors_do_not_hide_the_cause_of_another_symptom() {
        assert_eq!(findings(&[LOCKS, ("a", Class::Errors, 20, None)]), ["errors a none", "lock_waits a lock_holder"]);
    }

    #[test]
    fn cause_of_a_minor_slowdown_does_not_explain_a_large_one() {
        // In these rows, a slowdown's first sample is also its cost.
        let commits = ("a", Class::Slower, 1, Some(("slow_storage", Depth::Root, "a")));
        let scans = ("a", Class::Slower, 5, Some(("more_work", Depth::Proximate, "a")));
        assert_eq!(findings(&[commits, scans]), ["slower_statement a more_work"]);
    }

    #[test]
    fn standby_outage_and_resulting_commit_waits_on_the_primary_form_one_incident() {
        let stall = ("a", Class::Waits, 20, Some(("synchronous_replica", Depth::Root, "b")));
        assert_eq!(findings(&[("b", Class::Down, 20, None), stall]), ["waits a+b synchronous_replica"]);
    }

    #[test]
    fn retained_replication_log_is_not_reported_as_the_cause_of_concurrent_errors() {
        let slot = ("a", Class::Retention, 20, Some(("retained_log", Depth::Root, "a")));
        assert_eq!(findings(&[slot, ("a", Class::Errors, 20, None)]), ["errors a none", "capacity a retained_log"]);
    }
}
