//! Scan parameters: values that are unknown at planning time and bound at execution.

use std::any::Any;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility};
use datafusion::physical_expr::expressions::lit;
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use unum_catalog::NodeStatus;
use unum_dialect::syntax::Fingerprint;

/// A parameter of a cached plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parameter {
    /// The index of the literal that it replaces.
    pub literal: usize,
    /// The type of the column that it is compared with.
    pub data_type: DataType,
    /// The values for which planning fails.
    pub refused: &'static [NodeStatus],
}

/// Extracts the parameter values from a fingerprint. Returns `None` if any is refused, or does not fit its column's type.
pub fn values_of(parameters: &[Parameter], fingerprint: &Fingerprint) -> Option<Vec<ScalarValue>> {
    let value = |parameter: &Parameter| {
        let value = fingerprint.literals.get(parameter.literal)?.value(&parameter.data_type)?;
        let is_refused = parameter.refused.iter().any(|status| value.try_as_str() == Some(Some(status.as_str())));
        (!is_refused).then_some(value)
    };
    parameters.iter().map(value).collect()
}

/// Replaces the parameters in `condition` with `values`.
pub fn fill(condition: &Arc<dyn PhysicalExpr>, values: &[ScalarValue]) -> Result<Arc<dyn PhysicalExpr>> {
    let filled = Arc::clone(condition).transform_up(|expr| {
        Ok(match position_of(&expr) {
            Some(position) => Transformed::yes(lit(values[position].clone())),
            None => Transformed::no(expr),
        })
    });
    filled.map(|filled| filled.data)
}

/// Whether `expr` is an unbound parameter.
pub fn is_open(expr: &Arc<dyn PhysicalExpr>) -> bool {
    position_of(expr).is_some()
}

/// Returns the parameter index if `expr` is an unbound parameter.
pub fn position_of(expr: &Arc<dyn PhysicalExpr>) -> Option<usize> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    let function: &dyn Any = call.fun().inner().as_ref();
    function.downcast_ref::<Open>().map(|open| open.position)
}

/// An unbound parameter. It is volatile to prevent constant folding.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Open {
    position: usize,
    name: String,
    data_type: DataType,
    signature: Signature,
}

impl Open {
    /// Creates the parameter with zero-based index `position`.
    pub fn new(position: usize, data_type: DataType) -> Self {
        let signature = Signature::nullary(Volatility::Volatile);
        Self { position, name: format!("${}", position + 1), data_type, signature }
    }
}

impl ScalarUDFImpl for Open {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("parameter {} is not bound", self.name)
    }
}
