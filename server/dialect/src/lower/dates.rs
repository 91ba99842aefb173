//! The conversions to a date and time that depend on the session.
//!
//! A TIME gets the current date. A string with a UTC offset is converted to the session's time zone; the conversion of
//! a value alone gives UTC.

use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, lit};

use super::instants::{call_by_name, text_of};
use super::types::type_of;
use super::{Lowering, UTC};
use crate::functions::definition::Argument;
use crate::functions::interval::Unit;
use crate::functions::zone::LOCAL_TEXT;
use crate::logical_functions::Callee;
use crate::operator::{Operator, Target};
use crate::scalar_udf::Evaluated;
use crate::types::Type;
use crate::value::Value;

/// The part of a time that a call reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reads {
    Date,
    /// The time of day, so a TIME needs no date.
    Clock,
    /// The date, but a string stays as it is.
    DateOfTime,
}

impl Lowering {
    /// Converts the arguments that a call reads as times. For an operator, `operands` are the positions of the values
    /// that it compares or chooses from.
    pub(super) fn convert_dates(
        &mut self,
        callee: Callee,
        args: &mut [Expr],
        operands: &[usize],
        schema: &DFSchema,
    ) -> Result<()> {
        let read = match callee {
            Callee::Function(function) => of_function(function.name, args),
            Callee::Operator(operator) => of_operator(operator, args, operands, schema)?,
        };
        let Some((positions, reads)) = read else { return Ok(()) };
        for &at in positions {
            if let Some(arg) = args.get_mut(at) {
                *arg = self.converted(std::mem::take(arg), reads, schema)?;
            }
        }
        Ok(())
    }

    /// Converts an operand that is compared with one of the type `other`.
    pub(super) fn beside(&mut self, operand: Expr, other: Type, schema: &DFSchema) -> Result<Expr> {
        if other.has_date() { self.converted(operand, Reads::Date, schema) } else { Ok(operand) }
    }

    fn converted(&mut self, expr: Expr, reads: Reads, schema: &DFSchema) -> Result<Expr> {
        match type_of(&expr, schema)? {
            Type::Time(digits) if reads != Reads::Clock => {
                let today = self.now(&[Argument { data_type: Type::Text, constant: Some(Value::text("date")) }])?;
                call_by_name("timestamp", Type::DateTime(digits), vec![today, expr])
            }
            own if own.is_textual() && reads != Reads::DateOfTime && self.zone != UTC => {
                Evaluated::call(&LOCAL_TEXT, own, vec![lit(&self.zone), expr])
            }
            _ => Ok(expr),
        }
    }
}

fn of_function(name: &str, args: &[Expr]) -> Option<(&'static [usize], Reads)> {
    let by_unit = |at: usize, needs_date: fn(Unit) -> bool| match args.get(at).and_then(text_of).and_then(Unit::parse) {
        Some(unit) if needs_date(unit) => Reads::Date,
        _ => Reads::Clock,
    };
    Some(match name {
        "convert_tz" | "date" | "date_format" | "day" | "dayname" | "dayofmonth" | "dayofweek" | "dayofyear"
        | "last_day" | "month" | "monthname" | "quarter" | "timestamp" | "to_days" | "to_seconds" | "week"
        | "weekday" | "weekofyear" | "year" | "yearweek" => (&[0], Reads::Date),
        "datediff" => (&[0, 1], Reads::Date),
        "timestampdiff" => (&[1, 2], Reads::Date),
        // It applies an offset itself, because a local time can be ambiguous.
        "unix_timestamp_in" => (&[1], Reads::DateOfTime),
        "date_add" | "date_sub" => (&[0], by_unit(2, Unit::has_days)),
        "timestampadd" => (&[2], by_unit(0, Unit::has_days)),
        "extract" => (&[1], by_unit(0, Unit::is_of_days)),
        "addtime" | "hour" | "minute" | "subtime" | "time" | "time_format" | "time_to_sec" => (&[0], Reads::Clock),
        "timediff" => (&[0, 1], Reads::Clock),
        _ => return None,
    })
}

fn of_operator<'a>(
    operator: Operator,
    args: &[Expr],
    operands: &'a [usize],
    schema: &DFSchema,
) -> Result<Option<(&'a [usize], Reads)>> {
    if operator == Operator::Cast {
        return Ok(match text_of(&args[1]).and_then(Target::parse) {
            Some(Target::Plain(Type::Date | Type::DateTime(_))) => Some((&[0], Reads::Date)),
            Some(Target::Plain(Type::Time(_))) => Some((&[0], Reads::Clock)),
            Some(Target::Year) => Some((&[0], Reads::DateOfTime)),
            _ => None,
        });
    }
    let types = operands.iter().map(|at| type_of(&args[*at], schema)).collect::<Result<Vec<_>>>()?;
    Ok(match operator {
        Operator::Case | Operator::Coalesce => {
            Type::merged_all(types).has_date().then_some((operands, Reads::DateOfTime))
        }
        // Its first argument is also its result.
        Operator::NullIf => types[0].has_date().then_some((&[1], Reads::Date)),
        _ => types.into_iter().any(Type::has_date).then_some((operands, Reads::Date)),
    })
}
