//! The counter rules of `deltas()`. Readings are 60 s apart, starting at second 0.

use super::{Replica, START_US};

const STATEMENTS: &str =
    "statements_summary(digest text, exec_count uint, sum_latency uint, first_seen time, is_top_level bool)";
const STATUS: &str = "status(name text, value text, number double, kind text)";

/// One sample for each reading of a table.
fn sampled(definition: &str, readings: &[&str]) -> Replica {
    let mut replica = Replica::new();
    for rows in readings {
        replica.push("db/a", definition, rows);
        replica.sample();
    }
    replica
}

/// The digest, executions, latency, kind and lower-bound flag of each row.
async fn statements(replica: &mut Replica) -> String {
    let last = replica.fixture.state.history().latest_id();
    let from = format!("deltas('statements_summary', 1, {last})");
    let columns = "digest, exec_count, sum_latency, delta_kind, is_lower_bound";
    replica.query(&format!("SELECT {columns} FROM {from} ORDER BY sample_id, digest, exec_count")).await
}

#[tokio::test]
async fn statement_counter_increases_handle_growth_resets_and_duplicate_keys() {
    for (case, readings, expected) in [
        ("growth", &["a,10,100,-9,1; idle,5,50,-9,1", "a,14,180,-9,1; idle,5,50,-9,1"][..], "a,4,80,growth,false"),
        (
            "a reset in the middle",
            &["a,10,100,-9,1", "a,12,120,-9,1", "a,3,30,70,1", "a,4,45,70,1"],
            "a,2,20,growth,false; a,3,30,reset,true; a,1,15,growth,false",
        ),
        ("a reset counter overtakes its old value", &["a,10,100,-9,1", "a,25,300,30,1"], "a,25,300,reset,true"),
        ("without first_seen, any decrease resets the row", &["a,10,100,,1", "a,25,90,,1"], "a,25,90,reset,true"),
        ("picoseconds wrap at 2^64", &["a,10,18446744073709000,-9,1", "a,12,449,-9,1"], "a,2,1000,wrap,false"),
        ("a small decrease is no wrap", &["a,10,100,-9,1", "a,12,90,-9,1"], "a,2,,growth,true"),
        ("a new row in a complete list", &["a,1,1,,1", "a,1,1,,1; b,7,70,,1"], "b,7,70,new,false"),
        (
            "new rows in a truncated list",
            &[",900,9000,,1", ",403,4030,,1; fresh,7,70,30,1; old,502,5020,-500,1"],
            ",5,50,other,true; fresh,7,70,new,false; old,,,unknown,true",
        ),
        (
            "a row moves into the remainder",
            &["a,500,5000,-9,1; ,100,1000,,1", "a,510,5100,-9,1; ,100,1000,,1", ",613,6130,,1"],
            "a,10,100,growth,false; ,3,30,other,true; a,,,vanished,true",
        ),
        (
            "the list overflows for the first time",
            &["a,5,50,-9,1; b,9,90,-9,1", "b,9,90,-9,1; ,8,80,,1"],
            ",3,30,other,true; a,,,vanished,true",
        ),
        ("an eviction shrinks the remainder", &[",100,1000,,1", ",60,600,,1"], ",0,0,other,true"),
        (
            "an old row of a list that claims to be complete",
            &["a,1,1,-9,1", "a,1,1,-9,1; b,7,70,-500,1"],
            "b,,,unknown,true",
        ),
        (
            "nested and top-level executions are separate",
            &["a,1,10,,1; a,5,50,,0", "a,2,20,,1; a,8,80,,0"],
            "a,1,10,growth,false; a,3,30,growth,false",
        ),
        ("an upgraded agent starts to report is_top_level", &["a,10,100,,", "a,11,110,,1"], "a,1,10,growth,false"),
        ("a key that is not unique", &["a,1,1,,1; a,9,9,,1", "a,2,2,,1; a,9,9,,1"], "a,,,unknown,true"),
    ] {
        assert_eq!(statements(&mut sampled(STATEMENTS, readings)).await, expected, "{case}");
    }
}

#[tokio::test]
async fn statement_increases_are_computed_per_user_and_summary_window() {
    const TABLE: &str = "statements_summary(digest text, exec_count uint, sum_latency uint, sample_user text, \
                         summary_begin_time time, summary_end_time time)";
    for (case, readings, expected) in [
        (
            "PostgreSQL counts per user",
            &["a,1,1,ann,,; a,9,9,bob,,", "a,3,3,ann,,; a,12,12,bob,,"][..],
            "a,2,2,growth,false; a,3,3,growth,false",
        ),
        ("a renamed user", &["a,9,9,ann,,", "a,9,9,anne,,"], "a,,,vanished,true; a,,,unknown,true"),
        ("a window names an example user", &["a,1,1,ann,0,1800", "a,3,3,bob,0,1800"], "a,2,2,growth,false"),
        (
            "a window ends between two readings",
            &["a,5,5,ann,-1770,30; b,1,1,ann,-1770,30", "c,8,8,ann,30,1830"],
            "a,,,vanished,true; b,,,vanished,true; c,8,8,new,false",
        ),
        (
            "the same statement in the next window",
            &["a,5,5,ann,-1770,30", "a,6,6,ann,-1770,30; a,8,8,ann,30,1830", "a,8,8,ann,30,1830"],
            "a,1,1,growth,false; a,8,8,new,false",
        ),
    ] {
        assert_eq!(statements(&mut sampled(TABLE, readings)).await, expected, "{case}");
    }
}

#[tokio::test]
async fn counter_resets_are_detected_from_status_variables_even_if_the_counters_grew() {
    for (case, markers, expected) in [
        ("no restart", ["uptime_in_seconds,500", "uptime_in_seconds,560"], "a,15,200,growth,false"),
        ("a restart", ["uptime_in_seconds,500", "uptime_in_seconds,40"], "a,25,300,reset,true"),
        ("a restart with a longer uptime", ["Uptime,10", "Uptime,40"], "a,25,300,reset,true"),
        ("a reset", ["statements.stats_reset,monday", "statements.stats_reset,friday"], "a,25,300,reset,true"),
        ("CONFIG RESETSTAT", ["total_commands_processed,500", "total_commands_processed,40"], "a,25,300,reset,true"),
        ("a reset of other statistics", ["app.stats_reset,monday", "app.stats_reset,friday"], "a,15,200,growth,false"),
    ] {
        let mut replica = Replica::new();
        for (marker, rows) in markers.into_iter().zip(["a,10,100,,1", "a,25,300,,1"]) {
            replica.push("db/a", STATUS, &format!("{marker},,"));
            replica.push("db/a", STATEMENTS, rows);
            replica.sample();
        }
        assert_eq!(statements(&mut replica).await, expected, "{case}");
    }
}

/// The `status` rows that identify a server which started at this second.
fn identity(baseline: &str, run: &str, started_s: i64) -> String {
    let started_at_us = START_US + started_s * 1_000_000;
    format!("agent.baseline,{baseline},,; agent.server_run,{run},,; agent.server_started_at_us,{started_at_us},,")
}

#[tokio::test]
async fn another_server_is_a_new_baseline_but_a_restart_is_not() {
    const UNKNOWN: &str = ",,,unknown,true; a,,,unknown,true; gone,,,vanished,true; young,,,unknown,true";
    const EXACT: &str = ",74,740,other,true; a,190,800,growth,false; gone,,,vanished,true; young,7,70,new,false";
    let first = identity("a", "1", -900);
    for (case, before, after, expected) in [
        ("another server", first.clone(), identity("b", "2", -900), UNKNOWN),
        ("a switch and its reversal", first.clone(), identity("a-30", "1", -900), UNKNOWN),
        ("an identical container that a new agent sees", first.clone(), identity("a", "2", -500), UNKNOWN),
        ("a restart that keeps the counters", first.clone(), identity("a", "2", 30), EXACT),
        ("a new agent", first.clone(), identity("a", "1", -901), EXACT),
        ("an upgraded agent", "other,1,,".to_owned(), first.clone(), EXACT),
    ] {
        for is_stored in [false, true] {
            let mut replica = Replica::new();
            for (status, rows) in [
                (&before, "a,10,100,-9,1; gone,1,10,-9,1; ,5,50,,1"),
                (&after, "a,200,900,-9,1; young,7,70,30,1; ,80,800,,1"),
                (&after, "a,203,930,-9,1; young,7,70,30,1; ,80,800,,1"),
            ] {
                replica.push("db/a", STATUS, status);
                replica.push("db/a", STATEMENTS, rows);
                replica.sample();
                if is_stored {
                    replica.derive_sample();
                }
            }
            assert_eq!(statements(&mut replica).await, format!("{expected}; a,3,30,growth,false"), "{case}");
        }
    }
}

#[tokio::test]
async fn a_table_that_is_read_seldom_gets_its_new_baseline_when_it_is_read() {
    const TABLE: &str = "table_activity(schema_name text, table_name text, rows_read uint)";
    let mut replica = Replica::new();
    for (server, rows_read) in
        [("a", Some(1)), ("a", Some(3)), ("b", None), ("b", None), ("b", Some(900)), ("b", Some(905))]
    {
        replica.push("db/a", STATUS, &identity(server, server, -900));
        if let Some(rows_read) = rows_read {
            replica.push("db/a", TABLE, &format!("app,t,{rows_read}"));
        }
        replica.sample();
    }
    let deltas = |from: u64| {
        format!("SELECT sample_id, rows_read, delta_kind FROM deltas('table_activity', {from}, 6) ORDER BY sample_id")
    };
    replica.check(&deltas(1), "2,2,growth; 5,,unknown; 6,5,growth").await;
    replica.check(&deltas(4), "5,,unknown; 6,5,growth").await;
    replica.check("SELECT rows_read, is_lower_bound FROM totals('table_activity', 1, 6)", "7,true").await;
    replica.check("SELECT rows_read, is_lower_bound FROM rates('table_activity', 4, 5)", ",true").await;
}

#[tokio::test]
async fn metrics_of_another_running_process_are_a_new_baseline() {
    let reading = |started_s: i64, requests: u64| {
        format!("process_start_time_seconds,,{},gauge; req,,{requests},counter", START_US / 1_000_000 + started_s)
    };
    for (started_s, requests, expected) in [(-901, 500, "490.0,growth"), (30, 4, "4.0,reset"), (-500, 500, ",unknown")]
    {
        let (before, after) = (reading(-900, 10), reading(started_s, requests));
        let mut replica = sampled("metrics(name text, labels text, value double, type text)", &[&before, &after]);
        replica.check("SELECT value, delta_kind FROM deltas('metrics', 1, 2)", expected).await;
    }
}

#[tokio::test]
async fn only_status_counters_have_increases() {
    let sql = "SELECT name, number, delta_kind, is_lower_bound FROM deltas('status', 1, 2) ORDER BY name";
    for (readings, expected) in [
        (["q,,10,counter; threads,,1,gauge; x,,1,", "q,,15,counter; threads,,9,gauge; x,,2,"], "q,5.0,growth,false"),
        (["q,,10,counter; Uptime,900,,", "q,,10,counter; Uptime,20,,"], "q,10.0,reset,true"),
        (["q,,10,counter; app.stats_reset,a,,", "q,,15,counter; app.stats_reset,b,,"], "q,5.0,growth,true"),
        (["q,,10,counter", "q,,10,counter; r,,500,counter"], "r,,unknown,true"),
        (["q,,10,counter", "q,,10,counter; errorstat_OOM.count,,7,counter"], "errorstat_OOM.count,7.0,new,false"),
    ] {
        sampled(STATUS, &readings).check(sql, expected).await;
    }
}

#[tokio::test]
async fn session_samples_that_change_their_digest_count_once() {
    const TABLE: &str =
        "session_samples(digest text, wait_class text, samples uint, db_time_s double, first_seen time)";
    let sql = "SELECT digest, samples, db_time_s, delta_kind FROM deltas('session_samples', 1, 2) ORDER BY digest";
    for (readings, expected) in [
        (["own,lock,20,20,-20", "server,lock,30,30.5,-20"], "own,,,vanished; server,10,10.5,growth"),
        (["own,lock,20,20,-20", "server,cpu,30,30,-20"], "own,,,vanished; server,,,unknown"),
        (["a,lock,5,5,-9; own,lock,20,20,-20", "a,lock,26,26,-20"], "a,,,unknown; own,,,vanished"),
        (["a,lock,25,25,-20", "a,lock,20,20,-20; own,lock,6,6,-9"], "a,,,growth; own,,,unknown"),
        (["a,lock,20,20,-20", "a,lock,25,25,10; b,cpu,3,3,50"], "a,25,25.0,reset; b,3,3.0,new"),
    ] {
        sampled(TABLE, &readings).check(sql, expected).await;
    }
}

#[tokio::test]
async fn dropping_an_index_does_not_reset_the_counters_of_its_table() {
    let table = "table_activity(schema_name text, table_name text, rows_read uint, rows_inserted uint)";
    let mut replica = sampled(table, &["app,t,9000,500", "app,t,4000,510"]);
    replica
        .check("SELECT rows_read, rows_inserted, is_lower_bound FROM deltas('table_activity', 1, 2)", ",10,true")
        .await;
}

#[tokio::test]
async fn increases_span_samples_without_a_new_push_and_lost_samples_without_losing_counts() {
    let mut replica = sampled(STATEMENTS, &["a,10,0,-9,1"]);
    replica.sample();
    replica.push("db/a", STATEMENTS, "a,40,0,-9,1");
    replica.sample();
    replica.push("db/a", STATEMENTS, "a,41,0,-9,1");
    replica.lose_sample();
    replica.push("db/a", STATEMENTS, "a,45,0,-9,1");
    replica.push("db/late", STATEMENTS, "a,1000,0,-9,1");
    replica.sample();
    let sql = "SELECT node_id, previous_sample_id, sample_id, exec_count, interval_s, is_lower_bound \
               FROM deltas('statements_summary', 1, 5) ORDER BY 1, 2";
    replica.check(sql, "a,2,3,30,120.0,false; a,3,5,5,120.0,false; late,3,5,,,true").await;
    replica.check_warnings(&["(lost)"]);
}

#[tokio::test]
async fn prometheus_summaries_and_new_label_values_are_counted() {
    let sql = "SELECT name, labels, value, delta_kind FROM deltas('metrics', 1, 2) ORDER BY 1, 2";
    for (readings, expected) in [
        (
            [
                "rpc,0.9,1,summary; rpc_count,,5,summary; rpc_sum,,2,summary",
                "rpc,0.9,3,summary; rpc_count,,9,summary; rpc_sum,,4.5,summary",
            ],
            "rpc_count,,4.0,growth; rpc_sum,,2.5,growth",
        ),
        (["req,200,9,counter", "req,200,9,counter; req,500,400,counter"], "req,500,400.0,new"),
        (["up,,0,gauge", "up,,1,gauge; req,200,9000,counter"], "req,200,,unknown"),
    ] {
        sampled("metrics(name text, labels text, value double, type text)", &readings).check(sql, expected).await;
    }
}
