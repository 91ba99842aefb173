//! Fast path for point lookups by string equality, such as `WHERE id = 'tikv_1'`.
//!
//! These are the most frequent application queries. Their plan is one small scan, so [`Lookup::rows`] returns the rows
//! synchronously, without physical operators. A lookup that would read too much is abandoned without side effects and
//! runs as a regular plan.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{Array, ArrayAccessor, ArrayRef, AsArray, StringArray};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type, TimeUnit, TimestampMicrosecondType, UInt64Type};
use datafusion::common::ScalarValue;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_expr::split_conjunction;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::projection::ProjectionExec;
use unum_catalog::tables::columnar::chunks;
use unum_catalog::tables::columnar::chunks::ChunkView;
use unum_proto::model::{CellsWriter, ValueRef};

use super::predicate::{Operand, string_equality};
use super::read_context::{ReadContext, Source};
use super::scan::TableScan;

/// Maximum rows that a lookup scans: a few chunks of a table with one row per node.
const ROWS_READ_MAX: usize = 1024;

/// Maximum chunks that a lookup inspects, enough for 16,000 nodes with few rows.
/// Inspecting a changed chunk rebuilds a column.
const CHUNKS_MAX: usize = 256;

/// The initial buffer space for each value of a small result.
const CELL_BYTES: usize = 16;

/// A column's position in the table, and the string that it must equal.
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
    /// The values of the rows, encoded by [`CellsWriter`].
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
    conditions: Vec<(usize, Operand)>,
    /// The positions of the result's columns in the table.
    columns: Vec<usize>,
}

impl Lookup {
    /// Returns the equivalent lookup if `plan` is simple enough.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        if let Some(scan) = plan.downcast_ref::<TableScan>() {
            let condition = |expr| string_equality(expr).map(|(column, operand)| (scan.read[column], operand));
            let conditions = split_conjunction(scan.predicate.as_ref()?).into_iter().map(condition);
            let (conditions, columns) = (conditions.collect::<Option<_>>()?, scan.read[..scan.projected].to_vec());
            return Some(Self { scan: scan.clone(), conditions, columns });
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
    pub fn rows(&self, view: &ReadContext, values: &[ScalarValue]) -> Option<Vec<Columns>> {
        let columns = |run: Run<'_>| {
            let columns = run.chunk.columns(&self.columns).into_iter().map(|column| column.slice(run.from, run.rows));
            Columns { columns: columns.collect(), rows: run.rows }
        };
        Some(self.runs(view, values)?.into_iter().map(columns).collect())
    }

    /// Like `rows`, but encodes the result in one buffer. Also returns `None` if that exceeds `bytes_max`.
    pub fn cells(&self, view: &ReadContext, values: &[ScalarValue], bytes_max: usize) -> Option<SmallRows> {
        let (mut rows, mut cells) = (0, CellsWriter::with_capacity(CELL_BYTES * self.columns.len()));
        for run in self.runs(view, values)? {
            rows += run.rows;
            let columns = run.chunk.borrowed_columns(&self.columns);
            for row in run.from..run.from + run.rows {
                for column in &columns {
                    cells.push(value(&***column, row)?);
                }
                if cells.bytes() > bytes_max {
                    return None;
                }
            }
        }
        Some(SmallRows { rows, cells: cells.finish() })
    }

    /// Finds the ranges of matching rows. Returns `None` if a regular scan is needed.
    fn runs<'a>(&self, view: &'a ReadContext, values: &[ScalarValue]) -> Option<Vec<Run<'a>>> {
        let name = &self.scan.name;
        let Some(Source::Cluster(table)) = view.source(name.schema, &name.table) else { return None };
        // Tables filtered by the reader's privileges are not cached.
        if view.is_partly_visible(table) || chunks::count(table) > CHUNKS_MAX {
            return None;
        }
        let conditions = self.conditions.iter().map(|(position, operand)| Some((*position, operand.text(values)?)));
        let conditions: Vec<Condition<'_>> = conditions.collect::<Option<_>>()?;
        let (mut rows_read, mut left, mut runs) = (0, self.scan.limit.unwrap_or(usize::MAX), Vec::new());
        for chunk in chunks::chunks(&view.state, table) {
            if conditions.iter().all(|(position, text)| chunk.may_have(*position, text)) {
                rows_read += chunk.rows();
                if rows_read > ROWS_READ_MAX {
                    return None;
                }
                let mut rows = matching_rows(chunk, &conditions)?;
                if let Some(selection) = chunk.selection(name.rows) {
                    rows.retain(|row| selection.value(*row));
                }
                rows.truncate(left);
                left -= rows.len();
                runs.extend(rows.chunk_by(|row, next| row + 1 == *next).map(|run| Run {
                    chunk,
                    from: run[0],
                    rows: run.len(),
                }));
            }
        }
        Some(runs)
    }
}

/// The rows of a chunk that satisfy all conditions. Returns `None` if a column does not hold strings.
fn matching_rows(chunk: ChunkView<'_>, conditions: &[Condition<'_>]) -> Option<Vec<usize>> {
    let ((position, text), others) = conditions.split_first()?;
    let mut rows = rows_equal_to(chunk.column(*position).as_string_opt()?, text);
    for (position, text) in others {
        let column = chunk.column(*position);
        let texts = column.as_string_opt::<i32>()?;
        rows.retain(|row| get(texts, *row) == Some(*text));
    }
    Some(rows)
}

/// Returns the indexes of the rows that equal `text`. Compares the last eight bytes as one word first, because keys
/// often have the same length and prefix.
fn rows_equal_to(texts: &StringArray, text: &str) -> Vec<usize> {
    let (suffix, mask) =
        text.bytes().fold((0_u64, 0_u64), |(suffix, mask), byte| (suffix << 8 | u64::from(byte), mask << 8 | 0xff));
    let (data, mut rows) = (texts.value_data(), Vec::new());
    for (row, end) in texts.value_offsets()[1..].iter().enumerate() {
        let may_match =
            data[..*end as usize].last_chunk().is_none_or(|word| u64::from_be_bytes(*word) & mask == suffix);
        if may_match && get(texts, row) == Some(text) {
            rows.push(row);
        }
    }
    rows
}

fn get<A: ArrayAccessor>(array: A, row: usize) -> Option<A::Item> {
    array.is_valid(row).then(|| array.value(row))
}

/// Reads one value. Returns `None` for types that stored tables do not use.
fn value(column: &dyn Array, row: usize) -> Option<ValueRef<'_>> {
    let value = match column.data_type() {
        DataType::Boolean => get(column.as_boolean(), row).map(ValueRef::Bool),
        DataType::Int64 => get(column.as_primitive::<Int64Type>(), row).map(ValueRef::Int64),
        DataType::UInt64 => get(column.as_primitive::<UInt64Type>(), row).map(ValueRef::UInt64),
        DataType::Float64 => get(column.as_primitive::<Float64Type>(), row).map(ValueRef::Float64),
        DataType::Utf8 => get(column.as_string::<i32>(), row).map(ValueRef::Text),
        DataType::Binary => get(column.as_binary::<i32>(), row).map(ValueRef::Bytes),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            get(column.as_primitive::<TimestampMicrosecondType>(), row).map(ValueRef::Timestamp)
        }
        _ => return None,
    };
    Some(value.unwrap_or(ValueRef::Null))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::compute::kernels::cmp::eq;

    use super::*;

    #[test]
    fn string_search_agrees_with_the_arrow_kernel() {
        let keys = ["a", "", "aa", "\0a", "2345678", "12345678", "a12345678", "b12345678", "ä", "A"];
        let all: StringArray = keys.into_iter().map(Some).chain([None]).cycle().take(25).collect::<Vec<_>>().into();
        for texts in [all.slice(0, 0), all.slice(3, 12), all] {
            for key in keys.into_iter().chain(["8", "absent"]) {
                let equal = eq(&texts, &StringArray::new_scalar(key)).unwrap();
                let expected: Vec<_> = (0..texts.len()).filter(|row| get(&equal, *row) == Some(true)).collect();
                assert_eq!(rows_equal_to(&texts, key), expected, "{key:?}");
            }
        }
    }
}
