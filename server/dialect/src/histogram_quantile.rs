//! `HISTOGRAM_QUANTILE(fraction, le, count)`: a quantile of cumulative buckets, with the result of Prometheus.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, Float64Type, Schema};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, Signature, Volatility};

use crate::Error;

const NAME: &str = "histogram_quantile";

/// The maximum number of different bounds in a group.
const BUCKETS_MAX: usize = 10_000;

/// Counts that differ by less than this share are equal, because sums of rates have rounding errors.
const TOLERANCE: f64 = 1e-12;

pub(super) fn function() -> AggregateUDF {
    AggregateUDF::from(HistogramQuantile { signature: Signature::user_defined(Volatility::Immutable) })
}

fn invalid<T>(why: &str) -> Result<T> {
    Err(Error::Invalid(format!("HISTOGRAM_QUANTILE {why}")).external())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct HistogramQuantile {
    signature: Signature,
}

impl AggregateUDFImpl for HistogramQuantile {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let [_, bound, _] = types else { return plan_err!("{NAME} takes three arguments") };
        // MySQL's conversion would turn `+Inf` into 0.
        let bound = if bound.is_numeric() || bound.is_null() { DataType::Float64 } else { DataType::Utf8 };
        Ok(vec![DataType::Float64, bound, DataType::Float64])
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let item = Field::new_list_field(DataType::Float64, true);
        let list = |name| Arc::new(Field::new_list(format_state_name(args.name, name), item.clone(), true));
        Ok(vec![list("bounds"), list("counts")])
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        if args.is_distinct {
            return invalid("adds up the counts of equal bounds; remove DISTINCT");
        }
        match args.exprs[0].evaluate(&RecordBatch::new_empty(Arc::new(Schema::empty()))) {
            Ok(ColumnarValue::Scalar(ScalarValue::Float64(Some(fraction @ 0.0..=1.0)))) => {
                Ok(Box::new(Histogram { fraction, buckets: Vec::new() }))
            }
            _ => invalid("needs a constant fraction from 0 to 1, as in HISTOGRAM_QUANTILE(0.99, le, count)"),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Bucket {
    bound: f64,
    /// The number of observations up to the bound.
    count: f64,
}

/// The buckets of one group, by bound.
#[derive(Debug)]
struct Histogram {
    fraction: f64,
    buckets: Vec<Bucket>,
}

impl Histogram {
    fn add(&mut self, bound: f64, count: f64) -> Result<()> {
        if bound.is_nan() || !(0.0..f64::INFINITY).contains(&count) {
            return invalid(&format!("got the bound {bound} with the count {count}; pass le and then the count"));
        }
        let position = self.buckets.partition_point(|bucket| bucket.bound < bound);
        if self.buckets.get(position).is_none_or(|bucket| bucket.bound != bound) {
            if self.buckets.len() == BUCKETS_MAX {
                return invalid(&format!("got over {BUCKETS_MAX} different bounds; for values, use PERCENTILE_CONT"));
            }
            self.buckets.insert(position, Bucket { bound, count: 0.0 });
        }
        self.buckets[position].count += count;
        Ok(())
    }

    /// Skips the rows with a NULL.
    fn add_all(&mut self, bounds: &ArrayRef, counts: &ArrayRef) -> Result<()> {
        let counts = counts.as_primitive::<Float64Type>();
        if let Some(bounds) = bounds.as_primitive_opt::<Float64Type>() {
            let mut rows = bounds.iter().zip(counts).filter_map(|(bound, count)| bound.zip(count));
            return rows.try_for_each(|(bound, count)| self.add(bound, count));
        }

        let bounds = cast(bounds, &DataType::Utf8)?;
        for (text, count) in bounds.as_string::<i32>().iter().zip(counts).filter_map(|(text, count)| text.zip(count)) {
            // The operator `->` keeps the quotes.
            let Ok(bound) = text.trim_matches('"').parse() else {
                return invalid(&format!("got the bound '{text:.64}'; pass a number, or the text +Inf"));
            };
            self.add(bound, count)?;
        }
        Ok(())
    }
}

impl Accumulator for Histogram {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.add_all(&arguments[1], &arguments[2])
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let list = |value: fn(&Bucket) -> f64| {
            let values = Float64Array::from_iter_values(self.buckets.iter().map(value));
            SingleRowListArrayBuilder::new(Arc::new(values)).build_list_scalar()
        };
        Ok(vec![list(|bucket| bucket.bound), list(|bucket| bucket.count)])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let groups = states[0].as_list::<i32>().iter().zip(states[1].as_list::<i32>().iter());
        let mut groups = groups.filter_map(|(bounds, counts)| bounds.zip(counts));
        groups.try_for_each(|(bounds, counts)| self.add_all(&bounds, &counts))
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if self.buckets.last().is_some_and(|last| last.bound != f64::INFINITY) {
            return invalid("needs the bucket +Inf; select all buckets, and pass le without converting it");
        }
        Ok(quantile(self.fraction, self.buckets.clone()).into())
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.buckets.capacity() * size_of::<Bucket>()
    }
}

/// Interpolates within the bucket that has the rank. Returns `None` where Prometheus returns NaN.
fn quantile(fraction: f64, mut buckets: Vec<Bucket>) -> Option<f64> {
    // A program can be read between the updates of two buckets, so a count can be below the previous one.
    let mut total = 0.0;
    for bucket in &mut buckets {
        if bucket.count - total > TOLERANCE * (bucket.count + total) {
            total = bucket.count;
        }
        bucket.count = total;
    }
    let (_, finite) = buckets.split_last()?;
    if total == 0.0 {
        return None;
    }

    let rank = fraction * total;
    let position = finite.partition_point(|bucket| bucket.count < rank * (1.0 - TOLERANCE));
    let Some(upper) = finite.get(position) else { return finite.last().map(|bucket| bucket.bound) };
    let lower = match finite[..position].last() {
        Some(lower) => *lower,
        None if upper.bound <= 0.0 => return Some(upper.bound),
        None => Bucket { bound: 0.0, count: 0.0 },
    };
    let share = (rank.min(upper.count) - lower.count) / (upper.count - lower.count);
    Some(lower.bound + (upper.bound - lower.bound) * share).filter(|value| !value.is_nan())
}
