//! The source table and column of each result column. MySQL clients use them to nest rows by table and to edit results.

use std::sync::Arc;

use datafusion::common::{JoinType, TableReference};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};

use crate::error_messages::RENAMED;
use crate::syntax::names::DEFAULT_SCHEMA;
use crate::tables::view::shown;

/// Where a column of a result is from. All are empty for what is made by the statement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Origin {
    /// The schema of its table.
    pub schema: String,
    /// The table as the statement calls it.
    pub table: String,
    /// The table's own name; empty for one that is a query.
    pub own_table: String,
    /// The column's own name there.
    pub own_name: String,
}

/// That of each column of a result.
pub type Origins = Arc<[Origin]>;

/// Those of a plan that is as the statement has it: nothing of it is moved yet.
pub(crate) fn of(plan: &LogicalPlan) -> Origins {
    (0..plan.schema().fields().len()).map(|column| origin(plan, column)).collect()
}

fn origin(plan: &LogicalPlan, column: usize) -> Origin {
    let of_expr = |expr: &Expr, input: &LogicalPlan| {
        let mut expr = expr;
        while let Expr::Alias(alias) = expr {
            expr = &alias.expr;
        }
        match expr {
            Expr::Column(of) => input.schema().maybe_index_of_column(of).map(|column| origin(input, column)),
            _ => None,
        }
        .unwrap_or_default()
    };
    match plan {
        LogicalPlan::Projection(made) => {
            made.expr.get(column).map(|expr| of_expr(expr, &made.input)).unwrap_or_default()
        }
        LogicalPlan::Aggregate(grouped) => {
            grouped.group_expr.get(column).map(|expr| of_expr(expr, &grouped.input)).unwrap_or_default()
        }
        LogicalPlan::Filter(kept) => origin(&kept.input, column),
        LogicalPlan::Sort(sorted) => origin(&sorted.input, column),
        LogicalPlan::Limit(some) => origin(&some.input, column),
        LogicalPlan::Distinct(Distinct::All(all)) => origin(all, column),
        LogicalPlan::Window(window) if column < window.input.schema().fields().len() => origin(&window.input, column),
        LogicalPlan::Join(joined) => match (joined.join_type, joined.left.schema().fields().len()) {
            (JoinType::RightSemi | JoinType::RightAnti, _) => origin(&joined.right, column),
            (_, left) if column < left => origin(&joined.left, column),
            (_, left) => origin(&joined.right, column - left),
        },
        LogicalPlan::SubqueryAlias(called) => {
            let inner = origin(&called.input, column);
            let name = called.alias.table().replace(RENAMED, "");
            // What begins so is made while the statement is rewritten.
            if name.starts_with('#') { inner } else { Origin { table: name, ..inner } }
        }
        LogicalPlan::TableScan(scan) => {
            let schema = scan.projected_schema.as_ref();
            let own = schema.fields().get(column).map(|field| shown(field).to_owned()).unwrap_or_default();
            let table = scan.table_name.table().to_owned();
            Origin { schema: schema_of(&scan.table_name), table: table.clone(), own_table: table, own_name: own }
        }
        _ => Origin::default(),
    }
}

fn schema_of(table: &TableReference) -> String {
    table.schema().unwrap_or(DEFAULT_SCHEMA).to_owned()
}
