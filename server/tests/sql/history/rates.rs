//! `rates()`, `totals()` and `node_totals()` on counters with known increments.

use super::Replica;

const STATUS: &str = "status(name text, value text, number double, kind text)";

/// Minutes 0 to 8. `q` grows by 60 in minutes 3 and 7, and `idle` never does.
fn bursts() -> Replica {
    let mut replica = Replica::new();
    for minute in 0..=8 {
        replica.push(
            "db/a",
            STATUS,
            &format!("q,,{},counter; idle,,5,counter; threads,,3,gauge", (minute + 1) / 4 * 60),
        );
        replica.sample();
        replica.derive_sample();
    }
    replica
}

#[tokio::test]
async fn rates_include_idle_time() {
    let mut replica = bursts();
    for (sql, expected) in [
        (
            "name, number, peak_rate, interval_s FROM rates('status', 1, 9, NULL)",
            "idle,0.0,0.0,480.0; q,0.25,1.0,480.0",
        ),
        ("MINUTE(bucket), number FROM rates('status', 2, 8, '2m') WHERE name = 'q'", "2,0.5; 4,0.0; 6,0.5"),
        ("MINUTE(bucket), number FROM rates('status', 4, 8, INTERVAL 4 MINUTE) WHERE name = 'q'", "4,0.25"),
        ("MINUTE(bucket), number FROM rates('status', 3, 5, '200ms') WHERE name = 'q'", "3,1.0; 4,0.0"),
        ("name, number, first_sample_id, last_sample_id FROM totals('status', 1, 9)", "q,120.0,4,8"),
        ("sample_id, number FROM node_totals('status', 3, 5)", "4,60.0; 5,0.0"),
    ] {
        replica.check(&format!("SELECT {sql} ORDER BY 1"), expected).await;
        replica.check_warnings(&[]);
    }
}

#[tokio::test]
async fn rates_are_null_without_a_reading_or_a_sample() {
    let mut replica = bursts();
    replica.sample();
    replica.now_s += 120;
    replica.push("db/a", STATUS, "q,,240,counter");
    replica.sample();
    let sql = "SELECT MINUTE(bucket), number FROM rates('status', 8, 11, '1m') WHERE name = 'q' ORDER BY 1";
    replica.check(sql, "8,0.0; 9,; 10,; 11,; 12,0.5").await;
    replica.check_warnings(&["(not sampled)"]);
    replica.fails("SELECT * FROM rates('status', 1, 11, '1us')", "use a longer step").await;
    for step in ["0", "-5", "1.5", "'0s'", "'soon'", "'9999999years'"] {
        replica.fails(&format!("SELECT * FROM rates('status', 1, 11, {step})"), "not a valid step").await;
    }
}

#[tokio::test]
async fn total_that_overflows_its_type_is_flagged_as_a_lower_bound() {
    let mut replica = Replica::new();
    for count in [i64::MIN, -1, i64::MAX - 1] {
        replica.push("db/a", "t(n int)", &count.to_string());
        replica.sample();
    }
    replica.check("SELECT n, is_lower_bound FROM totals('t', 1, 3, NULL, '', 'n')", "9223372036854775807,true").await;
}

#[tokio::test]
async fn a_series_has_no_rate_while_it_is_absent() {
    let mut replica = Replica::new();
    for rows in ["q,,5,counter", "q,,5,counter", "", "", "q,,9,counter", "q,,9,counter"] {
        replica.push("db/a", STATUS, rows);
        replica.sample();
    }
    replica.check("SELECT sample_id, number FROM rates('status', 1, 6) ORDER BY 1", "2,0.0; 3,; 4,; 5,; 6,0.0").await;
}

#[tokio::test]
async fn a_gauge_with_a_text_value_does_not_split_a_series() {
    let mut replica = Replica::new();
    for rows in ["t,1,7", "t,3,N/A", "t,6,9"] {
        replica.push("db/a", "table_activity(table_name text, rows_read uint, dead_rows text)", rows);
        replica.sample();
    }
    replica.check("SELECT table_name, rows_read FROM totals('table_activity', 1, 3)", "t,5").await;
}
