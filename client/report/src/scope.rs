//! Limits a query over single intervals to the nodes, statements and samples that can contribute to its result.
//!
//! A week of 100 databases has 500 million increases of statement counters, but only 100,000 totals. In a long range,
//! a query over the totals therefore selects the candidates first.

use std::collections::{BTreeMap, BTreeSet};

use unum_sdk::Error;

use crate::context::{Context, NODE};
use crate::model::{Range, Source, Status, Table};
use crate::range::SLICE_INTERVALS;
use crate::sql::quote_all;
use crate::{Nodes, Record};

/// The maximum number of candidates, each a statement on one node.
const CANDIDATES_MAX: usize = 20_000;

/// The maximum number of statements. Their digests must fit into one query several times.
const DIGESTS_MAX: usize = 200;

/// The maximum number of nodes that a query lists. With more, it reads all selected nodes.
const NODES_MAX: usize = 500;

/// The maximum number of counter deltas that one query reads, unless a single statement has more.
const INCREASES_MAX: u64 = 25_000_000;

/// The warning shown on a report table when some candidate statements were not examined.
pub(crate) const TRUNCATED: &str = "too many statements qualify, so only the most significant ones were examined \
                                    interval by interval; shorten the range to examine all";

#[derive(Debug, Clone)]
pub(crate) struct Scope {
    /// The report's range, with narrowed sample IDs but the original times.
    pub(crate) range: Range,
    /// A condition on the node.
    pub(crate) nodes: String,
    /// `None` selects all statements.
    digests: Option<Vec<String>>,
    is_truncated: bool,
}

impl Scope {
    pub(crate) fn all(range: &Range, nodes: &Nodes) -> Self {
        Self { range: *range, nodes: nodes.databases(), digests: None, is_truncated: false }
    }

    /// Narrows the scope to the statements returned by the query `candidates`, preferring those with the highest total
    /// weight. The query must return `node`, `digest`, `first_sample`, `last_sample` and `weight`. The inner `Err`
    /// describes a query that had no result.
    pub(crate) async fn find(context: &Context<'_>, candidates: &str) -> Result<Result<Self, Source>, Error> {
        let all = Self::all(&context.range, context.nodes);
        if context.range.intervals() <= SLICE_INTERVALS {
            return Ok(Ok(all));
        }
        let sql = format!(
            "SELECT *, SUM(weight) OVER (PARTITION BY digest) AS priority FROM ({candidates}) candidates
ORDER BY priority DESC, digest, weight DESC LIMIT {}",
            CANDIDATES_MAX + 1
        );
        let (source, rows) = context.run(sql).await?;
        if source.status != Status::Ok {
            return Ok(Err(source));
        }
        let scope = all.narrowed(&rows, DIGESTS_MAX);
        if rows.is_empty() {
            return Ok(Ok(scope));
        }
        let sql = format!(
            "SELECT digest, SUM(LEAST(exec_count, last_sample_id - first_sample_id + 1)) AS increases
FROM {} t WHERE {} GROUP BY digest",
            scope.range.call("totals", "statements_summary"),
            scope.condition()
        );
        let (source, sizes) = context.run(sql).await?;
        Ok(if source.status == Status::Ok { Ok(all.narrowed(&rows, scope.affordable(&sizes))) } else { Err(source) })
    }

    /// The scope of the first `digests_max` statements among the candidates, which are grouped by digest.
    fn narrowed(&self, candidates: &[Record], digests_max: usize) -> Self {
        let statements = candidates[..candidates.len().min(CANDIDATES_MAX)]
            .chunk_by(|a, b| a.text("digest") == b.text("digest"))
            .take(digests_max);
        let rows = || statements.clone().flatten();
        let nodes: BTreeSet<_> = rows().map(Record::node).collect();
        let first_sample = rows().map(|row| row.count("first_sample")).min().unwrap_or(self.range.first_sample);
        let last_sample = rows().map(|row| row.count("last_sample")).max().unwrap_or(self.range.last_sample);
        let is_listed = (1..=NODES_MAX).contains(&nodes.len());
        Self {
            range: Range { first_sample, last_sample, ..self.range },
            nodes: if is_listed { Nodes::named(nodes).condition() } else { self.nodes.clone() },
            digests: Some(statements.clone().filter_map(|rows| rows[0].text("digest")).map(str::to_owned).collect()),
            is_truncated: rows().count() < candidates.len(),
        }
    }

    /// How many of the statements fit into [`INCREASES_MAX`].
    fn affordable(&self, sizes: &[Record]) -> usize {
        let sizes: BTreeMap<_, _> = sizes.iter().map(|row| (row.text("digest"), row.count("increases"))).collect();
        let mut total = 0;
        let fits = |digest: &&String| {
            total += sizes.get(&Some(digest.as_str())).copied().unwrap_or_default();
            total <= INCREASES_MAX
        };
        self.digests.iter().flatten().take_while(fits).count().max(1)
    }

    /// A condition on the digest, unless the scope has all statements.
    pub(crate) fn statements(&self) -> Option<String> {
        self.digests.as_deref().map(|digests| match digests {
            [] => "FALSE".into(),
            _ => format!("digest IN ({})", quote_all(digests.iter().map(String::as_str))),
        })
    }

    /// A condition on the node and the digest.
    pub(crate) fn condition(&self) -> String {
        self.statements().map_or_else(|| self.nodes.clone(), |statements| format!("{} AND {statements}", self.nodes))
    }

    pub(crate) fn of(range: &Range, nodes: &Nodes, digests: Vec<String>) -> Self {
        Self { digests: Some(digests), ..Self::all(range, nodes) }
    }

    /// Adds a warning to a table that was computed in this scope, if it may be incomplete.
    pub(crate) fn annotate(&self, mut table: Table) -> Table {
        table.source.is_truncated |= self.is_truncated;
        table.source.warnings.extend(self.is_truncated.then(|| TRUNCATED.to_owned()));
        table
    }
}

/// The select list of a candidates query, without `weight`. The query must group its totals by node and digest.
pub(crate) fn candidate_columns() -> String {
    format!("{NODE} AS node, digest, MIN(previous_sample_id) AS first_sample, MAX(last_sample_id) AS last_sample")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::range::Sample;
    use crate::{Cell, Timestamp};

    #[test]
    fn scope_narrows_to_the_nodes_and_samples_of_statements_within_the_read_budget() {
        let row = |(node, digest, first, last): (&str, &str, i64, i64)| {
            let texts = [("node", node), ("digest", digest)].map(|(name, text)| (name, Cell::Text(text.into())));
            let numbers = [("first_sample", first), ("last_sample", last), ("increases", 10_000_000)];
            let cells = texts.into_iter().chain(numbers.map(|(name, number)| (name, Cell::Integer(number))));
            Record(cells.map(|(name, cell)| (name.to_owned(), cell)).collect())
        };
        let rows = [("m/1", "z", 30, 40), ("m/2", "z", 20, 30), ("m/1", "a", 40, 50), ("m/3", "k", 1, 99)].map(row);
        let sample = |id| Sample { id, at: Timestamp(0) };
        let all = Scope::all(&Range::between(sample(1), sample(100)), &Nodes::default());
        let complete = all.narrowed(&rows, DIGESTS_MAX);
        let scope = all.narrowed(&rows, complete.affordable(&rows));
        assert_eq!((complete.is_truncated, scope.is_truncated), (false, true));
        assert_eq!(scope.condition(), "(node_type = 'm' AND node_id IN ('1', '2')) AND digest IN ('z', 'a')");
        assert_eq!((scope.range.first_sample, scope.range.last_sample), (20, 50));
    }
}
