//! Window aggregates that cannot subtract a row: `SUM` of doubles, the variances and `BIT_*`.
//!
//! DataFusion subtracts the rows that leave a frame, which keeps their rounding error. MySQL recomputes each frame.
//! Small frames are recomputed here too, with identical results. Larger ones use the two-stack queue algorithm, which
//! combines only the rows in the frame and takes amortized constant time per row.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float64Type, UInt64Type};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility};

use super::running::Watch;
use super::types::Type;

/// The maximum number of values in a sliding frame that is recomputed from scratch for each row. Larger frames combine
/// stored partial results.
const RECOMPUTED_MAX: usize = 256;

/// The replacement for DataFusion's aggregate of this name and argument type, if it needs one.
pub(super) fn find(name: &str, argument: Type) -> Option<Arc<AggregateUDF>> {
    let kind = match (name, argument) {
        ("sum", Type::Double) => Kind::Sum,
        ("var_pop", Type::Double) => Kind::Variance(Variance { is_sample: false, is_root: false }),
        ("var", Type::Double) => Kind::Variance(Variance { is_sample: true, is_root: false }),
        ("stddev_pop", Type::Double) => Kind::Variance(Variance { is_sample: false, is_root: true }),
        ("stddev", Type::Double) => Kind::Variance(Variance { is_sample: true, is_root: true }),
        ("bit_and", Type::UInt) => Kind::Bits(Bits::And),
        ("bit_or", Type::UInt) => Kind::Bits(Bits::Or),
        ("bit_xor", Type::UInt) => Kind::Bits(Bits::Xor),
        _ => return None,
    };
    let signature = Signature::exact(vec![argument.arrow()], Volatility::Immutable);
    Some(Arc::new(AggregateUDF::from(Function { name: name.to_owned(), kind, signature })))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Sum,
    Variance(Variance),
    Bits(Bits),
}

impl Kind {
    fn accumulator(self, is_sliding: bool) -> Box<dyn Accumulator> {
        match self {
            Self::Sum => Box::new(Frame::new(Sum, is_sliding)),
            Self::Variance(variance) => Box::new(Frame::new(variance, is_sliding)),
            Self::Bits(bits) => Box::new(Frame::new(bits, is_sliding)),
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    name: String,
    kind: Kind,
    signature: Signature,
}

impl AggregateUDFImpl for Function {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(if matches!(self.kind, Kind::Bits(_)) { DataType::UInt64 } else { DataType::Float64 })
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(self.kind.accumulator(false))
    }

    fn create_sliding_accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(self.kind.accumulator(true))
    }
}

/// An aggregate that can combine the partial results of adjacent rows.
trait Aggregate: Debug + Send + Sync + 'static {
    type Partial: Copy + Debug + Send + Sync;

    /// One partial result for each value that is not NULL.
    fn partials(values: &ArrayRef) -> impl Iterator<Item = Self::Partial>;
    fn combine(&self, older: Self::Partial, newer: Self::Partial) -> Self::Partial;
    fn finish(&self, all: Option<Self::Partial>) -> ScalarValue;

    fn reduce(&self, partials: impl Iterator<Item = Self::Partial>) -> Option<Self::Partial> {
        partials.reduce(|older, newer| self.combine(older, newer))
    }
}

#[derive(Debug)]
struct Sum;

impl Aggregate for Sum {
    type Partial = f64;

    fn partials(values: &ArrayRef) -> impl Iterator<Item = f64> {
        values.as_primitive::<Float64Type>().iter().flatten()
    }

    fn combine(&self, older: f64, newer: f64) -> f64 {
        older + newer
    }

    fn finish(&self, all: Option<f64>) -> ScalarValue {
        ScalarValue::Float64(all)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Variance {
    is_sample: bool,
    /// Whether the result is the standard deviation.
    is_root: bool,
}

#[derive(Debug, Clone, Copy)]
struct Moments {
    count: f64,
    mean: f64,
    /// The sum of the squared deviations from the mean.
    squares: f64,
}

impl Aggregate for Variance {
    type Partial = Moments;

    fn partials(values: &ArrayRef) -> impl Iterator<Item = Moments> {
        Sum::partials(values).map(|mean| Moments { count: 1.0, mean, squares: 0.0 })
    }

    fn combine(&self, older: Moments, newer: Moments) -> Moments {
        let (count, distance) = (older.count + newer.count, newer.mean - older.mean);
        let mean = older.mean + distance * newer.count / count;
        // Use Welford's algorithm to add a single value, as MySQL does, and Chan's algorithm to merge several.
        let between = match newer.count == 1.0 {
            true => distance * (newer.mean - mean),
            false => distance * distance * (older.count * newer.count / count),
        };
        Moments { count, mean, squares: older.squares + newer.squares + between }
    }

    fn finish(&self, all: Option<Moments>) -> ScalarValue {
        let correction = f64::from(self.is_sample);
        let variance = all.filter(|all| all.count > correction).map(|all| all.squares / (all.count - correction));
        ScalarValue::Float64(if self.is_root { variance.map(f64::sqrt) } else { variance })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Bits {
    And,
    Or,
    Xor,
}

impl Aggregate for Bits {
    type Partial = u64;

    fn partials(values: &ArrayRef) -> impl Iterator<Item = u64> {
        values.as_primitive::<UInt64Type>().iter().flatten()
    }

    fn combine(&self, older: u64, newer: u64) -> u64 {
        match self {
            Self::And => older & newer,
            Self::Or => older | newer,
            Self::Xor => older ^ newer,
        }
    }

    fn finish(&self, all: Option<u64>) -> ScalarValue {
        ScalarValue::UInt64(all)
    }
}

/// The current frame, divided into older and newer values.
#[derive(Debug)]
struct Frame<A: Aggregate> {
    aggregate: A,
    /// Whether rows ever leave the frame. Otherwise only `newer` is used.
    is_sliding: bool,
    /// All values, oldest first.
    values: VecDeque<A::Partial>,
    /// The result for each suffix of the older values, shortest first.
    older: Vec<A::Partial>,
    /// The result for the newer values.
    newer: Option<A::Partial>,
    watch: Watch,
}

impl<A: Aggregate> Frame<A> {
    fn new(aggregate: A, is_sliding: bool) -> Self {
        let watch = Watch::of_statement();
        Self { aggregate, is_sliding, values: VecDeque::new(), older: Vec::new(), newer: None, watch }
    }
}

impl<A: Aggregate> Accumulator for Frame<A> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.newer = self.aggregate.reduce(self.newer.into_iter().chain(A::partials(&values[0])));
        if self.is_sliding {
            self.values.extend(A::partials(&values[0]));
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for _ in values[0].null_count()..values[0].len() {
            if self.older.is_empty() {
                for &value in self.values.iter().rev() {
                    self.older.push(self.older.last().map_or(value, |&suffix| self.aggregate.combine(value, suffix)));
                }
                self.newer = None;
            }
            self.older.pop();
            self.values.pop_front();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        self.is_sliding
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.watch.row()?;
        Ok(self.aggregate.finish(match self.is_sliding && self.values.len() <= RECOMPUTED_MAX {
            true => self.aggregate.reduce(self.values.iter().copied()),
            false => self.aggregate.reduce(self.older.last().copied().into_iter().chain(self.newer)),
        }))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + (self.values.capacity() + self.older.capacity()) * size_of::<A::Partial>()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a window aggregate has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a window aggregate has no partial state")
    }
}
