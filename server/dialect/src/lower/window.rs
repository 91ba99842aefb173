//! Lowers window function calls.

use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, DFSchemaRef, Result, ScalarValue, plan_err};
use datafusion::logical_expr::expr::{Cast, WindowFunction};
use datafusion::logical_expr::{Expr, ExprSchemable, WindowFrame, WindowFrameBound, WindowFunctionDefinition};

use super::convert::{convert, plain};
use super::types::type_of;
use super::{Lowering, instants, json};
use crate::functions::all;
use crate::functions::interval::DAY;
use crate::scalar_udf::Evaluated;
use crate::types::{COLUMN_DIGITS, Type};
use crate::{json_extremes, non_finite, window_aggregates};

impl Lowering {
    pub(super) fn window(&mut self, window: WindowFunction, schema: &DFSchemaRef) -> Result<Expr> {
        let WindowFunction { mut fun, mut params } = window;
        params.args = self.keys(params.args, schema)?;
        params.args = self.aggregated(fun.name(), params.args, schema)?;
        if let ("lag" | "lead", [value, _, otherwise]) = (fun.name(), params.args.as_mut_slice()) {
            // The default may have a different type than the value, so convert both to their common type.
            let all = instants::merged(&value.get_type(schema)?, &otherwise.get_type(schema)?);
            for side in [value, otherwise] {
                *side = instants::convert_to(side.clone(), &all, schema)?;
            }
        }
        if let ([value], false) = (params.args.as_slice(), params.distinct)
            && let argument = type_of(value, schema)?
            && let Some(own) =
                window_aggregates::find(fun.name(), argument).or(json_extremes::find(fun.name(), argument))
        {
            fun = WindowFunctionDefinition::AggregateUDF(own);
        }
        let partition_by = self.keys(params.partition_by, schema)?.into_iter();
        params.partition_by = partition_by.map(|key| range_key(key, schema)).collect::<Result<_>>()?;
        params.filter = params.filter.map(|filter| self.expr(*filter, schema).map(Box::new)).transpose()?;
        for sort in &mut params.order_by {
            let key = plain(self.expr(sort.expr.clone(), schema)?, schema)?;
            fit_offsets(&mut params.window_frame, type_of(&key, schema)?)?;
            sort.expr = range_key(key, schema)?;
        }
        Ok(Expr::WindowFunction(Box::new(WindowFunction { fun, params })))
    }
}

/// Converts a window key to a type to which DataFusion can add any frame offset, preserving the sort order.
///
/// The conversion must not depend on the frame or the clause, because window calls that DataFusion has grouped by equal
/// keys must still have equal keys afterwards.
fn range_key(key: Expr, schema: &DFSchema) -> Result<Expr> {
    let key = json::keyed(key, schema)?;
    match (type_of(&key, schema)?, all::find("hex")) {
        (Type::Date | Type::DateTime(_), _) => {
            convert(instants::utc(key, schema)?, Type::DateTime(COLUMN_DIGITS), schema)
        }
        (Type::Time(_), _) => {
            Ok(Expr::Cast(Cast::new(Box::new(convert(key, Type::Time(COLUMN_DIGITS), schema)?), DataType::Int64)))
        }
        (Type::Bytes, Some(hex)) => Evaluated::call(hex, Type::Text, vec![key]),
        _ => non_finite::ordered(key, schema),
    }
}

/// Checks the offsets of a RANGE frame, which are still text, against the sort key's type. For a TIME key, converts the
/// offsets to microseconds.
fn fit_offsets(frame: &mut WindowFrame, key: Type) -> Result<()> {
    for bound in [&mut frame.start_bound, &mut frame.end_bound] {
        let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) = bound else { continue };
        let ScalarValue::Utf8(Some(text)) = offset else { continue };
        // The unit is evident for zero, and for a TIME in whole seconds.
        if text.parse::<u64>().is_ok_and(|count| key == Type::Time(0) || (count == 0 && key.is_temporal())) {
            text.push_str(" seconds");
        }
        match (text.parse::<f64>().is_ok(), key.is_temporal()) {
            (true, true) => {
                return plan_err!("a RANGE frame over a time needs a unit; use a bound such as INTERVAL {text} SECOND");
            }
            (false, false) => return plan_err!("a frame with an INTERVAL bound must be ordered by a date or time"),
            (false, true) if matches!(key, Type::Time(_)) => {
                let interval = parse_interval_month_day_nano(text)?;
                if interval.months != 0 {
                    return plan_err!("a frame over a TIME cannot be in months or years; use a smaller unit");
                }
                let micros = i64::from(interval.days).saturating_mul(DAY).saturating_add(interval.nanoseconds / 1_000);
                *text = micros.to_string();
            }
            _ => {}
        }
    }
    Ok(())
}
