//! `AS OF`.

use unum_catalog::access::ActiveRoles;
use unum_catalog::{Command, LivenessChange, NodeStatus};
use unum_proto::model::{Kept, NodeKey, Value};
use unum_proto::stored::history_change::Kind;
use unum_sql::Error;

use super::{JOBS, Replica, START_US, three_samples};

#[tokio::test]
async fn every_as_of_syntax_reads_the_specified_sample() {
    let mut replica = three_samples();
    let revision = replica.fixture.state.history().sample(2).unwrap().revision;
    replica.query("SET @at = '2026-01-01 00:01:30'").await;
    for clause in [
        "SAMPLE 2".to_owned(),
        "SAMPLE (SELECT MAX(sample_id) - 1 FROM information_schema.history_samples)".to_owned(),
        format!("REVISION {revision}"),
        "TIMESTAMP '2026-01-01 00:01:00'".to_owned(),
        "TIMESTAMP '2026-01-01 00:01:59.999999'".to_owned(),
        "TIMESTAMP '2026-01-01 00:11:00' - INTERVAL 10 MINUTE".to_owned(),
        "TIMESTAMP NOW() - INTERVAL TIMESTAMPDIFF(SECOND, '2026-01-01 00:01:30', NOW()) SECOND".to_owned(),
        "TIMESTAMP '2026-01-01 02:01:00+02:00'".to_owned(),
        "TIMESTAMP @at".to_owned(),
    ] {
        let sql = format!("SELECT node_id, name, depth FROM cluster_jobs AS OF {clause} ORDER BY 1, 2");
        replica.check(&sql, "a,mail,2; a,pdf,5; b,mail,7").await;
    }
    replica.check_warnings(&["AS OF read sample 2 (2026-01-01 00:01:00.000000 UTC"]);
    for (unit, value) in [("TIMESTAMP", Value::Timestamp(START_US + 61_000_000)), ("SAMPLE", Value::Int64(2))] {
        let sql = format!("SELECT depth FROM cluster_jobs AS OF {unit} ? j WHERE j.node_id = ?");
        assert_eq!(replica.try_query(&sql, &[value, "b".into()]).await.unwrap(), "7");
    }
    replica.query("SET time_zone = '+02:00'").await;
    replica.check("SELECT SUM(depth) FROM cluster_jobs AS OF TIMESTAMP '2026-01-01 02:00:30'", "6").await;
}

#[tokio::test]
async fn as_of_queries_bypass_cached_plans_and_lookups() {
    let mut replica = three_samples();
    let lookup =
        |clause: &str| format!("SELECT depth FROM cluster_jobs {clause} WHERE node_id = 'a' AND name = 'mail'");
    for _ in 0..2 {
        for (clause, depth) in [("", "99"), ("AS OF SAMPLE 1", "1"), ("AS OF SAMPLE 3", "3")] {
            replica.check(&lookup(clause), depth).await;
        }
    }
    assert!(replica.fixture.lookups > 0);
}

#[tokio::test]
async fn views_joins_and_system_tables_read_the_sample() {
    let mut replica = three_samples();
    replica.query("CREATE VIEW deep AS SELECT node_id, depth FROM cluster_jobs WHERE depth > 4").await;
    replica.query("CREATE VIEW deepest AS SELECT MAX(depth) AS depth FROM deep").await;
    replica.check("SELECT * FROM deepest AS OF SAMPLE 1", "5").await;
    // The internal rewritten form of `AS OF` must be rejected as input, because it would bypass the checks on the
    // clause's text.
    replica.fails("SELECT * FROM nodes('#AS OF SAMPLE' => 1)", "unsupported construct").await;
    replica.check("SELECT * FROM deepest", "99").await;
    replica.check("SELECT id, sequence FROM nodes AS OF SAMPLE 2 ORDER BY id", "a,2; b,1").await;
    let join = "WITH n AS (SELECT id FROM nodes AS OF SAMPLE 1) \
                SELECT n.id, COUNT(*) FROM n JOIN cluster_jobs j AS OF SAMPLE 1 ON j.node_id = n.id GROUP BY n.id";
    replica.check(join, "a,2").await;

    for value in ["old", "new"] {
        replica.push("app/a", "config(key text, value text)", &format!("mode,{value}"));
        replica.push("unum/unum_1", JOBS, &format!("{value},0"));
        replica.sample();
    }
    replica.check("SELECT * FROM information_schema.cluster_config AS OF SAMPLE 4", "app,a,mode,old").await;
    replica.check("SELECT * FROM jobs AS OF SAMPLE 4", "old,0").await;
}

#[tokio::test]
async fn rows_have_the_schema_status_and_provenance_of_their_sample() {
    let mut replica = Replica::new();
    replica.push("app/a", JOBS, "mail,1");
    for line in ["first", "second"] {
        replica.push_table("app/b", replica.table("events(line text)", line).added(Kept::ALL));
        replica.now_s += 10;
    }
    let node = NodeKey::parse("app", "a").unwrap();
    let silences = vec![LivenessChange { node, epoch: 1, sequence: 1, status: NodeStatus::Down }];
    replica.apply(Command::Silences { at_us: replica.now_us(), silences });
    replica.sample();
    replica.push("app/a", "jobs(name text, depth text, owner text)", "mail,deep,ann");
    replica.sample();
    replica.fixture.change("DROP TABLE cluster_jobs");

    let past = "SELECT * FROM cluster_jobs AS OF SAMPLE 1";
    replica.check(past, "mail,1,app,a,down,2026-01-01T00:00:00,2026-01-01T00:00:00,6").await;
    replica.check_warnings(&["node app/a is down"]);
    assert_eq!(replica.fixture.answer(past).await.unwrap().unwrap().nodes, (0, 1));
    replica.check("SELECT depth, owner, status FROM cluster_jobs AS OF SAMPLE 2", "deep,ann,up").await;
    let events = "SELECT line, SECOND(collected_at) FROM cluster_events AS OF SAMPLE 2 ORDER BY 1";
    replica.check(events, "first,0; second,10").await;
}

#[tokio::test]
async fn as_of_query_fails_for_an_invalid_time_or_unavailable_sample() {
    let mut replica = Replica::new();
    replica.fails("SELECT * FROM nodes AS OF SAMPLE 1", "the cluster has no samples").await;
    let mut replica = three_samples();
    replica.lose_sample();
    replica.now_s += 3600;
    replica.push("app/a", "late(n int)", "1");
    replica.sample();
    replica.skip_sample();
    for (from, expected) in [
        ("cluster_jobs AS OF TIMESTAMP '2025-12-31 23:59:59'", "the oldest is sample 1 "),
        ("cluster_jobs AS OF TIMESTAMP '2026-01-01 00:03:10'", "is lost; the nearest are sample 3 "),
        ("cluster_jobs AS OF TIMESTAMP '2030-01-01'", "the latest is sample 6 "),
        ("cluster_jobs AS OF TIMESTAMP 'noon'", "'noon' is not a valid time"),
        ("cluster_jobs AS OF TIMESTAMP '2026-01-01 00:01 PM'", "is not a valid time"),
        ("cluster_jobs AS OF TIMESTAMP NULL", "NULL is not a valid time"),
        ("cluster_jobs AS OF SAMPLE 4", "is lost"),
        ("cluster_jobs AS OF SAMPLE 7", "sample 7 does not exist"),
        ("cluster_jobs AS OF SAMPLE -1", "not a valid sample ID"),
        ("cluster_jobs AS OF REVISION 8", "there is no sample at revision 8; the nearest are sample 1 "),
        ("cluster_late AS OF SAMPLE 3", "table late is not in sample 3"),
    ] {
        assert!(!replica.fails(&format!("SELECT * FROM {from}"), expected).await.is_unavailable());
    }
    for from in ["cluster_jobs AS OF SAMPLE 6", "history.jobs", "changes('jobs', 5, 6)"] {
        assert!(
            replica.fails(&format!("SELECT * FROM {from}"), "not available on this replica").await.is_unavailable()
        );
    }
    replica.change_history(Kind::Purge("jobs".into()));
    replica.fails("SELECT * FROM cluster_jobs AS OF SAMPLE 1", "excluded or purged").await;
    replica.fails("SELECT * FROM history.jobs", "unknown table history.jobs").await;
}

#[tokio::test]
async fn unsupported_uses_are_refused_instead_of_reading_the_present() {
    let mut replica = three_samples();
    replica.query("CREATE VIEW members AS SELECT * FROM replicas").await;
    for table in ["replicas", "members", "cluster_audit_log", "history.jobs", "information_schema.tables"] {
        replica.fails(&format!("SELECT * FROM {table} AS OF SAMPLE 1"), "does not support AS OF").await;
    }
    for (sql, expected) in [
        ("SELECT * FROM history.jobs AS OF SAMPLE 1", "replace the clause with a condition on sampled_at"),
        ("WITH n AS (SELECT * FROM nodes) SELECT * FROM n AS OF SAMPLE 1", "common table expression n"),
        ("SELECT * FROM (SELECT 1) d AS OF SAMPLE 1", "must follow a table name"),
        ("SELECT * FROM nodes AS OF SAMPLE (SELECT 1 FROM nodes AS OF SAMPLE 1)", "cannot be nested"),
        ("SELECT * FROM changes('jobs', 1, 2) c AS OF SAMPLE 1", "must follow a table name"),
        ("SELECT * FROM nodes FOR SYSTEM_TIME AS OF '2026-01-01'", "syntax error"),
        ("SELECT * FROM nodes AS OF '2026-01-01'", "syntax error"),
        ("SET @n = (SELECT COUNT(*) FROM nodes AS OF SAMPLE 1)", "only in SELECT, EXPLAIN, INSERT"),
        ("SHOW TABLES WHERE EXISTS (SELECT 1 FROM nodes AS OF SAMPLE 1)", "only in SELECT, EXPLAIN, INSERT"),
    ] {
        replica.fails(sql, expected).await;
    }
    assert!(replica.query("EXPLAIN SELECT * FROM nodes AS OF SAMPLE 1").await.contains("TableScan"));
}

#[tokio::test]
async fn one_statement_can_read_several_points_in_time() {
    let mut replica = three_samples();
    replica.query("CREATE VIEW deepest AS SELECT (SELECT MAX(depth) FROM cluster_jobs) AS depth").await;
    for (sql, expected) in [
        (
            "SELECT a.depth, b.depth, c.depth FROM cluster_jobs a AS OF SAMPLE 1
             JOIN cluster_jobs b AS OF SAMPLE 2 USING (node_id, name) JOIN cluster_jobs c USING (node_id, name)",
            "1,2,99",
        ),
        (
            "SELECT a.depth, b.depth, c.depth FROM deepest a AS OF SAMPLE 1, deepest b AS OF SAMPLE 2, deepest c",
            "5,7,99",
        ),
        ("SELECT id FROM nodes EXCEPT SELECT id FROM nodes AS OF SAMPLE 2", "c"),
        (
            "SELECT (SELECT SUM(depth) FROM cluster_jobs AS OF SAMPLE 2 WHERE node_id = id) FROM nodes ORDER BY id",
            "7; 7; ",
        ),
        ("SELECT id, new_depth FROM nodes AS OF SAMPLE 1 JOIN diff('jobs', 1, 2, 'name') ON node_id = id", "a,2"),
        ("WITH nodes AS (SELECT id FROM nodes) SELECT * FROM nodes AS OF SAMPLE 1", "a"),
        ("WITH nodes AS (SELECT id FROM nodes) SELECT DISTINCT id FROM nodes, cluster_jobs AS OF SAMPLE 1", "a"),
        ("WITH nodes AS (SELECT id FROM unum.nodes) SELECT MAX(id) FROM nodes, cluster_jobs AS OF SAMPLE 1", "c"),
        ("WITH nodes AS (SELECT unum.nodes.id FROM nodes AS OF SAMPLE 1) SELECT * FROM nodes AS OF SAMPLE 1", "a"),
    ] {
        replica.check(sql, expected).await;
    }
    let answer = replica.fixture.answer("SELECT 1 FROM cluster_jobs a AS OF SAMPLE 2, cluster_jobs b").await;
    assert_eq!(answer.unwrap().unwrap().nodes, (3, 3));
}

/// [`three_samples`] with views over the latest samples.
async fn with_views() -> Replica {
    const LATEST: &str = "(SELECT MAX(sample_id) FROM information_schema.history_samples)";
    let mut replica = three_samples();
    for view in [
        format!("sampled AS SELECT MAX(depth) AS n FROM cluster_jobs AS OF SAMPLE {LATEST}"),
        format!("changed AS SELECT MAX(new_depth) AS n FROM diff('jobs', {LATEST} - 1, {LATEST}, 'name')"),
    ] {
        replica.query(&format!("CREATE VIEW {view}")).await;
    }
    replica
}

#[tokio::test]
async fn views_over_history_follow_new_samples_and_keep_their_columns() {
    let mut replica = with_views().await;
    replica
        .query("CREATE VIEW early AS SELECT * FROM deltas('jobs', '2020-01-01', '2020-01-02', 'name', 'depth')")
        .await;
    replica.check("SELECT COUNT(*) FROM early", "0").await;
    replica
        .query("CREATE VIEW owned AS SELECT DISTINCT owner FROM changes('jobs', 1, NOW()), (SELECT 'me' owner) o")
        .await;
    let both = "SELECT sampled.n, changed.n FROM sampled, changed";
    replica.check(both, "7,3").await;
    replica.sample();
    replica.check(both, "99,99").await;
    replica.push("app/a", "jobs(name text, depth int, owner text)", "mail,1,ann");
    replica.sample();
    replica.check("SELECT * FROM owned", "me").await;
    replica.skip_sample();
    for view in ["sampled", "changed"] {
        replica.fails(&format!("SELECT * FROM {view} AS OF SAMPLE 1"), "does not support AS OF").await;
        replica.fails(&format!("SELECT * FROM nodes AS OF SAMPLE (SELECT n FROM {view})"), "to compute a time").await;
        assert!(replica.fails(&format!("SELECT * FROM {view}"), "not available").await.is_unavailable());
    }
}

#[tokio::test]
async fn views_over_history_require_the_privileges_of_the_reader() {
    let mut replica = with_views().await;
    replica.fixture.change("CREATE USER ann");
    for (grant, listed) in [("ON nodes", "0"), ("(name) ON cluster_jobs", "0"), ("ON cluster_jobs", "2")] {
        replica.fixture.change(&format!("GRANT SELECT {grant} TO ann"));
        replica.fixture.ask_as("ann", &ActiveRoles::All);
        replica.check("SELECT COUNT(*) FROM information_schema.views", listed).await;
        for view in ["sampled", "changed"] {
            let result = replica.try_query(&format!("SELECT * FROM {view}"), &[]).await;
            assert!(matches!((&result, listed), (Ok(_), "2") | (Err(Error::Denied(_)), "0")), "{grant}: {result:?}");
        }
    }
}

#[tokio::test]
async fn sampling_step_can_be_a_fixed_length_interval() {
    let mut replica = three_samples();
    let buckets =
        |step: &str| format!("SELECT COUNT(DISTINCT bucket) FROM rates('jobs', 1, 3, {step}, 'name', 'depth')");
    replica.check(&buckets("INTERVAL 1 MINUTE"), "2").await;
    replica.check(&buckets("INTERVAL 2 + 3 MINUTE"), "1").await;
    replica.fails(&buckets("INTERVAL 1 MONTH"), "cannot be in months").await;
    replica.fails(&buckets("INTERVAL -1 DAY"), "use a positive interval").await;
}

#[tokio::test]
async fn timestamps_stay_distinct_in_the_hour_repeated_by_daylight_saving_time() {
    let mut replica = Replica::new();
    // From `TZ=Europe/Berlin date -d @SECONDS`: 02:00 and 02:30 CEST, then 02:00 CET, on 2026-10-25.
    for (depth, at_s) in [(1, 1_792_886_400), (2, 1_792_888_200), (3, 1_792_890_000)] {
        replica.now_s = at_s - START_US / 1_000_000;
        replica.push("app/a", JOBS, &format!("mail,{depth}"));
        replica.sample();
    }
    replica.query("SET time_zone = 'Europe/Berlin'").await;
    replica.query("CREATE VIEW s AS SELECT depth AS n, sampled_at AS t FROM history.jobs").await;
    let mut wrong = Vec::new();
    for line in std::fs::read_to_string("tests/sql/history/instants.tsv").unwrap().lines() {
        let (sql, expected) = line.split_once('\t').unwrap();
        let found = replica.try_query(sql, &[]).await;
        wrong.extend((found.as_deref() != Ok(expected)).then(|| format!("{line}: {found:?}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
