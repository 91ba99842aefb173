//! Computes windows such as `SUM(x) OVER (PARTITION BY k)` without a sort.
//!
//! MySQL returns the rows of such a window by partition. So this applies only below a sort or an aggregate.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::window::{AggregateWindowExpr, PlainAggregateWindowExpr, WindowExpr};
use datafusion::physical_expr::{Distribution, EquivalenceProperties, PhysicalExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::windows::WindowAggExec;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, InputDistributionRequirements, PlanProperties,
};
use futures::{TryStreamExt, stream};

use crate::exec::partitions::are_hashable;
use crate::exec::partitions::totals::{self, Totals};

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before the rule that adds the windows' sorts.
#[derive(Debug)]
pub(crate) struct HashTotals;

impl PhysicalOptimizerRule for HashTotals {
    fn name(&self) -> &str {
        "hash_totals"
    }

    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let replace = |plan: Plan| match totals_of(&plan)? {
            Some(totals) => Ok(Transformed::yes(PartitionTotals::plan(plan, totals))),
            None => Ok(Transformed::no(plan)),
        };
        let hashed = plan.transform_down(|plan| {
            if !plan.is::<SortExec>() && !plan.is::<AggregateExec>() {
                return Ok(Transformed::no(plan));
            }
            Ok(Transformed { tnr: TreeNodeRecursion::Jump, ..plan.transform_up(replace)? })
        });
        Ok(hashed?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// The aggregates of a window operator, if each has one value of a fixed size for each partition.
fn totals_of(plan: &Plan) -> Result<Option<Totals>> {
    let Some(window) = plan.downcast_ref::<WindowAggExec>() else { return Ok(None) };
    let partition_by = window.window_expr()[0].partition_by().to_vec();
    if !are_hashable(&partition_by, &window.input().schema())? {
        return Ok(None);
    }

    let mut aggregates = Vec::new();
    for call in window.window_expr() {
        let Some(call) = call.as_any().downcast_ref::<PlainAggregateWindowExpr>() else { return Ok(None) };
        let is_whole = call.is_constant_in_partition() && call.order_by().is_empty() && call.filter_expr().is_none();
        if !is_whole || call.partition_by() != partition_by || !call.field()?.data_type().is_primitive() {
            return Ok(None);
        }
        aggregates.push(call.get_aggregate_expr().clone());
    }
    Ok(Some(Totals { partition_by, aggregates }))
}

#[derive(Debug)]
struct PartitionTotals {
    /// The operator whose input and rows this one has.
    like: Plan,
    totals: Totals,
    properties: Arc<PlanProperties>,
}

impl PartitionTotals {
    fn plan(like: Plan, totals: Totals) -> Plan {
        let unordered = EquivalenceProperties::new(like.schema());
        let properties = Arc::new(PlanProperties::clone(like.properties()).with_eq_properties(unordered));
        Arc::new(Self { like, totals, properties })
    }
}

impl DisplayAs for PartitionTotals {
    fn fmt_as(&self, format: DisplayFormatType, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Hashed ")?;
        self.like.fmt_as(format, out)
    }
}

impl ExecutionPlan for PartitionTotals {
    fn name(&self) -> &str {
        "PartitionTotals"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.like.children()
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        InputDistributionRequirements::new(vec![Distribution::SinglePartition])
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.like.apply_expressions(visit)
    }

    fn replace_children(self: Arc<Self>, children: Vec<Plan>, options: ReplaceChildrenOptions) -> Result<Plan> {
        Ok(Self::plan(Arc::clone(&self.like).replace_children(children, options)?, self.totals.clone()))
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, partition: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let input = self.children()[0].execute(partition, Arc::clone(&tasks))?;
        let rows = stream::once(totals::add(input, self.totals.clone(), self.schema(), tasks)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
