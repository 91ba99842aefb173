//! The `status` table: counter values and their rates.

use std::collections::HashMap;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas;

use super::rows::{Named, Rows};

/// What the counters were the last time.
#[derive(Debug, Default)]
pub(super) struct Counters {
    before: HashMap<String, f64>,
    at: Option<Instant>,
}

impl Counters {
    /// The same of an answer whose rows have the name first, and then the value.
    pub(super) fn of_rows(&mut self, rows: Vec<Named>) -> TableSnapshot {
        let text = |(_, value): (String, Value)| if let Value::Text(text) = value { text } else { String::new() };
        self.table(rows.into_iter().filter_map(|row| {
            let mut cells = row.into_iter().map(text);
            Some((cells.next()?, cells.next()?))
        }))
    }

    /// The table `status` of these names and values.
    pub(super) fn table(&mut self, pairs: impl IntoIterator<Item = (String, String)>) -> TableSnapshot {
        let now = Instant::now();
        let seconds = self.at.map(|at| (now - at).as_secs_f64()).filter(|seconds| *seconds > 0.0);
        let mut rows = Rows::of(&schemas::STATUS);
        let mut after = HashMap::new();
        for (name, value) in pairs {
            let number = value.parse::<f64>().ok().filter(|number| number.is_finite());
            // What went back began anew, or is no counter.
            let grown =
                number.zip(self.before.get(&name)).map(|(now, before)| now - before).filter(|more| *more >= 0.0);
            let per_second = grown.zip(seconds).map(|(more, seconds)| (more / seconds * 1000.0).round() / 1000.0);
            rows.add([
                ("name", name.as_str().into()),
                ("value", value.into()),
                ("number", number.map_or(Value::Null, Into::into)),
                ("per_second", per_second.map_or(Value::Null, Into::into)),
            ]);
            after.extend(number.map(|number| (name, number)));
        }
        (self.before, self.at) = (after, Some(now));
        rows.snapshot()
    }
}

/// The start time of a server that reports this uptime in seconds, by the agent's clock.
pub(super) fn started_at_us(uptime_s: &str) -> Option<i64> {
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_secs();
    (now_s.checked_sub(uptime_s.parse().ok()?)? * 1_000_000).try_into().ok()
}
