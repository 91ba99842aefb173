//! Detects optimizer workarounds that DataFusion no longer needs. The correct results are in `slt/select.slt`.

use crate::fixture::{Fixture, LIMITS};

/// The test runtime has one thread, which also makes the order of partitions deterministic.
#[tokio::test]
async fn every_workaround_is_still_needed() {
    let mut unnecessary = Vec::new();
    for line in std::fs::read_to_string("tests/sql/workarounds.tsv").unwrap().lines() {
        let (name, sql) = line.split_once('\t').unwrap();
        let run = async |disabled| {
            unum_sql::disable_workaround(disabled);
            Fixture::new(LIMITS).answer_once(sql, &[]).await.map(|answer| answer.unwrap().lines())
        };
        let expected = run(None).await.expect(sql);
        if run(Some(name)).await.is_ok_and(|rows| rows == expected) {
            unnecessary.push(line.to_owned());
        }
    }
    assert!(unnecessary.is_empty(), "these work without their workaround; try to delete it: {unnecessary:#?}");
}
