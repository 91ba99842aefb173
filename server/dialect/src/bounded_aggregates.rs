//! Cancellation checks and memory accounting for aggregates whose result grows with their input.
//!
//! As window functions they produce one such value per row, so a few thousand rows can allocate gigabytes outside the
//! memory pool.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::expr::{AggregateFunction, AggregateFunctionParams, WindowFunctionParams};
use datafusion::logical_expr::function::{AccumulatorArgs, AggregateFunctionSimplification, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, DistinctHandling, Documentation, Expr, GroupsAccumulator, Operator,
    ReversedUDAF, SetMonotonicity, Signature, StatisticsArgs,
};

use super::running::{self, Watch};

/// DataFusion aggregates whose memory use grows with their input. The others need only a few bytes.
const GROWING: [&str; 3] = ["string_agg", "median", "approx_distinct"];

/// DataFusion aggregates that copy their argument's metadata. It describes a table's column, not a computed value.
const EXTREMES: [&str; 2] = ["min", "max"];

/// Wraps `function` if it is listed in `GROWING` or `EXTREMES`.
pub(super) fn watched(function: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
    if GROWING.contains(&function.name()) {
        always(&function)
    } else if EXTREMES.contains(&function.name()) {
        wrap(&function, false)
    } else {
        function
    }
}

/// Adds resource checks to `function` unconditionally.
pub(super) fn always(function: &AggregateUDF) -> Arc<AggregateUDF> {
    wrap(function, true)
}

fn wrap(function: &AggregateUDF, grows: bool) -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(Watched { function: function.clone(), grows }))
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Watched {
    function: AggregateUDF,
    /// Whether its accumulators need the checks.
    grows: bool,
}

impl Watched {
    fn checked(&self, inner: Box<dyn Accumulator>, is_window: bool) -> Box<dyn Accumulator> {
        if self.grows { Box::new(WatchedAccumulator { inner, is_window, fed: 0 }) } else { inner }
    }
}

/// Delegates methods to the wrapped aggregate.
macro_rules! as_it_does {
    ($($name:ident($($argument:ident: $type:ty),*) -> $returns:ty;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> $returns {
            self.function.inner().$name($($argument),*)
        })*
    };
}

impl AggregateUDFImpl for Watched {
    as_it_does! {
        name() -> &str;
        aliases() -> &[String];
        schema_name(params: &AggregateFunctionParams) -> Result<String>;
        human_display(params: &AggregateFunctionParams) -> Result<String>;
        window_function_schema_name(params: &WindowFunctionParams) -> Result<String>;
        display_name(params: &AggregateFunctionParams) -> Result<String>;
        window_function_display_name(params: &WindowFunctionParams) -> Result<String>;
        signature() -> &Signature;
        return_type(types: &[DataType]) -> Result<DataType>;
        state_fields(args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>>;
        groups_accumulator_supported(args: AccumulatorArgs<'_>) -> bool;
        groups_accumulator_supported_for_types(types: &[DataType], is_distinct: bool) -> Option<bool>;
        distinct_handling() -> DistinctHandling;
        // A `GroupsAccumulator` needs no wrapper, because its memory is already reserved.
        create_groups_accumulator(args: AccumulatorArgs<'_>) -> Result<Box<dyn GroupsAccumulator>>;
        order_sensitivity() -> AggregateOrderSensitivity;
        simplify() -> Option<AggregateFunctionSimplification>;
        coerce_types(types: &[DataType]) -> Result<Vec<DataType>>;
        is_descending() -> Option<bool>;
        value_from_stats(args: &StatisticsArgs<'_>) -> Option<ScalarValue>;
        default_value(data_type: &DataType) -> Result<ScalarValue>;
        supports_null_handling_clause() -> bool;
        supports_within_group_clause() -> bool;
        documentation() -> Option<&Documentation>;
        set_monotonicity(data_type: &DataType) -> SetMonotonicity;
    }

    fn return_field(&self, fields: &[FieldRef]) -> Result<FieldRef> {
        let field = self.function.inner().return_field(fields)?;
        Ok(Arc::new(Field::new(field.name(), field.data_type().clone(), field.is_nullable())))
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let is_window = is_window(&args);
        Ok(self.checked(self.function.inner().accumulator(args)?, is_window))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(self.checked(self.function.inner().create_sliding_accumulator(args)?, true))
    }

    fn simplify_expr_op_literal(
        &self,
        function: &AggregateFunction,
        argument: &Expr,
        operator: Operator,
        literal: &Expr,
        is_left: bool,
    ) -> Result<Option<Expr>> {
        self.function.inner().simplify_expr_op_literal(function, argument, operator, literal, is_left)
    }

    fn with_beneficial_ordering(self: Arc<Self>, is_so: bool) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        let ordered = Arc::clone(self.function.inner()).with_beneficial_ordering(is_so)?;
        Ok(ordered.map(|ordered| {
            Arc::new(Self { function: AggregateUDF::new_from_shared_impl(ordered), grows: self.grows }) as _
        }))
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        match self.function.inner().reverse_expr() {
            ReversedUDAF::Reversed(reversed) => ReversedUDAF::Reversed(wrap(&reversed, self.grows)),
            other => other,
        }
    }
}

/// Detects a window aggregate by the frame clause in its name.
fn is_window(args: &AccumulatorArgs<'_>) -> bool {
    ["ROWS", "RANGE", "GROUPS"].iter().any(|unit| args.name.contains(&format!("{unit} BETWEEN")))
}

#[derive(Debug)]
struct WatchedAccumulator {
    inner: Box<dyn Accumulator>,
    is_window: bool,
    /// Number of input rows since the last evaluation.
    fed: usize,
}

impl Accumulator for WatchedAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        Watch::of_statement().look()?;
        self.fed += values.first().map_or(0, |values| values.len());
        self.inner.update_batch(values)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Watch::of_statement().look()?;
        let value = self.inner.evaluate()?;
        // If all rows share a window frame, the value is computed once and copied for each row.
        let copies = if self.is_window { std::mem::take(&mut self.fed).max(1) } else { 1 };
        running::makes(value.size(), copies)?;
        Ok(value)
    }

    fn size(&self) -> usize {
        self.inner.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.inner.supports_retract_batch()
    }
}
