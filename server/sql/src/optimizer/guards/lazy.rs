//! AND and OR that evaluate each operand only for the rows whose result is still open.
//!
//! DataFusion evaluates a function's arguments before it calls the function. So the operands are compiled into the
//! function, and its arguments are the columns and parameters that they read.

use crate::exec::batches::batch_of;
use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray};
use arrow::compute::{and_kleene, or_kleene};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::PhysicalExpr;
use unum_dialect::fallible::RAISES;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Connective {
    And,
    /// An AND that also stops at NULL, and so may return NULL instead of false.
    AllTrue,
    Or,
}

impl Connective {
    /// Whether a further operand can change the result.
    fn is_open(self, result: Option<bool>) -> bool {
        match self {
            Self::And => result != Some(false),
            Self::AllTrue => result == Some(true),
            Self::Or => result != Some(true),
        }
    }
}

/// Connects `operands`, which read the columns of `schema`.
pub(super) fn call(
    connective: Connective,
    operands: Vec<Expr>,
    schema: &DFSchema,
    session: &dyn Session,
) -> Result<Expr> {
    let volatility = if operands.iter().any(Expr::is_volatile) { Volatility::Volatile } else { Volatility::Immutable };
    let mut args: Vec<Expr> = Vec::new();
    let mut to_argument = |part: Expr| {
        let known = match &part {
            Expr::Column(_) => args.iter().position(|arg| *arg == part),
            Expr::ScalarFunction(call) if call.args.is_empty() && !call.name().starts_with(RAISES) => None,
            _ => return Ok(Transformed::no(part)),
        };
        let position = known.unwrap_or_else(|| {
            args.push(part);
            args.len() - 1
        });
        Ok(Transformed::yes(Expr::Column(Column::from_name(position.to_string()))))
    };
    let operands = operands.into_iter().map(|operand| Ok(operand.transform_up(&mut to_argument)?.data));
    let operands = operands.collect::<Result<Vec<_>>>()?;

    let field = |(position, arg): (usize, &Expr)| Ok(Field::new(position.to_string(), arg.get_type(schema)?, true));
    let arguments = Arc::new(Schema::new(args.iter().enumerate().map(field).collect::<Result<Vec<_>>>()?));
    let named = DFSchema::try_from(Arc::clone(&arguments))?;
    let compile = |operand| session.create_physical_expr(operand, &named);
    let function = Lazy {
        name: format!("{RAISES}_lazy_{}", if connective == Connective::Or { "or" } else { "and" }),
        connective,
        operands: operands.into_iter().map(compile).collect::<Result<_>>()?,
        arguments,
        signature: Signature::user_defined(volatility),
    };
    Ok(ScalarUDF::from(function).call(args))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Lazy {
    name: String,
    connective: Connective,
    operands: Vec<Arc<dyn PhysicalExpr>>,
    arguments: SchemaRef,
    signature: Signature,
}

impl ScalarUDFImpl for Lazy {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        Ok(given.to_vec())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let rows = args.number_rows;
        let columns = args.args.into_iter().map(|arg| arg.into_array(rows)).collect::<Result<_>>()?;
        let batch = batch_of(&self.arguments, columns, rows)?;

        let combine = if self.connective == Connective::Or { or_kleene } else { and_kleene };
        let mut result = BooleanArray::from(vec![self.connective != Connective::Or; rows]);
        for operand in &self.operands {
            let open: Vec<bool> = result.iter().map(|row| self.connective.is_open(row)).collect();
            if !open.contains(&true) {
                break;
            }
            let values = operand.evaluate_selection(&batch, &open.into())?.into_array(rows)?;
            result = combine(&result, values.as_boolean())?;
        }
        Ok(ColumnarValue::Array(Arc::new(result)))
    }
}
