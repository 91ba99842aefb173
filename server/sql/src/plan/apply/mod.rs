//! The Apply operator, which evaluates subqueries row by row.
//!
//! A subquery used as a value (a scalar subquery, or `EXISTS` or `IN` outside a simple filter) becomes a column of an
//! `Apply` node below the operator that references it. A correlated subquery runs once per distinct combination of
//! outer values; an uncorrelated one runs once. This handles any subquery that can be planned, with three-valued logic.
//!
//! `EXISTS (…)` and `x IN (…)` conjuncts correlated only by equalities are left for DataFusion to turn into joins.

mod deferred;
mod exec;
mod extract;
mod index;
mod node;
mod outer;
mod outer_join;
mod runner;
mod slots;

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::Session;
use datafusion::common::{DFSchema, Result, exec_err};
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{LogicalPlan, UserDefinedLogicalNode};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, ExtensionPlanner, PhysicalPlanner};
pub(super) use extract::{extract, has_any, subqueries};

use self::exec::{ApplyExec, RowSubquery};
use self::node::{Apply, Kind};
use super::json_table::{JsonTable, JsonTableExec};
use crate::optimizer::guards;

/// Extends DataFusion's physical planner with guards, and with `Apply` and `JsonTable` nodes.
#[derive(Debug)]
pub(super) struct Planning;

#[async_trait]
impl QueryPlanner for Planning {
    async fn create_physical_plan(&self, plan: &LogicalPlan, session: &dyn Session) -> Result<Arc<dyn ExecutionPlan>> {
        let planner = DefaultPhysicalPlanner::with_extension_planners(vec![Arc::new(PlanApply)]);
        planner.create_physical_plan(&guards::rewrite(plan.clone(), session)?, session).await
    }
}

struct PlanApply;

impl fmt::Debug for PlanApply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PlanApply")
    }
}

#[async_trait]
impl ExtensionPlanner for PlanApply {
    async fn plan_extension(
        &self,
        planner: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _: &[&LogicalPlan],
        inputs: &[Arc<dyn ExecutionPlan>],
        session: &dyn Session,
        context: &PhysicalPlanningContext,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        if let (Some(table), [input]) = (node.as_any().downcast_ref::<JsonTable>(), inputs) {
            let document = planner.create_physical_expr(&table.document, table.input.schema(), session, context)?;
            return Ok(Some(Arc::new(JsonTableExec::new(table, Arc::clone(input), document))));
        }
        let Some(apply) = node.as_any().downcast_ref::<Apply>() else { return Ok(None) };
        let [input] = inputs else { return exec_err!("a subquery has {} inputs", inputs.len()) };
        let schema: &DFSchema = apply.input.schema();
        let mut asked = Vec::with_capacity(apply.subqueries.len());
        for subquery in &apply.subqueries {
            let optimized = guards::rewrite(session.optimize(&subquery.plan)?, session)?;
            let plan = planner.create_physical_plan(&optimized, session).await?;
            let value = match &subquery.kind {
                Kind::In { value, .. } => Some(planner.create_physical_expr(value, schema, session, context)?),
                Kind::Scalar | Kind::Exists => None,
            };
            let columns = subquery
                .slots
                .columns()
                .iter()
                .map(|column| schema.index_of_column(column))
                .collect::<Result<Vec<_>>>()?;
            asked.push(RowSubquery {
                plan,
                kind: subquery.kind.clone(),
                value,
                columns,
                slots: Arc::clone(&subquery.slots),
            });
        }
        let schema = Arc::new(apply.schema.as_arrow().clone());
        Ok(Some(Arc::new(ApplyExec::new(Arc::clone(input), asked, schema))))
    }
}
