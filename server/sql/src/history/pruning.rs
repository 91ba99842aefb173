//! Applies the parts of a scan's condition that depend only on the sample, only on the node, or only on stored columns.
//!
//! Each part is evaluated as it is, on a batch in which all other columns are NULL, so any deterministic expression
//! prunes. The scan still applies the whole condition to its result.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, new_null_array};
use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExpr, conjunction_opt, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use unum_catalog::history::{History, Sample};
use unum_catalog::tables::columnar::build;
use unum_dialect::warnings;
use unum_proto::model::{DataType, Diagnostic, DiagnosticCode, NodeKey, ValueRef};

use super::origin::Origin;
use super::samples::{self, Gap};
use super::timeline::{Timeline, arrow_failed};
use crate::Error;
use crate::exec::batches::batch_of;

type Condition = Option<Arc<dyn PhysicalExpr>>;

/// The terms of a query's condition that can be used for pruning.
#[derive(Debug)]
pub(super) struct Pruning {
    schema: SchemaRef,
    /// The origin of each column of `schema`.
    origins: Vec<Origin>,
    samples: Condition,
    nodes: Condition,
    rows: Condition,
}

impl Pruning {
    pub(super) fn new(schema: SchemaRef, origins: Vec<Origin>, predicate: Option<&Arc<dyn PhysicalExpr>>) -> Self {
        let part = |accepts: fn(Origin) -> bool| {
            let is_usable = |part: &&Arc<dyn PhysicalExpr>| {
                let columns = collect_columns(part);
                !is_volatile(part)
                    && !columns.is_empty()
                    && columns.iter().all(|column| accepts(origins[column.index()]))
            };
            conjunction_opt(predicate.into_iter().flat_map(split_conjunction).filter(is_usable).cloned())
        };
        let samples = part(|origin| matches!(origin, Origin::SampleId | Origin::SampledAt));
        let nodes = part(|origin| matches!(origin, Origin::NodeType | Origin::NodeId));
        let rows = part(|origin| matches!(origin, Origin::Stored(_)));
        Self { schema, origins, samples, nodes, rows }
    }

    fn evaluate(
        &self,
        condition: &Condition,
        rows: usize,
        column: impl Fn(Origin) -> Option<ArrayRef>,
    ) -> Result<Vec<bool>, Error> {
        let Some(condition) = condition else { return Ok(vec![true; rows]) };
        let column = |(origin, field): (&Origin, &FieldRef)| {
            column(*origin).unwrap_or_else(|| new_null_array(field.data_type(), rows))
        };
        let columns = self.origins.iter().zip(self.schema.fields()).map(column).collect();
        let batch = batch_of(&self.schema, columns, rows).map_err(arrow_failed)?;
        let matches = condition.evaluate(&batch)?.into_array(rows)?;
        Ok(matches.as_boolean().iter().map(|matches| matches == Some(true)).collect())
    }

    /// Evaluates the condition for each pair of sample ID and time. A time between samples has no ID.
    fn match_times(&self, times: &[(Option<u64>, i64)]) -> Result<Vec<bool>, Error> {
        self.evaluate(&self.samples, times.len(), |origin| match origin {
            Origin::SampleId => {
                Some(build(DataType::UInt64, times.iter().map(|(id, _)| id.map_or(ValueRef::Null, ValueRef::UInt64))))
            }
            Origin::SampledAt => Some(build(DataType::Timestamp, times.iter().map(|(_, at)| ValueRef::Timestamp(*at)))),
            _ => None,
        })
    }

    /// Returns the readable samples that match the query's condition. Adds a warning for matching periods that have no
    /// data.
    pub(super) fn samples(&self, history: &History, time_zone: &str) -> Result<Vec<Sample>, Error> {
        let times: Vec<_> = history.samples().map(|sample| (Some(sample.id), sample.at_us)).collect();
        let matching = history.samples().zip(self.match_times(&times)?).filter(|(_, matches)| *matches);
        let (lost, selected): (Vec<Sample>, Vec<Sample>) =
            matching.map(|(sample, _)| *sample).partition(|sample| sample.is_lost);

        // To detect whether the condition overlaps a gap, test the times at which samples would have been due.
        let due_us = |id: Option<u64>| id.and_then(|id| history.sample(id)).map_or(0, samples::validity_us) / 2;
        let gaps = samples::gaps(history);
        let edges = |gap: &Gap| {
            [gap.start_us.saturating_add(due_us(gap.previous)), gap.end_us.saturating_sub(due_us(gap.next))]
        };
        let reached = self.match_times(&gaps.iter().flat_map(edges).map(|at_us| (None, at_us)).collect::<Vec<_>>())?;
        let is_selected =
            |id: Option<u64>| id.is_some_and(|id| selected.binary_search_by_key(&id, |sample| sample.id).is_ok());
        let has_lost = |gap: &Gap| {
            let after = lost.partition_point(|sample| Some(sample.id) < gap.previous);
            lost.get(after).is_some_and(|sample| gap.next.is_none_or(|next| sample.id < next))
        };
        let relevant = gaps.iter().zip(reached.chunks(2)).filter(|(gap, reached)| {
            reached.contains(&true) || has_lost(gap) || (is_selected(gap.previous) && is_selected(gap.next))
        });
        samples::warn_of_gaps(relevant.map(|(gap, _)| *gap));

        let (Some(oldest), Some(latest)) = (samples::readable(history).next(), samples::readable(history).next_back())
        else {
            return Ok(selected);
        };
        let earlier =
            (Some(oldest.id - 1).filter(|id| *id > 0), oldest.at_us.saturating_sub(samples::validity_us(oldest)));
        let reaches_back = self.samples.is_some() && self.match_times(&[earlier])?[0];
        if selected.is_empty() {
            let (oldest, latest) = (samples::describe(oldest), samples::describe(latest));
            let mut warning = format!("no sample matches the condition; history reaches from {oldest} to {latest}");
            let mut columns = self.samples.iter().flat_map(collect_columns);
            if columns.any(|column| matches!(self.origins[column.index()], Origin::SampledAt)) {
                warning += &format!(
                    "; the query's times are read in time zone {time_zone}: for another, run SET time_zone = 'Area/City'"
                );
            }
            warnings::add(Diagnostic::new(DiagnosticCode::HistoryIncomplete, warning));
        } else if reaches_back {
            warnings::add(Diagnostic::new(
                DiagnosticCode::HistoryStart,
                format!("history starts at {}", samples::describe(oldest)),
            ));
        }
        Ok(selected)
    }

    /// Whether the condition would also match a sample right after the latest.
    pub(super) fn is_open_ended(&self, history: &History) -> Result<bool, Error> {
        let Some(latest) = history.latest() else { return Ok(false) };
        Ok(self.match_times(&[(Some(latest.id + 1), latest.at_us.saturating_add(1))])?[0])
    }

    pub(super) fn has_node_condition(&self) -> bool {
        self.nodes.is_some()
    }

    /// Returns the nodes that match the query's condition.
    pub(super) fn nodes(&self, nodes: Vec<NodeKey>) -> Result<Vec<NodeKey>, Error> {
        let text = |part: fn(&NodeKey) -> &str| {
            Some(build(DataType::Text, nodes.iter().map(|node| ValueRef::Text(part(node)))))
        };
        let matches = self.evaluate(&self.nodes, nodes.len(), |origin| match origin {
            Origin::NodeType => text(|node| node.node_type.as_str()),
            Origin::NodeId => text(|node| node.id.as_str()),
            _ => None,
        })?;
        Ok(nodes.into_iter().zip(matches).filter_map(|(node, matches)| matches.then_some(node)).collect())
    }

    /// Evaluates the condition for each row, given the rows' stored columns.
    pub(super) fn match_rows(
        &self,
        rows: usize,
        stored: impl Fn(usize) -> Option<ArrayRef>,
    ) -> Result<Vec<bool>, Error> {
        self.evaluate(
            &self.rows,
            rows,
            |origin| if let Origin::Stored(column) = origin { stored(column) } else { None },
        )
    }

    /// Hides the row versions that do not match, before they are repeated for each sample.
    pub(super) fn filter_rows(&self, timeline: &mut Timeline) -> Result<(), Error> {
        if self.rows.is_some() {
            let keep = self.match_rows(timeline.rows(), |column| timeline.columns[column].clone())?;
            timeline.retain(&keep);
        }
        Ok(())
    }
}
