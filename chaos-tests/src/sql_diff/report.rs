//! The differential test report: a one-line summary, and failures grouped by construct with a minimal statement for
//! each.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::case::Case;
use super::compare::Verdict;
use super::differences;
use super::tree::Dialect;

/// The maximum number of statements shown per group.
const SHOWN_MAX: usize = 4;

/// Case counts by verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Both databases return the same rows.
    pub same: usize,
    /// Both databases reject the statement.
    pub both_refuse: usize,
    /// Unum differs from MariaDB but agrees with MySQL.
    pub matches_mysql: usize,
    /// Only Unum rejects the statement.
    pub unum_refuses: usize,
    /// Only MariaDB rejects the statement.
    pub unum_only: usize,
    /// The mismatch is a known difference.
    pub listed: usize,
    /// Equal values in a different type or format.
    pub shape: usize,
    /// The results differ.
    pub wrong: usize,
    /// Unum failed abnormally.
    pub broken: usize,
    /// Only Unum timed out.
    pub late: usize,
    /// MariaDB timed out or failed abnormally, so the case is inconclusive.
    pub undecided: usize,
}

/// A failure after shrinking.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The smallest case.
    pub case: Case,
    /// The verdict for that case.
    pub verdict: Verdict,
    /// If the case fails only with a cached plan, the statement that cached it. Such cases are not shrunk.
    pub cached_by: Option<String>,
}

/// The results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// Case counts by verdict.
    pub counts: Counts,
    /// Shrunk failures that match no known difference.
    pub failures: Vec<Failure>,
    /// Failures that match a known difference. Review them, because a known difference can hide a real bug.
    pub listed: Vec<Failure>,
    /// Statements that only Unum rejects, by error: the count and a shrunk example.
    pub refused: BTreeMap<String, (usize, Option<Failure>)>,
    /// Statements that only MariaDB rejects, by error: the count and a shrunk example.
    pub taken: BTreeMap<String, (usize, Option<Failure>)>,
}

/// Normalizes an error message for grouping by masking numbers and quoted values.
pub fn group_of(error: &str) -> String {
    let mut out = String::new();
    let mut quote = None;
    // Group by the root cause rather than its wrappers.
    let cause = error.rsplit("caused by\n").next().unwrap_or_default();
    let cause = cause.split(" is not a valid call: ").last().unwrap_or_default();
    for c in cause.lines().next().unwrap_or_default().chars() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if matches!(c, '\'' | '"' | '`') => {
                // An apostrophe within a word does not open a quote.
                let is_word = out.chars().next_back().is_some_and(char::is_alphanumeric);
                if is_word && c == '\'' {
                    out.push(c);
                } else {
                    quote = Some(c);
                    out.push('…');
                }
            }
            None if c.is_ascii_digit() => {
                if !out.ends_with('#') {
                    out.push('#');
                }
            }
            None => out.push(c),
        }
    }
    out.chars().take(160).collect()
}

impl Counts {
    pub fn total(&self) -> usize {
        self.same
            + self.both_refuse
            + self.matches_mysql
            + self.unum_refuses
            + self.unum_only
            + self.listed
            + self.shape
            + self.wrong
            + self.broken
            + self.late
            + self.undecided
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} cases: {} same, {} refused by both, {} upheld by the witness, {} listed, {} refused by Unum only, {} answered by Unum only, \
             {} of another shape, {} WRONG, {} broken, {} late, {} undecided",
            self.total(),
            self.same,
            self.both_refuse,
            self.matches_mysql,
            self.listed,
            self.unum_refuses,
            self.unum_only,
            self.shape,
            self.wrong,
            self.broken,
            self.late,
            self.undecided
        )
    }
}

impl Failure {
    /// The constructs that remain after shrinking.
    pub fn constructs(&self) -> Vec<&'static str> {
        self.case.tree().constructs()
    }

    /// Whether a known difference accounts for the failure.
    pub fn is_listed(&self) -> bool {
        self.cached_by.is_none() && differences::listed(&self.case, &self.verdict).is_some()
    }

    fn show(&self, out: &mut String) {
        let unum = self.case.statement(Dialect::Unum);
        let mariadb = self.case.statement(Dialect::MariaDb);
        let _ = writeln!(out, "    {unum}");
        if mariadb != unum {
            let _ = writeln!(out, "      for MariaDB: {mariadb}");
        }
        if let Some(before) = &self.cached_by {
            let _ = writeln!(out, "      by the plan of: {before}");
        }
        match &self.verdict {
            Verdict::Wrong(mismatch) | Verdict::Shape(mismatch) => {
                let _ =
                    writeln!(out, "      Right:   {}\n      Unum:    {}", cut(&mismatch.mariadb), cut(&mismatch.unum));
            }
            Verdict::UnumRefuses(why) | Verdict::Broken(why) => {
                let _ = writeln!(out, "      Unum:    {}", cut(why));
            }
            Verdict::UnumOnly(why) => {
                let _ = writeln!(out, "      Right:   {}", cut(why));
            }
            _ => {}
        }
    }
}

fn cut(text: &str) -> String {
    text.chars().take(300).collect()
}

impl Report {
    pub fn text(&self) -> String {
        let mut out = format!("{}\n", self.counts);
        let of = |wanted: fn(&Verdict) -> bool| self.failures.iter().filter(move |failure| wanted(&failure.verdict));
        section(&mut out, "BROKEN", of(|verdict| matches!(verdict, Verdict::Broken(_))));
        section(
            &mut out,
            "WRONG",
            of(|verdict| matches!(verdict, Verdict::Wrong(_) | Verdict::UnumRefuses(_) | Verdict::UnumOnly(_))),
        );
        section(&mut out, "LATE", of(|verdict| matches!(verdict, Verdict::TimedOut)));
        section(&mut out, "ANOTHER SHAPE", of(|verdict| matches!(verdict, Verdict::Shape(_))));
        groups(&mut out, "REFUSED BY UNUM ONLY", &self.refused);
        groups(&mut out, "ANSWERED BY UNUM ONLY", &self.taken);
        section(&mut out, "LISTED", self.listed.iter());
        out
    }
}

/// Writes the failures grouped by their remaining constructs, most frequent first.
fn section<'a>(out: &mut String, title: &str, failures: impl Iterator<Item = &'a Failure>) {
    let mut by_construct: BTreeMap<String, Vec<&Failure>> = BTreeMap::new();
    for failure in failures {
        let constructs = failure.constructs();
        let kept = if failure.cached_by.is_some() { "KEPT PLAN of " } else { "" };
        let label = if constructs.is_empty() { "a literal or a column".to_owned() } else { constructs.join(" + ") };
        by_construct.entry(format!("{kept}{label}")).or_default().push(failure);
    }
    let mut sorted: Vec<_> = by_construct.into_iter().collect();
    sorted.sort_by_key(|(_, failures)| std::cmp::Reverse(failures.len()));
    let count: usize = sorted.iter().map(|(_, failures)| failures.len()).sum();
    let _ = writeln!(out, "\n== {title}: {count} in {} groups", sorted.len());
    for (constructs, mut failures) in sorted {
        let _ = writeln!(out, "  {:4} × {constructs}", failures.len());
        failures.sort_by_key(|failure| failure.case.weight());
        let mut shown = Vec::new();
        for failure in failures {
            let statement = failure.case.statement(Dialect::Unum);
            if shown.len() < SHOWN_MAX && !shown.contains(&statement) {
                failure.show(out);
                shown.push(statement);
            }
        }
    }
}

fn groups(out: &mut String, title: &str, groups: &BTreeMap<String, (usize, Option<Failure>)>) {
    let mut sorted: Vec<_> = groups.iter().collect();
    sorted.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
    let count: usize = sorted.iter().map(|(_, (count, _))| count).sum();
    let _ = writeln!(out, "\n== {title}: {count} in {} groups", sorted.len());
    for (text, (count, failure)) in sorted {
        let constructs = failure.as_ref().map(|failure| failure.constructs().join(" + ")).unwrap_or_default();
        let _ = writeln!(out, "  {count:4} × {text}   [{constructs}]");
        if let Some(failure) = failure {
            failure.show(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_grouped_without_their_values() {
        assert_eq!(group_of("there is no function 'x1' at 12:3"), "there is no function … at #:#");
        assert_eq!(group_of("it's \"quoted\""), "it's …");
    }
}
