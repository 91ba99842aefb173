//! The physical Apply operator: evaluates subqueries for each input row, memoized by the correlated values.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BinaryBuilder, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, ScalarValue, exec_err, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{
    Boundedness, ChildrenPropertiesMode, EmissionType, ReplaceChildrenOptions, reset_plan_states,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, execute_stream};
use futures::{StreamExt, TryStreamExt};

use super::deferred::{self, Failure};
use super::node::Kind;
use super::slots::Slots;

/// Maximum number of cached results per subquery. Beyond this, results are evicted and recomputed.
const ANSWERS_MAX: usize = 10_000;

/// A subquery that is evaluated for each outer row.
#[derive(Debug, Clone)]
pub(super) struct RowSubquery {
    /// The subquery's plan, with slots in place of outer references.
    pub plan: Arc<dyn ExecutionPlan>,
    /// How the subquery is used: as a scalar, in EXISTS or in IN.
    pub kind: Kind,
    /// The left operand of IN.
    pub value: Option<Arc<dyn PhysicalExpr>>,
    /// Indexes of the outer columns that the subquery references.
    pub columns: Vec<usize>,
    /// The slots that pass outer column values to the subquery.
    pub slots: Arc<Slots>,
}

/// Physical operator that evaluates subqueries for each input row and appends their results.
#[derive(Debug)]
pub(super) struct ApplyExec {
    input: Arc<dyn ExecutionPlan>,
    asked: Vec<RowSubquery>,
    schema: SchemaRef,
    properties: Arc<PlanProperties>,
}

impl ApplyExec {
    pub(super) fn new(input: Arc<dyn ExecutionPlan>, asked: Vec<RowSubquery>, schema: SchemaRef) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(&schema)),
            // A subquery has one set of slots, so two partitions running it would overwrite each other's values.
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        Self { input, asked, schema, properties: Arc::new(properties) }
    }
}

impl DisplayAs for ApplyExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ApplyExec: {} subqueries for each row", self.asked.len())
    }
}

impl ExecutionPlan for ApplyExec {
    fn name(&self) -> &str {
        "ApplyExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        std::iter::once(&self.input).chain(self.asked.iter().map(|asked| &asked.plan)).collect()
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        for value in self.asked.iter().filter_map(|asked| asked.value.as_ref()) {
            if f(value)? == TreeNodeRecursion::Stop {
                return Ok(TreeNodeRecursion::Stop);
            }
        }
        Ok(TreeNodeRecursion::Continue)
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false; self.children().len()]
    }

    fn replace_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut children = children.into_iter();
        let Some(input) = children.next() else { return internal_err!("a subquery requires exactly one input") };
        let mut asked = self.asked.clone();
        for (asked, plan) in asked.iter_mut().zip(children) {
            asked.plan = plan;
        }
        Ok(Arc::new(Self::new(input, asked, Arc::clone(&self.schema))))
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, _: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let input = execute_stream(Arc::clone(&self.input), Arc::clone(&tasks))?;
        let reservation = MemoryConsumer::new("subqueries").register(tasks.memory_pool());
        let asking = SubqueryRunner {
            subqueries: self.asked.iter().map(|asked| (asked.clone(), HashMap::new())).collect(),
            schema: Arc::clone(&self.schema),
            tasks,
            reservation,
        };
        let rows = futures::stream::try_unfold((input, asking), |(mut input, mut asking)| async move {
            match input.next().await.transpose()? {
                Some(batch) => Ok(Some((asking.answer(&batch).await?, (input, asking)))),
                None => Ok(None),
            }
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows)))
    }
}

/// A subquery's result for one combination of outer values.
#[derive(Debug)]
enum Answer {
    Value(ScalarValue),
    /// The result set for IN, and whether it contains NULL.
    Set(HashSet<ScalarValue>, bool),
    Failed(Failure),
}

/// Cached subquery results, keyed by outer values.
type ResultCache = HashMap<Vec<ScalarValue>, Answer>;

struct SubqueryRunner {
    subqueries: Vec<(RowSubquery, ResultCache)>,
    schema: SchemaRef,
    tasks: Arc<TaskContext>,
    reservation: MemoryReservation,
}

impl SubqueryRunner {
    /// Appends the result and the error of each subquery to `batch`.
    async fn answer(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let mut columns: Vec<ArrayRef> = batch.columns().to_vec();
        for at in 0..self.subqueries.len() {
            let field = self.schema.field(columns.len()).data_type().clone();
            let wanted = self.subqueries[at].0.value.as_deref().map(|value| operands(value, batch)).transpose()?;
            let mut wanted = wanted.unwrap_or_default().into_iter();
            let null = ScalarValue::try_from(&field)?;
            let mut answers = Vec::with_capacity(batch.num_rows());
            let mut errors = BinaryBuilder::new();
            for row in 0..batch.num_rows() {
                let answer = match wanted.next().transpose() {
                    Ok(wanted) => self.of_row(at, batch, row, wanted).await?,
                    Err(error) => Err(error),
                };
                errors.append_option(answer.as_ref().err());
                answers.push(answer.unwrap_or_else(|_| null.clone()));
            }
            columns.push(match answers.is_empty() {
                true => datafusion::arrow::array::new_empty_array(&field),
                false => ScalarValue::iter_to_array(answers)?,
            });
            columns.push(Arc::new(errors.finish()));
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }

    async fn of_row(
        &mut self,
        at: usize,
        batch: &RecordBatch,
        row: usize,
        wanted: Option<ScalarValue>,
    ) -> Result<Result<ScalarValue, Failure>> {
        let (asked, known) = &mut self.subqueries[at];
        let values = asked.columns.iter().map(|column| ScalarValue::try_from_array(batch.column(*column), row));
        let values = values.collect::<Result<Vec<_>>>()?;
        if !known.contains_key(&values) {
            if known.len() == ANSWERS_MAX {
                known.clear();
                self.reservation.free();
            }
            let answer = ask(asked, values.clone(), &self.tasks).await;
            let answer = answer.or_else(|error| deferred::encode(error).map(Answer::Failed))?;
            self.reservation.try_grow(size_of_answer(&answer))?;
            known.insert(values.clone(), answer);
        }
        match (known.get(&values), wanted) {
            (Some(Answer::Value(value)), _) => Ok(Ok(value.clone())),
            (Some(Answer::Failed(error)), _) => Ok(Err(error.clone())),
            (Some(Answer::Set(set, has_null)), Some(wanted)) => {
                let negated = matches!(asked.kind, Kind::In { negated: true, .. });
                let found = match wanted.is_null() {
                    true if set.is_empty() && !has_null => Some(false),
                    true => None,
                    false if set.contains(&wanted) => Some(true),
                    false if *has_null => None,
                    false => Some(false),
                };
                Ok(Ok(ScalarValue::Boolean(found.map(|found| found != negated))))
            }
            _ => internal_err!("a subquery has no result"),
        }
    }
}

/// Evaluates the left operand of IN. Each row gets its value or its deferred error.
fn operands(value: &dyn PhysicalExpr, batch: &RecordBatch) -> Result<Vec<Result<ScalarValue, Failure>>> {
    let rows = batch.num_rows();
    let error = match value.evaluate(batch).and_then(|values| values.into_array(rows)) {
        Ok(values) => return (0..rows).map(|row| ScalarValue::try_from_array(&values, row).map(Ok)).collect(),
        Err(error) => deferred::encode(error)?,
    };
    if rows <= 1 {
        return Ok(vec![Err(error); rows]);
    }
    let half = rows / 2;
    Ok([operands(value, &batch.slice(0, half))?, operands(value, &batch.slice(half, rows - half))?].concat())
}

/// The approximate size of a cached result, in bytes.
fn size_of_answer(answer: &Answer) -> usize {
    match answer {
        Answer::Value(value) => value.size(),
        Answer::Failed(error) => error.len(),
        Answer::Set(set, _) => set.iter().map(ScalarValue::size).sum::<usize>() + size_of::<Answer>(),
    }
}

/// Runs a subquery for a row.
async fn ask(asked: &RowSubquery, values: Vec<ScalarValue>, tasks: &Arc<TaskContext>) -> Result<Answer> {
    asked.slots.set(values);
    let plan = reset_plan_states(Arc::clone(&asked.plan))?;
    let mut rows = execute_stream(plan, Arc::clone(tasks))?;
    let mut value = None;
    let mut set = HashSet::new();
    let mut has_null = false;
    while let Some(batch) = rows.try_next().await? {
        match asked.kind {
            Kind::Exists if batch.num_rows() > 0 => return Ok(Answer::Value(ScalarValue::Boolean(Some(true)))),
            Kind::Exists => {}
            Kind::Scalar => {
                for row in 0..batch.num_rows() {
                    if value.is_some() {
                        return exec_err!(
                            "scalar subquery returned more than one row; to match any of them, write IN (SELECT …) \
                             instead of =, or reduce them to one with WHERE or an aggregate"
                        );
                    }
                    value = Some(ScalarValue::try_from_array(batch.column(0), row)?);
                }
            }
            Kind::In { .. } => {
                for row in 0..batch.num_rows() {
                    let value = ScalarValue::try_from_array(batch.column(0), row)?;
                    match value.is_null() {
                        true => has_null = true,
                        false => {
                            set.insert(value);
                        }
                    }
                }
            }
        }
    }
    Ok(match asked.kind {
        Kind::Exists => Answer::Value(ScalarValue::Boolean(Some(false))),
        Kind::In { .. } => Answer::Set(set, has_null),
        Kind::Scalar => match value {
            Some(value) => Answer::Value(value),
            None => Answer::Value(ScalarValue::try_from(asked.plan.schema().field(0).data_type())?),
        },
    })
}
