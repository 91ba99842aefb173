//! The statements' results and errors. The counts and error numbers are MySQL 8.4's, where it has the statement.

use anyhow::Result;
use futures::future::try_join_all;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::http::Http;
use unum_client::{Client, ErrorCode, Value};

use super::{affected, shown};

const SHARDS: &str =
    "CREATE TABLE shards (shard INT PRIMARY KEY, owner VARCHAR(4) NOT NULL, moves INT NOT NULL DEFAULT 0)";

/// A replica that forwards its writes.
async fn follower(cluster: &Cluster) -> Result<u64> {
    Ok(cluster.leader(1).await? % 3 + 1)
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_change_rows_and_report_their_counts() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let client = cluster.client(follower(&cluster).await?)?;
    client.query(SHARDS).await?;
    for (sql, count, rows) in [
        ("INSERT INTO shards (shard, owner) VALUES (2, 'b'), (1, 'a')", 2, "1,a,0 2,b,0"),
        ("UPDATE shards SET owner = 'c', moves = moves + 1 WHERE shard = 1 AND owner = 'a'", 1, "1,c,1 2,b,0"),
        ("UPDATE shards SET owner = 'c', moves = moves + 1 WHERE shard = 1 AND owner = 'a'", 0, "1,c,1 2,b,0"),
        ("REPLACE shards VALUES (2, 'x', 5), (3, 'y', DEFAULT)", 3, "1,c,1 2,x,5 3,y,0"),
        (
            "INSERT shards VALUES (3, 'z', 2), (3, 'z', 3) AS n ON DUPLICATE KEY UPDATE moves = shards.moves + n.moves",
            4,
            "1,c,1 2,x,5 3,y,5",
        ),
        ("INSERT IGNORE INTO shards SET shard = 1, owner = 'q'", 0, "1,c,1 2,x,5 3,y,5"),
        ("INSERT INTO shards SELECT MAX(shard) + 1, 'n', COUNT(*) FROM shards", 1, "1,c,1 2,x,5 3,y,5 4,n,3"),
        ("UPDATE `Shards` s SET s.shard = s.shard + 1 ORDER BY s.shard DESC", 4, "2,c,1 3,x,5 4,y,5 5,n,3"),
        ("DELETE FROM unum.shards WHERE moves > 1 ORDER BY moves DESC LIMIT 1;", 1, "2,c,1 4,y,5 5,n,3"),
        ("INSERT OVERWRITE shards VALUES (2, 'c', 1), (4, 'y', 6), (6, '', 0)", 3, "2,c,1 4,y,6 6,,0"),
        ("DELETE FROM shards", 3, ""),
    ] {
        assert_eq!(
            (affected(&client, sql).await?, shown(&client, "SELECT * FROM shards").await?.as_str()),
            (count, rows),
            "{sql}"
        );
    }

    let values = [Value::Int64(-7), "a'\\?".into(), Value::Int64(1)];
    client.query("SET sql_select_limit = 0").await?;
    assert_eq!(client.query_with("INSERT INTO shards SELECT ?, ?, ?", values).await?.affected_rows(), Some(1));
    assert_eq!(shown(&client, "SELECT ROW_COUNT(), owner FROM shards WHERE shard = -7 LIMIT 1").await?, "1,a'\\?");
    let unchanged = client.query("UPDATE shards SET moves = 1").await?;
    assert_eq!((unchanged.affected_rows(), unchanged.matched_rows()), (Some(0), Some(1)));

    let http = Http::new(&cluster.member(1).http_addr).with("Idempotency-Key", "k");
    for _ in 0..2 {
        let reply = http.send("POST /v1/query", "DELETE FROM shards")?;
        assert_eq!((reply.json()?["affected_rows"].as_u64(), reply.header("unum-affected-rows")), (Some(1), Some("1")));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_statements_have_mysqls_error_numbers_and_change_nothing() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let id = follower(&cluster).await?;
    let client = cluster.client(id)?;
    client.query(SHARDS).await?;
    client.query("INSERT INTO shards VALUES (1, 'a', 0), (2, 'b', 0)").await?;
    client.query("CREATE VIEW owners AS SELECT owner FROM shards").await?;
    publisher(&client, "a").push(counter(7)).await?;

    let many = "WITH d AS (SELECT n FROM JSON_TABLE('[0,1,2,3,4,5,6,7,8,9]', '$[*]' COLUMNS (n INT PATH '$')) j) \
                SELECT 3 + a.n + 10 * b.n + 100 * c.n + 1000 * e.n, 'x', 0 FROM d a, d b, d c, d e";
    let mut connection = Conn::from_url(format!("mysql://ann@{}/unum", cluster.member(id).mysql_addr)).await?;
    for (sql, number, part) in [
        ("INSERT INTO shards VALUES (3, 'c', 0), (1, 'd', 0)", 1062, "duplicate entry '1'"),
        ("UPDATE shards SET shard = shard + 1", 1062, "duplicate entry '2'"),
        (
            "INSERT INTO shards VALUES (3, 'c', 0), ('x', 'd', 0)",
            1366,
            "row 2: column shard is int, and cannot hold 'x'",
        ),
        ("UPDATE shards SET moves = 1.5", 1366, "cannot hold '1.5'"),
        ("UPDATE shards SET moves = COALESCE(1 / 0, 1)", 1366, "Division by 0"),
        ("UPDATE shards SET moves = COALESCE(1 / 0, 1)", 1366, "Division by 0"),
        ("DELETE FROM shards WHERE owner = 0", 1366, "Truncated incorrect"),
        ("DELETE FROM shards WHERE shard = '1x'", 1366, "Truncated incorrect"),
        ("DELETE FROM shards WHERE moves IN (5, 'none')", 1366, "Truncated incorrect"),
        ("UPDATE shards SET moves = 2147483648", 1264, "out of range for column moves"),
        ("UPDATE shards SET owner = 'abcde'", 1406, "too long for column owner"),
        ("UPDATE shards SET owner = NULL", 1048, "owner cannot be NULL"),
        ("INSERT INTO shards (shard) VALUES (3)", 1364, "owner is NOT NULL and has no default"),
        ("INSERT INTO shards VALUES (3, 'c')", 1136, "2 values for 3 columns"),
        ("INSERT INTO shards SELECT 3 FROM shards WHERE FALSE", 1136, "1 values for 3 columns"),
        (&format!("INSERT INTO shards {many}"), 1114, "is full"),
        ("UPDATE shards SET ownr = 'x' WHERE FALSE", 1054, "no column ownr"),
        ("DELETE FROM shards WHERE nothing = 1", 1054, "shard, owner, moves"),
        ("INSERT INTO shards VALUES (9, 'c', 0) ON DUPLICATE KEY UPDATE moves = nothing", 1054, "nothing"),
        ("UPDATE shards SET moves = 1, owner = moves", 1105, "assign owner first"),
        ("UPDATE shards SET moves = SLEEP(10)", 1104, "longer than 2 s"),
        ("UPDATE shards JOIN nodes SET moves = 1", 1064, "use a subquery"),
        ("DELETE FROM shards RETURNING shard", 1064, "RETURNING"),
        ("INSERT INTO shard VALUES (1)", 1146, "did you mean shards"),
        ("SELECT * FROM cluster_shards", 1146, "shards"),
        ("DELETE FROM counter", 1290, "pushed table"),
        ("DELETE FROM cluster_counter", 1290, "operator table"),
        ("DELETE FROM owners", 1290, "is a view"),
        ("TRUNCATE shards", 1290, "DELETE"),
        (SHARDS, 1050, "already exists"),
        ("CREATE TABLE IF NOT EXISTS counter (id INT PRIMARY KEY)", 1050, "a pushed table"),
        ("CREATE TABLE config (id INT PRIMARY KEY)", 1050, "already exists"),
        ("CREATE VIEW shards AS SELECT 1", 1050, "is a table"),
        ("CREATE TABLE cluster_t (id INT PRIMARY KEY)", 1105, "cannot start with"),
        ("CREATE TABLE t (id INT)", 1105, "no primary key"),
        ("CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT)", 1105, "AUTO_INCREMENT is not supported"),
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT, UNIQUE (n))", 1105, "UNIQUE is not supported"),
        ("CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(9, 2))", 1064, "a type"),
        ("CREATE TABLE t (id INT PRIMARY KEY, at DATETIME DEFAULT NOW())", 1064, "a constant"),
        ("CREATE TABLE t (id TEXT PRIMARY KEY) COLLATE utf8mb4_general_ci", 1105, "compared by its bytes"),
        ("ALTER TABLE shards ADD owner TEXT", 1060, "already has"),
        ("ALTER TABLE shards ADD zone TEXT NOT NULL", 1105, "add a DEFAULT"),
        ("ALTER TABLE shards DROP shard", 1105, "primary key"),
        ("ALTER TABLE cluster_shards DROP owner", 1105, "operator table"),
        ("DROP TABLE cluster_shards", 1105, "operator table"),
        ("DROP TABLE IF EXISTS counter", 1290, "cluster_counter"),
        ("BEGIN; DELETE FROM shards", 1290, "autocommit"),
        ("COMMIT; SET autocommit = 0; DELETE FROM shards", 1290, "autocommit"),
    ] {
        let mut result = Ok(());
        for statement in sql.split("; ") {
            result = connection.query_drop(statement).await;
        }
        let is_expected = matches!(&result, Err(mysql_async::Error::Server(error)) if error.code == number && error.message.contains(part));
        assert!(is_expected, "{sql}: {result:?}");
        assert_eq!(shown(&client, "SELECT * FROM shards").await?, "1,a,0 2,b,0", "{sql}");
    }

    let duplicate = client.query("INSERT INTO shards VALUES (1, 'a', 0)").await.unwrap_err();
    assert_eq!(duplicate.code(), ErrorCode::DuplicateKey);
    let pushed = unum_client::Table::new("shards", &[("shard", unum_client::DataType::Int64, "")])?.snapshot();
    assert_fails(publisher(&client, "b").push_whole(vec![pushed]).await, "operator table");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn definition_is_shown_as_a_statement_that_creates_it_again() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    client
        .query(
            "CREATE TABLE t (node_id VARCHAR(9), port SMALLINT UNSIGNED DEFAULT 80, status BOOL NOT NULL DEFAULT TRUE \
             COMMENT 'it''s', since DATETIME(3) DEFAULT '2024-01-01', CONSTRAINT pk PRIMARY KEY (port, node_id)) ENGINE=InnoDB",
        )
        .await?;
    client.query("INSERT INTO t (node_id) VALUES ('a')").await?;
    client.query("ALTER TABLE t ADD COLUMN weight DOUBLE DEFAULT -1.5").await?;
    client.query("ALTER TABLE t DROP COLUMN IF EXISTS nothing").await?;
    assert_eq!(
        shown(&client, "SELECT * FROM t WHERE node_id = 'a'").await?,
        "a,80,true,2024-01-01 00:00:00.000000,-1.5"
    );
    assert_eq!(
        shown(&client, "DESC t").await?,
        "node_id,varchar(9),NO,PRI,NULL, port,smallint unsigned,NO,PRI,80, status,tinyint(1),NO,,1, \
         since,datetime(3),YES,,2024-01-01 00:00:00, weight,double,YES,,-1.5,"
    );
    let key =
        "SELECT column_name FROM information_schema.key_column_usage WHERE table_name = 't' ORDER BY ordinal_position";
    assert_eq!(shown(&client, key).await?, "port node_id");

    let statement = async |client: &Client| shown(client, "SHOW CREATE TABLE t").await;
    let before = statement(&client).await?;
    client.query("DROP TABLE t").await?;
    assert_fails(client.query("SELECT * FROM t").await, "unknown table");
    client.query(before.trim_start_matches("t,")).await?;
    assert_eq!(statement(&client).await?, before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_racing_drains_never_overdraw_their_budget() -> Result<()> {
    const CLIENTS: u64 = 20;
    let cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    try_join_all((0..CLIENTS).map(async |number| publisher(&client, &format!("api{number}")).push(counter(1)).await))
        .await?;
    let clients = (0..CLIENTS).map(|number| cluster.client(number % 3 + 1)).collect::<Result<Vec<_>>>()?;
    let create = "CREATE TABLE IF NOT EXISTS drained (id VARCHAR(64) PRIMARY KEY, reason TEXT)";
    try_join_all(clients.iter().map(|client| client.query(create))).await?;
    client
        .query("CREATE VIEW serving AS SELECT * FROM cluster_counter WHERE node_id NOT IN (SELECT id FROM drained)")
        .await?;

    for _ in 0..3 {
        let drain = async |(number, client): (usize, &Client)| {
            affected(
                client,
                &format!("INSERT INTO drained SELECT 'api{number}', 'disk' WHERE (SELECT COUNT(*) FROM serving) > 2"),
            )
            .await
        };
        let counts = try_join_all(clients.iter().enumerate().map(drain)).await?;
        assert_eq!(counts.iter().sum::<u64>(), CLIENTS - 2);
        assert_eq!(shown(&client, "SELECT COUNT(*) FROM serving").await?, "2");
        assert_eq!(affected(&client, "DELETE FROM drained").await?, CLIENTS - 2);
    }
    Ok(())
}
