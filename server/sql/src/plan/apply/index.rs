//! An index for a correlated subquery, so that each run reads only the rows that match its outer row.
//!
//! The index sits below a filter with a condition `column = outer value`, and maps the column's hashes to rows. The
//! filter still tests each row, so the index only has to omit no match.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::interleave_record_batch;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_plan::execution_plan::{
    ChildrenPropertiesMode, ReplaceChildrenOptions, apply_expression_roots, reset_plan_states,
};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use futures::{TryStreamExt, stream};
use tokio::sync::OnceCell;

use super::outer::is_outer_value;
use crate::Error;
use crate::exec::batches::result_bytes;
use crate::plan::plan::{is_reusable, is_volatile};

/// The runs that read all rows. Building the index costs about as much as they do.
const RUNS_WITHOUT_INDEX: usize = 3;

type Plan = Arc<dyn ExecutionPlan>;

/// Adds an index below each suitable filter of a subquery.
pub(super) fn add(plan: Plan) -> Result<Plan> {
    let indexed = plan.transform_up(|plan| {
        let Some(filter) = plan.downcast_ref::<FilterExec>() else { return Ok(Transformed::no(plan)) };
        let input = filter.input();
        let key = |condition: &Arc<dyn PhysicalExpr>| {
            let equal = condition.downcast_ref::<BinaryExpr>().filter(|binary| *binary.op() == Operator::Eq)?;
            let (column, outer) = [(equal.left(), equal.right()), (equal.right(), equal.left())]
                .into_iter()
                .find(|(_, outer)| is_outer_value(outer))?;
            let column = column.downcast_ref::<Column>()?.index();
            let data_type = outer.data_type(&input.schema()).ok()?;
            // Equal doubles can have different bits.
            (*input.schema().field(column).data_type() == data_type && !data_type.is_floating())
                .then(|| (column, Arc::clone(outer)))
        };
        let keys: Vec<_> = split_conjunction(filter.predicate()).into_iter().filter_map(key).collect();
        let is_constant = is_reusable(input) && !input.exists(|node| is_volatile(node.as_ref()))?;
        if keys.is_empty() || !is_constant || input.output_partitioning().partition_count() > 1 {
            return Ok(Transformed::no(plan));
        }
        let indexed: Plan = Arc::new(IndexExec { input: Arc::clone(input), keys: keys.into(), state: Arc::default() });
        plan.map_children(|_| Ok(Transformed::yes(Arc::clone(&indexed))))
    });
    Ok(indexed?.data)
}

/// Returns the rows of its input that may match the current outer row, in their order.
#[derive(Debug, Clone)]
struct IndexExec {
    input: Plan,
    /// Each indexed column, with the outer value that it must equal.
    keys: Arc<[(usize, Arc<dyn PhysicalExpr>)]>,
    /// Shared by all runs of the subquery.
    state: Arc<State>,
}

#[derive(Debug, Default)]
struct State {
    runs: AtomicUsize,
    /// `None` if it could not be built.
    index: OnceCell<Option<Arc<Index>>>,
}

#[derive(Debug)]
struct Index {
    batches: Vec<RecordBatch>,
    rows: HashMap<u64, Vec<Run>, RandomState>,
    memory: MemoryReservation,
}

/// Consecutive rows of a batch.
#[derive(Debug, Clone, Copy)]
struct Run {
    batch: u32,
    from: u32,
    rows: u32,
}

impl IndexExec {
    /// Returns `None` if the index would take more than half of the query's memory.
    async fn build(&self, tasks: &Arc<TaskContext>) -> Result<Option<Index>> {
        let memory = MemoryConsumer::new("subquery index").register(tasks.memory_pool());
        let mut index = Index { batches: Vec::new(), rows: HashMap::default(), memory };
        let mut input = reset_plan_states(Arc::clone(&self.input))?.execute(0, Arc::clone(tasks))?;
        while let Some(batch) = input.try_next().await? {
            let mut hashes = vec![0; batch.num_rows()];
            let columns = self.keys.iter().map(|(column, _)| batch.column(*column));
            create_hashes(columns, &RandomState::default(), &mut hashes)?;
            let (keys, mut runs, mut from) = (index.rows.len(), 0, 0);
            for equal in hashes.chunk_by(|a, b| a == b) {
                let run = Run { batch: index.batches.len() as u32, from, rows: equal.len() as u32 };
                index.rows.entry(equal[0]).or_default().push(run);
                (runs, from) = (runs + 1, from + run.rows);
            }
            let added = (index.rows.len() - keys) * size_of::<(u64, Vec<Run>, [Run; 2])>() + runs * size_of::<Run>();
            // Collections may have twice the capacity that they need.
            let bytes = 2 * added + result_bytes(batch.columns()).map_err(Error::external)?;
            let pool = tasks.memory_pool();
            let is_too_large =
                matches!(pool.memory_limit(), MemoryLimit::Finite(most) if pool.reserved() + bytes > most / 2);
            if is_too_large || index.memory.try_grow(bytes).is_err() {
                return Ok(None);
            }
            index.batches.push(batch);
        }
        Ok(Some(index))
    }

    async fn rows(self, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let index = self.state.index.get_or_init(|| async {
            // A run that stops early may never reach the row that fails, so each run raises its own errors.
            self.build(&tasks).await.ok().flatten().map(Arc::new)
        });
        let Some(index) = index.await.clone() else { return self.input.execute(0, tasks) };
        let (none, mut hash) = (RecordBatch::new_empty(self.schema()), [0]);
        let outer = self.keys.iter().map(|(_, outer)| outer.evaluate(&none)?.into_array(1));
        create_hashes(&outer.collect::<Result<Vec<_>>>()?, &RandomState::default(), &mut hash)?;
        let (mut next, batch_rows) = (0, tasks.session_config().batch_size());
        let batches = std::iter::from_fn(move || {
            let runs = index.rows.get(&hash[0])?.get(next..).filter(|runs| !runs.is_empty())?;
            let (batch, taken) = index.gather(runs, batch_rows);
            next += taken;
            Some(batch)
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), stream::iter(batches))))
    }
}

impl Index {
    /// A batch with the rows of the first runs, and the number of those runs.
    fn gather(&self, runs: &[Run], batch_rows: usize) -> (Result<RecordBatch>, usize) {
        const LONG_RUN: u32 = 256;
        let Run { batch, from, rows } = runs[0];
        if rows >= LONG_RUN || runs.len() == 1 {
            return (Ok(self.batches[batch as usize].slice(from as usize, rows as usize)), 1);
        }
        let (mut batches, mut rows, mut taken) = (Vec::new(), Vec::new(), 0);
        for run in runs {
            if rows.len() >= batch_rows || run.rows >= LONG_RUN {
                break;
            }
            if taken == 0 || runs[taken - 1].batch != run.batch {
                batches.push(&self.batches[run.batch as usize]);
            }
            rows.extend((run.from..run.from + run.rows).map(|row| (batches.len() - 1, row as usize)));
            taken += 1;
        }
        (interleave_record_batch(&batches, &rows).map_err(Into::into), taken)
    }
}

impl DisplayAs for IndexExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for IndexExec {
    fn name(&self) -> &str {
        "IndexExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        apply_expression_roots(self.keys.iter().map(|(_, outer)| outer), f)
    }

    fn replace_children(self: Arc<Self>, children: Vec<Plan>, _: ReplaceChildrenOptions) -> Result<Plan> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Arc::new(Self { input, ..Self::clone(&self) })),
            Err(children) => internal_err!("expected one input, got {}", children.len()),
        }
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, partition: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        if self.state.runs.fetch_add(1, Ordering::Relaxed) < RUNS_WITHOUT_INDEX {
            return self.input.execute(partition, tasks);
        }
        let rows = stream::once(self.clone().rows(tasks)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
