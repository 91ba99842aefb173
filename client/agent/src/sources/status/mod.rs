//! The `status` table: counter values and their rates.

mod names;

use std::collections::HashMap;
use std::time::Instant;

use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current::STATUS;

use self::names::Meaning;
pub(super) use self::names::Names;
use super::rows::{Rows, now_us};

/// A status variable.
#[derive(Debug, Clone)]
pub(super) struct Variable {
    /// The database that it belongs to, if any.
    pub(super) schema: Option<String>,
    pub(super) name: String,
    pub(super) value: String,
}

impl From<(String, String)> for Variable {
    fn from((name, value): (String, String)) -> Self {
        Self { schema: None, name, value }
    }
}

/// The numeric status variables of the previous poll, kept to compute rates.
#[derive(Debug)]
pub(super) struct Counters {
    names: Names,
    before: HashMap<String, (f64, Meaning)>,
    at: Option<Instant>,
}

impl Counters {
    pub(super) fn new(names: Names) -> Self {
        Self { names, before: HashMap::new(), at: None }
    }

    /// Omits the rates of the next poll. Call it after reconnecting, because the server may have restarted.
    pub(super) fn restart(&mut self) {
        self.at = None;
    }

    /// The table `status` of these variables.
    pub(super) fn table(&mut self, variables: impl IntoIterator<Item = impl Into<Variable>>) -> TableSnapshot {
        let now = Instant::now();
        let seconds = self.at.map(|at| (now - at).as_secs_f64()).filter(|seconds| *seconds > 0.0);
        let mut rows = Rows::of(&STATUS);
        let mut after = HashMap::new();
        for Variable { schema, name: metric, value } in variables.into_iter().map(Into::into) {
            let name = schema.as_ref().map_or_else(|| metric.clone(), |schema| format!("{schema}.{metric}"));
            let number = value.parse::<f64>().ok().filter(|number| number.is_finite());
            let before = self.before.get(&name).filter(|_| number.is_some());
            let meaning = match before {
                Some((_, meaning)) => *meaning,
                None => number.map(|_| self.names.meaning(&metric)).unwrap_or_default(),
            };
            // A counter that decreased was reset.
            let grown = number.zip(before).map(|(now, (before, _))| now - before).filter(|more| *more >= 0.0);
            let grown = grown.filter(|_| meaning.kind != Some(names::GAUGE));
            let per_second = grown.zip(seconds).map(|(more, seconds)| (more / seconds * 1000.0).round() / 1000.0);
            rows.add([
                ("name", name.as_str().into()),
                ("value", value.into()),
                ("number", number.into()),
                ("per_second", per_second.into()),
                ("kind", meaning.kind.into()),
                ("unit", meaning.unit.into()),
                ("schema_name", schema.into()),
                ("metric", metric.into()),
            ]);
            after.extend(number.map(|number| (name, (number, meaning))));
        }
        (self.before, self.at) = (after, Some(now));
        rows.snapshot()
    }
}

/// The start time of a server that reports this uptime in seconds, by the agent's clock.
pub(super) fn started_at_us(uptime_s: &str) -> Option<i64> {
    let now_s = u64::try_from(now_us()).ok()? / 1_000_000;
    (now_s.checked_sub(uptime_s.parse().ok()?)? * 1_000_000).try_into().ok()
}
