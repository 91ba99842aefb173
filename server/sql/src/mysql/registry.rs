//! The registry of functions that statements may call.

use std::sync::Arc;

use datafusion::logical_expr::{AggregateUDF, ScalarUDF};

use super::functions::all;
use super::logical_functions::{Callee, Planned};
use super::operator::Operator;
use super::{bounded_aggregates, intervals, list_aggregates, lower, sleep};

/// All of ours, to be registered over DataFusion's own.
pub(crate) fn functions() -> impl Iterator<Item = Arc<ScalarUDF>> {
    let operators = Operator::ALL.into_iter().map(Callee::Operator);
    let functions =
        all::all().chain([&intervals::STRIDE, &intervals::STEP, &lower::KEEP_INSTANT]).map(Callee::Function);
    let planned = operators.chain(functions).map(|callee| Arc::new(ScalarUDF::from(Planned::new(callee))));
    planned.chain([sleep::function()])
}

/// Aggregates of ours.
pub(crate) fn aggregates() -> impl Iterator<Item = Arc<AggregateUDF>> {
    list_aggregates::functions().map(|function| bounded_aggregates::always(&function))
}

/// DataFusion's aggregates as a statement may call them.
pub(crate) fn aggregates_there(functions: &mut Vec<Arc<AggregateUDF>>) {
    functions.retain(|function| !is_refused(function.name()));
    functions.iter_mut().for_each(|function| *function = bounded_aggregates::watched(Arc::clone(function)));
}

/// DataFusion's functions that a statement may not call.
pub(crate) fn is_refused(name: &str) -> bool {
    name.starts_with("array_") || name.starts_with("string_to_array") || REFUSED.contains(&name)
}

/// Lists, which MySQL has not: one can be made as long as anybody likes, and nothing counts it. And what takes the square
/// of the length of its arguments.
const REFUSED: [&str; 13] = [
    "range",
    "gen_series",
    "make_array",
    "map",
    "map_keys",
    "map_values",
    "map_entries",
    "flatten",
    "cardinality",
    "empty",
    "levenshtein",
    "overlay",
    "translate",
];
