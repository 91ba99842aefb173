//! The `status` table: counter values and their rates.

mod names;
pub(crate) mod writes;

use std::collections::HashMap;
use std::time::Instant;

use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current::STATUS;

use self::names::Meaning;
pub(crate) use self::names::Names;
use super::identity::{Markers, Servers};
use super::rows::Rows;
use crate::source::now_us;

/// A status variable.
#[derive(Debug, Clone)]
pub(crate) struct Variable {
    /// The database that it belongs to, if any.
    pub(crate) schema: Option<String>,
    pub(crate) name: String,
    pub(crate) value: String,
}

impl From<(String, String)> for Variable {
    fn from((name, value): (String, String)) -> Self {
        Self { schema: None, name, value }
    }
}

/// The numeric status variables of the previous poll, kept to compute rates.
#[derive(Debug)]
pub(crate) struct Counters {
    names: Names,
    before: HashMap<String, (f64, Meaning)>,
    at: Option<Instant>,
    /// Identifies the run of the server that `before` was read from.
    markers: Option<Markers>,
}

impl Counters {
    pub(crate) fn new(names: Names) -> Self {
        Self { names, before: HashMap::new(), at: None, markers: None }
    }

    /// Omits the rates of the next poll. Call it after reconnecting, because the server may have restarted.
    pub(crate) fn restart(&mut self) {
        self.at = None;
    }

    /// The table `status` of these variables, which were read from the latest of `servers`.
    pub(crate) fn table(
        &mut self,
        variables: impl IntoIterator<Item = impl Into<Variable>>,
        servers: &Servers,
    ) -> TableSnapshot {
        let (now, markers) = (Instant::now(), servers.markers());
        // A proxy can keep the connection open across a restart or a failover.
        if markers != self.markers {
            self.restart();
        }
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
        for (name, value) in markers.iter().flat_map(Markers::rows) {
            rows.add([("name", name.into()), ("value", value.into()), ("metric", name.into())]);
        }
        (self.before, self.at, self.markers) = (after, Some(now), markers);
        rows.snapshot()
    }
}

/// The start time of a server that reports this uptime in seconds, by the agent's clock.
pub(crate) fn started_at_us(uptime_s: &str) -> Option<i64> {
    let now_s = u64::try_from(now_us()).ok()? / 1_000_000;
    (now_s.checked_sub(uptime_s.parse().ok()?)? * 1_000_000).try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use unum_proto::model::Value;

    use super::*;
    use crate::readers::identity::Identity;

    #[test]
    fn the_counters_of_two_servers_give_no_rate() {
        let (mut counters, servers) = (Counters::new(Names::Mysql), Servers::default());
        let has_rates = [("a", 100), ("a", 110), ("b", 20_000), ("b", 20_010)].map(|(server, questions)| {
            servers.observe(Identity { server: server.into(), run: None, uptime_s: None });
            counters.at = counters.at.map(|at| at - Duration::from_millis(1));
            let table = counters.table([("Questions".to_owned(), questions.to_string())], &servers);
            assert_eq!(table.rows[1][table.schema.position("name").unwrap()], Value::from("agent.baseline"));
            table.rows[0][table.schema.position("per_second").unwrap()] != Value::Null
        });
        assert_eq!(has_rates, [false, true, false, true]);
    }
}
