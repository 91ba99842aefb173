//! `INTERVAL count unit` outside date arithmetic: in window frames, `DATE_BIN` and the step of a history function.

use sqlparser::ast::{self, Expr, WindowFrameBound, WindowFrameUnits, WindowSpec};

use super::expr::{call, number, object_name, plain_args, text};
use super::functions::definition::{Call, Definition, Stop};
use super::functions::interval::{DAY, Interval, SECOND, Unit};
use super::types::Type;
use super::value::Value;
use crate::Error;
use crate::syntax::dialect::INTERVAL;

const MONTH_DAYS_MIN: i64 = 28;

/// Formats `INTERVAL count unit` as text that DataFusion can parse, for the stride of `DATE_BIN`.
pub(super) static STRIDE: Definition = Definition::new(
    "#stride",
    "INTERVAL count unit",
    (2, 2),
    |_| Type::Text,
    |call| Ok(Value::text(Length::positive(call, "the stride of DATE_BIN")?.text())),
);

/// Formats `INTERVAL count unit` as text that `humantime` can parse, for the step of a history function.
pub(super) static STEP: Definition = Definition::new(
    "#step",
    "INTERVAL count unit",
    (2, 2),
    |_| Type::Text,
    |call| match Length::positive(call, "a step")? {
        Length::Micros(micros) if micros % SECOND == 0 => Ok(Value::text(format!("{}s", micros / SECOND))),
        Length::Micros(micros) => Ok(Value::text(format!("{micros}us"))),
        Length::Months(_) => Err(Stop::error(
            "a step cannot be in months, quarters or years, because their length varies; use DAY or WEEK",
        )),
    },
);

/// An interval that is not negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Length {
    Months(i32),
    Micros(i64),
}

impl Length {
    fn of(count: &Value<'_>, unit: Unit) -> Option<Self> {
        let interval = Interval::of(count, unit)?;
        match (i32::try_from(interval.months()).ok()?, interval.micros()?) {
            (0, micros @ 0..) => Some(Self::Micros(micros)),
            (months @ 1.., _) => Some(Self::Months(months)),
            _ => None,
        }
    }

    fn positive(call: &Call<'_>, subject: &str) -> Result<Self, Stop> {
        let unit = call.text(1)?;
        let length = Unit::parse(&unit).and_then(|unit| Self::of(&call.args[0], unit));
        length.filter(|length| *length != Self::Micros(0)).ok_or_else(|| {
            let count = call.args[0].to_text().unwrap_or("NULL".into());
            Stop::error(format!("INTERVAL {count:.64} {unit} is not valid as {subject}; use a positive interval"))
        })
    }

    /// Formats the interval for DataFusion. Whole days go in the days field, because DataFusion compares intervals
    /// field by field.
    fn text(self) -> String {
        match self {
            Self::Months(months) => format!("{months} months"),
            Self::Micros(micros) => format!("{} days {} microseconds", micros / DAY, micros % DAY),
        }
    }
}

/// The count and the unit, if the expression is an INTERVAL.
pub(super) fn parts(expr: &Expr) -> Option<Vec<Expr>> {
    match expr {
        Expr::Function(function) if function.name == object_name(INTERVAL) => plain_args(function),
        _ => None,
    }
}

/// Rewrites the first argument of `DATE_BIN`.
pub(super) fn stride(argument: Expr) -> Expr {
    parts(&argument).map_or(argument, |parts| call(STRIDE.name, parts))
}

/// Rewrites an argument of a history function.
pub fn step(argument: Expr) -> Expr {
    parts(&argument).map_or(argument, |parts| call(STEP.name, parts))
}

/// Rewrites the INTERVAL bounds of a window's frame to DataFusion's form.
pub(super) fn rewrite_frame(window: &mut WindowSpec) -> Result<(), Error> {
    let Some(frame) = &mut window.window_frame else { return Ok(()) };
    let start = rewrite_bound(&mut frame.start_bound)?;
    let end = frame.end_bound.as_mut().map(rewrite_bound).transpose()?.flatten();
    if start.or(end).is_some() && frame.units != WindowFrameUnits::Range {
        return Err(Error::Invalid(format!("a {} frame cannot have an INTERVAL bound; use RANGE", frame.units)));
    }
    let outer_and_inner = match (&frame.start_bound, &frame.end_bound) {
        (_, Some(WindowFrameBound::Preceding(_))) => start.zip(end),
        (WindowFrameBound::Following(_), _) => end.zip(start),
        _ => None,
    };
    // Check the order of bounds with mixed units here, because DataFusion treats one month as longer than any number of
    // days.
    let is_ordered = match outer_and_inner.map(|((outer, _), (inner, _))| (outer, inner)) {
        Some((Length::Months(months), Length::Micros(micros))) => micros / DAY < i64::from(months) * MONTH_DAYS_MIN,
        Some((Length::Micros(_), Length::Months(_))) => false,
        _ => true,
    };
    if !is_ordered {
        return Err(Error::Invalid("the frame could end before it starts; use the same unit for both bounds".into()));
    }
    // Calendar units apply to local time, so convert the sort key from a UTC instant to local time by adding zero days.
    if let [key] = window.order_by.as_mut_slice()
        && start.into_iter().chain(end).any(|(_, unit)| unit.is_of_days())
    {
        key.expr = call("date_add", vec![key.expr.clone(), number("0"), text("DAY")]);
    }
    Ok(())
}

fn rewrite_bound(bound: &mut WindowFrameBound) -> Result<Option<(Length, Unit)>, Error> {
    let (WindowFrameBound::Preceding(Some(offset)) | WindowFrameBound::Following(Some(offset))) = bound else {
        return Ok(None);
    };
    let Some(parts) = parts(offset) else { return Ok(None) };
    let parsed = || {
        let unit = Unit::parse(&literal(parts.get(1)?)?.to_text()?)?;
        Some((Length::of(&literal(&parts[0])?, unit)?, unit))
    };
    let (length, unit) = parsed().ok_or_else(|| {
        Error::Invalid("invalid INTERVAL in a window frame; use a non-negative literal, as in INTERVAL 5 MINUTE".into())
    })?;
    **offset = Expr::Interval(ast::Interval {
        value: Box::new(text(&length.text())),
        leading_field: None,
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    });
    Ok(Some((length, unit)))
}

fn literal(expr: &Expr) -> Option<Value<'static>> {
    match expr {
        Expr::Nested(inner) => literal(inner),
        Expr::Value(value) => match &value.value {
            ast::Value::Number(digits, _) => Value::text(digits.clone()).to_decimal().map(Value::Decimal),
            other => other.clone().into_string().map(Value::text),
        },
        _ => None,
    }
}
