//! The outcome of a check, and its text form.

/// The kind of a problem, from the most to the least serious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Failed,
    /// The check, or a part of it, could not run.
    Unknown,
    Warning,
}

#[derive(Debug)]
struct Problem {
    verdict: Verdict,
    message: String,
    remedy: String,
}

/// One check. It is shown as passed only if no problem of any kind was added.
#[derive(Debug)]
pub(super) struct Check {
    name: &'static str,
    /// The label and the message that are shown if there are no problems.
    clean: (&'static str, String),
    problems: Vec<Problem>,
}

impl Check {
    pub(super) fn new(name: &'static str, if_passed: impl Into<String>) -> Self {
        Self { name, clean: ("ok", if_passed.into()), problems: Vec::new() }
    }

    /// A check that does not apply to this cluster.
    pub(super) fn skipped(name: &'static str, why: impl Into<String>) -> Self {
        Self { name, clean: ("skipped", why.into()), problems: Vec::new() }
    }

    pub(super) fn add(&mut self, verdict: Verdict, message: impl Into<String>, remedy: impl Into<String>) {
        self.problems.push(Problem { verdict, message: message.into(), remedy: remedy.into() });
        self.problems.sort_by_key(|problem| problem.verdict);
    }

    pub(super) fn has(&self, verdict: Verdict) -> bool {
        self.problems.iter().any(|problem| problem.verdict == verdict)
    }

    pub(super) fn lines(&self) -> Vec<String> {
        // A message can quote a server's error, which must not start a line that looks like a verdict.
        let line = |label: &str, name: &str, text: &str| format!("{label:<9}{name:<14}{}", text.replace('\n', " "));
        if self.problems.is_empty() {
            return vec![line(self.clean.0, self.name, &self.clean.1)];
        }
        let lines = self.problems.iter().flat_map(|Problem { verdict, message, remedy }| {
            let label = match verdict {
                Verdict::Failed => "FAILED",
                Verdict::Unknown => "UNKNOWN",
                Verdict::Warning => "WARNING",
            };
            [line(label, self.name, message), line("", "", &format!("remedy: {remedy}"))]
        });
        lines.collect()
    }
}
