//! The registry of functions that statements may call.

use std::sync::Arc;

use datafusion::logical_expr::{AggregateUDF, ScalarUDF};

use super::functions::{all, collation};
use super::logical_functions::{Callee, Planned};
use super::operator::Operator;
use super::{bounded_aggregates, histogram_quantile, intervals, list_aggregates, lower, percentile, sleep};

/// Unum's scalar functions, which replace DataFusion's functions of the same name.
pub fn functions() -> impl Iterator<Item = Arc<ScalarUDF>> {
    let operators = Operator::ALL.into_iter().map(Callee::Operator);
    let functions = all::all()
        .chain([&intervals::STRIDE, &intervals::STEP, &lower::KEEP_INSTANT, &collation::COLLATE])
        .map(Callee::Function);
    let planned = operators.chain(functions).map(|callee| Arc::new(ScalarUDF::from(Planned::new(callee))));
    planned.chain([sleep::function()])
}

/// Unum's own aggregate functions.
pub fn aggregates() -> impl Iterator<Item = Arc<AggregateUDF>> {
    let quantiles = [percentile::function(), histogram_quantile::function()].map(Arc::new);
    list_aggregates::functions().chain(quantiles).map(|function| bounded_aggregates::always(&function))
}

/// Removes the disallowed aggregates from DataFusion's list, and applies resource limits to the rest.
pub fn builtin_aggregates(functions: &mut Vec<Arc<AggregateUDF>>) {
    functions.retain(|function| !is_refused(function.name()) && function.name() != percentile::NAME);
    functions.iter_mut().for_each(|function| *function = bounded_aggregates::watched(Arc::clone(function)));
}

/// Whether statements are forbidden to call this DataFusion function.
pub fn is_refused(name: &str) -> bool {
    name.starts_with("array_") || name.starts_with("string_to_array") || REFUSED.contains(&name)
}

/// DataFusion functions that statements may not call: those with quadratic cost, and list functions. MySQL has no
/// lists, and the size of a list is neither bounded nor counted against the memory limit.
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
