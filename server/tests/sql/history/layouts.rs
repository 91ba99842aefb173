//! Tables that are stored by column give the same answers as the packed rows of feature level 2.

use unum_catalog::Command;
use unum_proto::model::FeatureLevel;

use super::Replica;

const TABLE: &str = "statements_summary(digest text, digest_text text, exec_count uint, sum_latency uint, note text)";

/// Five samples of nodes that change between few and many rows. The level is set before the second.
fn fleet(level: FeatureLevel) -> Replica {
    let mut replica = Replica::at(FeatureLevel::V2, crate::fixture::LIMITS);
    for sample in 0..5 {
        if sample == 1 {
            replica.apply(Command::SetLevel { at_us: replica.now_us(), level });
        }
        for (node, rows, step) in
            [("a", 3, 1), ("b", 120, 2), ("c", 97 + sample, 1), ("d", 102 - sample, 3), ("e", 150, 0)]
        {
            let row = |n: u64| format!("d{n},text é{},{},{},;", n % 7, 1 + n % 3 * sample * step, n * sample * step);
            replica.push(&format!("db/{node}"), TABLE, &String::from_iter((0..rows).map(row)));
        }
        replica.sample();
        replica.derive_sample();
    }
    replica
}

#[tokio::test]
async fn queries_and_history_return_the_same_results_for_row_and_columnar_layouts() {
    let (mut packed, mut by_column) = (fleet(FeatureLevel::V2), fleet(FeatureLevel::V3));
    let charged = "SELECT SUM(bytes) FROM catalog_usage";
    assert_ne!(packed.query(charged).await, by_column.query(charged).await);
    for change in [
        "DROP NODE 'db/a'",
        "ALTER TABLE cluster_statements_summary MODIFY sum_latency DOUBLE",
        "ALTER TABLE cluster_statements_summary DROP COLUMN digest_text",
        "DROP NODE 'db/c'",
    ] {
        [&mut packed, &mut by_column].into_iter().for_each(|replica| replica.fixture.change(change));
        for sql in [
            "SELECT * FROM cluster_statements_summary",
            "SELECT COUNT(*) FROM cluster_statements_summary",
            "SELECT * FROM cluster_statements_summary WHERE node_id = 'b' AND digest = 'd7'",
            "SELECT node_id, note FROM cluster_statements_summary WHERE digest = 'd110' AND status = 'up'",
            "SELECT digest FROM cluster_statements_summary WHERE note IS NULL LIMIT 130",
            "SELECT digest, SUM(sum_latency) FROM cluster_statements_summary GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 5",
            "SELECT TABLE_ROWS, DATA_LENGTH FROM information_schema.tables WHERE TABLE_NAME LIKE 'cluster_stat%'",
            "SELECT * FROM cluster_statements_summary AS OF SAMPLE 4 ORDER BY node_id, digest",
            "SELECT * FROM deltas('statements_summary', 1, 5) ORDER BY sample_id, node_id, digest",
        ] {
            let expected = packed.query(sql).await;
            assert!(!expected.is_empty(), "{sql}");
            assert_eq!(by_column.query(sql).await, expected, "{sql} after {change}");
        }
    }
}
