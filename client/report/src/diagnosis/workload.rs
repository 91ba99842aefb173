//! A node's statements in a range and in the reference. Digests with the same shape count as one statement.

use std::collections::BTreeMap;

use unum_proto::schemas::measures::IS_APPLICATION;

use super::case::{Case, Evidence, Outcome, heaviest};
use super::text::{from_to, is_transaction_control, shape};
use crate::Record;
use crate::model::Link;

const DIGESTS_MAX: usize = 2000;

/// The totals of a statement's digests.
#[derive(Default)]
pub(super) struct Totals<'a>(pub(super) Vec<&'a Record>);

impl Totals<'_> {
    pub(super) fn sum(&self, counter: &str) -> f64 {
        self.0.iter().fold(0.0, |sum, row| sum + row.value(counter))
    }

    pub(super) fn per_second(&self, counter: &str) -> f64 {
        self.0.iter().fold(0.0, |sum, row| sum + row.ratio(counter, "interval_s"))
    }

    pub(super) fn per_execution(&self, counter: &str) -> f64 {
        self.sum(counter) / self.sum("exec_count").max(1.0)
    }

    pub(super) fn rate(&self) -> f64 {
        self.per_second("exec_count")
    }

    /// The executions per second that did not fail.
    pub(super) fn successes(&self) -> f64 {
        (self.rate() - self.per_second("sum_errors")).max(0.0)
    }

    pub(super) fn latency_s(&self) -> f64 {
        self.per_execution("sum_latency") / 1e9
    }

    pub(super) fn sessions(&self) -> f64 {
        self.per_second("sum_latency") / 1e9
    }
}

#[derive(Default)]
pub(super) struct Statement<'a> {
    /// The statement's shortest text. `digest` belongs to this text.
    pub(super) text: &'a str,
    pub(super) digest: &'a str,
    pub(super) shape: String,
    pub(super) now: Totals<'a>,
    pub(super) usual: Totals<'a>,
}

impl<'a> Statement<'a> {
    pub(super) fn is_new(&self) -> bool {
        self.usual.0.is_empty()
    }

    pub(super) fn digests(&self) -> impl Iterator<Item = &'a str> {
        self.now.0.iter().chain(&self.usual.0).map(|row| row.string("digest"))
    }

    /// How much the statement's per-second rate of `counter` exceeds its rate in the reference period.
    pub(super) fn growth(&self, counter: &str) -> f64 {
        self.now.per_second(counter) - self.usual.per_second(counter)
    }

    /// Describes the sum of some counters per execution, if it has more than doubled and grown by `least`.
    pub(super) fn rise(&self, what: &str, counters: &[&str], least: f64) -> Option<String> {
        let each = |totals: &Totals<'_>| counters.iter().map(|counter| totals.per_execution(counter)).sum::<f64>();
        let (usual, now) = (each(&self.usual), each(&self.now));
        (!self.is_new() && now >= 2.5 * usual && now >= usual + least)
            .then(|| format!("{what} per execution rose {}.", from_to(usual.round(), now.round())))
    }

    /// The fraction of the statement's slowdown that a slowdown by `factor` explains. Factors multiply, so their
    /// logarithms are compared.
    pub(super) fn share_of_slowdown(&self, factor: f64) -> Option<f64> {
        let slowdown = self.now.latency_s() / self.usual.latency_s();
        (slowdown.is_finite() && slowdown > 1.0).then(|| factor.ln() / slowdown.ln())
    }

    /// How many times as many rows or blocks an execution reads as in the reference period.
    pub(super) fn work_factor(&self) -> f64 {
        let each = |totals: &Totals<'_>| {
            ["sum_rows_examined", "sum_blocks_hit", "sum_blocks_read"]
                .map(|one| totals.per_execution(one))
                .iter()
                .sum::<f64>()
        };
        each(&self.now).max(1.0) / each(&self.usual).max(1.0)
    }

    /// Describes a rise in the work per execution. Unlike latency, that does not depend on other load on the machine.
    pub(super) fn more_work(&self) -> Option<String> {
        self.rise("Rows examined", &["sum_rows_examined"], 100.0)
            .or_else(|| self.rise("Blocks read", &["sum_blocks_hit", "sum_blocks_read"], 20.0))
    }
}

pub(super) struct Workload<'a> {
    pub(super) evidence: &'a Evidence,
    pub(super) statements: Vec<Statement<'a>>,
}

impl<'a> Workload<'a> {
    pub(super) fn top(&self, weight: impl Fn(&Statement<'a>) -> f64) -> Option<&Statement<'a>> {
        heaviest(self.statements.iter().filter(|one| !is_transaction_control(one.text)), |one| weight(one))
    }

    pub(super) fn total(&self, value: impl Fn(&Statement<'a>) -> f64) -> f64 {
        self.statements.iter().map(value).sum()
    }

    pub(super) fn claim(&self, text: impl Into<String>, statement: &Statement<'_>) -> Link {
        self.evidence.claim(text).about(statement.text)
    }
}

impl<'a> Case<'a> {
    pub(super) fn statement_totals(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT * FROM {} t
WHERE {} AND {IS_APPLICATION} AND digest IS NOT NULL AND (exec_count > 0 OR sum_errors > 0)
ORDER BY sum_latency DESC, digest LIMIT {DIGESTS_MAX}",
            self.range.call("totals", "statements_summary"),
            self.own()
        );
        self.query("Statements", sql)
    }

    pub(super) fn workload(self) -> Outcome<Workload<'a>> {
        let (evidence, usual) = (self.statement_totals()?, self.usual().statement_totals()?);
        let (mut shapes, mut groups) = (BTreeMap::new(), BTreeMap::<String, Statement<'a>>::new());
        for (row, is_usual) in
            evidence.rows.iter().map(|row| (row, false)).chain(usual.rows.iter().map(|row| (row, true)))
        {
            let digest = row.string("digest");
            let text = row.text("digest_text").unwrap_or(digest);
            // A digest can have another text after a reset.
            let group = groups.entry(shapes.entry(digest).or_insert_with(|| shape(text)).clone()).or_default();
            if group.text.is_empty() || !is_usual && text.len() < group.text.len() {
                (group.text, group.digest) = (text, digest);
            }
            if is_usual { &mut group.usual } else { &mut group.now }.0.push(row);
        }
        Ok(Workload {
            evidence,
            statements: groups.into_iter().map(|(shape, group)| Statement { shape, ..group }).collect(),
        })
    }

    /// Finds a non-routine statement that passes `test` and succeeded in the range, and describes it with `text`. The
    /// link is coincident.
    pub(super) fn ran(self, text: &str, test: impl Fn(&str) -> bool) -> Outcome<Option<Link>> {
        if self.steady_failure.is_some() {
            return Ok(None);
        }
        let workload = self.workload()?;
        let has_run = |one: &&Statement<'_>| one.now.sum("exec_count") > one.now.sum("sum_errors");
        // The range can overlap the reference, so one execution there does not make it routine.
        let mut rare = workload.statements.iter().filter(has_run).filter(|one| one.usual.sum("exec_count") <= 1.0);
        if let Some(statement) = rare.find(|one| test(one.text)) {
            return Ok(Some(workload.claim(text, statement).coincident()));
        }
        let Some(cluster) = self.cluster()? else { return Ok(None) };
        let jobs = self.on(cluster).events()?;
        let job = jobs.find(|row| row.string("kind") == "ddl" && test(row.string("digest_text")));
        Ok(job.map(|row| jobs.claim(text).about(row.text("digest_text")).at(row.time("time")).coincident()))
    }

    /// Like [`Self::ran`], but prefers a statement that also passes `is_connected`, whose link is measured.
    pub(super) fn ran_connected(
        self,
        text: &str,
        test: impl Fn(&str) -> bool,
        is_connected: impl Fn(&str) -> bool,
    ) -> Outcome<Option<Link>> {
        match self.ran(text, |statement| test(statement) && is_connected(statement))? {
            Some(link) => Ok(Some(link.measured())),
            None => self.ran(text, test),
        }
    }
}
