//! Window frames and time buckets. The expected results of window functions are from MySQL 8.4.2.

use arrow::datatypes::{DataType, TimeUnit};

use crate::fixture::{Fixture, LIMITS};

const ROWS: &str = "WITH r(i, d, n, t) AS (
    SELECT 1, 0.1e0, 5, TIMESTAMP '2024-01-31 00:00:00' UNION ALL
    SELECT 2, 3e17, 3, TIMESTAMP '2024-01-31 00:00:01' UNION ALL
    SELECT 3, 0.2e0, NULL, TIMESTAMP '2024-01-31 00:05:00' UNION ALL
    SELECT 4, 9.9e0, 12, TIMESTAMP '2024-01-31 00:05:00' UNION ALL
    SELECT 5, 0.1e0, 7, TIMESTAMP '2024-02-01 01:00:00' UNION ALL
    SELECT 6, 0.1e0, -2, TIMESTAMP '2024-02-29 00:00:00' UNION ALL
    SELECT 7, NULL, NULL, TIMESTAMP '2024-03-31 00:00:00' UNION ALL
    SELECT 8, NULL, NULL, TIMESTAMP '2025-02-28 00:00:00' UNION ALL
    SELECT 9, 0e0, 1, NULL)";

async fn result(fixture: &mut Fixture, sql: &str) -> String {
    match fixture.answer_once(sql, &[]).await {
        Ok(answer) => answer.unwrap().lines().trim().trim_matches('"').to_owned(),
        Err(error) => error.to_string(),
    }
}

#[tokio::test]
async fn sliding_and_interval_frames_equal_mysql() {
    let mut fixture = Fixture::new(LIMITS);
    for line in std::fs::read_to_string("tests/sql/windows.tsv").unwrap().lines() {
        let (call, expected) = line.split_once('\t').unwrap();
        let sql = format!(
            "{ROWS} SELECT GROUP_CONCAT(COALESCE(CAST(x AS CHAR), '-') ORDER BY i SEPARATOR ' ')
             FROM (SELECT i, {call} AS x FROM r WINDOW w AS (ORDER BY t RANGE INTERVAL 5 MINUTE PRECEDING),
                   p AS (PARTITION BY i % 2), o AS (p ORDER BY t DESC)) q"
        );
        assert_eq!(result(&mut fixture, &sql).await, expected, "{call}");
    }
}

#[tokio::test]
async fn window_may_repeat_the_keys_of_its_base() {
    let sql = format!(
        "{ROWS} SELECT SUM(i) OVER (w PARTITION BY i % 2 ORDER BY i) FROM r WINDOW w AS (PARTITION BY i % 2 ORDER BY i)
         ORDER BY i DESC LIMIT 1"
    );
    assert_eq!(result(&mut Fixture::new(LIMITS), &sql).await, "25");
}

#[tokio::test]
async fn large_window_frames_accumulate_no_rounding_error_from_earlier_rows() {
    let sql = "WITH k(n) AS (VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)),
        r(i) AS (SELECT 100 * a.n + 10 * b.n + c.n FROM k a, k b, k c),
        v(i, d) AS (SELECT i, CASE WHEN i = 5 THEN 3e17 WHEN i % 11 > 0 THEN i * i % 17 / 10e0 END FROM r),
        f AS (SELECT i, SUM(d) OVER w AS s, VAR_SAMP(d) OVER w AS v, BIT_XOR(i) OVER w AS x FROM v
              WINDOW w AS (ORDER BY i ROWS 300 PRECEDING))
        SELECT ROUND(SUM(s), 6), ROUND(SUM(v), 9), SUM(x) FROM f WHERE i > 305";
    assert_eq!(result(&mut Fixture::new(LIMITS), sql).await, "151867.2,222.875092295,348735");
}

#[tokio::test]
async fn date_bin_accepts_intervals() {
    let mut fixture = Fixture::new(LIMITS);
    for (stride, expected) in [
        ("20 MINUTE", "2024-05-17T10:40:00"),
        ("2 * 10 MINUTE", "2024-05-17T10:40:00"),
        ("'1:30' HOUR_MINUTE", "2024-05-17T10:30:00"),
        ("1 WEEK", "2024-05-16T00:00:00"),
        ("1 QUARTER", "2024-04-01T00:00:00"),
    ] {
        let sql = format!("SELECT DATE_BIN(INTERVAL {stride}, TIMESTAMP '2024-05-17 10:47:13')");
        assert_eq!(result(&mut fixture, &sql).await, expected, "{stride}");
    }
}

/// Clients append `Z` to nanosecond timestamps.
#[tokio::test]
async fn datafusion_functions_return_nanoseconds_only_for_utc() {
    let mut fixture = Fixture::new(LIMITS);
    for zone in ["+02:00", "Europe/Berlin"] {
        fixture.answer_once(&format!("SET time_zone = '{zone}'"), &[]).await.unwrap();
        // According to `date -d @1715986800`, that is 2024-05-17 23:00 UTC and 2024-05-18 01:00 CEST.
        for (call, expected, is_utc) in [
            ("DATE_BIN(INTERVAL 1 DAY, FROM_UNIXTIME(1715986800))", "2024-05-18T00:00:00", false),
            ("TO_TIMESTAMP(FROM_UNIXTIME(1715986800))", "2024-05-18T01:00:00", false),
            ("DATE_TRUNC('month', DATE '2024-05-18')", "2024-05-01T00:00:00", false),
            ("TO_TIMESTAMP(1715986800)", "2024-05-17T23:00:00", true),
            ("DATE_BIN(INTERVAL 1 HOUR, TO_TIMESTAMP(1715986800))", "2024-05-17T23:00:00", true),
            ("DATE_BIN(INTERVAL 1 HOUR, '2024-05-18T01:30:00+02:00')", "2024-05-17T23:00:00", true),
        ] {
            let sql = format!("SELECT {call}");
            assert_eq!(result(&mut fixture, &sql).await, expected, "{zone}: {call}");
            let answer = fixture.answer_once(&sql, &[]).await.unwrap().unwrap();
            let unit = if is_utc { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
            assert_eq!(answer.batches[0].column(0).data_type(), &DataType::Timestamp(unit, None), "{zone}: {call}");
        }
    }
}

#[tokio::test]
async fn misplaced_intervals_are_rejected() {
    let mut fixture = Fixture::new(LIMITS);
    for (call, expected) in [
        ("SUM(i) OVER (ORDER BY t ROWS INTERVAL 1 DAY PRECEDING)", "use RANGE"),
        ("SUM(i) OVER (ORDER BY i RANGE INTERVAL 1 DAY PRECEDING)", "ordered by a date or time"),
        ("SUM(i) OVER (ORDER BY t RANGE 5 PRECEDING)", "needs a unit"),
        ("SUM(i) OVER (ORDER BY t RANGE INTERVAL -1 DAY PRECEDING)", "non-negative literal"),
        (
            "SUM(i) OVER (ORDER BY t RANGE BETWEEN INTERVAL 1 MONTH PRECEDING AND INTERVAL 40 DAY PRECEDING)",
            "same unit",
        ),
        ("SUM(i) OVER (w RANGE INTERVAL 1 DAY PRECEDING)", "it is not defined"),
        ("DATE_BIN(INTERVAL 0 DAY, t)", "use a positive interval"),
        ("INTERVAL 1 DAY", "INTERVAL is not a value"),
    ] {
        let error = result(&mut fixture, &format!("{ROWS} SELECT {call} FROM r")).await;
        assert!(error.contains(expected), "{call}: {error}");
    }
}
