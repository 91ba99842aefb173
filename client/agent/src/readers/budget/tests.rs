use futures::FutureExt;
use unum_proto::model::Value;

use super::*;
use crate::source::Kind;

const INTERVAL: Duration = Duration::from_secs(5);

fn budget(percent: Option<f64>, interval: Duration) -> Budget {
    Budget::new(percent, &SourceSpec { interval, ..SourceSpec::new(Kind::Postgres) })
}

/// Charges polls in which each table takes the given milliseconds on a server that is 30 ms away.
fn poll(budget: &Budget, times: usize, period: Duration, tables: &[(&'static str, u64)]) {
    let start = Instant::now();
    let request = |second: u64, ms: u64| Request {
        began: start + Duration::from_secs(second),
        took: Duration::from_millis(30 + ms),
    };
    let (mut requests, mut begun) = (vec![request(0, 0)], Vec::new());
    for (second, (table, ms)) in (1..).zip(tables) {
        requests.push(request(second, *ms));
        begun.push((*table, start + Duration::from_secs(second)));
    }
    (0..times).for_each(|_| budget.charge_poll(&requests, &begun, |_| period));
}

#[test]
fn only_the_most_expensive_collector_is_slowed_and_only_from_its_second_run() {
    // This allows 75 ms per poll, of which the two cheaper tables leave 50.
    let (budget, tables) =
        (budget(Some(1.5), INTERVAL), [("status", 20), ("io_stats", 5), ("statements_summary", 180)]);
    let slowdowns = || tables.map(|(table, _)| budget.slowdown(table));
    poll(&budget, 1, INTERVAL, &tables);
    assert_eq!(slowdowns(), [1, 1, 1]);
    poll(&budget, 1, INTERVAL, &tables);
    assert_eq!(slowdowns(), [1, 1, 4]);
    let expected: Row =
        vec!["pg".into(), "statements_summary".into(), 2u64.into(), 0.36.into(), 0.18.into(), 20.0.into(), true.into()];
    assert_eq!(budget.rows("pg")[2], expected);
    assert_eq!(budget.rows("pg")[0][1], Value::from(CONNECTION));
    poll(&budget, 1, INTERVAL, &[("statements_summary", 10)]);
    assert_eq!(slowdowns(), [1, 1, 1], "one fast run restores the interval");
}

#[test]
fn saturated_server_keeps_the_intervals_of_sessions_for_minutes_and_of_status_always() {
    let budget = budget(Some(1.5), INTERVAL);
    let tables = |ms: u64| [("processlist", ms), ("status", ms), ("io_stats", ms)];
    let slowdowns = || tables(0).map(|(table, _)| budget.slowdown(table));
    poll(&budget, 2, INTERVAL, &tables(2));
    poll(&budget, 2, INTERVAL, &tables(3_000));
    assert_eq!(slowdowns(), [1, 1, 1]);
    poll(&budget, 57, INTERVAL, &tables(3_000));
    assert_eq!(slowdowns(), [1, 1, 24]);
    poll(&budget, 1, INTERVAL, &tables(3_000));
    assert_eq!(slowdowns(), [3, 1, 24]);
}

#[test]
fn collector_that_cannot_fit_does_not_slow_the_others() {
    let (budget, tables) = (budget(Some(1.5), INTERVAL), [("processlist", 900), ("io_stats", 30), ("replication", 1)]);
    poll(&budget, 2, INTERVAL, &tables);
    assert_eq!(tables.map(|(table, _)| budget.slowdown(table)), [3, 1, 1]);
}

#[test]
fn short_interval_raises_the_default_budget_but_not_a_configured_one() {
    let interval = Duration::from_millis(200);
    for (percent, slowdown) in [(None, 1), (Some(4.0), 7)] {
        let budget = budget(percent, interval);
        poll(&budget, 2, interval, &[("io_stats", 50)]);
        assert_eq!(budget.slowdown("io_stats"), slowdown);
    }
}

#[test]
fn sessions_and_locks_are_deferred_together() {
    let (budget, tables) = (budget(Some(1.5), INTERVAL), [("processlist", 1), ("lock_waits", 100), ("status", 1)]);
    poll(&budget, 2, INTERVAL, &tables);
    let start = Instant::now();
    let read_at = BTreeMap::from(tables.map(|(table, _)| (table, start)));
    let deferred = |polls: u32| tables.map(|(table, _)| budget.defers(table, &read_at, start + INTERVAL * polls));
    assert_eq!([deferred(1), deferred(2)], [[true, true, false], [false; 3]]);
    assert!(!budget.defers("lock_waits", &BTreeMap::new(), start), "a failed poll makes every table due");
    let ping = Request { began: start, took: Duration::from_millis(30) };
    budget.charge_poll(&[ping], &[("lock_waits", start + INTERVAL)], |_| INTERVAL);
    assert_eq!(deferred(1), [false; 3], "a run without requests is free");
}

#[tokio::test]
async fn overlapping_requests_count_once_and_a_cancelled_one_counts() {
    let pause = Duration::from_millis(5);
    let request = || timed(async move { tokio::time::sleep(pause).await });
    request().await;
    let ((), requests) = measured(async {
        tokio::join!(request(), timed(request()));
        assert_eq!(timed(std::future::pending::<()>()).now_or_never(), None);
        request().await;
    })
    .await;
    assert_eq!(requests.len(), 3);
    assert!(requests[0].took >= pause && requests[2].took >= pause, "{requests:?}");
}
