//! Warnings about statements that succeed with a surprising result.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use unum_catalog::rbac::ActiveRoles;
use unum_client::Table;
use unum_proto::model::{DataType, Value};
use unum_sql::running::{self, Running};
use unum_sql::{QueryMemory, RowStream, warnings};

use super::fixture::{Fixture, LIMITS};

fn fixture() -> Fixture {
    let mut fixture = Fixture::new(LIMITS);
    fixture.configure("postgres", "log_statement", "ddl");
    for (table, columns, row) in [
        ("replication", ["role", "state"], ["replica", "streaming"]),
        ("processlist", ["db", "state"], ["shop", "active"]),
        ("jobs", ["queue", "owner"], ["mail", "'ann'"]),
        ("points", ["measurement", "fields"], ["backlog", r#"{"depth": 12}"#]),
        ("table_sizes", ["schema_name", "table_name"], ["public", "orders"]),
    ] {
        let table = Table::new(table, &columns.map(|name| (name, DataType::Text, ""))).unwrap();
        fixture.push("postgres", "configured", table.row(row.map(Into::into)).snapshot());
    }
    fixture
}

async fn finished(fixture: &Fixture, sql: &str) -> RowStream {
    let memory = QueryMemory::new(LIMITS.memory_bytes, CancellationToken::new());
    let mut rows = fixture.stream(sql, &memory).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    while rows.next().await.unwrap().is_some() {}
    rows
}

async fn hints(fixture: &Fixture, sql: &str) -> String {
    let run = async { finished(fixture, sql).await.into_hint().into_iter().chain(warnings::taken()).collect() };
    running::scope(Running::default(), run).await
}

#[tokio::test]
async fn queries_with_likely_mistakes_return_a_warning() {
    for (sql, expected) in [
        ("SELECT * FROM nodes WHERE id = 'tikv/tikv_2'", "did you mean 'tikv_2'?"),
        ("SELECT * FROM cluster_node_info n WHERE n.node_type = 'TiDB'", "did you mean 'tidb'?"),
        ("SELECT * FROM cluster_node_info WHERE node_id = 'shop'", "use one of: configured, pd_1"),
        ("SELECT * FROM nodes WHERE status = 'healthy'", "Node status: up, stale"),
        ("SELECT * FROM nodes WHERE status IN ('down', 'failing')", "Node status: up, stale"),
        ("SELECT * FROM nodes WHERE status IN ('a', 'b', 'c', 'd', 'e')", "Node status: up, stale"),
        ("SELECT * FROM nodes WHERE status <> 'ok'", "excludes no rows"),
        ("SELECT * FROM nodes WHERE status NOT IN ('a', 'b', 'c', 'd', 'e')", "Node status: up, stale"),
        ("SELECT * FROM cluster_replication WHERE 'master' != role", "or replica"),
        ("SELECT * FROM cluster_config WHERE status = 'pending'", "that of the row's node"),
        ("SELECT * FROM cluster_replication WHERE role = 'standby'", "or replica"),
        ("SELECT * FROM cluster_replication WHERE status = 'streaming'", "the column state"),
        ("SELECT * FROM config_changes WHERE state = 'waiting'", "running, canary"),
        ("SELECT * FROM inspection.findings WHERE state = 'open'", "pending, firing"),
        ("SELECT * FROM information_schema.tables WHERE table_schema = 'public'", "cluster_table_sizes"),
        ("SELECT * FROM cluster_config WHERE `key` = 'log_statements'", "did you mean 'log_statement'?"),
        ("SELECT * FROM cluster_config WHERE value = 'DDL'", "use ILIKE"),
        ("SELECT * FROM cluster_config WHERE 'key' = 'log_statement'", "in backticks"),
        ("SELECT * FROM cluster_config WHERE value > '1GB'", "alphabetically"),
        ("SELECT * FROM nodes WHERE id != NULL", "IS NOT NULL"),
        ("SELECT * FROM nodes WHERE id = 'tikv%'", "use LIKE"),
        ("SELECT * FROM nodes WHERE id =~ 'tikv.*'", "use REGEXP"),
        ("SELECT * FROM nodes WHERE ttl_ms > '5 s'", "plain number"),
        ("SELECT * FROM nodes WHERE \"id\" = 'pd_1'", "in backticks"),
        ("SELECT \"status\" FROM nodes", "in backticks"),
        ("SELECT \"total\", \"status\" FROM nodes", "in backticks"),
        ("SELECT \"status\" FROM nodes WHERE id = 'pd_1' OR id = 'tikv%'", "in backticks"),
        ("SELECT \"total\" FROM nodes WHERE id = 'tikv%'", "use LIKE"),
        ("SELECT NOW() - received_at FROM nodes", "TIMESTAMPDIFF"),
        ("SELECT * FROM nodes WHERE received_at BETWEEN 1767225600 AND 1767229200", "FROM_UNIXTIME"),
        ("SELECT id + ':' FROM nodes", "CONCAT"),
        ("SELECT FROM_UNIXTIME(1767225600000)", "by 1000"),
        ("SELECT DATE_FORMAT(NOW(), 'YYYY')", "%Y"),
        ("SELECT CONVERT_TZ(NOW(), 'UTC', 'Berlin')", "Europe/Berlin"),
        ("SELECT * FROM nodes WHERE received_at < 2026-12-29", "quote it"),
        ("SELECT * FROM nodes WHERE received_at > 12/28/2026", "quote it"),
        ("SELECT * FROM nodes WHERE received_at > 5", "duration column"),
        ("SELECT * FROM nodes WHERE received_at = '2001-02-03'", "DATE(column)"),
        ("SELECT * FROM nodes WHERE received_at BETWEEN NOW() AND NOW() - INTERVAL 1 HOUR", "earlier time first"),
        ("SELECT * FROM nodes WHERE received_at BETWEEN '2026-02-01' AND '2020-01-01 10:00'", "earlier time first"),
        ("SELECT * FROM nodes WHERE 1 < epoch < 5", "a < b AND b < c"),
        ("SELECT * FROM nodes WHERE id = 'pd_1' OR 'tidb_1'", "used as a condition"),
        ("SELECT * FROM nodes WHERE id = 'pd_1' AND id = 'tidb_1'", "use IN"),
        ("SELECT * FROM nodes WHERE id IN ('pd_1,tidb_1')", "quote each value"),
        ("SELECT * FROM nodes WHERE id LIKE 'tikv'", "'%text%'"),
        ("SELECT * FROM nodes WHERE id LIKE '[a-z]%'", "use REGEXP"),
        ("SELECT * FROM nodes WHERE id REGEXP 'ti%'", "use .*"),
        ("SELECT COUNT(*), MAX(ip) FROM nodes WHERE id = 'pd1'", "did you mean 'pd_1'?"),
        ("SELECT id FROM processlist WHERE time > 900", "cluster_processlist"),
        ("SELECT * FROM cluster_node_info WHERE collected_at BETWEEN '2001-01-01' AND '2001-01-02'", "sampled_at"),
        ("SELECT * FROM cluster_node_info WHERE node_id IN ('pd1', 'tidb1')", "did you mean"),
        ("SELECT 1 FROM cluster_config JOIN nodes n ON n.id = node_id WHERE n.status = 'online'", "Node status"),
        ("SELECT 1 FROM cluster_config JOIN nodes n ON n.id = node_id WHERE n.node_type = 'postgresql'", "'postgres'?"),
        ("SHOW CONFIG WHERE type = 'postgresql'", "'postgres'?"),
        ("SELECT * FROM cluster_config WHERE `key` = 'Threads_connected'", "cluster_status"),
        ("SELECT * FROM cluster_processlist WHERE state = 'blocked'", "cluster_lock_waits"),
        ("SELECT * FROM cluster_processlist WHERE db = 'configured'", "use node_id"),
        ("SELECT * FROM cluster_table_sizes WHERE table_name = 'public.orders'", "schema_name"),
        ("SELECT * FROM inspection.findings WHERE rule = 'absent'", "inspection.rules"),
        ("SELECT * FROM inspection.findings WHERE severity >= 'warning'", "alphabetically"),
        ("SELECT * FROM nodes WHERE labels LIKE '%env=prod%'", "JSON object"),
        ("SELECT id FROM nodes GO", "semicolon"),
        ("SELECT id FROM nodes WHERE id NOT IN ('a', NULL)", "remove the NULL"),
        ("SELECT id FROM nodes WHERE id = @node", "SET @name"),
        ("SELECT id FROM nodes WHERE epoch BETWEEN 9 AND 1", "smaller number first"),
        ("SELECT id FROM nodes WHERE received_at BETWEEN NOW() - INTERVAL 1 DAY AND NOW() - INTERVAL 2 DAY", "earlier"),
        ("SELECT id FROM nodes WHERE version < '10.6'", "SPLIT_PART"),
        ("SELECT id FROM nodes WHERE version < 10.6", "SPLIT_PART"),
        ("SELECT 1 FROM cluster_config WHERE value > '100'", "without quotes"),
        ("SELECT id FROM nodes WHERE id COLLATE utf8mb4_general_ci = 'PD_1'", "COLLATE is ignored"),
        ("SELECT /*+ MAX_EXECUTION_TIME(1000) */ 1", "SET max_execution_time"),
        ("SELECT COUNT(n.epoch > 5) FROM nodes n", "SUM(condition)"),
        ("SELECT COUNT(CASE WHEN epoch > 5 THEN 1 ELSE 0 END) FROM nodes", "SUM(condition)"),
        ("SELECT CASE ip WHEN NULL THEN 1 END FROM nodes", "IS NULL"),
        ("SELECT id FROM nodes WHERE id != 'a' OR id != 'b'", "NOT IN"),
        ("SELECT 1 FROM nodes a JOIN nodes b ON a.id = a.id", "with itself"),
        ("SELECT NOW() - INTERVAL 0.5 HOUR", "smaller unit"),
        ("SELECT received_at AT TIME ZONE 'Asia/Tokyo' FROM nodes", "CONVERT_TZ"),
        ("SELECT id FROM nodes WHERE id IN ('a' 'b')", "a comma"),
        (r"SELECT id FROM nodes WHERE id REGEXP '_\d'", "double it"),
        ("SELECT ip FROM nodes WHERE id REGEXP '/^pd/'", "slashes"),
        ("SELECT id FROM nodes WHERE id LIKE 'a|b'", "use REGEXP"),
        ("SELECT id FROM nodes WHERE ip = 'NULL'", "IS NULL"),
        ("SELECT id FROM nodes WHERE LOWER(id) = 'PD_1'", "same case"),
        ("SELECT id FROM nodes WHERE labels->'$.env' LIKE 'pr%'", "use ->>"),
        ("SELECT id FROM nodes WHERE received_at BETWEEN '2001-02-03' AND '2001-02-03'", "00:00"),
        ("SELECT 1 FROM cluster_jobs WHERE queue = 'mail '", "remove the spaces"),
        ("SELECT 1 FROM cluster_jobs WHERE owner = 'ann'", "quotes around it"),
        ("SELECT 1 FROM cluster_jobs WHERE queue LIKE 'MA%'", "use ILIKE"),
        ("SELECT UNIX_TIMESTAMP(1537479569)", "FROM_UNIXTIME"),
        ("SELECT SUBSTR(id, 0, 2) FROM nodes", "is at 1"),
        (r"SELECT REGEXP_REPLACE(id, '(a)', '\\1') FROM nodes", "as $1"),
        ("SELECT JSON_CONTAINS(labels, 'prod', '$.env') FROM nodes", "JSON_QUOTE"),
        ("SELECT 1 FROM nodes WHERE id = 'a' OR id = 'b' AND epoch > 1", "before OR"),
        ("SELECT 1 FROM nodes n WHERE epoch > 1 AND n.id = 'a' OR n.id = 'b' OR n.id LIKE 'c%'", "before OR"),
        ("SELECT FORMAT_BYTES(epoch) AS size FROM nodes ORDER BY size DESC", "the number itself"),
        ("SELECT 1024^3", "POWER"),
        ("SELECT '4MB' * 2", "convert each unit"),
        ("SELECT DATE_FORMAT(NOW(), '%H:%M')", "%i"),
        ("SELECT FORMAT(NOW(), 'yyyy')", "DATE_FORMAT"),
        ("SHOW TABLES LIKE 'cluster*'", "use %"),
        ("SHOW VARIABLES LIKE 'work_mem'", "SHOW CONFIG"),
        ("SHOW GLOBAL STATUS LIKE 'Innodb%'", "cluster_status"),
    ] {
        let hints = hints(&fixture(), sql).await;
        assert!(hints.contains(expected), "{sql}: {hints}");
    }
}

#[tokio::test]
async fn plausible_queries_get_no_hint() {
    for sql in [
        "SELECT * FROM nodes WHERE id = 'pd_1' AND status = 'down'",
        "SELECT * FROM nodes WHERE id = 'pd' || '_1' AND ip <=> NULL",
        "SELECT * FROM nodes WHERE id LIKE 'pd_9'",
        "SELECT * FROM nodes WHERE status NOT IN ('removed', 'down') AND status <> ''",
        "SELECT * FROM cluster_processlist WHERE state <> 'idle'",
        "SELECT COUNT(*) FROM nodes WHERE id = 'pd_1' AND status = 'down'",
        "SELECT COUNT(*) FROM nodes WHERE node_type LIKE 'tikv'",
        "SELECT 86400 / 60 / 60, 5 ^ 1 FROM nodes WHERE DATE(received_at) = '2001-02-03'",
        "SELECT COUNT(epoch > 5 OR NULL), COUNT(CASE WHEN epoch > 5 THEN 1 END) FROM nodes",
        "SELECT id FROM nodes WHERE id <> 'a' OR ip <> 'b'",
        r"SELECT id FROM nodes WHERE id REGEXP '^\\d' OR ip = 'it''s\n'",
        "SELECT NOW() - INTERVAL 0.5 SECOND, NOW() - INTERVAL 1.0 HOUR, 'a' COLLATE utf8mb4_bin",
        "SELECT 1 FROM `information_schema`.tables WHERE table_name COLLATE utf8_general_ci = 'nodes'",
        "SELECT 1 FROM cluster_jobs WHERE queue LIKE 'ma%' AND owner LIKE 'bob%'",
        "SHOW TABLES LIKE 'orders'",
        "SELECT 1 FROM nodes WHERE id = 'pd_1' OR (id = 'tidb_1' AND epoch > 1)",
        "SELECT 1 FROM nodes WHERE epoch > 1 AND id = 'pd_1' OR id = 'tidb_1' AND epoch > 2",
        "SELECT FORMAT_BYTES(epoch) AS size FROM nodes ORDER BY epoch",
        "SELECT go.id FROM nodes go",
        "SELECT * FROM nodes WHERE (node_type IN ('pd_1', 'pd_2') OR id IN ('pd_1', 'pd_2')) AND status = 'down'",
        "SELECT * FROM nodes WHERE node_type IN ('mysql', 'tidb') AND status = 'down'",
        "SELECT * FROM cluster_processlist WHERE state = 'idle in transaction' AND db = 'app'",
        "SELECT * FROM cluster_replication WHERE role IN ('source', 'replica') AND status = 'down'",
        "SELECT * FROM config_changes WHERE state IN ('running', 'canary', 'done', 'needs restart', 'cancelled')",
        "SELECT * FROM cluster_agents WHERE problem = 'not read'",
        "SELECT id FROM nodes WHERE LENGTH(id) BETWEEN 900 AND 2 * 500",
        "SELECT id FROM nodes WHERE id NOT IN ('a') AND id IS NULL",
        "SELECT id FROM nodes WHERE (@node IS NULL OR id = @node) AND id = @@version_comment || id",
        "SELECT MAX(LENGTH(id) - LENGTH(id)) FROM nodes WHERE node_type LIKE 'tikv'",
        "SELECT * FROM nodes WHERE id ILIKE 'root' OR id LIKE '%[ERROR]%' OR version = '2026-03-01'",
        "SELECT \"total\", COUNT(*) FROM nodes",
        "SELECT * FROM inspection.findings WHERE node_id = 'tikv_9'",
        "SELECT * FROM cluster_config WHERE value = '80%' OR value = '*' OR value = '%'",
        "SELECT \"id\" AS item FROM nodes WHERE version = \"id\"",
        "SELECT NOW() + 0, NOW() - INTERVAL 1 HOUR FROM nodes WHERE ttl_ms > '5' AND received_at > 20200101000000",
    ] {
        assert_eq!(hints(&fixture(), sql).await, "", "{sql}");
    }
}

#[tokio::test]
async fn quoted_column_is_explained_on_every_run() {
    let fixture = fixture();
    for _ in 0..3 {
        assert!(hints(&fixture, "SELECT \"status\" FROM nodes").await.contains("in backticks"));
    }
}

#[tokio::test]
async fn cached_plan_is_explained_with_its_current_values() {
    let fixture = fixture();
    for (id, is_explained) in [("pd_1", false), ("pd1", true), ("tidb_1", false)] {
        let hints = hints(&fixture, &format!("SELECT ip FROM nodes WHERE id = '{id}' ORDER BY ip")).await;
        assert_eq!(hints.contains("did you mean 'pd_1'?"), is_explained, "{id}: {hints}");
    }
}

#[tokio::test]
async fn result_with_rows_does_not_keep_the_state_for_a_hint() {
    let fixture = fixture();
    let rows = finished(&fixture, "SELECT id FROM cluster_node_info ORDER BY id").await;
    assert!(rows.rows() > 0);
    assert_eq!(Arc::strong_count(&fixture.state), 1);
}

#[tokio::test]
async fn hints_name_nothing_that_the_user_cannot_read() {
    let mut fixture = fixture();
    fixture.change("CREATE USER u");
    fixture.change("GRANT SELECT ON cluster_node_info TO u");
    fixture.change("GRANT CONFIG ON TYPE tikv TO u");
    fixture.ask_as("u", &ActiveRoles::All);
    assert_eq!(hints(&fixture, "SELECT * FROM cluster_node_info WHERE node_id = 'x'").await, "");
    // A hidden setting is indistinguishable from one that does not exist.
    for key in ["log_statement", "log_statements", "absent"] {
        let hint = hints(&fixture, &format!("SELECT * FROM cluster_config WHERE `key` = '{key}'")).await;
        assert_eq!(hint, "no row has this key; search with ILIKE '%part%', or read counters from cluster_status");
    }
}

async fn error(fixture: &mut Fixture, sql: &str, parameters: &[Value]) -> String {
    let Err(error) = fixture.answer_once(sql, parameters).await else { panic!("{sql} succeeded") };
    error.to_string()
}

#[tokio::test]
async fn errors_explain_invisible_characters_and_bound_keywords() {
    let mut fixture = fixture();
    assert!(error(&mut fixture, "SELECT id, \u{feff}status FROM nodes", &[]).await.contains("U+FEFF"));
    assert!(
        error(&mut fixture, "SELECT id FROM nodes ORDER BY id ?", &["DESC".into()]).await.contains("? binds a value")
    );
    assert!(!error(&mut fixture, "SELECT warehouse FROM cluster_jobs", &[]).await.contains("label"));
}

#[tokio::test]
async fn json_member_is_suggested_only_from_a_readable_column() {
    let (mut fixture, sql) = (fixture(), "SELECT depth FROM cluster_points");
    assert!(error(&mut fixture, sql, &[]).await.contains(r#"fields ->> '$."depth"'"#));
    fixture.change("CREATE USER u");
    fixture.change("GRANT SELECT (measurement) ON cluster_points TO u");
    fixture.ask_as("u", &ActiveRoles::All);
    assert!(!error(&mut fixture, sql, &[]).await.contains("fields"));
}

#[tokio::test]
async fn numbers_ordered_as_strings_are_explained_on_every_run() {
    let mut fixture = fixture();
    let mut table = Table::new("gauges", &["name", "value"].map(|name| (name, DataType::Text, ""))).unwrap();
    for row in [["depth", "9"], ["depth", "100"], ["mode", "fast"], ["level", "1"], ["level", "2"]] {
        table = table.row(row.map(Into::into));
    }
    fixture.push("postgres", "configured", table.snapshot());
    for (sql, is_explained) in [
        ("SELECT value FROM cluster_gauges WHERE name = 'depth' ORDER BY 1 DESC LIMIT 1", true),
        ("SELECT MAX(value) FROM cluster_gauges WHERE name = 'depth'", true),
        ("SELECT MAX(value) FROM cluster_gauges WHERE name = 'depth'", true),
        ("SELECT MAX(value + 0) FROM cluster_gauges WHERE name = 'depth'", false),
        ("SELECT MAX(value) FROM cluster_gauges WHERE name = 'level'", false),
        ("SELECT value FROM cluster_gauges ORDER BY value", false),
    ] {
        assert_eq!(hints(&fixture, sql).await.contains("`value` + 0"), is_explained, "{sql}");
    }
}

#[tokio::test]
async fn pipes_between_conditions_get_one_warning() {
    let hints = hints(&fixture(), "SELECT id FROM nodes WHERE id = 'a' || id = 'b'").await;
    assert_eq!(hints, "|| joins strings; combine conditions with OR");
}

#[tokio::test]
async fn tiny_latency_threshold_is_explained() {
    let mut fixture = fixture();
    let table = Table::new("statements_summary", &[("avg_latency", DataType::UInt64, "")]).unwrap();
    fixture.push("postgres", "configured", table.row([50_000_u64.into()]).snapshot());
    for (rest, is_explained) in [
        ("> 1000", true),
        ("> 0.5", true),
        ("BETWEEN 1 AND 5", true),
        ("> 0", false),
        (">= 1e9", false),
        ("> 5 * 1e6", false),
        ("/ 1e6 > 5", false),
    ] {
        let sql = format!("SELECT 1 FROM cluster_statements_summary WHERE avg_latency {rest}");
        assert_eq!(hints(&fixture, &sql).await.contains("nanoseconds"), is_explained, "{sql}");
    }
}
