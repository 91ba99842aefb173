//! Evaluation that MySQL cannot be the reference for: plans, NaN, memory limits and Unum's further time formats.

use unum_client::{DataType, Table};
use unum_sql::running::{self, Running};
use unum_sql::{Error, ErrorKind, warnings};

use crate::fixture::{Fixture, LIMITS};

fn fleet() -> Fixture {
    let mut fixture = Fixture::new(LIMITS);
    let columns = [("n", DataType::UInt64, ""), ("x", DataType::Float64, "")];
    for (n, x) in (0_u64..).zip([1.0, f64::NAN, 3.0, f64::INFINITY, f64::NEG_INFINITY]) {
        let table = Table::new("t", &columns).unwrap().row([n.into(), x.into()]);
        fixture.push("web", &format!("w{n}"), table.snapshot());
    }
    fixture
}

async fn result(fixture: &mut Fixture, sql: &str) -> String {
    fixture.answer_once(sql, &[]).await.expect(sql).unwrap().lines().trim().to_owned()
}

#[tokio::test]
async fn aggregates_skip_nan_and_infinity_with_a_warning() {
    let mut fixture = fleet();
    for (call, expected) in [
        ("SUM(x)", "4.0"),
        ("AVG(x)", "2.0"),
        ("STDDEV(x)", "1.0"),
        ("VAR_SAMP(x)", "2.0"),
        ("MEDIAN(x)", "2.0"),
        ("SUM(x * 2)", "8.0"),
        ("AVG(x / 2)", "1.0"),
        ("SUM(POW(x, 2))", "10.0"),
        ("MAX(IF(n < 3, x, 0))", "3.0"),
        ("AVG(x) OVER ()", "2.0"),
    ] {
        let sql = format!("SELECT {call} FROM cluster_t LIMIT 1");
        let run = async { (result(&mut fixture, &sql).await, warnings::taken()) };
        let (value, warnings) = running::scope(Running::default(), run).await;
        assert_eq!(value, expected, "{call}");
        assert!(warnings.iter().any(|warning| warning.message.contains("NaN or infinity")), "{call}: {warnings:?}");
    }
}

#[tokio::test]
async fn unguarded_overflow_stays_an_error() {
    let mut fixture = fleet();
    for sql in [
        "SELECT n FROM cluster_t WHERE n - 2 > 0",
        "SELECT n FROM cluster_t WHERE n > 0 AND n - 2 > 0",
        "SELECT n FROM cluster_t WHERE n = 0 OR n - 2 IN (SELECT 1)",
        "SELECT (SELECT t.n - 2) FROM cluster_t t",
        "SELECT SUM(1e308 + n) FROM cluster_t",
        "SELECT 18446744073709551615 + 1",
    ] {
        let error = fixture.answer_once(sql, &[]).await.err();
        assert!(matches!(error, Some(Error::Wrong(ErrorKind::OutOfRange, _))), "{sql}: {error:?}");
    }
}

#[tokio::test]
async fn filters_that_cannot_fail_reach_the_scan_and_run_on_whole_batches() {
    let mut fixture = fleet();
    let safe = "a.node_id = 'w3' AND (a.n / 7 > 0.1 OR a.node_type LIKE 'w%')";
    let joined = "cluster_t a JOIN cluster_t b ON a.x = b.x";
    for from in [format!("cluster_t a WHERE {safe}"), format!("{joined} WHERE a.n - 2 > 0 AND {safe}")] {
        let plan = result(&mut fixture, &format!("EXPLAIN SELECT a.n FROM {from}")).await;
        let scan = plan.lines().find(|line| line.contains("condition=")).expect(&plan);
        assert!(scan.contains("= w3") && scan.contains(" OR like(") && !scan.contains("lazy"), "{plan}");
    }
    let plan =
        result(&mut fixture, "EXPLAIN SELECT 1 FROM cluster_t a, cluster_t b WHERE a.n > 0 AND a.n - 1 = b.n").await;
    assert!(plan.contains("HashJoinExec"), "{plan}");
}

/// MySQL fails on these with some join orders.
#[tokio::test]
async fn condition_on_another_table_is_a_guard() {
    let mut fixture = fleet();
    for from in [
        "cluster_t a JOIN cluster_t b ON a.node_id = b.node_id WHERE b.n > 1 AND a.n - 2 > 1",
        "cluster_t b LEFT JOIN cluster_t a ON a.node_id = b.node_id AND b.n > 1 AND a.n - 2 > 1",
        "cluster_t a WHERE node_id IN (SELECT node_id FROM cluster_t WHERE n > 1) AND n - 2 > 1",
    ] {
        assert_eq!(result(&mut fixture, &format!("SELECT SUM(a.n) FROM {from}")).await, "4", "{from}");
    }
}

/// According to `date -d`, each text is 1772420400, which is 04:00 in Berlin.
#[tokio::test]
async fn offsets_are_converted_to_the_sessions_time_zone() {
    let mut fixture = fleet();
    for (zone, hour) in [("UTC", 3), ("+05:00", 8), ("Europe/Berlin", 4)] {
        fixture.answer_once(&format!("SET time_zone = '{zone}'"), &[]).await.unwrap();
        for clock in ["T05:00:00+02:00", "T03:00:00Z", " 05:00:00.0+02", " 00:30:00 -0230", " 03:00:00 UTC"] {
            let sql = format!(
                "SELECT HOUR(CAST(t AS DATETIME)), HOUR(t), HOUR(j.t2), FLOOR(UNIX_TIMESTAMP(t)), t = FROM_UNIXTIME(1772420400)
                 FROM (SELECT IF(n = 0, '2026-03-02{clock}', '') AS t FROM cluster_t WHERE n < 1) q,
                      JSON_TABLE(JSON_QUOTE(t), '$' COLUMNS (t2 DATETIME PATH '$')) j"
            );
            assert_eq!(result(&mut fixture, &sql).await, format!("{hour},{hour},{hour},1772420400,1"), "{zone}{clock}");
        }
    }
}

#[tokio::test]
async fn json_table_rejects_invalid_clauses_and_huge_results() {
    let mut fixture = fleet();
    let huge = "CONCAT('[', REPEAT('1,', 100000), '1]')";
    for (document, columns, expected) in [
        ("'1'", "a INT PATH 'a'", "not a valid JSON path"),
        ("'1'", "a POINT PATH '$'", "unsupported type"),
        ("'1'", "a INT PATH '$', A INT PATH '$'", "two columns named a"),
        ("'1'", "a TEXT PATH '$' DEFAULT 'x' ON EMPTY", "not a JSON value of its type"),
        ("'1'", "a INT PATH '$.a' ERROR ON EMPTY", "has no value"),
        ("'[]'", "a INT PATH '$' ERROR ON ERROR", "does not fit"),
        ("j.a", "a INT PATH '$'", "its own column"),
        (huge, "a JSON PATH '$', NESTED PATH '$[*]' COLUMNS (b INT PATH '$')", "bytes"),
    ] {
        let sql = format!("SELECT COUNT(a) FROM JSON_TABLE({document}, '$' COLUMNS ({columns})) j");
        let error = fixture.answer_once(&sql, &[]).await.err().expect(&sql).to_string();
        assert!(error.contains(expected), "{sql}: {error}");
    }
}
