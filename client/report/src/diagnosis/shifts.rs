//! The tables, counters and other nodes that changed at the same onset as a symptom. All are coincident.

use super::case::{Case, Evidence, Outcome};
use super::symptoms::Symptom;
use super::text::from_to;
use crate::model::{Change, Range};
use crate::range::Samples;

/// The maximum number of tables, of counters and of nodes per finding.
const SHIFTS_MAX: usize = 2;

/// A rate has shifted if it rose or fell by this factor, and by this many events in total.
const FACTOR_MIN: f64 = 5.0;
const EVENTS_MIN: f64 = 100.0;

const TABLE_COUNTERS: [(&str, &str); 4] = [
    ("rows_scanned", "Rows read without an index"),
    ("rows_inserted", "Inserted rows"),
    ("rows_updated", "Updated rows"),
    ("rows_deleted", "Deleted rows"),
];

/// Lists the shifts on the symptom's node. The case's range is the first affected interval.
pub(super) fn on_node(case: Case<'_>) -> Outcome<Vec<Change>> {
    // The first interval is partly healthy, and agents read the tables' counters once a minute.
    let (time, case) = (case.range.to, case.widened(0, 2));
    let shifted = |kind, evidence: &Evidence, mut rates: Vec<(String, f64, f64)>| {
        let least = EVENTS_MIN / case.range.seconds;
        let factor = |(_, usual, now): &(String, f64, f64)| (usual.max(*now) + least) / (usual.min(*now) + least);
        rates.retain(|rate| factor(rate) >= FACTOR_MIN);
        rates.sort_by(|a, b| factor(b).total_cmp(&factor(a)));
        let change = |(what, usual, now): (String, f64, f64)| Change {
            kind,
            node: case.node.into(),
            other_nodes: 0,
            time,
            is_time_exact: false,
            text: format!("{what} went {} a second.", from_to(usual, now)),
            statement: None,
            sql: evidence.source.sql.clone(),
        };
        rates.into_iter().take(SHIFTS_MAX).map(change).collect::<Vec<_>>()
    };

    let (now, usual) = (table_rates(case, case.range)?, table_rates(case, case.history.reference)?);
    let mut rates = Vec::new();
    for row in now.rows.iter().filter(|_| !usual.rows.is_empty()) {
        let name = row.string("name");
        rates.extend(TABLE_COUNTERS.map(|(column, what)| {
            (format!("{what} in table {name}"), usual.named(&[name], column), row.value(column))
        }));
    }
    let mut changes = shifted("table", now, rates);

    let (now, usual) = (case.counters()?, case.usual().counters()?);
    let rates = now.rows.iter().filter(|_| !usual.rows.is_empty()).map(|row| {
        let name = row.string("name");
        (format!("Counter {name}"), usual.named(&[name], "per_second"), row.value("per_second"))
    });
    changes.extend(shifted("counter", now, rates.collect()));
    Ok(changes)
}

fn table_rates(case: Case<'_>, range: Range) -> Outcome<&Evidence> {
    let rates = TABLE_COUNTERS.map(|(column, _)| format!("COALESCE(SUM({column} / interval_s), 0) AS {column}"));
    let sql = format!(
        "SELECT table_name AS name, {}\nFROM {} WHERE {} AND interval_s > 0 GROUP BY 1 ORDER BY 1 LIMIT 10000",
        rates.join(", "),
        range.call("totals", "table_activity"),
        case.own()
    );
    case.query("Table activity", sql)
}

/// Lists the symptoms of other nodes that began with `own`, one per node. Those of a similar size come first.
pub(super) fn elsewhere<'a>(
    samples: &Samples,
    own: &Symptom,
    others: impl Iterator<Item = &'a Symptom>,
) -> Vec<Change> {
    let mut others: Vec<_> = others.filter(|other| other.began_with(own)).collect();
    let mismatch = |other: &Symptom| match own.rate > 0.0 && other.rate > 0.0 {
        true => (other.rate / own.rate).ln().abs(),
        false => f64::MAX,
    };
    others.sort_by(|a, b| mismatch(a).total_cmp(&mismatch(b)));
    let mut changes: Vec<Change> = Vec::new();
    for Symptom { claim, range, .. } in others {
        if changes.len() < SHIFTS_MAX && changes.iter().all(|change| change.node != claim.node) {
            changes.push(Change {
                kind: "node",
                node: claim.node.clone(),
                other_nodes: 0,
                time: claim.time.unwrap_or_else(|| samples.first_to_show(range).at),
                is_time_exact: claim.time.is_some(),
                text: claim.text.clone(),
                statement: claim.statement.clone(),
                sql: claim.sql.clone(),
            });
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::diagnosis::symptoms::Class;
    use crate::model::Link;
    use crate::range::Sample;

    #[test]
    fn symptom_of_another_node_is_dated_by_the_first_sample_that_shows_it() {
        let samples = Samples((0..30).map(|id| Sample { id, at: Timestamp(0).plus(60.0 * id as f64) }).collect());
        let [own, other] = ["a", "b"].map(|node| {
            Symptom::new(Class::Slower, samples.span(10, 29).unwrap(), Link::new(node, String::new(), String::new()))
        });
        assert_eq!(elsewhere(&samples, &own, [&other].into_iter())[0].time, Timestamp(0).plus(660.0));
    }
}
