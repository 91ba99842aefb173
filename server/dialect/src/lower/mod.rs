//! Lowers a plan with MySQL operators to a fully typed DataFusion plan that needs no further coercion.
//!
//! Lowering runs bottom-up, so an expression's input types are final. Column comparisons become native DataFusion
//! comparisons, which joins, filters and pruning recognize; everything else becomes a function with a fixed type.

pub mod call;
pub mod collations;
mod compare;
mod convert;
mod dates;
mod groups;
mod hexadecimal;
mod instants;
mod json;
mod quotients;
mod types;
mod window;

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use chrono::{DateTime, Utc};
use compare::comparable;
use convert::plain;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, DFSchemaRef, ExprSchema, NullEquality, Result, ScalarValue};
use datafusion::logical_expr::expr::{AggregateFunction, Cast, InSubquery, ScalarFunction};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Distinct, Expr, GroupingSet, LogicalPlan, Projection, RecursiveQuery, Subquery, TableType, Union,
};
pub use instants::KEEP_INSTANT;
pub use json::BOOLEAN_COLUMN;
use types::type_of;

use super::conversion::DISPLAYED_FLOAT;
use super::functions::zone::Zone;
use super::logical_functions::Planned;
use super::scalar_udf::Evaluated;
use super::types::Type;
use super::{json_extremes, non_finite};

/// The time zone of timestamps in the catalog.
const UTC: &str = "UTC";

/// The state for lowering one statement's plan.
#[derive(Debug)]
pub struct Lowering {
    /// The statement's start time.
    now: DateTime<Utc>,
    /// The session's time zone.
    zone: String,
    /// The canonical name of the session's time zone, or `None` for a fixed offset. See [`instants`].
    named_zone: Option<Arc<str>>,
    /// Whether the statement reads the clock, in which case its plan cannot be cached.
    pub asked_for_now: bool,
    /// The literals that were replaced with placeholders, by placeholder id.
    literals: HashMap<String, ScalarValue>,
    /// The schemas of the enclosing queries, outermost first.
    outer: Vec<DFSchemaRef>,
    /// Whether an operator has dropped the hidden digits of a column so far.
    has_rounded_quotients: bool,
    /// Whether a condition above the current node compares a quotient of its input.
    are_quotients_compared: bool,
    /// Whether the result keeps the hidden digits of quotients.
    shows_hidden_digits: bool,
}

impl Lowering {
    /// `now` is the statement's start time, and `zone` the session's time zone.
    pub fn new(now: DateTime<Utc>, zone: &str) -> Self {
        let named_zone = match Zone::parse(zone) {
            Some(Zone::Named(named)) => Some(named.name().into()),
            Some(Zone::Fixed(_)) | None => None,
        };
        Self {
            now,
            zone: zone.to_owned(),
            named_zone,
            asked_for_now: false,
            literals: HashMap::new(),
            outer: Vec::new(),
            has_rounded_quotients: false,
            are_quotients_compared: false,
            shows_hidden_digits: false,
        }
    }

    /// Supplies the literals of a parameterized statement. Those that do not fit their column's type are inlined again.
    pub fn with_literals(self, literals: HashMap<String, ScalarValue>) -> Self {
        Self { literals, ..self }
    }

    pub fn with_hidden_digits(self, shows_hidden_digits: bool) -> Self {
        Self { shows_hidden_digits, ..self }
    }

    /// Converts the result to the types that clients see.
    pub fn shown(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        shown(plan, if self.shows_hidden_digits { Type::with_all_digits } else { Type::plain })
    }

    pub fn time_zone(&self) -> Zone {
        Zone::parse(&self.zone).unwrap_or(Zone::Fixed(0))
    }

    /// Lowers a plan and its inputs to DataFusion's operators.
    pub fn plan(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let planned = Arc::clone(plan.schema());
        let above = self.are_quotients_compared;
        self.are_quotients_compared |= quotients::are_compared_by(&plan);
        let plan = quotients::filter_first(plan)?.map_children(|child| self.plan(child).map(Transformed::yes))?.data;
        self.are_quotients_compared = above;
        let plan = self.node(plan)?;
        self.has_rounded_quotients |= quotients::were_rounded(&planned, plan.schema());
        Ok(plan)
    }

    /// Lowers a node whose inputs are lowered.
    fn node(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let plan = match plan {
            LogicalPlan::Union(union) => return merged_union(union, self.are_quotients_compared),
            LogicalPlan::RecursiveQuery(recursive) => return typed_recursion(recursive),
            // The work table of a recursive query already has local times.
            LogicalPlan::TableScan(ref scan) if scan.source.table_type() == TableType::Temporary => return Ok(plan),
            LogicalPlan::TableScan(_) => return self.in_zone(plan),
            LogicalPlan::EmptyRelation(_) => return Ok(plan),
            // GROUPING recognizes a key only if it stays a plain column, so drop the hidden digits of quotients in the
            // aggregate's input instead of in its keys.
            LogicalPlan::Aggregate(mut rollup) if matches!(rollup.group_expr[..], [Expr::GroupingSet(_)]) => {
                let types = common_types(&[&rollup.input]);
                rollup.input = typed(rollup.input, &types)?;
                LogicalPlan::Aggregate(rollup)
            }
            other => other,
        };
        let mut schema = DFSchema::empty();
        plan.inputs().iter().for_each(|input| schema.merge(input.schema()));
        let schema = Arc::new(schema);
        let names = NamePreserver::new(&plan);
        let has_keys = matches!(plan, LogicalPlan::Aggregate(_) | LogicalPlan::Sort(_));
        let has_fixed_types = matches!(plan, LogicalPlan::Values(_));
        let plan = plan.map_expressions(|expr| {
            let name = names.save(&expr);
            let lowered = match expr {
                Expr::GroupingSet(set) => Expr::GroupingSet(self.grouping_set(set, &schema)?),
                other => {
                    let lowered = self.expr(other, &schema)?;
                    let lowered = if has_fixed_types { self.local(lowered, &schema)? } else { lowered };
                    let is_key = has_keys && !is_aggregate(&lowered);
                    name.restore(if is_key { plain(lowered, &schema)? } else { lowered })
                }
            };
            Ok(Transformed::yes(lowered))
        })?;
        let plan = match plan.data {
            LogicalPlan::Join(mut join) => {
                let pairs = std::mem::take(&mut join.on).into_iter();
                // EXCEPT and INTERSECT convert both inputs to common column types.
                if join.null_equality == NullEquality::NullEqualsNull {
                    let types = common_types(&[&join.left, &join.right]);
                    join.left = typed(join.left, &types)?;
                    join.right = typed(join.right, &types)?;
                    let keys = |(left, right)| {
                        Ok((json::keyed(left, join.left.schema())?, json::keyed(right, join.right.schema())?))
                    };
                    join.on = pairs.map(keys).collect::<Result<_>>()?;
                } else {
                    join.on = pairs.map(|(left, right)| comparable(left, right, &schema)).collect::<Result<_>>()?;
                }
                LogicalPlan::Join(join)
            }
            LogicalPlan::Distinct(Distinct::All(input)) => {
                let types = common_types(&[&input]);
                LogicalPlan::Distinct(Distinct::All(typed(input, &types)?))
            }
            LogicalPlan::Sort(mut sort) => {
                for key in &mut sort.expr {
                    key.expr = non_finite::ordered(json::keyed(std::mem::take(&mut key.expr), &schema)?, &schema)?;
                }
                LogicalPlan::Sort(sort)
            }
            other => other,
        };
        groups::by_keys(plan.recompute_schema()?, json::key_of)
    }

    /// Converts the timestamp columns of a scan to the session's time zone.
    fn in_zone(&self, scan: LogicalPlan) -> Result<LogicalPlan> {
        let schema = Arc::clone(scan.schema());
        let is_time = |field: &Field| matches!(Type::from(field.data_type()), Type::DateTime(_));
        if self.zone == UTC || !schema.fields().iter().any(|field| is_time(field)) {
            return Ok(scan);
        }
        let column = |at: usize| {
            let (qualifier, field) = schema.qualified_field(at);
            let column = Expr::Column(Column::from((qualifier, field)));
            Ok(match is_time(field) {
                true => self.in_session(column, &schema)?.alias_qualified(qualifier.cloned(), field.name()),
                false => column,
            })
        };
        let exprs = (0..schema.fields().len()).map(column).collect::<Result<Vec<_>>>()?;
        Ok(LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(scan))?))
    }

    /// Lowers grouping keys and preserves their names, because parent nodes refer to them.
    fn grouping_set(&mut self, set: GroupingSet, schema: &DFSchemaRef) -> Result<GroupingSet> {
        let mut each = |exprs: Vec<Expr>| {
            let lower = |expr: Expr| {
                let name = NamePreserver::new_for_projection().save(&expr);
                Ok(name.restore(plain(self.expr(expr, schema)?, schema)?))
            };
            exprs.into_iter().map(lower).collect::<Result<Vec<_>>>()
        };
        Ok(match set {
            GroupingSet::Rollup(exprs) => GroupingSet::Rollup(each(exprs)?),
            GroupingSet::Cube(exprs) => GroupingSet::Cube(each(exprs)?),
            GroupingSet::GroupingSets(sets) => {
                GroupingSet::GroupingSets(sets.into_iter().map(each).collect::<Result<_>>()?)
            }
        })
    }

    /// Lowers expressions whose values are compared or collected across rows, and drops their hidden digits.
    fn keys(&mut self, exprs: Vec<Expr>, schema: &DFSchemaRef) -> Result<Vec<Expr>> {
        exprs.into_iter().map(|expr| plain(self.expr(expr, schema)?, schema)).collect()
    }

    fn all(&mut self, exprs: Vec<Expr>, schema: &DFSchemaRef) -> Result<Vec<Expr>> {
        exprs.into_iter().map(|expr| self.expr(expr, schema)).collect()
    }

    /// Lowers an expression over the columns of `schema`.
    fn expr(&mut self, expr: Expr, schema: &DFSchemaRef) -> Result<Expr> {
        match expr {
            Expr::ScalarFunction(ScalarFunction { func, args }) => {
                let typed = hexadecimal::typed(&args);
                let args = self.all(args, schema)?;
                match Planned::of(&func) {
                    Some(callee) => {
                        let args = self.closed(callee, args, schema)?;
                        self.call_with_instants(callee, args, &typed, schema)
                    }
                    None => self.native_call(func, args, schema),
                }
            }
            Expr::AggregateFunction(AggregateFunction { mut func, mut params }) => {
                params.args = match params.distinct || json::holds_json(func.name()) {
                    true => self.keys(params.args, schema)?,
                    false => self.all(params.args, schema)?,
                };
                params.args = self.aggregated(func.name(), params.args, schema)?;
                if json::holds_json(func.name()) {
                    let args = params.args.into_iter();
                    params.args = args.map(|arg| json::json_condition(arg, schema)).collect::<Result<_>>()?;
                }
                if let [value] = params.args.as_mut_slice() {
                    if params.distinct && func.name() == "count" {
                        *value = json::keyed(std::mem::take(value), schema)?;
                    }
                    func = json_extremes::find(func.name(), type_of(value, schema)?).unwrap_or(func);
                }
                params.filter = params.filter.map(|filter| self.expr(*filter, schema).map(Box::new)).transpose()?;
                for sort in &mut params.order_by {
                    sort.expr = json::keyed(self.expr(sort.expr.clone(), schema)?, schema)?;
                }
                Ok(Expr::AggregateFunction(AggregateFunction { func, params }))
            }
            Expr::WindowFunction(window) => self.window(*window, schema),
            Expr::ScalarSubquery(subquery) => self.subquery(subquery, schema).map(Expr::ScalarSubquery),
            Expr::Exists(mut exists) => {
                exists.subquery = self.subquery(exists.subquery, schema)?;
                Ok(Expr::Exists(exists))
            }
            Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
                let value = self.expr(*expr, schema)?;
                let subquery = self.subquery(subquery, schema)?;
                compare::in_subquery(self, value, subquery, negated, schema)
            }
            Expr::OuterReferenceColumn(field, column) => {
                let known = self.outer.iter().rev().find_map(|schema| schema.field_from_column(&column).ok());
                Ok(Expr::OuterReferenceColumn(known.map_or(field, Arc::clone), column))
            }
            Expr::Alias(_) => expr.map_children_once(|child| self.expr(child, schema)),
            other => {
                other.map_children_once(|child| self.expr(child, schema).and_then(|child| self.local(child, schema)))
            }
        }
    }

    /// Lowers a subquery whose enclosing query has `schema`.
    fn subquery(&mut self, subquery: Subquery, schema: &DFSchemaRef) -> Result<Subquery> {
        self.outer.push(Arc::clone(schema));
        let plan = self.plan(Arc::unwrap_or_clone(subquery.subquery));
        let outer = self.all(subquery.outer_ref_columns, schema);
        self.outer.pop();
        Ok(Subquery { subquery: Arc::new(plan?), outer_ref_columns: outer?, spans: subquery.spans })
    }
}

fn is_aggregate(expr: &Expr) -> bool {
    match expr {
        Expr::AggregateFunction(_) => true,
        Expr::Alias(alias) => is_aggregate(&alias.expr),
        _ => false,
    }
}

/// Maps the direct children of an expression, without recursion.
trait MapChildrenOnce: Sized {
    fn map_children_once(self, replace: impl FnMut(Self) -> Result<Self>) -> Result<Self>;
}

impl MapChildrenOnce for Expr {
    fn map_children_once(self, mut replace: impl FnMut(Self) -> Result<Self>) -> Result<Self> {
        Ok(self.map_children(|child| replace(child).map(Transformed::yes))?.data)
    }
}

/// Converts a plan's columns to `types`, adding a projection if needed.
fn typed(plan: Arc<LogicalPlan>, types: &[DataType]) -> Result<Arc<LogicalPlan>> {
    let schema = Arc::clone(plan.schema());
    let same = schema.fields().iter().zip(types).all(|(field, wanted)| field.data_type() == wanted);
    if same {
        return Ok(plan);
    }
    let column = |(at, wanted): (usize, &DataType)| {
        let (qualifier, field) = schema.qualified_field(at);
        let column = Expr::Column(Column::from((qualifier, field)));
        let column = match field.data_type() {
            DataType::Float32 => Expr::Cast(Cast::new(Box::new(column), DataType::Float64)),
            _ => column,
        };
        Ok(instants::convert_to(column, wanted, &schema)?.alias_qualified(qualifier.cloned(), field.name()))
    };
    let exprs = types.iter().enumerate().map(column).collect::<Result<Vec<_>>>()?;
    Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(exprs, plan)?)))
}

/// Returns the common type of each column across `plans`, without the hidden digits of quotients.
fn common_types(plans: &[&Arc<LogicalPlan>]) -> Vec<DataType> {
    let mut types = vec![DataType::Null; plans[0].schema().fields().len()];
    for plan in plans {
        for (all, field) in types.iter_mut().zip(plan.schema().fields()) {
            *all = instants::merged(all, field.data_type());
        }
    }
    types
}

/// Converts all inputs of a union to common column types.
fn merged_union(union: Union, keeps_digits: bool) -> Result<LogicalPlan> {
    let mut types = common_types(&union.inputs.iter().collect::<Vec<_>>());
    // MySQL rounds the quotients of a union, but only after it has applied the outer query's conditions.
    for (at, common) in types.iter_mut().enumerate().filter(|(_, common)| keeps_digits && common.is_decimal()) {
        *common =
            Type::merged_all(union.inputs.iter().map(|input| input.schema().field(at).data_type().into())).arrow();
    }
    let inputs = union.inputs.into_iter().map(|input| typed(input, &types)).collect::<Result<Vec<_>>>()?;
    // Rebuild the node, because DataFusion would otherwise keep the old column types.
    Union::try_new(inputs).map(LogicalPlan::Union)
}

/// Converts both terms of a recursive query to the column types of its non-recursive term, as MySQL does.
fn typed_recursion(recursive: RecursiveQuery) -> Result<LogicalPlan> {
    let fields = recursive.static_term.schema().fields().iter();
    let types: Vec<DataType> = fields.map(|field| Type::from(field.data_type()).plain().arrow()).collect();
    let static_term = typed(recursive.static_term, &types)?;
    let recursive_term = typed(recursive.recursive_term, &types)?;
    Ok(LogicalPlan::RecursiveQuery(RecursiveQuery { static_term, recursive_term, ..recursive }))
}

/// Conditions become integers, and JSON, TIME and arrays become text. BOOLEAN table columns keep their type.
fn shown(plan: LogicalPlan, of_quotient: fn(Type) -> Type) -> Result<LogicalPlan> {
    let schema = Arc::clone(plan.schema());
    let is_list = |field: &Field| matches!(field.data_type(), DataType::List(_));
    let wanted = |field: &Field| match Type::from(field.data_type()) {
        Type::Bool if !field.metadata().contains_key(BOOLEAN_COLUMN) => Some(Type::Int),
        Type::Json | Type::Time(_) => Some(Type::Text),
        Type::Null => Some(Type::Text),
        Type::Text if is_list(field) => Some(Type::Text),
        time if instants::zone_of(field.data_type()).is_some() => Some(time),
        quotient if quotient.plain() != quotient => Some(of_quotient(quotient)),
        _ => None,
    };
    let is_float = |field: &Field| *field.data_type() == DataType::Float32;
    if !schema.fields().iter().any(|field| wanted(field).is_some() || is_float(field)) {
        return Ok(plan);
    }
    let column = |at: usize| {
        let (qualifier, field) = schema.qualified_field(at);
        let column = Expr::Column(Column::from((qualifier, field)));
        let column = if is_list(field) { Expr::Cast(Cast::new(Box::new(column), DataType::Utf8)) } else { column };
        Ok(match wanted(field) {
            Some(data_type) => instants::convert_to(column, &data_type.arrow(), &schema)?
                .alias_qualified(qualifier.cloned(), field.name()),
            None if is_float(field) => Evaluated::call(&DISPLAYED_FLOAT, Type::Double, vec![column])?
                .alias_qualified(qualifier.cloned(), field.name()),
            None => column,
        })
    };
    let exprs = (0..schema.fields().len()).map(column).collect::<Result<Vec<_>>>()?;
    Ok(LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(plan))?))
}
