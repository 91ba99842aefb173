//! Chooses among the causes that the evidence supports. `docs/design/ranking.md` gives the reasons.

use super::{Cause, Depth, Explanation};
use crate::model::{self, Grade, Link};

/// Causes that explain at least this fraction of a symptom rank alike. The measurements are too rough for more.
const SHARE_MAX: f64 = 0.5;

/// A cause that the evidence supports.
#[derive(Debug, Clone)]
pub(in crate::diagnosis) struct Candidate {
    pub(in crate::diagnosis) cause: &'static Cause,
    pub(in crate::diagnosis) explanation: Explanation,
}

impl Candidate {
    pub(in crate::diagnosis) fn is_established(&self) -> bool {
        self.explanation.grade() > Grade::Coincident
    }

    /// Whether `other` cites all the links of this one.
    fn is_part_of(&self, other: &Self) -> bool {
        let is_same = |a: &Link, b: &Link| a.sql == b.sql && (a.text.contains(&b.text) || b.text.contains(&a.text));
        self.explanation.chain.iter().all(|own| other.explanation.chain.iter().any(|link| is_same(own, link)))
    }

    fn strength(&self) -> (bool, bool, u32, Grade) {
        let percent = 100.0 * self.explanation.share().unwrap_or(1.0).min(SHARE_MAX);
        (self.is_established(), self.explanation.depth > Depth::Consequence, percent as u32, self.explanation.grade())
    }

    /// The cause as a finding shows it. `cap` is the grade of the link that connects it to the finding.
    pub(in crate::diagnosis) fn describe(&self, cap: Grade) -> model::Cause {
        let grade = self.explanation.grade().min(cap);
        let Link { node, text, statement, .. } = Link { grade, ..self.explanation.culprit().clone() }.worded();
        let share_percent = self.explanation.share().filter(|_| grade > Grade::Coincident).map(|share| 100.0 * share);
        model::Cause {
            id: self.cause.id,
            title: self.cause.title,
            node,
            summary: text,
            statement,
            grade,
            share_percent,
        }
    }
}

/// Returns the cause and the runner-up. `candidates` are in the order of `CAUSES`, which breaks ties.
pub(super) fn choose(candidates: Vec<Candidate>) -> (Option<Candidate>, Option<Candidate>) {
    let mut rivals: Vec<Candidate> = Vec::new();
    for candidate in candidates {
        if !rivals.iter().any(|earlier| earlier.is_established() && candidate.is_part_of(earlier)) {
            rivals.push(candidate);
        }
    }
    rivals.sort_by_key(|rival| std::cmp::Reverse(rival.strength()));
    let mut ranked = rivals.into_iter().peekable();
    (ranked.next_if(Candidate::is_established), ranked.next())
}
