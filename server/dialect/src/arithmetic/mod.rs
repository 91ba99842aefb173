//! Arithmetic operators. A chain of them is one function call, so plan depth is bounded by the statement's nesting.
//!
//! As in MySQL, integer and decimal arithmetic is exact, overflow is an error, and division by zero returns NULL.

mod vectorized;

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use super::columns::Builder;
use super::comparison::compare;
use super::evaluation::{Arguments, folded, invoked};
use super::functions::bits;
use super::functions::definition::{Outcome, Stop, some};
use super::numbers::Numbers;
use super::operator::Binary;
use super::types::Type;
use super::value::{DIGITS_MAX, Decimal, Number, Value, quotient_digits};
use super::{non_finite, warnings};
use crate::Error;

/// A chain of arithmetic operators, evaluated from left to right.
#[derive(Debug)]
pub(super) struct Arithmetic {
    /// Each operator and its result type.
    steps: Vec<(Binary, Type)>,
    signature: Signature,
}

impl Arithmetic {
    pub(super) fn new(steps: Vec<(Binary, Type)>) -> Self {
        Self { steps, signature: Signature::user_defined(Volatility::Immutable) }
    }

    /// Builds a call that applies `steps` to `first`, with `rest` as right operands. Folds it if all operands are
    /// constant.
    pub(super) fn call(first: Expr, steps: Vec<(Binary, Type)>, rest: Vec<Expr>) -> Result<Expr> {
        let function = Self::new(steps);
        let args: Vec<Expr> = std::iter::once(first).chain(rest).collect();
        // An error is raised when the call runs, which a condition may prevent.
        if let Ok(Some(value)) = folded(&args, |known| function.evaluate(known, 1)) {
            return Ok(value);
        }
        Ok(Expr::ScalarFunction(ScalarFunction::new_udf(Arc::new(ScalarUDF::from(function)), args)))
    }

    /// Whether some operands make a step overflow or fail otherwise.
    pub(super) fn can_fail(&self) -> bool {
        use Binary::{Add, Divide, DivideWhole, Multiply, Subtract};
        self.steps.iter().any(|step| match step {
            // The type grows with the operands, up to its limit.
            (Add | Subtract | Multiply | Divide, Type::Decimal(precision, _)) => *precision == DIGITS_MAX,
            (Add | Subtract | Multiply | Divide | DivideWhole, _) | (_, Type::Bytes) => true,
            _ => false,
        })
    }

    fn returns(&self) -> Type {
        self.steps.last().map_or(Type::Null, |(_, made)| *made)
    }

    fn evaluate(&self, args: &[ColumnarValue], rows: usize) -> Result<ArrayRef> {
        let arguments = Arguments::new(args)?;
        self.by_columns(&arguments, rows).map_or_else(|| self.by_rows(&arguments, rows), Ok)
    }

    pub(super) fn by_columns(&self, arguments: &Arguments, rows: usize) -> Option<ArrayRef> {
        arguments.suit_kernels().then_some(())?;
        let operand = |at: usize| Numbers::of(&arguments.repeated(at, rows)?);
        let mut left = operand(0)?;
        for (at, (op, data_type)) in (1..).zip(&self.steps) {
            left = vectorized::apply(*op, &left, &operand(at)?, *data_type)?;
        }
        left.into_column(self.returns())
    }

    pub(super) fn by_rows(&self, arguments: &Arguments, rows: usize) -> Result<ArrayRef> {
        let columns = arguments.columns()?;
        let mut made = Builder::new(self.returns(), rows);
        for row in 0..rows {
            let mut left = columns[0].get(row);
            for ((op, data_type), right) in self.steps.iter().zip(&columns[1..]) {
                let right = right.get(row);
                left = match apply(*op, &left, &right, *data_type) {
                    Ok(value) => value,
                    Err(Stop::Null) => Value::Null,
                    Err(Stop::Error(what)) => return exec_err!("{what}"),
                    Err(Stop::OutOfRange(_)) if non_finite::is_cause([&left, &right]) => Value::Null,
                    Err(Stop::OutOfRange(what)) => return Err(Error::overflow(what)),
                };
            }
            made.push(&left, "an expression")?;
        }
        made.finish()
    }
}

/// Applies `op` and returns a value of `data_type`.
pub(super) fn apply(op: Binary, left: &Value<'_>, right: &Value<'_>, data_type: Type) -> Outcome {
    use Binary::{BitAnd, BitOr, BitXor, DivideWhole, ShiftLeft, ShiftRight};
    let out_of_range = || {
        let (left, right) = (left.to_text().unwrap_or_default(), right.to_text().unwrap_or_default());
        let name = data_type.name();
        let name = name.split('(').next().unwrap_or_default();
        Stop::OutOfRange(format!(
            "{name} value is out of range in '({left} {} {right})'; CAST the operands to DOUBLE",
            op.typed()
        ))
    };
    match op {
        _ if data_type == Type::Bytes => return bits::of_bytes(op, left, right),
        BitAnd | BitOr | BitXor | ShiftLeft | ShiftRight => {
            let (a, b) = (some(left.to_bits())?, some(right.to_bits())?);
            return Ok(Value::UInt(match op {
                BitAnd => a & b,
                BitOr => a | b,
                BitXor => a ^ b,
                // Shifting by 64 bits or more gives 0.
                ShiftLeft => u32::try_from(b).ok().and_then(|by| a.checked_shl(by)).unwrap_or(0),
                _ => u32::try_from(b).ok().and_then(|by| a.checked_shr(by)).unwrap_or(0),
            }));
        }
        DivideWhole => return divide_integer(left, right, data_type, out_of_range),
        Binary::Same => {
            let same = match (left.is_null(), right.is_null()) {
                (true, true) => true,
                (false, false) => compare(left, right).is_some_and(Ordering::is_eq),
                _ => false,
            };
            return Ok(Value::bool(same));
        }
        comparison if comparison.is_comparison() => {
            let order = some(compare(left, right))?;
            return Ok(Value::bool(match comparison {
                Binary::Equal | Binary::When => order.is_eq(),
                Binary::NotEqual => order.is_ne(),
                Binary::Less => order.is_lt(),
                Binary::LessOrEqual => order.is_le(),
                Binary::Greater => order.is_gt(),
                _ => order.is_ge(),
            }));
        }
        _ => {}
    }
    match data_type {
        Type::Int | Type::UInt => integers(op, left, right, data_type, out_of_range),
        Type::Decimal(_, kept) => {
            let (a, b) = (some(left.to_decimal())?, some(right.to_decimal())?);
            let made = match op {
                Binary::Add => a.add(b),
                Binary::Subtract => a.sub(b),
                Binary::Multiply => a.mul(b),
                Binary::Divide | Binary::Remainder if b.is_zero() => return Err(nothing()),
                Binary::Divide => {
                    let kept = digits_of_quotient((left, a), (right, b), kept);
                    return a.div(b, kept).map(Value::Decimal).ok_or_else(out_of_range);
                }
                _ => return some(a.rem(b)).map(Value::Decimal),
            };
            let kept = made.and_then(|made| if made.scale() > kept { made.rescaled(kept) } else { Some(made) });
            kept.map(Value::Decimal).ok_or_else(out_of_range)
        }
        _ => {
            let (a, b) = (some(left.to_f64())?, some(right.to_f64())?);
            let made = match op {
                Binary::Add => a + b,
                Binary::Subtract => a - b,
                Binary::Multiply => a * b,
                _ if b == 0.0 => return Err(nothing()),
                Binary::Divide => a / b,
                _ => a % b,
            };
            if made.is_finite() { Ok(Value::Double(made)) } else { Err(out_of_range()) }
        }
    }
}

/// The scale at which a quotient is computed. This is normally the scale of its type, but a temporal operand without
/// fractional seconds counts as an integer, regardless of its declared precision.
fn digits_of_quotient(over: (&Value<'_>, Decimal), under: (&Value<'_>, Decimal), of_type: u8) -> u8 {
    let is_time = |value: &Value<'_>| matches!(value, Value::DateTime(..) | Value::Time(..));
    if !is_time(over.0) && !is_time(under.0) {
        return of_type;
    }
    let digits = |(value, number): (&Value<'_>, Decimal)| {
        let is_whole = || number.rem(Decimal::from(1_i64)).is_some_and(Decimal::is_zero);
        if is_time(value) && is_whole() { 0 } else { number.scale() }
    };
    quotient_digits(digits(over), digits(under)).min(of_type)
}

/// Records a division-by-zero warning and makes the result NULL.
fn nothing() -> Stop {
    warnings::division_by_zero();
    Stop::Null
}

fn integers(op: Binary, left: &Value<'_>, right: &Value<'_>, data_type: Type, wrong: impl Fn() -> Stop) -> Outcome {
    let (a, b) = (some(left.to_integer())?, some(right.to_integer())?);
    let made = match op {
        Binary::Add => a.checked_add(b),
        Binary::Subtract => a.checked_sub(b),
        Binary::Multiply => a.checked_mul(b),
        _ if b == 0 => return Err(nothing()),
        _ => a.checked_rem(b),
    };
    whole(made.ok_or_else(&wrong)?, data_type, wrong)
}

fn whole(made: i128, data_type: Type, wrong: impl Fn() -> Stop) -> Outcome {
    match data_type {
        Type::UInt => u64::try_from(made).map(Value::UInt).map_err(|_| wrong()),
        _ => i64::try_from(made).map(Value::Int).map_err(|_| wrong()),
    }
}

fn divide_integer(left: &Value<'_>, right: &Value<'_>, data_type: Type, wrong: impl Fn() -> Stop) -> Outcome {
    // Doubles are converted to decimals, and become 0 on underflow.
    let exact = |value: &Value<'_>| match some(value.to_number())? {
        Number::Exact(decimal) => Ok(decimal),
        double => Decimal::from_f64(double.to_f64()).ok_or_else(&wrong),
    };
    let (a, b) = (exact(left)?, exact(right)?);
    if b.is_zero() {
        return Err(nothing());
    }
    let made = some(a.div_integer(b))?.to_i128().ok_or_else(&wrong)?;
    whole(made, data_type, wrong)
}

impl ScalarUDFImpl for Arithmetic {
    fn name(&self) -> &str {
        "arithmetic"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let mut text = args.first().map_or_else(String::new, |first| format!("({first}"));
        for ((op, _), arg) in self.steps.iter().zip(args.iter().skip(1)) {
            text.push_str(&format!(" {} {arg}", op.typed()));
        }
        text.push(')');
        Ok(text)
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        Ok(given.to_vec())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returns().arrow())
    }

    fn return_field_from_args(&self, _: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::new(Field::new("arithmetic", self.returns().arrow(), true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        invoked(&args, |args, rows| self.evaluate(args, rows))
    }
}

impl PartialEq for Arithmetic {
    fn eq(&self, other: &Self) -> bool {
        self.steps == other.steps
    }
}

impl Eq for Arithmetic {}

impl Hash for Arithmetic {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.steps.hash(state);
    }
}
