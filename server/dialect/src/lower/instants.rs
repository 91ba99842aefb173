//! Keeps instants exact in a named time zone, where a local time can occur twice.
//!
//! In such a session, table columns, `NOW()` and `FROM_UNIXTIME()` are instants: they stay in UTC, and their Arrow type
//! names the zone. Plan operators pass them on unchanged. A call that does not depend on the calendar runs on the UTC
//! values. All other calls, and the result, get local times. A fixed offset loses nothing, so it is applied at the scan.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::cast;
use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use arrow::datatypes::{DataType, TimeUnit};
use chrono::DateTime;
use datafusion::common::{DFSchema, DFSchemaRef, Result, internal_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};

use super::convert::convert;
use super::types::{literal, type_of};
use super::{Lowering, UTC};
use crate::evaluation::{folded, invoked};
use crate::functions::all;
use crate::functions::definition::{Definition, some};
use crate::functions::interval::{DAY, Unit};
use crate::functions::zone::Zone;
use crate::list_aggregates::GROUP_CONCAT;
use crate::logical_functions::Callee;
use crate::operator::{Binary, Operator};
use crate::scalar_udf::Evaluated;
use crate::types::{COLUMN_DIGITS, Type};
use crate::value::Value;
use crate::{columns, non_finite};

/// Formats an instant as text with a UTC offset, so that the query result does not convert it to local time. Returns
/// any other value unchanged.
pub static KEEP_INSTANT: Definition = Definition::new(
    "#keep_instant",
    "keep_instant(value)",
    (1, 1),
    |args| args.first().map_or(Type::Null, |arg| arg.data_type),
    |call| Ok(call.args[0].clone().into_owned()),
);

/// Converts the local start of a time bucket to UTC. If that local time occurs twice, picks the occurrence with the
/// same UTC offset as the time being bucketed.
static BUCKET_START: Definition = Definition::new(
    "#bucket_start",
    "bucket_start(zone, UTC time, local start)",
    (3, 3),
    |_| Type::DateTime(COLUMN_DIGITS),
    |call| {
        let (zone, time, start) = (some(Zone::parse(&call.text(0)?))?, call.datetime(1)?.0, call.datetime(2)?.0);
        let with_same_offset = start.checked_sub_signed(some(zone.local(time))? - time);
        let utc = with_same_offset.filter(|utc| zone.local(*utc) == Some(start)).or_else(|| zone.utc(start));
        Ok(Value::DateTime(some(utc)?, COLUMN_DIGITS))
    },
);

/// Returns the time zone if `data_type` is the type of an instant. Nanosecond timestamps are not instants, because only
/// DataFusion's own functions return them.
pub(super) fn zone_of(data_type: &DataType) -> Option<&Arc<str>> {
    match data_type {
        DataType::Timestamp(unit, zone) if *unit != TimeUnit::Nanosecond => zone.as_ref(),
        _ => None,
    }
}

fn has_nanoseconds(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(TimeUnit::Nanosecond, _))
}

fn with_zone(data_type: DataType, zone: Option<&Arc<str>>) -> DataType {
    match data_type {
        DataType::Timestamp(unit, _) => DataType::Timestamp(unit, zone.cloned()),
        other => other,
    }
}

/// The common type of `left` and `right`, without a quotient's hidden digits. It is an instant only if each side is an
/// instant or NULL.
pub(super) fn merged(left: &DataType, right: &DataType) -> DataType {
    let are_instants = [left, right].into_iter().all(|side| side.is_null() || zone_of(side).is_some());
    let zone = zone_of(left).or(zone_of(right)).filter(|_| are_instants);
    with_zone(Type::from(left).merged(right.into()).plain().arrow(), zone)
}

/// Converts to a type that [`merged`] returned.
pub(super) fn convert_to(expr: Expr, to: &DataType, schema: &DFSchema) -> Result<Expr> {
    match zone_of(to) {
        Some(zone) => relabel(convert(utc(expr, schema)?, to.into(), schema)?, Some(zone), schema),
        None => convert(local(expr, schema)?, to.into(), schema),
    }
}

pub(super) fn is_instant(expr: &Expr, schema: &DFSchema) -> Result<bool> {
    Ok(zone_of(&expr.get_type(schema)?).is_some())
}

/// An instant as a DATETIME in UTC. Other values are unchanged.
pub(super) fn utc(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    if is_instant(&expr, schema)? { relabel(expr, None, schema) } else { Ok(expr) }
}

/// An instant as a DATETIME in its zone. Other values are unchanged.
pub(super) fn local(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    match zone_of(&expr.get_type(schema)?) {
        Some(zone) => shift(relabel(expr, None, schema)?, zone, schema),
        None => Ok(expr),
    }
}

fn shift(utc: Expr, zone: &str, schema: &DFSchema) -> Result<Expr> {
    call_by_name("to_session_zone", type_of(&utc, schema)?, vec![lit(zone), utc])
}

pub(super) fn call_by_name(name: &str, returns: Type, args: Vec<Expr>) -> Result<Expr> {
    match all::find(name) {
        Some(function) => Evaluated::call(function, returns, args),
        None => internal_err!("function {name} is not registered"),
    }
}

pub(super) fn text_of(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

impl Lowering {
    /// Converts a UTC DATETIME to the session's representation: an instant in a named time zone, or local time at a
    /// fixed offset.
    pub(super) fn in_session(&self, utc: Expr, schema: &DFSchema) -> Result<Expr> {
        match &self.named_zone {
            Some(zone) => relabel(utc, Some(zone), schema),
            None if self.zone == UTC => Ok(utc),
            None => shift(utc, &self.zone, schema),
        }
    }

    /// Like [`local`], but skips the type check in a session that has no instants.
    pub(super) fn local(&self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        if self.named_zone.is_some() { local(expr, schema) } else { Ok(expr) }
    }

    /// Prepares the arguments of an aggregate or window function.
    pub(super) fn aggregated(&self, name: &str, mut args: Vec<Expr>, schema: &DFSchema) -> Result<Vec<Expr>> {
        if let Some(value) = args.first_mut()
            && value.get_type(schema)? == DataType::Float64
        {
            *value = non_finite::skipped_by(name, std::mem::take(value));
        }
        let argument = |arg| match name {
            "count" | "grouping" => Ok(arg),
            "min" | "max" | "first_value" | "last_value" | "nth_value" | "lag" | "lead" => Ok(arg),
            // The concatenated value is already text, so any instant among the arguments is a sort key.
            GROUP_CONCAT => utc(arg, schema),
            _ => self.local(arg, schema),
        };
        args.into_iter().map(argument).collect()
    }

    /// Calls one of DataFusion's functions with local times. If `date_bin` or `date_trunc` puts an instant into a
    /// bucket shorter than a day, the bucket's start is converted back to an instant.
    pub(super) fn native_call(&self, function: Arc<ScalarUDF>, args: Vec<Expr>, schema: &DFSchema) -> Result<Expr> {
        let width = match (function.name(), args.first().and_then(text_of)) {
            ("date_bin", Some(stride)) => parse_interval_month_day_nano(stride).ok(),
            ("date_trunc", Some(unit)) => parse_interval_month_day_nano(&format!("1 {unit}")).ok(),
            _ => None,
        };
        let is_short =
            width.is_some_and(|width| (width.months, width.days) == (0, 0) && width.nanoseconds / 1_000 < DAY);
        let keeps_precision = function.name() == "date_trunc";
        let is_utc = matches!(Zone::parse(&self.zone), Some(Zone::Fixed(0)));
        let reads_local_time = !is_utc && {
            let types = args.iter().map(|arg| arg.get_type(schema)).collect::<Result<Vec<_>>>()?;
            // DataFusion reads numbers, strings and its own timestamps as UTC.
            types.iter().any(|arg| Type::from(arg).has_date()) && !types.iter().any(has_nanoseconds)
        };
        let time = args.get(1).filter(|_| is_short).cloned();
        let args = args.into_iter().map(|arg| self.local(arg, schema)).collect::<Result<_>>()?;
        let result = Expr::ScalarFunction(ScalarFunction::new_udf(function, args));
        match (time, &self.named_zone) {
            (Some(time), Some(zone)) if is_instant(&time, schema)? => {
                let returns = if keeps_precision { type_of(&time, schema)? } else { Type::DateTime(COLUMN_DIGITS) };
                let args = vec![lit(&**zone), utc(time, schema)?, result];
                let start = Evaluated::call(&BUCKET_START, Type::DateTime(COLUMN_DIGITS), args)?;
                self.in_session(convert(start, returns, schema)?, schema)
            }
            // Clients print a nanosecond timestamp as UTC, but this one is a local time.
            _ if reads_local_time && has_nanoseconds(&result.get_type(schema)?) => {
                result.cast_to(&Type::DateTime(COLUMN_DIGITS).arrow(), schema)
            }
            _ => Ok(result),
        }
    }

    /// Lowers a call whose arguments may be instants.
    pub(super) fn call_with_instants(
        &mut self,
        callee: Callee,
        mut args: Vec<Expr>,
        hexadecimals: &[bool],
        schema: &DFSchemaRef,
    ) -> Result<Expr> {
        let times = self.time_operands(callee, &args);
        self.apply_offsets(callee, &mut args, &times, schema)?;
        self.convert_dates(callee, &mut args, &times, schema)?;
        if self.named_zone.is_none() {
            return self.call(callee, args, hexadecimals, schema);
        }
        let name = callee.name();
        let common = times
            .iter()
            .try_fold(DataType::Null, |all, at| args[*at].get_type(schema).map(|one| merged(&all, &one)))?;
        let is_now = name == Operator::Now.name() && text_of(&args[0]) == Some("now");
        let runs_in_utc = zone_of(&common).is_some() || is_now || name == "from_unixtime_in";
        let argument =
            |(at, arg)| if runs_in_utc && times.contains(&at) { utc(arg, schema) } else { local(arg, schema) };
        let mut args = args.into_iter().enumerate().map(argument).collect::<Result<Vec<_>>>()?;
        match name {
            _ if !runs_in_utc => {}
            "unix_timestamp_in" | "from_unixtime_in" => args[0] = lit(UTC),
            "convert_tz" => args[1] = lit(UTC),
            _ if is_now => args[0] = lit("utc_now"),
            _ if name == KEEP_INSTANT.name => {
                return call_by_name("date_format", Type::Text, vec![args.remove(0), lit("%Y-%m-%dT%H:%i:%s.%fZ")]);
            }
            _ => {}
        }
        let result = self.call(callee, args, hexadecimals, schema)?;
        if runs_in_utc && name != "convert_tz" { self.in_session(result, schema) } else { Ok(result) }
    }

    /// The positions of the arguments that a call can take in UTC, if they are all instants.
    fn time_operands(&self, callee: Callee, args: &[Expr]) -> Vec<usize> {
        use Operator::{Between, Case, Chain, Coalesce, Greatest, InList, Least, NullIf};
        let text = |at: usize| args.get(at).and_then(text_of).unwrap_or_default();
        let is_elapsed = |at: usize| Unit::parse(text(at)).is_some_and(|unit| !unit.is_of_days());
        let mut positions = match callee {
            Callee::Operator(Chain) if text(0).starts_with(|sign| Binary::of_sign(sign).is_comparison()) => vec![1, 2],
            Callee::Operator(Between | InList | Coalesce | NullIf | Greatest | Least) => (0..args.len()).collect(),
            Callee::Operator(Case) => (0..args.len()).filter(|at| at % 2 == 1 || at + 1 == args.len()).collect(),
            Callee::Operator(_) => Vec::new(),
            Callee::Function(function) => match function.name {
                "date_add" | "date_sub" if is_elapsed(2) => vec![0],
                "timestampadd" if is_elapsed(0) => vec![2],
                "timestampdiff" if is_elapsed(0) => vec![1, 2],
                "addtime" | "subtime" => vec![0],
                "timediff" => vec![0, 1],
                "unix_timestamp_in" => vec![1],
                "convert_tz" if text(1).eq_ignore_ascii_case(&self.zone) => vec![0],
                name if name == KEEP_INSTANT.name => vec![0],
                _ => Vec::new(),
            },
        };
        positions.retain(|at| *at < args.len());
        positions
    }

    /// Converts literals such as `'2026-10-25 02:00:00+01:00'` to instants where a time is expected.
    fn apply_offsets(&self, callee: Callee, args: &mut [Expr], times: &[usize], schema: &DFSchema) -> Result<()> {
        let positions = match callee {
            Callee::Function(function) if matches!(function.name, "date_add" | "date_sub") => &[0],
            Callee::Function(_) | Callee::Operator(Operator::Chain | Operator::Between | Operator::InList) => times,
            Callee::Operator(_) => &[],
        };
        for &at in positions {
            let time = args.get(at).and_then(text_of).and_then(|text| DateTime::parse_from_rfc3339(text).ok());
            let Some(time) = time.filter(|time| self.zone != UTC || time.offset().local_minus_utc() != 0) else {
                continue;
            };
            // In a comparison, treat the literal as a time only if the other operand is a DATE or DATETIME.
            let other = positions.iter().find(|other| **other != at).unwrap_or(&at);
            if matches!(callee, Callee::Function(_)) || type_of(&args[*other], schema)?.has_date() {
                let digits = if time.timestamp_subsec_micros() == 0 { 0 } else { COLUMN_DIGITS };
                let utc = columns::literal(&Value::DateTime(time.naive_utc(), digits), Type::DateTime(digits))?;
                args[at] = self.in_session(literal(utc), schema)?;
            }
        }
        Ok(())
    }
}

/// Changes the time zone in a timestamp's type. Unlike a cast, this keeps the stored value. Expressions of other types
/// are unchanged.
fn relabel(expr: Expr, zone: Option<&Arc<str>>, schema: &DFSchema) -> Result<Expr> {
    let from = expr.get_type(schema)?;
    let function = Relabel { to: with_zone(from.clone(), zone), signature: Signature::any(1, Volatility::Immutable) };
    if function.to == from {
        return Ok(expr);
    }
    let args = vec![expr];
    Ok(folded(&args, |known| function.evaluate(known, 1))?.unwrap_or_else(|| ScalarUDF::from(function).call(args)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Relabel {
    to: DataType,
    signature: Signature,
}

impl Relabel {
    fn evaluate(&self, args: &[ColumnarValue], rows: usize) -> Result<ArrayRef> {
        Ok(cast(&cast(&args[0].to_array(rows)?, &DataType::Int64)?, &self.to)?)
    }
}

impl ScalarUDFImpl for Relabel {
    fn name(&self) -> &str {
        if zone_of(&self.to).is_some() { "#instant" } else { "#utc" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.to.clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        invoked(&args, |args, rows| self.evaluate(args, rows))
    }
}
