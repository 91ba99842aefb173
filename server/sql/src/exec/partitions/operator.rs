//! The operator that stands in for a sort or a window of DataFusion's.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{Distribution, EquivalenceProperties};
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, InputDistributionRequirements, PlanProperties,
};
use futures::{FutureExt, TryStreamExt, stream};

use super::Key;
use super::sort::{Order, sort};
use super::totals::{self, Totals};

type Plan = Arc<dyn ExecutionPlan>;

#[derive(Debug, Clone)]
pub(crate) enum Work {
    Sort(Order),
    Totals(Totals),
}

#[derive(Debug)]
pub(crate) struct HashedPartitions {
    /// The operator whose input and rows this one has.
    like: Plan,
    work: Work,
    properties: Arc<PlanProperties>,
}

impl HashedPartitions {
    pub(crate) fn plan(like: Plan, work: Work) -> Plan {
        let properties = match work {
            Work::Sort(_) => Arc::clone(like.properties()),
            Work::Totals(_) => {
                let unordered = EquivalenceProperties::new(like.schema());
                Arc::new(PlanProperties::clone(like.properties()).with_eq_properties(unordered))
            }
        };
        Arc::new(Self { like, work, properties })
    }
}

impl DisplayAs for HashedPartitions {
    fn fmt_as(&self, format: DisplayFormatType, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Hashed ")?;
        self.like.fmt_as(format, out)
    }
}

impl ExecutionPlan for HashedPartitions {
    fn name(&self) -> &str {
        "HashedPartitions"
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

    fn apply_expressions(&self, visit: &mut dyn FnMut(&Key) -> Result<TreeNodeRecursion>) -> Result<TreeNodeRecursion> {
        self.like.apply_expressions(visit)
    }

    fn replace_children(self: Arc<Self>, children: Vec<Plan>, options: ReplaceChildrenOptions) -> Result<Plan> {
        Ok(Self::plan(Arc::clone(&self.like).replace_children(children, options)?, self.work.clone()))
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, partition: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let input = self.children()[0].execute(partition, Arc::clone(&tasks))?;
        let rows = match self.work.clone() {
            Work::Sort(order) => sort(input, order, self.schema(), tasks).boxed(),
            Work::Totals(totals) => totals::add(input, totals, self.schema(), tasks).boxed(),
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), stream::once(rows).try_flatten())))
    }
}
