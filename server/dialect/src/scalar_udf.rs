//! Evaluation of scalar functions over columns, with the return type fixed during lowering.

use std::any::Any;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::columns::{Builder, Column};
use super::conversion::FINITE;
use super::evaluation::{Arguments, folded, invoked};
use super::functions::definition::{Call, Definition, Stop};
use super::functions::kernel::Batch;
use super::running::Watch;
use super::types::Type;
use super::value::Value;
use super::{fallible, non_finite};
use crate::Error;

/// A scalar function with its resolved return type.
pub(super) struct Evaluated {
    definition: &'static Definition,
    returns: Type,
    signature: Signature,
}

impl Evaluated {
    pub(super) fn new(definition: &'static Definition, returns: Type) -> Self {
        Self { definition, returns, signature: Signature::user_defined(Volatility::Immutable) }
    }

    /// Builds a call, or folds it to a literal if all arguments are constant.
    pub(super) fn call(definition: &'static Definition, returns: Type, args: Vec<Expr>) -> Result<Expr> {
        let function = Self::new(definition, returns);
        match folded(&args, |known| function.evaluate(known, 1)) {
            Ok(Some(value)) => return Ok(value),
            Err(error) if !fallible::rejects_values(definition.name, returns) => return Err(error),
            // The error is raised when the call runs, which a condition may prevent.
            Ok(None) | Err(_) => {}
        }
        let function = Arc::new(ScalarUDF::from(function));
        Ok(Expr::ScalarFunction(ScalarFunction::new_udf(function, args)))
    }

    /// Returns the definition of `function` if it is an `Evaluated`.
    pub(super) fn of(function: &ScalarUDF) -> Option<&'static Definition> {
        let function: &dyn Any = function.inner().as_ref();
        function.downcast_ref::<Self>().map(|evaluated| evaluated.definition)
    }

    pub(super) fn returns(&self) -> Type {
        self.returns
    }

    fn evaluate(&self, args: &[ColumnarValue], rows: usize) -> Result<ArrayRef> {
        let arguments = Arguments::new(args)?;
        match self.by_columns(&arguments, rows)? {
            Some(column) => Ok(column),
            None => self.by_rows(&arguments, rows),
        }
    }

    fn shown_name(&self) -> &'static str {
        self.definition.name.trim_start_matches('#')
    }

    pub(super) fn by_columns(&self, arguments: &Arguments, rows: usize) -> Result<Option<ArrayRef>> {
        let Some(kernel) = self.definition.kernel.filter(|_| arguments.suit_kernels()) else { return Ok(None) };
        let constants: Vec<Value<'_>> = arguments.columns()?.iter().map(Column::constant).collect();
        let constants = Call { name: self.shown_name(), args: &constants, returns: self.returns };
        Ok(kernel(&Batch { constants: &constants, arguments, rows }))
    }

    pub(super) fn by_rows(&self, arguments: &Arguments, rows: usize) -> Result<ArrayRef> {
        let (columns, name) = (arguments.columns()?, self.shown_name());
        let varying: Vec<usize> = arguments.varying().collect();
        let mut values: Vec<Value<'_>> = columns.iter().map(Column::constant).collect();
        let mut made = Builder::new(self.returns, rows);
        let mut watch = Watch::of_statement();
        for row in 0..rows {
            watch.row()?;
            for &at in &varying {
                values[at] = columns[at].get(row);
            }
            let call = Call { name, args: &values, returns: self.returns };
            match (self.definition.eval)(&call) {
                Ok(value) => made.push(&value, name)?,
                Err(Stop::Null) => made.push(&Value::Null, name)?,
                Err(Stop::Error(what)) => return exec_err!("{}", self.definition.with_usage(what)),
                // Aggregates skip such values, so an infinite total is an overflow.
                Err(Stop::OutOfRange(_)) if name != FINITE.name && non_finite::is_cause(&values) => {
                    made.push(&Value::Null, name)?
                }
                Err(Stop::OutOfRange(what)) => return Err(Error::overflow(what)),
            }
        }
        // A cancelled evaluation may have stopped early with an arbitrary result.
        watch.look()?;
        made.finish()
    }
}

impl ScalarUDFImpl for Evaluated {
    fn name(&self) -> &str {
        self.definition.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        Ok(given.to_vec())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returns.arrow())
    }

    fn return_field_from_args(&self, _: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(self.definition.name, self.returns.arrow(), true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        invoked(&args, |args, rows| self.evaluate(args, rows))
    }
}

impl std::fmt::Debug for Evaluated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Evaluated").field("name", &self.definition.name).field("returns", &self.returns).finish()
    }
}

impl PartialEq for Evaluated {
    fn eq(&self, other: &Self) -> bool {
        self.definition.name == other.definition.name && self.returns == other.returns
    }
}

impl Eq for Evaluated {}

impl Hash for Evaluated {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.definition.name, self.returns).hash(state);
    }
}
