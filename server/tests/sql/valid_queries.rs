//! Valid queries that resemble mistakes.

use unum_client::Table;
use unum_proto::model::DataType;
use unum_sql::running::{self, Running};
use unum_sql::warnings;

use crate::fixture::{Fixture, LIMITS};

#[tokio::test]
async fn valid_queries_get_no_advice_and_a_cached_plan() {
    let mut fixture = Fixture::new(LIMITS);
    let stock = Table::new("stock", &[("sku", DataType::Text, "")]).unwrap();
    fixture.push("app", "shop", stock.row(["9".into()]).row(["100".into()]).snapshot());
    for sql in [
        "SELECT id FROM nodes WHERE ip IN ('Smith, Ann')",
        "SELECT epoch * 2048/8/2 FROM nodes",
        "SELECT id FROM nodes WHERE id = 'a' OR id = 'b' AND epoch > 100",
        "SELECT sku FROM cluster_stock ORDER BY sku",
    ] {
        for is_cached in [false, true] {
            let run = async {
                let answer = fixture.answer_once(sql, &[]).await.unwrap().unwrap();
                assert_eq!(answer.was_kept, is_cached, "{sql}");
                warnings::taken()
            };
            assert_eq!(running::scope(Running::default(), run).await, [], "{sql}");
        }
    }
}
