//! Tests of query administration: hostile queries cause no leadership loss, any query can be killed, and executed
//! queries appear in the system tables.

use std::time::Duration;

use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::query::number;
use unum_client::{Client, Error};

/// A join that runs practically forever with little memory.
const HOSTILE: &str = "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 3000) \
                       SELECT count(*) FROM n a CROSS JOIN n b CROSS JOIN n c WHERE a.i + b.i * c.i = -1";

/// The ID of the hostile query in the replica's local process list.
async fn hostile_id(client: &Client) -> Option<i64> {
    number(client, "SELECT id AS n FROM information_schema.processlist WHERE info LIKE 'WITH RECURSIVE%' LIMIT 1").await
}

#[tokio::test(flavor = "multi_thread")]
async fn query_is_killed_from_any_replica_and_on_disconnect() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let (at_1, at_2) = (cluster.client(1)?, cluster.client(2)?);
    let run = |client: &Client| {
        let client = client.clone().with_timeout(Duration::from_secs(60)).with_user("dba");
        tokio::spawn(async move { client.query(HOSTILE).await })
    };

    let hostile = run(&at_1);
    let id = until("the query runs", async || hostile_id(&at_1).await).await?;
    let shown = at_1.query("SHOW FULL PROCESSLIST").await?;
    let users: Vec<String> = shown.rows().filter_map(|row| row.get("User").ok()).collect();
    assert!(users.contains(&"dba".to_owned()), "{users:?}");
    at_2.query(&format!("KILL QUERY {id}")).await?;
    let error = hostile.await?.err();
    assert!(matches!(&error, Some(Error::Statement(why)) if why.message.contains("was killed")), "{error:?}");
    until("the killed query has ended", async || hostile_id(&at_1).await.is_none().then_some(())).await?;
    let error = at_2.query(&format!("KILL QUERY {id}")).await.err();
    assert!(
        matches!(&error, Some(Error::Statement(why)) if why.message.contains("no running query has ID")),
        "{error:?}"
    );

    let hostile = run(&at_1);
    until("the query runs", async || hostile_id(&at_1).await).await?;
    hostile.abort();
    until("the disconnected client's query ends", async || hostile_id(&at_1).await.is_none().then_some(())).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_works_on_a_new_peer_connection() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    // The two followers have not yet used the connection that KILL needs.
    let leader = cluster.leader(1).await?;
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let at = cluster.client(followers[0])?;
    for number in [1, 2] {
        let error = at
            .query(&format!("KILL {}", (followers[1] << 32) + 999_000 + number))
            .await
            .expect_err("no query has this ID");
        assert!(error.to_string().contains("no running query has ID"), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn query_statistics_are_visible_from_every_replica() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(3, "[sql]\nslow_query_threshold_ms = 0\n[publish]\ninterval_ms = 200\n").await?;
    let at_1 = cluster.client(1)?.with_user("dba");
    let at_2 = cluster.client(2)?;
    for threshold in [1, 2, 3] {
        at_1.query(&format!("SELECT id FROM nodes WHERE sequence > {threshold} AND id <> 'marked'")).await?;
    }
    at_1.query("SELECT nonsense FROM nodes WHERE id = 'marked'").await.expect_err("the column does not exist");
    let summary = "SELECT sum(exec_count) AS n FROM cluster_statements_summary \
                   WHERE node_id = 'unum_1' AND digest_text = 'select id from nodes where sequence > ? and id <> ?'";
    until("three executions under one digest", async || number(&at_2, summary).await.filter(|n| *n == 3)).await?;
    let failed = "SELECT count(*) AS n FROM information_schema.cluster_slow_query WHERE instance = 'unum_1' \
                  AND user = 'dba' AND NOT succ AND query LIKE 'select nonsense%'";
    until("the failed statement is in the slow query log", async || number(&at_2, failed).await.filter(|n| *n == 1))
        .await?;
    // Without the `cluster_` prefix, a table has only the local replica's rows.
    assert_eq!(number(&at_2, "SELECT count(*) AS n FROM slow_query WHERE user = 'dba'").await, Some(0));
    let roles = at_2.query("SELECT role, count(*) AS n FROM cluster_raft_status GROUP BY role ORDER BY role").await?;
    let roles: Vec<(String, i64)> =
        roles.rows().map(|row| Ok((row.get("role")?, row.get("n")?))).collect::<Result<_, Error>>()?;
    assert_eq!(roles, [("follower".to_owned(), 2), ("leader".to_owned(), 1)]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrency_limit_error_names_the_setting() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[sql]\nqueries_max = 2\n").await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(3));
    let hostile: Vec<_> = (0..2)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.query(HOSTILE).await })
        })
        .collect();
    let busy = until("both queries are running", async || {
        let error = client.clone().with_timeout(Duration::from_millis(100)).query("SELECT 1").await.err()?;
        error.to_string().contains("sql.queries_max").then_some(())
    });
    busy.await?;
    for query in hostile {
        query.await?.expect_err("the query must not run to completion");
    }
    client.query("SELECT 1").await?;
    Ok(())
}

/// Practically endless joins, of the kinds in which DataFusion never yields.
const ENDLESS_JOINS: [&str; 2] = [
    "SELECT count(*) FROM information_schema.columns a, information_schema.columns b, information_schema.columns c \
     WHERE CONCAT(a.column_name, b.column_name, c.column_name) = '-'",
    "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 2000) \
     SELECT count(*) FROM n a JOIN n b ON a.i < b.i JOIN n c ON b.i * c.i < -a.i",
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn endless_joins_do_not_starve_other_queries() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    for sql in ENDLESS_JOINS {
        let patient = client.clone().with_timeout(Duration::from_secs(120));
        let endless: Vec<_> = (0..3)
            .map(|_| {
                let patient = patient.clone();
                tokio::spawn(async move { patient.query(sql).await })
            })
            .collect();
        let running =
            "SELECT count(*) AS n FROM information_schema.processlist WHERE time >= 1 AND state = 'sending rows'";
        // Stop waiting if a query finishes early.
        let all_run = async || match endless.iter().any(tokio::task::JoinHandle::is_finished) {
            true => Some(false),
            false => number(&client, running).await.filter(|n| *n == 3).map(|_| true),
        };
        if !until("all queries are running", all_run).await? {
            let ended = futures::future::select_all(endless).await.0?;
            panic!("{sql} ended: {:?}", ended.map(|result| result.row_count()));
        }
        let ids = client.query("SELECT id AS n FROM information_schema.processlist WHERE time >= 1").await?;
        for row in ids.rows() {
            client.query(&format!("KILL QUERY {}", row.get::<i64>("n")?)).await?;
        }
        for query in endless {
            let error = query.await?.err();
            assert!(matches!(&error, Some(Error::Statement(why)) if why.message.contains("was killed")), "{error:?}");
        }
        let left = "SELECT count(*) AS n FROM information_schema.processlist";
        until("the queries have also stopped on the server", async || number(&client, left).await.filter(|n| *n == 1))
            .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn query_ends_even_if_its_client_stops_reading() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let running = "SELECT id AS n FROM information_schema.processlist WHERE info LIKE 'SELECT ''unread''%'";
    // The result exceeds all network buffers but not the row limit.
    let sql = "SELECT 'unread', REPEAT('x', 500) FROM information_schema.columns a, information_schema.columns b";
    for (timeout, killed) in [("60s", true), ("10s", false)] {
        let args = ["sql", "-e", sql, "--format", "csv", "--timeout", timeout, "--endpoints", &cluster.endpoints()[0]];
        let args = args.map(str::to_owned);
        let reader = Process::spawn(&binary("unum")?, &args, &cluster.dir().join("reader.log"))?;
        let id = until("the database is not running", async || number(&client, running).await).await?;
        reader.signal("STOP")?;
        let waits = format!("SELECT rows_affected AS n FROM information_schema.processlist WHERE id = {id}");
        if killed {
            let mut sent = None;
            until("the query stops producing rows", async || {
                let before = std::mem::replace(&mut sent, number(&client, &waits).await);
                (before.is_some() && before == sent).then_some(())
            })
            .await?;
            client.query(&format!("KILL QUERY {id}")).await?;
        }
        until("it has ended", async || number(&client, running).await.is_none().then_some(())).await?;
        reader.kill()?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_publishes_a_process_list_of_many_long_statements() -> anyhow::Result<()> {
    const MANY: i64 = 160;
    let cluster = Cluster::start_with(1, "[sql]\nredact_statements = 0\n[publish]\ninterval_ms = 200\n").await?;
    let client = cluster.client(1)?;
    let patient = client.clone().with_timeout(Duration::from_secs(600));
    let many: Vec<_> = (0..MANY)
        .map(|number| {
            let patient = patient.clone();
            let sql = format!("{HOSTILE} -- {number} {}", "long ".repeat(1_000));
            tokio::spawn(async move { patient.query(&sql).await })
        })
        .collect();
    let published = "SELECT count(*) AS n FROM cluster_processlist WHERE info LIKE 'WITH RECURSIVE%'";
    until("all queries are published", async || number(&client, published).await.filter(|n| *n == MANY)).await?;
    let up = "SELECT count(*) AS n FROM nodes WHERE status = 'up'";
    until("the replica's node is up", async || number(&client, up).await.filter(|n| *n == 1)).await?;
    many.iter().for_each(tokio::task::JoinHandle::abort);
    let left = "SELECT count(*) AS n FROM information_schema.processlist";
    until("the queries have ended", async || number(&client, left).await.filter(|n| *n == 1)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn query_ids_are_not_reused_after_restart() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let own_id = "SELECT id AS n FROM information_schema.processlist";
    let before = number(&cluster.client(1)?, own_id).await;
    cluster.kill(1)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    let after = number(&cluster.client(1)?, own_id).await;
    assert!(before.zip(after).is_some_and(|(before, after)| before.abs_diff(after) > 1_000), "{before:?} {after:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_error_is_shortened_instead_of_breaking_the_connection() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    // Percent-encoding triples the size of the second name.
    for name in ["x".repeat(20_000), "語".repeat(2_000)] {
        let sql = format!("SELECT `{name}` FROM nodes");
        let problem = Http::new(&cluster.member(1).http_addr).send("POST /v1/query", &sql)?.json()?;
        let whole = problem["detail"].as_str().unwrap();
        let result = client.query(&sql).await;
        let Err(Error::Statement(failure)) = &result else { panic!("{result:?}") };
        let message = &failure.message;
        let (head, tail) = message.split_once(" … ").unwrap();
        assert!(head.contains("unknown column") && whole.starts_with(head), "{message}");
        assert!(!tail.is_empty() && whole.ends_with(tail), "{message}");
    }
    Ok(())
}
