//! Unum's own functions, which expose the definitions in `unum_proto::schemas::measures`.

use std::sync::LazyLock;

use regex::Regex;
use unum_proto::schemas::measures::{MONITORING_PATTERN, Measure};

use crate::functions::definition::{Call, Definition, Outcome, Stop};
use crate::functions::returns;
use crate::value::Value;

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new(
        "is_application",
        "is_application(is_top_level, is_monitoring[, digest_text])",
        (2, 3),
        returns::bool,
        is_application,
    ),
    Definition::new("is_measure", "is_measure(variable, measure)", (2, 2), returns::bool, is_measure),
];

/// Evaluates `measures::IS_APPLICATION`.
fn is_application(call: &Call<'_>) -> Outcome {
    static MONITORING: LazyLock<Regex> = LazyLock::new(|| Regex::new(MONITORING_PATTERN).expect("a valid pattern"));
    let has_monitoring_text = || call.any(2).to_text().is_some_and(|text| MONITORING.is_match(&text));
    let is_nested = call.any(0).to_bool() == Some(false);
    Ok(Value::bool(!is_nested && !call.any(1).to_bool().unwrap_or_else(has_monitoring_text)))
}

/// The name `failures` stands for all kinds of failures.
fn is_measure(call: &Call<'_>) -> Outcome {
    let name = call.text(1)?;
    let is_named = |measure: &&Measure| name == measure.name() || (name == "failures" && measure.is_failure());
    let mut named = Measure::ALL.iter().filter(is_named).peekable();
    if named.peek().is_none() {
        let known: Vec<_> = Measure::ALL.iter().map(|measure| measure.name()).collect();
        return Err(Stop::error(format!("unknown measure; use one of failures, {}", known.join(", "))));
    }
    let variable = call.text(0)?;
    Ok(Value::bool(named.any(|measure| measure.variables().contains(&&*variable))))
}
