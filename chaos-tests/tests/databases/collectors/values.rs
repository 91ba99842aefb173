//! A collector's table equals the output of the database's own client.

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::databases::{Database, Kind};

use crate::databases::Monitor;

const POSTGRES_VIEWS: [&str; 10] = [
    "SELECT name, vartype, enumvals, min_val FROM pg_settings",
    "SELECT * FROM pg_roles",
    "SELECT datname, datacl, datconnlimit, datistemplate FROM pg_database",
    "SELECT * FROM pg_stat_subscription",
    "SELECT * FROM pg_replication_slots",
    "TABLE pg_stat_archiver",
    "SELECT * FROM pg_indexes",
    "SELECT * FROM pg_timezone_abbrevs",
    "SELECT * FROM pg_available_extension_versions",
    "SHOW shared_buffers",
];

const MYSQL_VIEWS: [&str; 10] = [
    "SELECT * FROM information_schema.SCHEMATA",
    "SELECT * FROM information_schema.ENGINES",
    "SELECT * FROM information_schema.COLLATIONS",
    "SELECT * FROM information_schema.PLUGINS",
    "SELECT * FROM information_schema.EVENTS",
    "SELECT TABLE_NAME, ENGINE, CREATE_TIME FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'mysql'",
    "SELECT * FROM performance_schema.setup_consumers",
    "SHOW GLOBAL VARIABLES LIKE 'innodb_buffer%'",
    "SHOW COLUMNS FROM shop.t",
    "SHOW CHARACTER SET",
];

/// Removes the differences in how clients print the same Boolean, number or time.
fn canonical(value: &str) -> String {
    match (value, value.parse::<f64>()) {
        ("true", _) => "t".into(),
        ("false", _) => "f".into(),
        (_, Ok(number)) if value.contains('.') => number.to_string(),
        _ if value.get(10..11) == Some(" ") && value.get(13..14) == Some(":") => {
            let time = value.trim_end_matches("+00");
            if time.contains('.') { time.trim_end_matches('0').trim_end_matches('.') } else { time }.into()
        }
        _ => value.into(),
    }
}

async fn compare(monitor: &Monitor, kind: Kind, database: &Database, query: &str) -> Result<()> {
    monitor.collect("TIMEOUT '30s'", query, "ok", "").await?;
    let flags = match kind {
        Kind::Postgres => ["--pset=null=NULL", "--command=SET TimeZone = 'UTC'", "-c"],
        _ => ["--default-character-set=utf8mb4", "--init-command=SET time_zone = '+00:00'", "-e"],
    };
    let output = database.interactive_client().args(flags).arg(query).output()?;
    ensure!(output.status.success(), "{output:?}");
    let native = String::from_utf8(output.stdout)?;
    let mut expected = Vec::from_iter(native.lines().map(|line| Vec::from_iter(line.split('\t').map(canonical))));

    let result = monitor.client.query("SELECT * FROM cluster_c").await?;
    let columns = result.schema.fields().iter().map(|field| field.name()).take_while(|name| *name != "node_type");
    let mut found = Vec::from_iter(result.rows().map(|row| {
        let values = columns.clone().map(|name| row.get::<Option<String>>(name).unwrap());
        Vec::from_iter(values.map(|value| canonical(value.as_deref().unwrap_or("NULL"))))
    }));
    expected.sort();
    found.sort();
    assert_eq!(found, expected, "{query}");
    Ok(())
}

pub(super) async fn of_each_type(monitor: &Monitor, kind: Kind, database: &Database) -> Result<()> {
    let (own, unrepresentable) = match kind {
        Kind::Postgres => (
            "timestamptz '2026-03-01 12:00:00.25+02' AS at, ARRAY['a b', NULL] AS list, ROW(NULL, NULL) AS pair, \
             inet '10.0.0.1' AS address, true AS yes",
            "timestamptz 'infinity'",
        ),
        _ => (
            "TIMESTAMP '2026-03-01 12:00:00.25' AS at, JSON_ARRAY('a b', NULL) AS list, 18446744073709551615 AS most, \
             TIME '-100:00:00' AS span",
            "TIMESTAMP '0000-01-01 00:00:00'",
        ),
    };
    let query =
        format!("SELECT n, 1234.50 AS price, 'it''s é' AS words, {own}, '' AS blank, NULL AS absent FROM shop.t");
    compare(monitor, kind, database, &format!("{query}; -- a; b")).await?;
    compare(monitor, kind, database, &format!("{query} WHERE n < 0 -- no rows")).await?;
    let types = "SELECT data_type FROM information_schema.columns WHERE table_name = 'cluster_c' \
                 ORDER BY ordinal_position LIMIT 4";
    assert_eq!(monitor.text(types).await, "bigint\ndouble\ntext\ntimestamp");
    if kind != Kind::Postgres {
        let truncated = "SELECT LENGTH(GROUP_CONCAT(REPEAT(n, 2000000))) AS n FROM shop.t";
        monitor.collect("", truncated, "ok", "was cut by").await?;
    }
    monitor.collect("", &format!("SELECT {unrepresentable} AS at"), "ok", "cast it to text").await
}

pub(super) async fn of_system_views(monitor: &Monitor, kind: Kind, database: &Database) -> Result<()> {
    for query in if kind == Kind::Postgres { POSTGRES_VIEWS } else { MYSQL_VIEWS } {
        compare(monitor, kind, database, query).await?;
    }
    for (columns, why) in [("1 AS a, 2 AS A", "repeated"), ("1 AS node_id", "reserved")] {
        monitor.collect("", &format!("SELECT {columns}"), "failed", why).await?;
    }
    Ok(())
}
