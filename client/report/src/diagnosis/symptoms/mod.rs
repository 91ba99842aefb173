//! Symptoms: the problems that a node's clients experienced, and when.

mod availability;
mod episodes;
mod failures;
mod load;
pub(super) mod screen;
pub(super) mod screening;
mod signals;
mod statements;

pub(super) use self::availability::steady_lag;
use self::episodes::Episode;
pub(super) use self::failures::connection_limit;
use self::screen::Suspect;
pub(super) use self::signals::APPLICATION_LOCKS;
use self::signals::{Feed, Signal};
use super::case::{Case, Outcome};
use super::text::shape;
use super::workload::Statement;
use crate::Timestamp;
use crate::model::{Link, Range};

/// The maximum number of symptoms of one suspect.
const SYMPTOMS_MAX: usize = 12;

/// The most intervals without a reading through which a symptom is taken to continue.
const UNREAD_INTERVALS_MAX: u64 = 3;

/// The kinds of symptom. An incident is named after its first symptom.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Crash,
    Down,
    Failover,
    Restart,
    Connections,
    Errors,
    Stopped,
    Lag,
    Resyncs,
    Unprotected,
    Locks,
    Slower,
    /// A new or more frequent statement that takes much time.
    Heavier,
    Waits,
    /// A slowdown that a busy machine could explain. It counts only if a cause is found.
    SlightlySlower,
    Evictions,
    Misses,
    Retention,
    Archiving,
    Purge,
    Memory,
    Churn,
    Surge,
    Drop,
}

impl Class {
    /// The severity tier, where 0 is the most severe. Findings of one severity are ranked by tier, then by extra database time.
    pub(super) fn tier(self) -> u8 {
        match self {
            Self::Crash | Self::Down | Self::Failover | Self::Restart => 0,
            Self::Connections | Self::Errors => 1,
            Self::Stopped | Self::Lag | Self::Resyncs | Self::Unprotected => 2,
            Self::Evictions | Self::Misses | Self::Retention | Self::Archiving | Self::Purge | Self::Memory => 4,
            Self::Locks | Self::Slower | Self::Heavier | Self::Waits | Self::SlightlySlower => 3,
            Self::Churn | Self::Surge | Self::Drop => 5,
        }
    }

    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Down => "node_down",
            Self::Failover => "failover",
            Self::Restart => "restart",
            Self::Connections | Self::Churn => "connections",
            Self::Errors => "errors",
            Self::Stopped | Self::Lag | Self::Resyncs | Self::Unprotected => "replication",
            Self::Locks => "lock_waits",
            Self::Slower | Self::SlightlySlower => "slower_statement",
            Self::Heavier => "frequent_statement",
            Self::Waits => "waits",
            Self::Evictions | Self::Misses | Self::Retention | Self::Archiving | Self::Purge | Self::Memory => {
                "capacity"
            }
            Self::Surge | Self::Drop => "request_rate",
        }
    }

    pub(super) fn is_about_statement(self) -> bool {
        matches!(self, Self::Slower | Self::SlightlySlower | Self::Heavier)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Symptom {
    pub(super) class: Class,
    /// The finding's kind, which can be more specific than that of the class.
    pub(super) kind: &'static str,
    /// The node, the description, the statement, and the start if it is known exactly.
    pub(super) claim: Link,
    pub(super) digest: Option<String>,
    /// From the last sample before the symptom to the last sample that shows it.
    pub(super) range: Range,
    /// The extra database time.
    pub(super) cost_s: Option<f64>,
    /// The extra failures, executions or other events per second; 0 if the symptom is not a count.
    pub(super) rate: f64,
    /// Whether the reference period has the same problem, so that its onset is unknown.
    pub(super) is_steady: bool,
    pub(super) is_lower_bound: bool,
    pub(super) details: Vec<Link>,
}

impl Symptom {
    pub(super) fn new(class: Class, range: Range, claim: Link) -> Self {
        Self {
            class,
            kind: class.kind(),
            claim,
            digest: None,
            range,
            cost_s: None,
            rate: 0.0,
            is_steady: false,
            is_lower_bound: false,
            details: Vec::new(),
        }
    }

    pub(super) fn statement(&self) -> &str {
        self.claim.statement.as_deref().unwrap_or_default()
    }

    pub(super) fn is_about(&self, statement: &Statement<'_>) -> bool {
        statement.digests().any(|digest| Some(digest) == self.digest.as_deref())
            || !self.statement().is_empty() && statement.shape == shape(self.statement())
    }

    pub(super) fn began_with(&self, other: &Self) -> bool {
        !self.is_steady && !other.is_steady && self.range.first_sample.abs_diff(other.range.first_sample) <= 1
    }

    pub(super) fn start(&self) -> Timestamp {
        self.claim.time.unwrap_or(self.range.from)
    }
}

impl Episode {
    fn within<'a>(&self, case: Case<'a>) -> Case<'a> {
        case.between(self.first.saturating_sub(1), self.last)
    }
}

impl Signal {
    /// A symptom for each episode.
    fn symptoms(&self, case: Case<'_>, describe: impl Fn(&Episode) -> String) -> Outcome<Vec<Symptom>> {
        let evidence = self.evidence(case)?;
        let symptom = |episode: &Episode| Symptom {
            cost_s: (self.feed == Feed::Sessions).then_some(episode.excess),
            rate: if matches!(self.feed, Feed::Status | Feed::Statements) { episode.mean - episode.usual } else { 0.0 },
            ..Symptom::new(self.class, episode.within(case).range, evidence.claim(describe(episode)))
        };
        Ok(self.episodes(case)?.iter().map(symptom).collect())
    }
}

/// Adds the symptoms that do not repeat one that is listed.
fn add_distinct(symptoms: &mut Vec<Symptom>, more: Vec<Symptom>) {
    for symptom in more {
        if !symptoms.iter().any(|known| known.class == symptom.class && known.range.overlaps(&symptom.range)) {
            symptoms.push(symptom);
        }
    }
}

/// Extends a symptom to the end of the analyzed range if the node's last reading still showed it. The last sample may
/// have been taken before the next push was due.
fn continue_while_unread(case: Case<'_>, symptom: &mut Symptom) -> Outcome<()> {
    let rest = case.between(symptom.range.last_sample, case.history.range.last_sample).range;
    if !(1..=UNREAD_INTERVALS_MAX).contains(&rest.intervals()) || symptom.class.tier() == Class::Down.tier() {
        return Ok(());
    }
    let feed = match symptom.class {
        Class::Locks | Class::Waits => Feed::Sessions,
        class if class.is_about_statement() => Feed::Statements,
        _ => Feed::Status,
    };
    let was_read = |range| feed.was_read(case.during(range), feed.subject());
    if !was_read(rest)? && was_read(symptom.range)? {
        symptom.range = symptom.range.union(&rest);
    }
    Ok(())
}

/// The symptoms of a suspect, the most serious first.
pub(super) fn detect(case: Case<'_>, suspect: &Suspect) -> Outcome<Vec<Symptom>> {
    type Detector = fn(Case<'_>) -> Outcome<Vec<Symptom>>;
    const DETECTORS: [(&[Class], Detector); 11] = [
        (&[Class::Down, Class::Crash], availability::outages),
        (&[Class::Connections], failures::connections),
        (&[Class::Errors], failures::errors),
        (&[Class::Stopped, Class::Lag, Class::Resyncs, Class::Unprotected], availability::replication),
        (&[Class::Locks], load::locks),
        (&[Class::Slower, Class::Waits, Class::Drop], statements::regressions),
        (&[Class::Slower], statements::without_digest),
        (&[Class::Waits], load::waits),
        (&[Class::Evictions, Class::Misses], load::cache),
        (&[Class::Retention, Class::Archiving, Class::Purge, Class::Memory], load::backlogs),
        (&[Class::Churn, Class::Surge, Class::Drop], load::traffic),
    ];
    let mut symptoms = Vec::new();
    for (classes, detector) in DETECTORS {
        if classes.iter().any(|class| suspect.classes.contains(class)) {
            symptoms.extend(detector(case)?);
        }
    }
    // During an outage, the lack of readings has another reason.
    if !symptoms.iter().any(|one| one.class.tier() == Class::Down.tier() && one.range.to >= case.history.range.to) {
        symptoms.iter_mut().try_for_each(|symptom| continue_while_unread(case, symptom))?;
    }
    symptoms.sort_by(|a, b| a.class.cmp(&b.class).then(b.cost_s.unwrap_or(0.0).total_cmp(&a.cost_s.unwrap_or(0.0))));
    // Drop only symptoms that have ended and are not the first of their class, so that many slow statements do not
    // displace another kind of symptom.
    while symptoms.len() > SYMPTOMS_MAX
        && let Some(at) =
            symptoms.windows(2).rposition(|pair| pair[0].class == pair[1].class && pair[1].range.to < case.range.to)
    {
        symptoms.remove(at + 1);
    }
    Ok(symptoms)
}
