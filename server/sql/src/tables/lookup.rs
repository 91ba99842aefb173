//! Fast path for point lookups by string equality, such as `WHERE id = 'tikv_1'`.
//!
//! These are the most frequent application queries. Their plan is one small scan, so [`Lookup::rows`] returns the rows
//! synchronously, without physical operators. A lookup that would read too much is abandoned without side effects and
//! runs as a regular plan.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type, TimeUnit, TimestampMicrosecondType, UInt64Type};
use datafusion::common::ScalarValue;
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::projection::ProjectionExec;
use unum_catalog::columnar::chunks;
use unum_catalog::columnar::chunks::ChunkView;
use unum_proto::model::{CellsWriter, ValueRef};

use super::parameter;
use super::scan::{TableScan, equality};
use super::view::{Source, View};

/// Maximum rows that a lookup scans: a few chunks of a table with one row per node.
const ROWS_READ_MAX: usize = 1024;

/// Maximum chunks that a lookup inspects, enough for 16,000 nodes. Inspecting a changed chunk rebuilds a column.
const CHUNKS_MAX: usize = 256;

/// An equality predicate: an index into the scanned columns, and the string to match.
type Condition<'a> = (usize, &'a str);

/// Consecutive result rows in columnar form.
#[derive(Debug)]
pub struct Columns {
    /// One array per result column.
    pub columns: Vec<ArrayRef>,
    /// The number of rows.
    pub rows: usize,
}

/// A small result, encoded in a single buffer.
#[derive(Debug)]
pub struct SmallRows {
    /// The number of rows.
    pub rows: usize,
    /// Their values, as [`CellsWriter`] writes them.
    pub cells: Bytes,
}

/// A range of consecutive rows in a chunk.
struct Run<'a> {
    chunk: ChunkView<'a>,
    from: usize,
    rows: usize,
}

/// A scan with string equality filters that can run without DataFusion's executor.
#[derive(Debug)]
pub struct Lookup {
    scan: TableScan,
    /// Indexes of the scan's columns, in result order.
    columns: Vec<usize>,
}

impl Lookup {
    /// Returns the equivalent lookup if `plan` is simple enough.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        if let Some(scan) = plan.downcast_ref::<TableScan>() {
            let columns = (0..scan.projected).collect();
            return scan.compares_texts().then(|| Self { scan: scan.clone(), columns });
        }
        let [below] = plan.children()[..] else { return None };
        let lookup = Self::of(below)?;
        if plan.downcast_ref::<CooperativeExec>().is_some() {
            return Some(lookup);
        }
        let projection = plan.downcast_ref::<ProjectionExec>()?;
        let column = |shown: &ProjectionExpr| Some(lookup.columns[shown.expr.downcast_ref::<Column>()?.index()]);
        let columns = projection.expr().iter().map(column).collect::<Option<_>>()?;
        Some(Self { columns, ..lookup })
    }

    /// Runs the lookup with the given parameter values. Returns `None` if it would exceed the scan limits.
    pub fn rows(&self, view: &View, values: &[ScalarValue]) -> Option<Vec<Columns>> {
        let columns = |run: Run<'_>| {
            let column = |column: &usize| run.chunk.column(self.scan.read[*column]).slice(run.from, run.rows);
            Columns { columns: self.columns.iter().map(column).collect(), rows: run.rows }
        };
        Some(self.scan.look_up(view, values)?.into_iter().map(columns).collect())
    }

    /// Like `rows`, but encodes the result in one buffer. Also returns `None` if that exceeds `bytes_max`.
    pub fn cells(&self, view: &View, values: &[ScalarValue], bytes_max: usize) -> Option<SmallRows> {
        let (mut rows, mut cells) = (0, CellsWriter::default());
        for run in self.scan.look_up(view, values)? {
            rows += run.rows;
            let columns: Vec<_> = self.columns.iter().map(|column| run.chunk.column(self.scan.read[*column])).collect();
            for row in run.from..run.from + run.rows {
                for column in &columns {
                    cells.push(value(column, row)?);
                }
                if cells.bytes() > bytes_max {
                    return None;
                }
            }
        }
        Some(SmallRows { rows, cells: cells.finish() })
    }
}

impl TableScan {
    fn compares_texts(&self) -> bool {
        let compares_text = |condition| {
            equality(condition).is_some_and(|(_, value)| match value.downcast_ref::<Literal>() {
                Some(literal) => matches!(literal.value(), ScalarValue::Utf8(Some(_))),
                None => true,
            })
        };
        self.predicate.as_ref().is_some_and(|predicate| split_conjunction(predicate).into_iter().all(compares_text))
    }

    /// Finds the ranges of matching rows. Returns `None` if a regular scan is needed.
    fn look_up<'a>(&self, view: &'a View, values: &[ScalarValue]) -> Option<Vec<Run<'a>>> {
        let Some(Source::Cluster(table)) = view.source(self.name.schema, &self.name.table) else { return None };
        // Tables filtered by the reader's privileges are not cached.
        if view.shows_a_part_of(&self.name.table) {
            return None;
        }
        let conditions = self.predicate.iter().flat_map(split_conjunction);
        let texts = conditions.map(|condition| text(condition, values)).collect::<Option<Vec<_>>>()?;
        if chunks::count(table) > CHUNKS_MAX {
            return None;
        }
        let may_have =
            |chunk: &ChunkView<'_>| texts.iter().all(|(column, text)| chunk.may_have(self.read[*column], text));
        let found: Vec<_> = chunks::chunks(&view.state, table).filter(may_have).collect();
        if found.iter().map(ChunkView::rows).sum::<usize>() > ROWS_READ_MAX {
            return None;
        }
        let mut left = self.limit.unwrap_or(usize::MAX);
        let mut runs = Vec::new();
        for chunk in found {
            self.add_runs(chunk, &texts, &mut left, &mut runs);
        }
        Some(runs)
    }

    /// Appends the matching ranges of `chunk`, up to the remaining row limit `left`.
    fn add_runs<'a>(&self, chunk: ChunkView<'a>, texts: &[Condition<'_>], left: &mut usize, runs: &mut Vec<Run<'a>>) {
        let columns: Vec<_> = texts.iter().map(|(column, _)| chunk.column(self.read[*column])).collect();
        let conditions = columns.iter().zip(texts).map(|(column, (_, text))| (column.as_string::<i32>(), *text));
        let conditions: Vec<_> = conditions.collect();
        let is_found =
            |row: usize| conditions.iter().all(|(column, text)| column.value(row) == *text && column.is_valid(row));
        let mut last = None;
        for row in (0..chunk.rows()).filter(|row| is_found(*row)).take(*left) {
            *left -= 1;
            match (last, runs.last_mut()) {
                (Some(last), Some(run)) if last + 1 == row => run.rows += 1,
                _ => runs.push(Run { chunk, from: row, rows: 1 }),
            }
            last = Some(row);
        }
    }
}

/// Reads one value. Returns `None` for types that stored tables do not use.
fn value(column: &dyn Array, row: usize) -> Option<ValueRef<'_>> {
    Some(match column.data_type() {
        _ if column.is_null(row) => ValueRef::Null,
        DataType::Boolean => ValueRef::Bool(column.as_boolean().value(row)),
        DataType::Int64 => ValueRef::Int64(column.as_primitive::<Int64Type>().value(row)),
        DataType::UInt64 => ValueRef::UInt64(column.as_primitive::<UInt64Type>().value(row)),
        DataType::Float64 => ValueRef::Float64(column.as_primitive::<Float64Type>().value(row)),
        DataType::Utf8 => ValueRef::Text(column.as_string::<i32>().value(row)),
        DataType::Binary => ValueRef::Bytes(column.as_binary::<i32>().value(row)),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            ValueRef::Timestamp(column.as_primitive::<TimestampMicrosecondType>().value(row))
        }
        _ => return None,
    })
}

fn text<'a>(condition: &'a Arc<dyn PhysicalExpr>, values: &'a [ScalarValue]) -> Option<Condition<'a>> {
    let (column, value): (&Column, _) = equality(condition)?;
    let value = match value.downcast_ref::<Literal>() {
        Some(literal) => literal.value(),
        None => &values[parameter::position_of(value)?],
    };
    match value {
        ScalarValue::Utf8(Some(text)) => Some((column.index(), text)),
        _ => None,
    }
}
