//! The `status` table.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde_json::{Map, Value as Json};

use super::activity::{self, IN_TRANSACTION};
use super::replication::POSITION;
use super::session::Server;
use crate::readers::rows::{Named, text, text_ref};
use crate::readers::status::{Variable, writes};

/// The maximum number of databases whose counters are listed individually. Each has about 30 variables, so hundreds of
/// databases would exceed the size limit of a push.
const DATABASES_MAX: usize = 50;

/// The number of databases whose wraparound ages are listed, the oldest first.
const AGES_MAX: usize = 200;

const OTHER_DATABASES: &str = "(other databases)";

/// The only numeric column of `pg_stat_database` that is not a counter.
const GAUGE: &str = "numbackends";

const CHANGED_ROWS: [&str; 3] = ["tup_inserted", "tup_updated", "tup_deleted"];

/// Queries of `schema`, `name` and `value`. Without a name, the value is a row of `pg_stat_database` in JSON.
pub(super) fn queries(server: &Server) -> Vec<String> {
    let variable = |name: &str, value: &str, from: &str| {
        format!("SELECT NULL::text AS schema, {name}::text AS name, {value}::text AS value FROM {from}")
    };
    let counters = |view: &str| {
        variable(&format!("'{view}.' || key"), "value", &format!("pg_stat_{view} s, jsonb_each_text(to_jsonb(s))"))
    };
    let ages = |name: &str, age: &str| {
        format!(
            "SELECT datname::text AS schema, '{name}'::text AS name, {age}::text AS value FROM pg_database \
             ORDER BY {age} DESC, datname LIMIT {AGES_MAX}"
        )
    };
    let retained = format!("pg_wal_lsn_diff({POSITION}, restart_lsn)");
    let is_sender = activity::is_among("SELECT pid FROM pg_stat_get_wal_senders()");
    let with_snapshots = activity::sessions(server, &format!("{IN_TRANSACTION} OR {is_sender}"));
    let mut all = vec![
        "SELECT datname::text AS schema, NULL::text AS name, row_to_json(s)::text AS value FROM pg_stat_database s \
         WHERE datname IS NOT NULL"
            .to_owned(),
        ages("xid_age", "age(datfrozenxid)"),
        ages("multixact_age", "mxid_age(datminmxid)"),
        counters("bgwriter"),
        counters("archiver"),
        variable("'connections'", "count(*)", activity::clients(server)),
        // The oldest transaction ID that keeps VACUUM from removing rows.
        variable(
            "'oldest_xmin_age'",
            "coalesce(max(age(x)), 0)",
            &format!(
                "(SELECT unnest(ARRAY[backend_xmin, backend_xid]) FROM {with_snapshots} \
                 UNION ALL SELECT unnest(ARRAY[xmin, catalog_xmin]) FROM pg_replication_slots \
                 UNION ALL SELECT transaction FROM pg_prepared_xacts) horizons (x)"
            ),
        ),
        variable("'slot.' || slot_name || '.retained_bytes'", &retained, "pg_replication_slots"),
    ];
    // No counter reliably shows failed statements, but an idle session shows its last one. That gives a lower estimate
    // of the rate of writes, whatever their outcome. A session that has only just finished one suggests a higher rate.
    let is_recent_write = |start: &str, query: &str| {
        let keywords = writes::KEYWORDS.join("|");
        format!("{start} > now() - interval '2 s' AND {query} ~* '^[[:space:]]*({keywords})[[:space:]]'")
    };
    let writers = activity::sessions(
        server,
        &is_recent_write("pg_stat_get_backend_activity_start(backend)", "pg_stat_get_backend_activity(backend)"),
    );
    all.push(variable(
        "'writes.attempted_per_second'",
        "coalesce(sum(CASE WHEN query_start > now() - interval '250 ms' THEN 1 ELSE 0.5 END), 0)",
        &format!("{writers} WHERE state <> 'active' AND {}", is_recent_write("query_start", "query")),
    ));
    all.extend((server.number >= 140_000).then(|| counters("wal")));
    all.extend((server.number >= 170_000).then(|| counters("checkpointer")));
    if server.is_standby {
        let age = "extract(epoch FROM now() - last_msg_receipt_time)";
        all.push(variable("'wal_receiver.last_message_age_s'", age, "pg_stat_wal_receiver"));
    }
    all
}

/// Lists the counters of the busiest databases, and sums up those of the others.
#[derive(Debug, Default)]
pub(super) struct DatabaseCounters {
    listed: BTreeSet<String>,
    /// The previous counters of the databases that are not listed individually. They are never promoted to the list,
    /// because their totals would look like a burst.
    others: BTreeMap<String, Map<String, Json>>,
    /// The summed increases of the unlisted databases. They do not decrease when a database is dropped.
    sums: BTreeMap<String, f64>,
    changed_rows: writes::SustainedRate,
}

impl DatabaseCounters {
    /// The variables in the result of [`queries`].
    pub(super) fn variables(&mut self, rows: &[Named]) -> Vec<Variable> {
        let (mut variables, mut databases) = (Vec::new(), Vec::new());
        for row in rows {
            let (schema, value) = (text(row, "schema"), text_ref(row, "value").unwrap_or_default());
            match text(row, "name") {
                Some(name) => variables.push(Variable { schema, name, value: value.to_owned() }),
                // The JSON is unreadable only if the database's name is not UTF-8.
                None => databases.extend(schema.zip(serde_json::from_str(value).ok())),
            }
        }
        if !databases.is_empty() {
            self.add_databases(databases, &mut variables);
            let changes = variables.iter().filter(|variable| CHANGED_ROWS.contains(&variable.name.as_str()));
            let total = changes.filter_map(|variable| variable.value.parse::<f64>().ok()).sum();
            if let Some(rate) = self.changed_rows.next(Instant::now(), total) {
                variables.push(("writes.rows_per_second".to_owned(), format!("{rate:.3}")).into());
            }
        }
        variables.sort_by(|a, b| a.schema.cmp(&b.schema));
        variables
    }

    fn add_databases(&mut self, mut databases: Vec<(String, Map<String, Json>)>, variables: &mut Vec<Variable>) {
        databases.sort_by_cached_key(|(_, row)| std::cmp::Reverse(row.get("xact_commit").and_then(Json::as_u64)));
        self.listed.retain(|listed| databases.iter().any(|(database, _)| database == listed));
        self.sums.remove(GAUGE);
        let previous = std::mem::take(&mut self.others);
        for (database, mut row) in databases {
            row.retain(|name, _| name != "datid" && name != "datname");
            if self.listed.len() < DATABASES_MAX && !previous.contains_key(&database) {
                self.listed.insert(database.clone());
            }
            if self.listed.contains(&database) {
                let schema = Some(database);
                variables.extend(row.into_iter().map(|(name, value)| Variable {
                    schema: schema.clone(),
                    name,
                    value: plain(value),
                }));
                continue;
            }
            let previous = previous.get(&database);
            for (name, now) in row.iter().filter_map(|(name, value)| Some((name, value.as_f64()?))) {
                let before = previous.and_then(|row| row.get(name)?.as_f64()).unwrap_or(now);
                *self.sums.entry(name.clone()).or_default() +=
                    if name == GAUGE || now < before { now } else { now - before };
            }
            self.others.insert(database, row);
        }
        for (name, sum) in &self.sums {
            variables.push(Variable {
                schema: Some(OTHER_DATABASES.to_owned()),
                name: name.clone(),
                value: sum.to_string(),
            });
        }
    }
}

fn plain(value: Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => text,
        number => number.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combined_counters_of_small_databases_keep_increasing_across_drops_and_resets() {
        let mut counters = DatabaseCounters::default();
        let mut poll = |small: &[u64]| {
            let row = |(number, commits): (usize, &u64)| -> Named {
                let json = format!(r#"{{"numbackends":1,"xact_commit":{commits}}}"#);
                vec![("schema".into(), format!("d{number}").into()), ("value".into(), json.into())]
            };
            let rows: Vec<_> = [100; DATABASES_MAX].iter().chain(small).enumerate().map(row).collect();
            let mut variables = counters.variables(&rows);
            variables.retain(|variable| variable.schema.as_deref() == Some(OTHER_DATABASES));
            variables.into_iter().map(|variable| variable.value).collect::<Vec<_>>()
        };
        assert_eq!(poll(&[10, 20]), ["2", "0"]);
        assert_eq!(poll(&[15, 220]), ["2", "205"]);
        assert_eq!(poll(&[3]), ["1", "208"]);
    }
}
