//! The physical Apply operator: appends the results of subqueries to each input row.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{
    Boundedness, ChildrenPropertiesMode, EmissionType, ReplaceChildrenOptions,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, execute_stream};
use futures::StreamExt;

use super::index;
use super::node::Kind;
use super::runner::Runner;
use super::slots::Slots;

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
        let indexed =
            |asked: &RowSubquery| Ok(RowSubquery { plan: index::add(Arc::clone(&asked.plan))?, ..asked.clone() });
        let subqueries = self.asked.iter().map(indexed).collect::<Result<_>>()?;
        let asking = Runner::new(subqueries, Arc::clone(&self.schema), &tasks);
        let rows = futures::stream::try_unfold((input, asking), |(mut input, mut asking)| async move {
            match input.next().await.transpose()? {
                Some(batch) => Ok(Some((asking.answer(&batch).await?, (input, asking)))),
                None => Ok(None),
            }
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows)))
    }
}
