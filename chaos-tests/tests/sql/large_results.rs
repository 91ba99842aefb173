//! Tests of results that span the blocks, buffers and chunks of the MySQL and HTTP encoders.

use anyhow::Result;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::http::Http;

#[tokio::test(flavor = "multi_thread")]
async fn large_results_arrive_complete_and_in_order() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let member = cluster.member(1);
    let http = Http::new(&member.http_addr);
    let mut mysql = Conn::from_url(format!("mysql://root@{}/?prefer_socket=false", member.mysql_addr)).await?;
    // The second result may reuse the first one's buffer. The third is too large to buffer, and is streamed.
    for (count, letter) in [(800_i64, "a"), (500, "b"), (2_500, "c")] {
        let sql = format!(
            "WITH RECURSIVE d AS (SELECT 0 AS i UNION ALL SELECT i + 1 FROM d WHERE i < 49) \
             SELECT a.i * 50 + b.i AS n, REPEAT('{letter}', 1000) AS t FROM d a CROSS JOIN d b ORDER BY n LIMIT {count}"
        );
        let expected: Vec<(i64, String)> = (0..count).map(|n| (n, letter.repeat(1_000))).collect();

        // A failing `assert_eq!` would print megabytes.
        let rows: Vec<(i64, String)> = mysql.query(sql.as_str()).await?;
        assert!(rows == expected, "text protocol, {count} rows");
        let rows: Vec<(i64, String)> = mysql.exec(sql.as_str(), ()).await?;
        assert!(rows == expected, "binary protocol, {count} rows");

        let lines: Vec<String> = expected.iter().map(|(n, text)| format!("{{\"n\":{n},\"t\":\"{text}\"}}\n")).collect();
        let (response, body) = http.open("POST /v1/query?format=ndjson", &sql).await?;
        assert_eq!(response.status, 200, "{response}");
        assert!(String::from_utf8(body.bytes().await?)? == lines.concat(), "HTTP, {count} rows");
    }
    Ok(())
}
