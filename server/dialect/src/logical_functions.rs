//! Planning-time stand-ins for operators and functions: they accept any argument types and report MySQL's result type.
//!
//! They are never evaluated, because `lower` replaces them before optimization.

use std::any::Any;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, internal_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::columns::value_of;
use super::functions::definition::{ANY, Argument, Definition};
use super::lower::collations;
use super::operator::Operator;
use super::types::Type;

/// The operator or function being called.
#[derive(Clone, Copy)]
pub(super) enum Callee {
    Operator(Operator),
    Function(&'static Definition),
}

impl Callee {
    /// The function name used in the syntax tree.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Operator(operator) => operator.name(),
            Self::Function(definition) => definition.name,
        }
    }

    fn arity(self) -> (usize, usize) {
        match self {
            Self::Operator(operator) => operator.arity(),
            Self::Function(definition) => (definition.least, definition.most),
        }
    }

    /// The SQL syntax shown to users.
    pub(super) fn usage(self) -> &'static str {
        match self {
            Self::Operator(operator) => operator.usage(),
            Self::Function(definition) => definition.usage,
        }
    }

    /// Infers the result type.
    pub(super) fn returns(self, args: &[Argument]) -> Type {
        match self {
            Self::Operator(operator) => operator.returns(args),
            Self::Function(definition) => (definition.returns)(args),
        }
    }
}

/// A call in a plan that is not lowered yet.
pub(super) struct Planned {
    /// The operator or function being called.
    pub callee: Callee,
    signature: Signature,
}

impl Planned {
    pub(super) fn new(callee: Callee) -> Self {
        Self { callee, signature: Signature::user_defined(Volatility::Immutable) }
    }

    /// Returns the callee if `function` is a `Planned`.
    pub(super) fn of(function: &ScalarUDF) -> Option<Callee> {
        let function: &dyn Any = function.inner().as_ref();
        function.downcast_ref::<Self>().map(|planned| planned.callee)
    }
}

impl ScalarUDFImpl for Planned {
    fn name(&self) -> &str {
        self.callee.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let (least, most) = self.callee.arity();
        if (least..=most).contains(&given.len()) {
            return Ok(given.to_vec());
        }
        let (name, usage) = (self.callee.name(), self.callee.usage());
        let expected = match most {
            _ if most == least => least.to_string(),
            ANY => format!("{least} or more"),
            _ => format!("{least} to {most}"),
        };
        plan_err!("{name} takes {expected} arguments, not {}; usage: {usage}", given.len())
    }

    fn return_type(&self, given: &[DataType]) -> Result<DataType> {
        let args: Vec<_> = given.iter().map(|given| Argument { data_type: given.into(), constant: None }).collect();
        Ok(self.callee.returns(&args).arrow())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let argument = |(field, scalar): (&FieldRef, &Option<&datafusion::common::ScalarValue>)| {
            Ok(Argument { data_type: field.data_type().into(), constant: scalar.map(value_of).transpose()? })
        };
        let known = args.arg_fields.iter().zip(args.scalar_arguments).map(argument).collect::<Result<Vec<_>>>()?;
        let (name, returns) = (self.callee.name(), self.callee.returns(&known));
        let metadata = returns.is_textual().then(|| collations::metadata(name, &known, args.arg_fields));
        Ok(Arc::new(Field::new(name, returns.arrow(), true).with_metadata(metadata.unwrap_or_default())))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("{} was not lowered", self.callee.name())
    }
}

impl std::fmt::Debug for Planned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Planned").field(&self.callee.name()).finish()
    }
}

// The name uniquely identifies the callee.
impl PartialEq for Planned {
    fn eq(&self, other: &Self) -> bool {
        self.callee.name() == other.callee.name()
    }
}

impl Eq for Planned {}

impl Hash for Planned {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.callee.name().hash(state);
    }
}
