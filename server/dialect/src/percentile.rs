//! `PERCENTILE_CONT`. DataFusion's version cuts the weight of the interpolation to six digits, so that it returns 109.9999
//! for 110.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Float64Type, Schema};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, Signature, Volatility};

use crate::Error;

pub(super) const NAME: &str = "percentile_cont";

pub(super) fn function() -> AggregateUDF {
    let signature = Signature::exact(vec![DataType::Float64; 2], Volatility::Immutable);
    AggregateUDF::from(PercentileCont { signature }).with_aliases(["quantile_cont"])
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PercentileCont {
    signature: Signature,
}

impl AggregateUDFImpl for PercentileCont {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let item = Field::new_list_field(DataType::Float64, true);
        Ok(vec![Arc::new(Field::new_list(format_state_name(args.name, NAME), item, true))])
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let no_columns = RecordBatch::new_empty(Arc::new(Schema::empty()));
        let fraction = match args.exprs[1].evaluate(&no_columns) {
            Ok(ColumnarValue::Scalar(ScalarValue::Float64(Some(fraction @ 0.0..=1.0)))) => fraction,
            _ => return Err(Error::Invalid("PERCENTILE_CONT needs a constant fraction from 0 to 1".into()).external()),
        };

        let is_descending = args.order_bys.first().is_some_and(|order| order.options.descending);
        Ok(Box::new(Values { values: Vec::new(), fraction, is_descending, is_distinct: args.is_distinct }))
    }

    fn supports_within_group_clause(&self) -> bool {
        true
    }
}

/// The values of one group.
#[derive(Debug)]
struct Values {
    values: Vec<f64>,
    fraction: f64,
    is_descending: bool,
    is_distinct: bool,
}

impl Accumulator for Values {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.values.extend(arguments[0].as_primitive::<Float64Type>().iter().flatten());
        Ok(())
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        for value in arguments[0].as_primitive::<Float64Type>().iter().flatten() {
            if let Some(position) = self.values.iter().position(|own| own.to_bits() == value.to_bits()) {
                self.values.swap_remove(position);
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = Float64Array::from(std::mem::take(&mut self.values));
        Ok(vec![SingleRowListArrayBuilder::new(Arc::new(values)).build_list_scalar()])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        states[0].as_list::<i32>().iter().flatten().try_for_each(|values| self.update_batch(&[values]))
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if !self.is_distinct {
            return Ok(percentile(&mut self.values, self.fraction, self.is_descending).into());
        }

        // A window may retract the duplicates later.
        let mut distinct = self.values.clone();
        distinct.sort_unstable_by(f64::total_cmp);
        distinct.dedup();
        Ok(percentile(&mut distinct, self.fraction, self.is_descending).into())
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.values.capacity() * size_of::<f64>()
    }
}

/// Interpolates between the two values that are nearest to the rank. Reorders `values`.
fn percentile(values: &mut [f64], fraction: f64, is_descending: bool) -> Option<f64> {
    let order = |a: &f64, b: &f64| if is_descending { b.total_cmp(a) } else { a.total_cmp(b) };
    let rank = fraction * values.len().checked_sub(1)? as f64;
    let (_, &mut first, later) = values.select_nth_unstable_by(rank as usize, order);
    let second = later.iter().copied().min_by(order).unwrap_or(first);

    let (weight, distance) = (rank.fract(), second - first);
    if distance.is_finite() {
        return Some(first + distance * weight);
    }
    Some(first * (1.0 - weight) + second * weight)
}
