//! NaN and infinity, which nodes can push but MySQL does not have. Calculations treat them as NULL, with a warning, so
//! that one node cannot fail a query over the fleet. Comparisons and sorting do the same for NaN.

use arrow::array::{AsArray, BooleanArray};
use arrow::compute::nullif;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::evaluation::invoked;
use super::value::Value;
use super::warnings;

/// Whether one of the operands of a failed calculation is not finite. If so, adds the warning.
pub(super) fn is_cause<'a>(operands: impl IntoIterator<Item = &'a Value<'a>>) -> bool {
    let found = operands.into_iter().any(|operand| matches!(operand, Value::Double(double) if !double.is_finite()));
    if found {
        warnings::not_finite();
    }
    found
}

/// Makes the aggregate `name` skip the doubles that it cannot use.
pub(super) fn skipped_by(name: &str, doubles: Expr) -> Expr {
    let keeps_infinity = match name {
        "min" | "max" => true,
        "sum" | "var" | "var_pop" | "stddev" | "stddev_pop" | "median" | "percentile_cont" => false,
        _ => return doubles,
    };
    skipping(doubles, keeps_infinity)
}

/// Makes a value that is compared or sorted NULL where it is NaN, which Arrow orders above every number.
pub(super) fn ordered(value: Expr, schema: &DFSchema) -> Result<Expr> {
    let is_constant = matches!(value, Expr::Literal(..) | Expr::Placeholder(_));
    // A cast converts an integer.
    let may_be_nan = !is_constant && !matches!(value, Expr::Cast(_)) && value.get_type(schema)? == DataType::Float64;
    Ok(if may_be_nan { skipping(value, true) } else { value })
}

fn skipping(doubles: Expr, keeps_infinity: bool) -> Expr {
    if matches!(&doubles, Expr::ScalarFunction(call) if call.name() == FINITE) {
        return doubles;
    }
    let signature = Signature::exact(vec![DataType::Float64], Volatility::Immutable);
    ScalarUDF::from(Skip { keeps_infinity, signature }).call(vec![doubles])
}

const FINITE: &str = "#finite";

#[derive(Debug, PartialEq, Eq, Hash)]
struct Skip {
    keeps_infinity: bool,
    signature: Signature,
}

impl ScalarUDFImpl for Skip {
    fn name(&self) -> &str {
        if self.keeps_infinity { "#not_nan" } else { FINITE }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        invoked(&args, |args, rows| {
            let doubles = args[0].to_array(rows)?;
            let is_skipped = |double: f64| if self.keeps_infinity { double.is_nan() } else { !double.is_finite() };
            let skipped = BooleanArray::from_unary(doubles.as_primitive::<Float64Type>(), is_skipped);
            if !skipped.has_true() {
                return Ok(doubles);
            }
            warnings::not_finite();
            Ok(nullif(&doubles, &skipped)?)
        })
    }
}
