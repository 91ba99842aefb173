//! What a cause reports: its chain, further evidence, and next steps.

use crate::Record;
use crate::diagnosis::case::Case;
use crate::model::{Action, Grade, Link, Step};
use crate::sql::quote;

/// How close an explanation is to the root cause. A deeper explanation of a related symptom extends its chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::diagnosis) enum Depth {
    /// The explanation is usually itself the result of another problem, as a timeout is.
    Consequence,
    /// The explanation names the work or resource that changed, but not why it changed.
    Proximate,
    Root,
}

#[derive(Debug, Clone)]
pub(in crate::diagnosis) struct Explanation {
    pub(in crate::diagnosis) depth: Depth,
    /// Never empty. The last link names the culprit, and can be read on its own.
    pub(in crate::diagnosis) chain: Vec<Link>,
    pub(in crate::diagnosis) details: Vec<Link>,
    pub(in crate::diagnosis) steps: Vec<Step>,
}

impl Explanation {
    pub(super) fn new(culprit: Link) -> Self {
        Self { depth: Depth::Root, chain: vec![culprit], details: Vec::new(), steps: Vec::new() }
    }

    pub(in crate::diagnosis) fn culprit(&self) -> &Link {
        &self.chain[self.chain.len() - 1]
    }

    /// The grade of the weakest link.
    pub(in crate::diagnosis) fn grade(&self) -> Grade {
        self.chain.iter().map(|link| link.grade).fold(Grade::Observed, Ord::min)
    }

    /// The fraction of the symptom that is explained, if a link has measured it.
    pub(super) fn share(&self) -> Option<f64> {
        self.chain.iter().filter_map(|link| link.share).reduce(f64::min)
    }

    /// Grades the culprit, as [`Link::measured_if`] does.
    pub(super) fn measured_if(mut self, is_connected: bool) -> Self {
        let culprit = self.chain.pop().map(|link| link.measured_if(is_connected));
        self.chain.extend(culprit);
        self
    }

    pub(super) fn depth(self, depth: Depth) -> Self {
        Self { depth, ..self }
    }

    /// Prepends an intermediate effect to the causal chain, directly after the symptom.
    pub(super) fn through(mut self, link: impl Into<Option<Link>>) -> Self {
        self.chain.splice(..0, link.into());
        self
    }

    /// Appends a deeper cause to the causal chain. A coincident one becomes a detail instead.
    pub(super) fn because(mut self, link: impl Into<Option<Link>>) -> Self {
        match link.into() {
            Some(link) if link.grade == Grade::Coincident => self.details.push(link.worded()),
            link => self.chain.extend(link),
        }
        self
    }

    /// Continues the causal chain with a deeper explanation, whose steps come first. A coincident one only adds a
    /// detail.
    pub(super) fn caused_by(mut self, deeper: impl Into<Option<Self>>) -> Self {
        let Some(deeper) = deeper.into() else { return self };
        if deeper.grade() == Grade::Coincident {
            return self.because(deeper.culprit().clone().coincident());
        }
        self.depth = deeper.depth;
        self.chain.extend(deeper.chain);
        self.details.extend(deeper.details);
        self.steps.splice(..0, deeper.steps);
        self
    }

    pub(super) fn detail(mut self, link: impl Into<Option<Link>>) -> Self {
        self.details.extend(link.into());
        self
    }

    pub(super) fn advise(mut self, text: impl Into<String>) -> Self {
        self.steps.push(Step { text: text.into(), sql: None, run_on: None, action: None });
        self
    }

    /// Adds a recommended action, with SQL to run on the node's database.
    pub(super) fn run(mut self, case: Case<'_>, text: &str, sql: impl Into<Option<String>>) -> Self {
        let sql = sql.into();
        self.steps.push(Step { text: text.into(), run_on: sql.as_ref().map(|_| case.node.into()), sql, action: None });
        self
    }

    /// Adds a recommended action that queries the node's current rows in Unum. `select` ends with the table.
    pub(super) fn inspect(mut self, case: Case<'_>, text: &str, select: &str, rest: &str) -> Self {
        let sql = format!("SELECT {select} WHERE {} {rest}", case.own()).trim_end().to_owned();
        self.steps.push(Step { text: text.into(), sql: Some(sql), run_on: None, action: None });
        self
    }

    /// Adds the [`kill_step`], unless a link is coincident.
    pub(super) fn kill(mut self, case: Case<'_>, session_id: u64, seen: &Record, query_only: bool) -> Self {
        let step = kill_step(case, session_id, seen, query_only).filter(|_| self.grade() > Grade::Coincident);
        self.steps.extend(step);
        self
    }
}

/// Advises ending a session or its statement, if `seen` is a row of the last sample. A session ID from an earlier
/// sample may have been reused, and the head of a truncated lock chain may be only a waiter.
pub(super) fn kill_step(case: Case<'_>, session_id: u64, seen: &Record, query_only: bool) -> Option<Step> {
    let is_certain = session_id > 0
        && seen.count("sample_id") == case.history.range.last_sample
        && seen.count("is_truncated") == 0
        && seen.text("status").is_none_or(|status| status == "up");
    let (verb, text) = match query_only {
        true => ("KILL QUERY", format!("If session {session_id} is still running this statement, cancel it.")),
        false => {
            ("KILL", format!("If session {session_id} is still in this state, end it. Its transaction is rolled back."))
        }
    };
    is_certain.then(|| Step {
        text,
        sql: Some(format!("{verb} {session_id} ON NODE {}", quote(case.node))),
        run_on: None,
        action: Some(Action::Kill { node: case.node.into(), session_id, query_only }),
    })
}
