//! The operator of `JSON_TABLE`, which joins each input row with the rows of its document.
//!
//! The analyzer turns the call into a join whose condition holds the document. [`PlanColumns`] plans the join's right
//! side as an operator without a document, and [`replace_join`] gives it the left side and the document.

mod exec;
mod node;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{DFSchema, Result, internal_err, plan_err};
use datafusion::logical_expr::planner::{PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    ColumnarValue, Expr, Join, JoinType, LogicalPlan, LogicalPlanBuilder, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility, lit,
};
pub(super) use exec::JsonTableExec;
pub(super) use node::JsonTable;
use sqlparser::ast::TableFactor;
use unum_dialect::functions::zone::Zone;
use unum_dialect::json_table::{RowPath, column_names};
use unum_dialect::syntax::complexity::COLUMNS_MAX;

use crate::analyzer::DOCUMENT;

/// How one call turns a document into rows.
#[derive(Debug, Clone)]
struct Definition {
    /// The call as SQL, which identifies it.
    text: String,
    rows: Arc<RowPath>,
    columns: DFSchema,
    /// Whether a document without rows yields a row of NULL.
    is_outer: bool,
    /// The session's time zone.
    zone: Zone,
}

#[derive(Debug)]
pub(super) struct PlanColumns;

impl RelationPlanner for PlanColumns {
    fn plan_relation(&self, relation: TableFactor, _: &mut dyn RelationPlannerContext) -> Result<RelationPlanning> {
        let TableFactor::JsonTable { json_path, columns, alias, .. } = &relation else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let mut types = Vec::new();
        let rows = Arc::new(RowPath::new(json_path, columns, &mut types)?);
        if types.len() > COLUMNS_MAX {
            return plan_err!("JSON_TABLE has {} columns; the limit is {COLUMNS_MAX}", types.len());
        }
        let mut fields: Vec<Field> = Vec::new();
        for (name, data_type) in column_names(columns).into_iter().zip(types) {
            let name = name.value.to_ascii_lowercase();
            if fields.iter().any(|field| *field.name() == name) {
                return plan_err!("JSON_TABLE has two columns named {name}; rename one");
            }
            fields.push(Field::new(name, data_type.arrow(), true));
        }
        let columns = Schema::new(fields).try_into()?;
        let definition =
            Definition { text: relation.to_string(), rows, columns, is_outer: false, zone: Zone::Fixed(0) };
        let plan = JsonTable::new(LogicalPlanBuilder::empty(true).build()?, Expr::default(), Arc::new(definition))?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan.into_plan(), alias.clone()))))
    }
}

/// If the join stands for a `JSON_TABLE`, removes the document from its condition and returns it.
pub(super) fn take_document(join: &mut Join) -> Option<Expr> {
    columns_node(&join.right)?;
    let mut conditions = split_conjunction_owned(join.filter.clone()?).into_iter();
    match conditions.next()? {
        Expr::ScalarFunction(mut call) if call.name() == DOCUMENT => {
            join.filter = conjunction(conditions.filter(|condition| *condition != lit(true)));
            call.args.pop()
        }
        _ => None,
    }
}

/// The operator for a join from which [`take_document`] took `document`. It ignores the join's condition.
pub(super) fn replace_join(join: Join, document: Expr, zone: Zone) -> Result<LogicalPlan> {
    let Some(node) = columns_node(&join.right) else { return internal_err!("JSON_TABLE has no columns") };
    let definition = Definition {
        columns: DFSchema::clone(join.right.schema()),
        is_outer: join.join_type == JoinType::Left,
        zone,
        ..Definition::clone(&node.definition)
    };
    Ok(JsonTable::new(Arc::unwrap_or_clone(join.left), document, Arc::new(definition))?.into_plan())
}

/// Finds the result of [`PlanColumns`] below its aliases.
fn columns_node(plan: &LogicalPlan) -> Option<&JsonTable> {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => columns_node(&alias.input),
        LogicalPlan::Projection(renamed) => columns_node(&renamed.input),
        LogicalPlan::Extension(extension) => extension.node.as_any().downcast_ref(),
        _ => None,
    }
}

/// The function [`DOCUMENT`].
pub(super) fn marker() -> ScalarUDF {
    ScalarUDF::from(Document(Signature::any(1, Volatility::Volatile)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Document(Signature);

impl ScalarUDFImpl for Document {
    fn name(&self) -> &str {
        DOCUMENT
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("the join of a JSON_TABLE was not replaced")
    }
}
