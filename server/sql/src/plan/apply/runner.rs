//! Runs the subqueries of an Apply operator for batches of outer rows, once per combination of outer values.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use ahash::RandomState;
use datafusion::arrow::array::{
    Array, ArrayRef, BinaryArray, BooleanArray, RecordBatch, UInt32Array, new_empty_array, new_null_array,
};
use datafusion::arrow::compute::{concat, partition, take, take_arrays};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::{Result, ScalarValue, exec_err, internal_err};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::execute_stream;
use datafusion::physical_plan::execution_plan::reset_plan_states;
use futures::TryStreamExt;
use unum_dialect::columns::canonical;

use super::deferred::{self, Failure};
use super::exec::RowSubquery;
use super::node::Kind;
use crate::exec::batches::batch_of;

/// The size of one subquery's cached results, beyond which they are evicted and recomputed.
const CACHE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Values in Arrow's row format.
type Key = Box<[u8]>;

/// A subquery's result for one combination of outer values.
#[derive(Debug)]
enum Answer {
    Value(ScalarValue),
    /// The result set for IN, and whether it contains NULL.
    Set(HashSet<Key, RandomState>, bool),
    Failed(Failure),
}

/// The result and the error of a subquery, for each row.
type Columns = [ArrayRef; 2];

pub(super) struct Runner {
    subqueries: Vec<Cached>,
    schema: SchemaRef,
}

/// A subquery with its results so far.
struct Cached {
    subquery: RowSubquery,
    data_type: DataType,
    tasks: Arc<TaskContext>,
    answers: HashMap<Key, Answer, RandomState>,
    memory: MemoryReservation,
}

impl Runner {
    /// `schema` ends with two columns for each subquery.
    pub(super) fn new(subqueries: Vec<RowSubquery>, schema: SchemaRef, tasks: &Arc<TaskContext>) -> Self {
        let results = schema.fields()[schema.fields().len() - 2 * subqueries.len()..].iter().step_by(2);
        let subqueries = subqueries.into_iter().zip(results).map(|(subquery, field)| Cached {
            subquery,
            data_type: field.data_type().clone(),
            tasks: Arc::clone(tasks),
            answers: HashMap::default(),
            memory: MemoryConsumer::new("subqueries").register(tasks.memory_pool()),
        });
        Self { subqueries: subqueries.collect(), schema }
    }

    /// Appends the result and the error of each subquery to `batch`.
    pub(super) async fn answer(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let mut columns = batch.columns().to_vec();
        for subquery in &mut self.subqueries {
            columns.extend(match subquery.subquery.value.clone() {
                _ if batch.num_rows() == 0 => {
                    [new_empty_array(&subquery.data_type), new_empty_array(&DataType::Binary)]
                }
                Some(value) => subquery.memberships(value.as_ref(), batch).await?,
                None => subquery.values(batch).await?,
            });
        }
        Ok(batch_of(&self.schema, columns, batch.num_rows())?)
    }
}

impl Cached {
    /// The columns of a scalar subquery or of EXISTS.
    async fn values(&mut self, batch: &RecordBatch) -> Result<Columns> {
        let (mut values, mut errors) = (Vec::new(), Vec::new());
        let mut positions = vec![0; batch.num_rows()];
        for (key, rows) in self.groups(batch)? {
            rows.iter().for_each(|run| positions[run.clone()].fill(values.len() as u32));
            let null = ScalarValue::try_from(&self.data_type)?;
            let (value, error) = match self.answer(key, batch, rows[0].start).await? {
                Answer::Value(value) => (value.clone(), None),
                Answer::Failed(error) => (null, Some(error.clone())),
                Answer::Set(..) => return internal_err!("a scalar subquery returned a set"),
            };
            values.push(value);
            errors.push(error);
        }
        let (values, positions) = (ScalarValue::iter_to_array(values)?, UInt32Array::from(positions));
        let errors = match errors.iter().all(Option::is_none) {
            true => new_null_array(&DataType::Binary, positions.len()),
            false => take(&BinaryArray::from_iter(errors), &positions, None)?,
        };
        Ok([take(&values, &positions, None)?, errors])
    }

    /// The columns of `value IN (…)`.
    async fn memberships(&mut self, value: &dyn PhysicalExpr, batch: &RecordBatch) -> Result<Columns> {
        let (mut parts, mut left) = (Vec::new(), vec![batch.clone()]);
        while let Some(batch) = left.pop() {
            let rows = batch.num_rows();
            match value.evaluate(&batch).and_then(|values| values.into_array(rows)).map_err(deferred::encode) {
                Ok(values) => parts.push(self.contains(&values, &batch).await?),
                Err(error) if rows == 1 => {
                    parts
                        .push([Arc::new(BooleanArray::new_null(1)), Arc::new(BinaryArray::from_iter_values([error?]))]);
                }
                // Find the rows whose operand fails, so that each gets its own error.
                Err(error) => {
                    left.extend(error.map(|_| [batch.slice(rows / 2, rows - rows / 2), batch.slice(0, rows / 2)])?)
                }
            }
        }
        let column = |at: usize| concat(&parts.iter().map(|part: &Columns| part[at].as_ref()).collect::<Vec<_>>());
        Ok([column(0)?, column(1)?])
    }

    async fn contains(&mut self, values: &ArrayRef, batch: &RecordBatch) -> Result<Columns> {
        let is_negated = matches!(self.subquery.kind, Kind::In { negated: true, .. });
        let (wanted, nulls) = (encoded(&[canonical(values)?])?, values.logical_nulls());
        let (mut found, mut errors) = (vec![None; values.len()], Vec::new());
        for (key, rows) in self.groups(batch)? {
            match self.answer(key, batch, rows[0].start).await? {
                Answer::Set(set, has_null) => {
                    for row in rows.into_iter().flatten() {
                        found[row] = match nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                            true => (set.is_empty() && !has_null).then_some(is_negated),
                            false if set.contains(wanted.row(row).data()) => Some(!is_negated),
                            false => (!has_null).then_some(is_negated),
                        };
                    }
                }
                Answer::Failed(error) => {
                    errors.resize(values.len(), None);
                    rows.into_iter().for_each(|run| errors[run].fill(Some(error.clone())));
                }
                Answer::Value(_) => return internal_err!("the subquery of IN returned no set"),
            }
        }
        let errors = match errors.is_empty() {
            true => new_null_array(&DataType::Binary, values.len()),
            false => Arc::new(BinaryArray::from_iter(errors)),
        };
        Ok([Arc::new(BooleanArray::from(found)), errors])
    }

    /// The distinct combinations of outer values in order of appearance, each with its rows.
    fn groups(&self, batch: &RecordBatch) -> Result<Vec<(Key, Vec<Range<usize>>)>> {
        let outer: Vec<ArrayRef> = self.subquery.columns.iter().map(|at| Arc::clone(batch.column(*at))).collect();
        if outer.is_empty() {
            return Ok(vec![(Key::default(), std::iter::once(0..batch.num_rows()).collect())]);
        }
        // The rows of a node are consecutive, so most keys repeat.
        let runs = partition(&outer)?.ranges();
        let firsts = UInt32Array::from_iter_values(runs.iter().map(|run| run.start as u32));
        let keys = encoded(&take_arrays(&outer, &firsts, None)?)?;
        let mut positions = HashMap::with_hasher(RandomState::new());
        let mut groups: Vec<(Key, Vec<Range<usize>>)> = Vec::new();
        for (run, key) in runs.into_iter().zip(&keys) {
            let position = *positions.entry(key.data()).or_insert(groups.len());
            if position == groups.len() {
                groups.push((key.data().into(), Vec::new()));
            }
            groups[position].1.push(run);
        }
        Ok(groups)
    }

    /// The result for the outer values of `row`, which are encoded in `key`.
    async fn answer(&mut self, key: Key, batch: &RecordBatch, row: usize) -> Result<&Answer> {
        if !self.answers.contains_key(&key) {
            let values = self.subquery.columns.iter().map(|at| ScalarValue::try_from_array(batch.column(*at), row));
            let answer = self.subquery.slots.filled(values.collect::<Result<_>>()?, self.run()).await;
            let answer = answer.or_else(|error| deferred::encode(error).map(Answer::Failed))?;
            let bytes = key.len() + size_of::<(Key, Answer)>() + answer.bytes();
            if self.memory.size() + bytes > CACHE_BYTES_MAX || self.memory.try_grow(bytes).is_err() {
                self.answers = HashMap::default();
                self.memory.try_resize(bytes)?;
            }
            self.answers.insert(key.clone(), answer);
        }
        Ok(&self.answers[&key])
    }

    async fn run(&self) -> Result<Answer> {
        let RowSubquery { plan, kind, .. } = &self.subquery;
        let mut rows = execute_stream(reset_plan_states(Arc::clone(plan))?, Arc::clone(&self.tasks))?;
        let (mut value, mut set, mut has_null) = (None, HashSet::with_hasher(RandomState::new()), false);
        while let Some(batch) = rows.try_next().await? {
            match kind {
                _ if batch.num_rows() == 0 => {}
                Kind::Exists => return Ok(Answer::Value(true.into())),
                Kind::Scalar if value.is_some() || batch.num_rows() > 1 => {
                    return exec_err!(
                        "scalar subquery returned more than one row; to match any of them, write IN (SELECT …) \
                         instead of =, or reduce them to one with WHERE or an aggregate"
                    );
                }
                Kind::Scalar => value = Some(ScalarValue::try_from_array(batch.column(0), 0)?),
                Kind::In { .. } => {
                    has_null |= batch.column(0).logical_null_count() > 0;
                    for key in &encoded(&[canonical(batch.column(0))?])? {
                        if !set.contains(key.data()) {
                            set.insert(key.data().into());
                        }
                    }
                }
            }
        }
        Ok(match kind {
            Kind::Exists => Answer::Value(false.into()),
            Kind::In { .. } => Answer::Set(set, has_null),
            Kind::Scalar => Answer::Value(value.map_or_else(|| plan.schema().field(0).data_type().try_into(), Ok)?),
        })
    }
}

impl Answer {
    /// The approximate size of the content.
    fn bytes(&self) -> usize {
        match self {
            Self::Value(value) => value.size() - size_of::<ScalarValue>(),
            Self::Failed(error) => error.len(),
            Self::Set(set, _) => set.capacity() * size_of::<Key>() + set.iter().map(|key| key.len()).sum::<usize>(),
        }
    }
}

/// Encodes rows as bytes that are equal if the values are. The encoding depends only on the columns' types.
fn encoded(columns: &[ArrayRef]) -> Result<Rows> {
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone()));
    Ok(RowConverter::new(fields.collect())?.convert_columns(columns)?)
}
