//! A pass-through operator that hides its input's equivalence properties, or only its constraints, from the optimizer.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Constraints, Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};

/// The plan properties to hide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MaskedProperties {
    /// All equivalence properties.
    All,
    /// Only uniqueness constraints.
    Constraints,
}

/// Passes rows through unchanged, but hides properties of its input from the optimizer.
#[derive(Debug)]
pub(crate) struct PropertyMask {
    input: Arc<dyn ExecutionPlan>,
    forgets: MaskedProperties,
    properties: Arc<PlanProperties>,
}

impl PropertyMask {
    /// Wraps `input`, hiding the properties that `forgets` selects.
    pub(crate) fn new(input: Arc<dyn ExecutionPlan>, forgets: MaskedProperties) -> Self {
        let known = match forgets {
            MaskedProperties::All => EquivalenceProperties::new(input.schema()),
            MaskedProperties::Constraints => {
                input.equivalence_properties().clone().with_constraints(Constraints::default())
            }
        };
        let properties = Arc::new(PlanProperties::clone(input.properties()).with_eq_properties(known));
        Self { input, forgets, properties }
    }
}

impl DisplayAs for PropertyMask {
    fn fmt_as(&self, _: DisplayFormatType, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("SilentExec")
    }
}

impl ExecutionPlan for PropertyMask {
    fn name(&self) -> &'static str {
        "SilentExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![self.forgets == MaskedProperties::Constraints]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Arc::new(Self::new(input, self.forgets))),
            Err(children) => internal_err!("expected one input, got {}", children.len()),
        }
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, partition: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        self.input.execute(partition, tasks)
    }
}
