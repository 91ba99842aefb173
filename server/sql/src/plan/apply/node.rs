//! The logical Apply node: its input plus the result and the error of each subquery.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{DFSchema, DFSchemaRef, Result, internal_err};
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};

use super::deferred::error_column;
use super::slots::Slots;

/// How the subquery is used: as a scalar, in EXISTS or in IN.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub(super) enum Kind {
    /// The single result value, or NULL if there are no rows.
    Scalar,
    /// Whether the subquery returns any row.
    Exists,
    /// Whether the subquery's result contains `value`.
    In {
        /// The left operand of IN.
        value: Expr,
        /// Set for NOT IN.
        negated: bool,
    },
}

/// A subquery that is evaluated for each outer row.
#[derive(Debug, Clone)]
pub(super) struct RowSubquery {
    /// The subquery's plan, with slots in place of outer references.
    pub plan: LogicalPlan,
    /// How the subquery is used: as a scalar, in EXISTS or in IN.
    pub kind: Kind,
    /// The name of the result column.
    pub name: String,
    /// The slots that pass outer column values to the subquery.
    pub slots: Arc<Slots>,
}

impl RowSubquery {
    /// The columns of the result and of its error.
    fn fields(&self) -> [Field; 2] {
        let data_type = match self.kind {
            Kind::Scalar => self.plan.schema().field(0).data_type().clone(),
            Kind::Exists | Kind::In { .. } => DataType::Boolean,
        };
        [Field::new(&self.name, data_type, true), Field::new(error_column(&self.name), DataType::Binary, true)]
    }
}

/// Logical operator that evaluates subqueries for each input row.
#[derive(Debug, Clone)]
pub(super) struct Apply {
    /// The outer rows.
    pub input: LogicalPlan,
    /// The subqueries to evaluate for each row.
    pub subqueries: Vec<RowSubquery>,
    /// The input columns, followed by two columns per subquery.
    pub schema: DFSchemaRef,
}

impl Apply {
    pub(super) fn new(input: LogicalPlan, subqueries: Vec<RowSubquery>) -> Result<Self> {
        let own = input.schema();
        let mut fields: Vec<_> = own.iter().map(|(qualifier, field)| (qualifier.cloned(), Arc::clone(field))).collect();
        fields.extend(subqueries.iter().flat_map(RowSubquery::fields).map(|field| (None, Arc::new(field))));
        let schema = Arc::new(DFSchema::new_with_metadata(fields, own.metadata().clone())?);
        Ok(Self { input, subqueries, schema })
    }

    pub(super) fn into_plan(self) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(self) })
    }
}

impl UserDefinedLogicalNodeCore for Apply {
    fn name(&self) -> &str {
        "Apply"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        let value = |asked: &RowSubquery| match &asked.kind {
            Kind::In { value, .. } => Some(value.clone()),
            Kind::Scalar | Kind::Exists => None,
        };
        // Include the outer references, so that the input keeps those columns.
        let asked = self.subqueries.iter().flat_map(|asked| asked.slots.columns()).map(Expr::Column);
        self.subqueries.iter().filter_map(value).chain(asked).collect()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let passed_on = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < passed_on).collect()])
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Apply: {} subqueries for each row", self.subqueries.len())
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> Result<Self> {
        let mut exprs = exprs.into_iter();
        let mut subqueries = self.subqueries.clone();
        for asked in &mut subqueries {
            if let Kind::In { value, .. } = &mut asked.kind
                && let Some(expr) = exprs.next()
            {
                *value = expr;
            }
        }
        match (inputs.pop(), inputs.is_empty()) {
            (Some(input), true) => Self::new(input, subqueries),
            _ => internal_err!("a subquery requires exactly one input"),
        }
    }
}

impl PartialEq for Apply {
    fn eq(&self, other: &Self) -> bool {
        let same = |(a, b): (&RowSubquery, &RowSubquery)| a.kind == b.kind && a.name == b.name && a.plan == b.plan;
        self.input == other.input
            && self.subqueries.len() == other.subqueries.len()
            && self.subqueries.iter().zip(&other.subqueries).all(same)
    }
}

impl Eq for Apply {}

impl PartialOrd for Apply {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.input.partial_cmp(&other.input)
    }
}

impl Hash for Apply {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.input.hash(state);
        self.subqueries.iter().for_each(|asked| (&asked.kind, &asked.name).hash(state));
    }
}
