//! `HISTOGRAM_QUANTILE`. The test `quantiles_equal_those_of_prometheus` compares it with the real program.

use super::Replica;

const METRICS: &str = "metrics(name text, labels text, type text, value double)";

fn buckets(counts: [u32; 4]) -> String {
    let row = |(bound, count)| format!(r#"t_bucket,{{"le":"{bound}"}},histogram,{count};"#);
    ["0.01", "0.04", "0.05", "+Inf"].into_iter().zip(counts).map(row).collect::<String>() + "idle,{},counter,5"
}

/// All new values lie between 0.04 and 0.05, so the lower buckets do not increase.
#[tokio::test]
async fn totals_keep_the_buckets_that_have_not_increased() {
    let mut replica = Replica::new();
    for count in 0..65 {
        replica.push("app/a", METRICS, &buckets([7, 7, 7 + count, 7 + count]));
        let rows = format!("0.01,0; 0.04,0; 0.05,{count}; inf,{count}");
        replica.push("app/a", "latency(le double, count uint)", &rows);
        replica.sample();
    }
    replica.fixture.change("ALTER TABLE cluster_latency SET KEY (le) COUNTERS (count)");

    for has_files in [false, true] {
        for function in ["totals", "rates"] {
            for (table, arguments) in
                [("metrics", "labels->>'$.le', value"), ("metrics", "labels->'$.le', value"), ("latency", "le, count")]
            {
                let sql =
                    format!("SELECT ROUND(HISTOGRAM_QUANTILE(0.7, {arguments}), 6) FROM {function}('{table}', 1, 65)");
                assert_eq!(replica.query(&sql).await, "0.047", "{sql}, {has_files}");
                replica.check_warnings(&[]);
            }
        }
        replica.check("SELECT COUNT(*) FROM totals('metrics', 1, 65)", "4").await;
        replica.maintain_derived();
    }
}

#[tokio::test]
async fn mistakes_are_refused_and_no_observations_give_null() {
    let mut replica = Replica::new();
    replica.push("app/a", METRICS, &buckets([0, 0, 0, 0]));
    replica.push("app/b", METRICS, &buckets([1, 2, 3, 4]));
    let sql = |arguments: &str| format!("SELECT HISTOGRAM_QUANTILE({arguments}) FROM cluster_metrics");
    let by_node = format!("{} GROUP BY node_id ORDER BY node_id", sql("0.5, labels->>'$.le', value"));
    replica.check(&by_node.replace("SELECT", "SELECT node_id,"), "a,; b,0.04").await;
    replica.check(&format!("{} WHERE FALSE", sql("0.5, labels->>'$.le', value")), "").await;
    for (arguments, expected) in [
        ("99, labels->>'$.le', value", "fraction from 0 to 1"),
        ("value, labels->>'$.le', value", "constant fraction"),
        ("0.5, NULLIF(labels->>'$.le', '+Inf'), value", "needs the bucket +Inf"),
        ("0.5, name, value", "pass a number, or the text +Inf"),
        ("0.5, labels->>'$.le', -value - 1", "pass le and then the count"),
        ("0.5, value", "three arguments"),
    ] {
        replica.fails(&sql(arguments), expected).await;
    }
}

/// Nine of ten values are at most 0.01, and the next bucket is empty. Rates are such counts divided by some time.
#[tokio::test]
async fn rounding_errors_of_rates_do_not_skip_empty_buckets() {
    let mut replica = Replica::new();
    replica.push("app/a", METRICS, &buckets([9, 9, 10, 10]));
    for seconds in 1..=20 {
        let sql = format!("SELECT HISTOGRAM_QUANTILE(0.9, labels->>'$.le', value / {seconds}) FROM cluster_metrics");
        replica.check(&format!("SELECT ROUND(({sql}), 6)"), "0.01").await;
    }
}
