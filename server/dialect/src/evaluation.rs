//! Invocation logic shared by the MySQL functions: folds constants and converts arguments to columns.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, Expr, ScalarFunctionArgs};

use super::columns::{Column, canonical};
use super::types::Type;

/// Argument arrays, each with a flag that is set if it holds one constant for all rows.
pub(crate) struct Arguments(Vec<(ArrayRef, bool)>);

impl Arguments {
    pub(super) fn new(args: &[ColumnarValue]) -> Result<Self> {
        let array = |arg: &ColumnarValue| match arg {
            ColumnarValue::Array(array) => canonical(array).map(|array| (array, false)),
            ColumnarValue::Scalar(scalar) => canonical(&scalar.to_array()?).map(|array| (array, true)),
        };
        args.iter().map(array).collect::<Result<_>>().map(Self)
    }

    /// Returns a row-by-row accessor for each argument.
    pub(super) fn columns(&self) -> Result<Vec<Column<'_>>> {
        self.0.iter().map(|(array, constant)| Column::new(array, *constant)).collect()
    }

    /// The positions of the arguments that are not constant.
    pub(super) fn varying(&self) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().filter(|(_, (_, constant))| !constant).map(|(at, _)| at)
    }

    pub(super) fn array(&self, at: usize) -> &ArrayRef {
        &self.0[at].0
    }

    /// An argument with a value for each row.
    pub(super) fn repeated(&self, at: usize, rows: usize) -> Option<ArrayRef> {
        match self.0.get(at)? {
            (array, false) => Some(Arc::clone(array)),
            // A long string would be copied for each row.
            (array, true) if Type::from(array.data_type()).is_textual() => None,
            (array, true) => ScalarValue::try_from_array(array, 0).and_then(|one| one.to_array_of_size(rows)).ok(),
        }
    }

    /// Whether evaluating whole columns can pay off. A constant call has one row, and a call of NULLs ends early.
    pub(super) fn suit_kernels(&self) -> bool {
        self.varying().next().is_some() && self.0.iter().all(|(array, _)| array.logical_null_count() < array.len())
    }
}

/// Constant-folds a call. Returns `None` unless all arguments are literals.
pub(super) fn folded(
    args: &[Expr],
    evaluate: impl FnOnce(&[ColumnarValue]) -> Result<ArrayRef>,
) -> Result<Option<Expr>> {
    let known = |arg: &Expr| match arg {
        Expr::Literal(value, _) => Some(ColumnarValue::Scalar(value.clone())),
        _ => None,
    };
    let Some(known) = args.iter().map(known).collect::<Option<Vec<_>>>() else { return Ok(None) };
    let column = evaluate(&known)?;
    Ok(Some(Expr::Literal(ScalarValue::try_from_array(&column, 0)?, None)))
}

/// Evaluates a call on a batch. The result is a scalar if all arguments are scalars.
pub(super) fn invoked(
    args: &ScalarFunctionArgs,
    evaluate: impl FnOnce(&[ColumnarValue], usize) -> Result<ArrayRef>,
) -> Result<ColumnarValue> {
    let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
    let column = evaluate(&args.args, if constant { 1 } else { args.number_rows })?;
    Ok(match constant {
        true => ColumnarValue::Scalar(ScalarValue::try_from_array(&column, 0)?),
        false => ColumnarValue::Array(column),
    })
}
