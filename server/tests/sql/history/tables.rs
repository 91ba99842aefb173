//! The tables of schema `history`, the index tables, `diff()`, `changes()` and `readings()`.

use unum_proto::model::Kept;
use unum_proto::stored::CreateBaseline;
use unum_proto::stored::history_change::Kind;
use unum_sql::{Error, Limits};

use super::{JOBS, LIMITS, Replica, three_samples};

#[tokio::test]
async fn a_history_table_has_the_rows_of_every_sample() {
    let mut replica = three_samples();
    let all = "SELECT sample_id, MINUTE(sampled_at), node_id, name, depth FROM history.jobs ORDER BY 1, 3, 4";
    let expected = "1,0,a,mail,1; 1,0,a,pdf,5; 2,1,a,mail,2; 2,1,a,pdf,5; 2,1,b,mail,7; 3,2,a,mail,3; 3,2,b,mail,7";
    replica.check(all, expected).await;
    replica.check_warnings(&[]);
    replica.check("SELECT COUNT(*) FROM history.cluster_jobs", "7").await;
    replica.check("SELECT COUNT(*) FROM (SELECT 1 FROM history.jobs LIMIT 5) some", "5").await;
    replica.check("SELECT sample_id FROM history.jobs WHERE depth = 5 AND node_id <> 'b' ORDER BY 1", "1; 2").await;
    replica.check("SELECT sample_id, sequence FROM history.nodes WHERE id = 'b' ORDER BY 1", "2,1; 3,1").await;
    let correlated =
        "SELECT id, (SELECT MAX(depth) FROM history.jobs j WHERE j.node_id <= n.id) FROM nodes n ORDER BY 1";
    replica.check(correlated, "a,5; b,7; c,7").await;
    replica.check("SHOW TABLES FROM history", "jobs; nodes").await;
    replica.query("CREATE VIEW total AS SELECT SUM(depth) AS depth FROM history.jobs").await;
    replica.check("SELECT * FROM total", "30").await;
    replica.sample();
    replica.check("SELECT * FROM total", "235").await;
}

#[tokio::test]
async fn conditions_on_time_skip_the_files_of_other_samples() {
    let mut replica = three_samples();
    replica.skip_sample();
    assert!(replica.fails("SELECT * FROM history.jobs", "sample 4").await.is_unavailable());
    for condition in ["sample_id IN (2)", "sampled_at = '2026-01-01 00:01:00'", "MINUTE(sampled_at) = 1 AND depth > 0"]
    {
        replica.check(&format!("SELECT SUM(depth) FROM history.jobs WHERE {condition}"), "14").await;
        replica.check_warnings(&[]);
    }
    replica.query("SET time_zone = '+02:00'").await;
    replica.check("SELECT SUM(depth) FROM history.jobs WHERE sampled_at = '2026-01-01 02:01:00'", "14").await;
}

#[tokio::test]
async fn a_scan_holds_one_node_in_memory_and_respects_the_limit() {
    let mut replica = Replica::with_limits(Limits { memory_bytes: 1 << 20, ..LIMITS });
    let rows = |count: usize| (0..count).map(|row| format!("{row:0>1000},1;")).collect::<String>();
    for node in 0..20 {
        replica.push(&format!("app/n{node}"), JOBS, &rows(100));
    }
    replica.push("big/big", JOBS, &rows(1500));
    replica.sample();
    for from in ["history.jobs", "cluster_jobs AS OF SAMPLE 1"] {
        let sql = format!("SELECT SUM(LENGTH(name)) FROM {from}");
        replica.check(&format!("{sql} WHERE node_type = 'app'"), "2000000").await;
        assert!(matches!(replica.fails(&sql, "query_memory_bytes_max").await, Error::TooLarge(_)));
    }
}

#[tokio::test]
async fn gaps_in_history_are_listed_and_reported_in_query_warnings() {
    let mut replica = three_samples();
    replica.lose_sample();
    replica.sample();
    replica.now_s += 600;
    replica.sample();
    let gaps = "SELECT previous_sample_id, next_sample_id, seconds, reason FROM information_schema.history_gaps";
    replica.check(gaps, "3,5,120.0,lost; 5,6,660.0,not sampled").await;
    let (lost, paused) = ("00:04:00.000000 UTC (lost)", "00:15:00.000000 UTC (not sampled)");
    for (from, warnings) in [
        ("history.jobs", &[lost, paused][..]),
        ("history.jobs WHERE sample_id <= 3", &[]),
        ("history.jobs WHERE sample_id BETWEEN 3 AND 4", &[lost]),
        ("history.jobs WHERE sampled_at > '2026-01-01 00:10:00'", &[paused]),
        ("history.jobs WHERE sampled_at > '2027-01-01'", &["no sample matches"]),
        ("history.jobs WHERE sampled_at < '2025-12-31 19:00:00'", &["SET time_zone"]),
        ("history.jobs WHERE sampled_at BETWEEN '2025-01-01' AND '2026-01-01'", &["history starts at sample 1"]),
        ("changes('jobs', 1, 5)", &[lost]),
        ("changes('jobs', '2025-01-01', 2)", &["the range starts at sample 1"]),
        ("changes('jobs', 2, '2026-01-01 00:12:00')", &["the range ends at sample 5", lost]),
    ] {
        replica.query(&format!("SELECT COUNT(*) FROM {from}")).await;
        replica.check_warnings(warnings);
    }
    for (call, expected) in [
        ("changes('jobs', 3, 1)", "ends before it starts"),
        ("diff('jobs', 3, 1)", "ends before it starts"),
        ("diff('jobs', 1, 4)", "is lost"),
        ("diff('jobs', 1)", "use diff('table', from, to"),
        ("diff('jobs', 1, 2, 'nome')", "unknown column nome"),
        ("diff('job', 1, 2)", "unknown table history.job"),
        ("deltas('jobs', 1, 2)", "no built-in counters"),
        ("deltas('jobs', 1, 2, 'depth', 'name')", "column name cannot be a counter"),
    ] {
        replica.fails(&format!("SELECT * FROM {call}"), expected).await;
    }
}

#[tokio::test]
async fn a_range_that_ends_now_omits_a_sample_that_is_slow_to_write() {
    let mut replica = three_samples();
    replica.skip_sample();
    replica.fixture.delayed_sample = Some(4);
    for source in ["history.jobs", "history.jobs WHERE sample_id > 1", "changes('jobs', 1, '2026-01-01 00:03:30')"] {
        replica.check(&format!("SELECT MAX(sample_id) FROM {source}"), "3").await;
        replica.check_warnings(&["still writing the latest sample, so the range ends at sample 3"]);
    }
    let latest = "SELECT MAX(sample_id) FROM information_schema.history_samples";
    replica.check(&format!("SELECT MAX(sample_id) FROM history.jobs WHERE sample_id = ({latest})"), "3").await;
    for source in ["history.jobs WHERE sample_id <= 4", "history.jobs WHERE sample_id > 3", "changes('jobs', 1, 4)"] {
        replica.fails(&format!("SELECT * FROM {source}"), "sample 4 is not available").await;
    }
    replica.change_history(Kind::CreateSample(Default::default()));
    replica.fails("SELECT * FROM history.jobs", "sample 4 is not available").await;
}

#[tokio::test]
async fn history_metadata_tables_describe_the_stored_history() {
    let mut replica = three_samples();
    let baseline = CreateBaseline { name: "calm".into(), first_sample: 1, last_sample: 2 };
    replica.change_history(Kind::CreateBaseline(baseline));
    replica.fixture.change("DROP TABLE cluster_jobs");
    replica.sample();
    for (sql, expected) in [
        ("sample_id, MINUTE(sampled_at), is_lost FROM history_samples LIMIT 2", "1,0,false; 2,1,false"),
        ("name, last_sample_id, ended_at FROM history_baselines", "calm,2,2026-01-01T00:01:00"),
        ("* FROM history_policy", "true,60,604800,10737418240,"),
        ("* FROM history_tables ORDER BY 1", "jobs,1,3; nodes,1,4"),
        ("table_name, blocks FROM history_usage WHERE bytes > 0", "jobs,1; nodes,1"),
    ] {
        replica.check(&format!("SELECT {}", sql.replace("FROM ", "FROM information_schema.")), expected).await;
    }
    replica.check("SELECT COUNT(*) FROM history.jobs", "7").await;
    replica.check_warnings(&["table jobs is missing from 1 of 4 samples"]);
    replica.check("SELECT node_id, change_type FROM changes('jobs', 3, 4)", "a,removed; b,removed").await;
}

#[tokio::test]
async fn column_whose_type_changed_gets_a_type_that_holds_all_its_past_values() {
    let mut replica = Replica::new();
    replica.push("app/a", "t(sign int, real int, word int, sample_id int)", "-1,1,1,7");
    replica.sample();
    replica.fixture.change("DROP TABLE cluster_t");
    replica.push("app/a", "t(sign uint, real double, word text, more int)", "18446744073709551615,1.5,x,2");
    replica.sample();
    let values = "SELECT sign, `real`, word, sample_id_, more, sample_id FROM history.t ORDER BY sample_id";
    replica.check(values, "-1,1.0,1,7,,1; 18446744073709551615,1.5,x,,2,2").await;
    let types = "SELECT data_type FROM information_schema.columns WHERE table_schema = 'history' AND table_name = 't'";
    replica.check(&format!("{types} AND ordinal_position <= 3"), "decimal; double; text").await;
}

#[tokio::test]
async fn diff_pairs_rows_by_key() {
    let mut replica = three_samples();
    let keyed = "app,a,changed,mail,1,3; app,a,removed,pdf,5,; app,b,added,mail,,7";
    replica.check("SELECT * FROM diff('jobs', 1, 3, 'name') ORDER BY node_id, name", keyed).await;
    let keyless = "SELECT change_type, old_depth, new_depth FROM diff('cluster_jobs', 1, 2) WHERE node_id = 'a'";
    replica.check(keyless, "removed,1,; added,,2").await;
    let nodes = "SELECT node_id, change_type, old_sequence, new_sequence FROM diff('nodes', 1, 2)";
    replica.check(nodes, "a,changed,1,2; b,added,,1").await;

    for rows in ["a,1; b,1; twice,1; twice,2", "a,2; b,1; twice,3; twice,4", "a,1; b,2; twice,3; twice,4"] {
        replica.push("app/a", "config(key text, value text)", rows);
        replica.sample();
    }
    let config = "SELECT `key`, change_type, COUNT(*) FROM diff('config', 4, 6) GROUP BY 1, 2 ORDER BY 1, 2";
    replica.check(config, "b,changed,1; twice,added,2; twice,removed,2").await;
}

#[tokio::test]
async fn diff_has_no_key_for_a_users_table_with_a_new_built_in_name() {
    let mut replica = three_samples();
    for rows in ["cache,1", "cache,2"] {
        replica.push("app/a", "memory_consumers(consumer text, size text)", rows);
        replica.sample();
    }
    let sql = "SELECT change_type, old_consumer, new_size FROM diff('memory_consumers', 4, 5) ORDER BY 1";
    replica.check(sql, "added,,2; removed,cache,").await;
}

#[tokio::test]
async fn changes_and_readings_functions_return_rows_for_each_sample() {
    let mut replica = three_samples();
    let changes = "SELECT sample_id, change_type, name, depth FROM changes('jobs', 1, 3) c WHERE c.node_id = 'a'";
    let expected = "2,added,mail,2; 2,removed,mail,1; 3,added,mail,3; 3,removed,mail,2; 3,removed,pdf,5";
    replica.check(&format!("{changes} ORDER BY 1, 2, 3"), expected).await;
    let readings = "SELECT node_id, sample_id, row_count, interval_s FROM readings('jobs', 1, 3) ORDER BY 1, 2";
    replica.check(readings, "a,1,2,; a,2,2,60.0; a,3,1,60.0; b,2,1,; b,3,1,").await;
    let two = "SELECT COUNT(*) FROM changes('jobs', ?, ?) UNION ALL SELECT COUNT(*) FROM readings('jobs', '1', 1)";
    let bounds = ["2026-01-01 00:01:00".into(), 3u64.into()];
    assert_eq!(replica.try_query(&format!("{two} ORDER BY 1"), &bounds).await.unwrap(), "1; 3");
}

#[tokio::test]
async fn empty_and_short_ranges_return_no_rows_and_a_warning() {
    let mut replica = three_samples();
    replica.fixture.change("DROP TABLE cluster_jobs");
    replica.now_s += 600;
    replica.sample();
    replica.sample();
    for (range, warning) in [
        ("'2025-01-01', '2025-01-02'", "the range has no samples; the oldest is sample 1"),
        ("'2027-01-01', '2027-01-02'", "the range has no samples; the latest is sample 5"),
        ("'2026-01-01 00:08:00', '2026-01-01 00:12:00'", "the range has no samples; the nearest are sample 3"),
        ("'2026-01-01 00:01:10', '2026-01-01 00:01:20'", "a comparison needs two samples"),
        ("4, 5", "no sample in this range has table jobs"),
    ] {
        for call in
            ["changes('jobs', {})", "deltas('jobs', {}, 'name', 'depth')", "rates('jobs', {}, '1m', 'name', 'depth')"]
        {
            replica.check(&format!("SELECT COUNT(*) FROM {}", call.replace("{}", range)), "0").await;
            replica.check_warnings(&[warning]);
        }
    }
}

#[tokio::test]
async fn a_corrected_text_value_leaves_a_column_numeric() {
    let mut replica = Replica::new();
    for (kind, rows) in [("int", "x,9; y,100"), ("text", "x,N/A; y,110"), ("int", "x,9; y,120"), ("int", "x,9; y,125")]
    {
        replica.fixture.change("DROP TABLE IF EXISTS cluster_lat");
        replica.push("app/a", &format!("lat(k text, ms {kind})"), rows);
        replica.sample();
        if kind == "text" {
            replica.query("SELECT MAX(ms) FROM history.lat").await;
            replica.check_warnings(&["its numbers sort as text"]);
        }
    }
    for (sql, expected, warnings) in [
        ("MAX(ms) FROM history.lat WHERE sample_id = 4", "125", &[][..]),
        ("k, ms FROM deltas('lat', 3, 4, 'k', 'ms')", "y,5", &[]),
        ("MAX(ms), COUNT(ms) FROM history.lat WHERE sample_id = 2", "110,1", &["column ms was TEXT"]),
        (
            "k, ms, is_lower_bound FROM totals('lat', 1, 4, NULL, 'k', 'ms') ORDER BY k",
            "x,,true; y,25,false",
            &["was TEXT"],
        ),
        ("new_ms FROM diff('lat', 1, 2, 'k') WHERE k = 'x'", "N/A", &["sort as text"]),
    ] {
        replica.check(&format!("SELECT {sql}"), expected).await;
        replica.check_warnings(warnings);
    }
}

#[tokio::test]
async fn identical_appended_rows_are_separate_changes() {
    let mut replica = Replica::new();
    for sample in 1..=62 {
        if sample <= 2 {
            let table = replica.table("log(m text)", "boom; boom");
            replica.push_table("app/a", table.added(Kept { rows: 2, bytes: 1000, age_ms: 86_400_000 }));
        }
        replica.sample();
    }
    // The rows are stored again in the second block, which is not a change.
    let sql = "SELECT sample_id, COUNT(*) FROM changes('log', 1, 62) WHERE change_type = 'added' GROUP BY 1";
    replica.check(sql, "2,2").await;
}

#[tokio::test]
async fn argument_errors_show_the_usage_once() {
    let mut replica = three_samples();
    for (call, expected) in [
        ("diff('jobs', 'shop', 'maria')", "to compare nodes"),
        ("rates('jobs', 2026-01-01, NOW())", "quoted times"),
        ("rates(jobs, 1, 2)", "usage: rates('table'"),
        ("totals('shop', 1, 2)", "choose nodes and rows with WHERE"),
        ("changes()", "use changes('table'"),
    ] {
        let error = replica.fails(&format!("SELECT * FROM {call}"), expected).await.to_string();
        assert_eq!(error.matches("('table', from, to").count(), 1, "{error}");
    }
    let missing = replica.fails("SELECT * FROM changes('lock_waits', 1, 2)", "lock_waits").await.to_string();
    assert!(!missing.contains("usage:"), "{missing}");
}
