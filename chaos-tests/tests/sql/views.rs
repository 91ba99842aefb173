//! Views, compared with MySQL, and across replicas, backups and dumps.

use std::path::Path;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Row};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, binary, run};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{is_installed, skip};
use unum_client::{DataType, Table};

/// Statements, one per line, for which both servers must return the same result. `cluster_t` has the columns `id`,
/// `grp` and `note`.
const SCRIPT: &str = r#"
CREATE VIEW plain AS SELECT id, grp AS Team, id * 2, 'it''s', "a\\b" AS `odd ``name` FROM cluster_t -- comment
SELECT * FROM plain ORDER BY id
SELECT Team, p.id, `id * 2` FROM plain p WHERE team = 'a' ORDER BY 2
SELECT unum.plain.id FROM unum.plain WHERE id = 2
SELECT a.id, b.id FROM plain a JOIN plain b USING (team) WHERE a.id < b.id
SELECT note FROM plain
CREATE VIEW plain AS SELECT 1
CREATE VIEW sorted (n, G) AS SELECT id, grp FROM cluster_t ORDER BY id DESC
SELECT * FROM sorted
SELECT G FROM sorted WHERE n > 1 LIMIT 2
SELECT n FROM sorted LIMIT 1, 2
SELECT n FROM sorted ORDER BY n
CREATE VIEW totals AS SELECT grp, COUNT(*) AS n, AVG(id) AS mean FROM cluster_t GROUP BY grp HAVING n > 0
SELECT * FROM totals ORDER BY grp
SELECT t.id, n FROM cluster_t t LEFT JOIN totals s ON s.grp = t.grp AND n > 1 ORDER BY t.id
SELECT id, (SELECT n FROM totals s WHERE s.grp = t.grp) AS n FROM cluster_t t ORDER BY id
SELECT id FROM cluster_t WHERE grp IN (SELECT grp FROM totals WHERE n = 2) ORDER BY id
CREATE VIEW nested AS SELECT * FROM totals WHERE n > 1 UNION ALL SELECT 'z', 0, NULL
SELECT * FROM nested ORDER BY 1
CREATE VIEW common AS WITH c AS (SELECT id FROM cluster_t WHERE id < 3) SELECT MAX(id) AS top FROM c
WITH c AS (SELECT 9 AS id), cluster_t AS (SELECT 0 AS id) SELECT top, c.id FROM common, c
WITH common AS (SELECT 'shadowed' AS top) SELECT * FROM common
CREATE VIEW counted AS WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT n FROM r
SELECT SUM(n) FROM counted
CREATE VIEW twice (a, b) AS SELECT id, id FROM cluster_t WHERE id = 1
SELECT * FROM twice
CREATE VIEW lengthy AS SELECT CONCAT('aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa', 'bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb')
SELECT * FROM lengthy
CREATE OR REPLACE ALGORITHM = MERGE SQL SECURITY INVOKER VIEW twice AS SELECT 'a%b' LIKE 'a\%b' AS yes, 'a_b\n' AS text
SELECT * FROM twice
/*!50001 CREATE ALGORITHM=UNDEFINED */ /*!50013 DEFINER=`root`@`localhost` SQL SECURITY INVOKER */ /*!50001 VIEW `dumped` AS select 1 AS `One` */
SELECT * FROM dumped
CREATE VIEW typed AS SELECT id, note, id + 0e0 AS ratio, CAST(id AS DECIMAL(9,2)) AS price, DATE('2024-01-02') AS day FROM cluster_t
SELECT column_name AS name, column_type AS type FROM information_schema.columns WHERE table_name = 'typed' ORDER BY ordinal_position
SELECT table_type AS a, engine AS b, table_rows AS c, table_comment AS d FROM information_schema.tables WHERE table_name = 'typed'
SELECT check_option AS a, security_type AS b FROM information_schema.views WHERE table_name = 'twice'
SHOW FULL TABLES LIKE 't%ed'
CREATE VIEW bad AS SELECT id, id FROM cluster_t
CREATE VIEW bad (a) AS SELECT id, grp FROM cluster_t
CREATE VIEW bad AS SELECT @x
CREATE VIEW bad AS SELECT @@version
CREATE VIEW bad AS SELECT missing FROM cluster_t
CREATE VIEW bad AS SELECT * FROM bad
CREATE VIEW bad AS
CREATE VIEW bad AS DELETE FROM cluster_t
CREATE VIEW t AS SELECT 1
CREATE OR REPLACE VIEW t AS SELECT 1
DROP VIEW t
DROP VIEW bad
DROP VIEW dumped, bad
SELECT * FROM dumped
DROP VIEW IF EXISTS dumped, bad
SELECT * FROM dumped
CREATE OR REPLACE VIEW totals AS SELECT 1 AS other
SELECT * FROM nested
DROP VIEW totals CASCADE
SELECT * FROM nested
CREATE VIEW totals AS SELECT 'y' AS grp, 5 AS n, 1 AS mean, 'new' AS more
SELECT * FROM nested ORDER BY 1
CREATE VIEW inner_view AS SELECT grp FROM cluster_t
CREATE VIEW outer_view AS SELECT DISTINCT *, 0 - LENGTH(grp) AS id FROM inner_view ORDER BY 2, 1 DESC
CREATE OR REPLACE VIEW inner_view AS SELECT id, grp FROM cluster_t
SELECT * FROM outer_view
SELECT * FROM inner_view i JOIN outer_view o USING (grp) ORDER BY i.id
ALTER TABLE cluster_t DROP COLUMN note
SELECT id FROM typed
SELECT (SELECT MAX(id) FROM typed) FROM (SELECT 'outer' AS note) o
"#;

/// The column names and rows, or the error number.
async fn answer(connection: &mut Conn, sql: &str) -> Result<Vec<Vec<Option<String>>>, u16> {
    match connection.query::<Row, _>(sql).await {
        Ok(rows) => {
            let names = |row: &Row| row.columns().iter().map(|column| Some(column.name_str().into_owned())).collect();
            let values = |row: &Row| (0..row.len()).map(|at| row.get(at).unwrap()).collect();
            Ok(rows.first().map(names).into_iter().chain(rows.iter().map(values)).collect())
        }
        Err(Error::Server(error)) => Err(error.code),
        Err(other) => panic!("{sql}: {other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn views_behave_as_in_mysql() -> anyhow::Result<()> {
    let Some(server) = Database::start_current(Kind::Mysql, &[]).await? else { return Ok(()) };
    server.query(
        "CREATE DATABASE unum; USE unum; CREATE TABLE t (id INT); CREATE TABLE cluster_t (id BIGINT, grp TEXT, note TEXT); \
         INSERT INTO cluster_t VALUES (1, 'a', 'x'), (2, 'b', 'x'), (3, 'a', 'x'), (4, 'c', 'x')",
    )?;
    let cluster = Cluster::start(1).await?;
    let table =
        Table::new("t", &[("id", DataType::Int64, ""), ("grp", DataType::Text, ""), ("note", DataType::Text, "")])?;
    let rows = [(1i64, "a"), (2, "b"), (3, "a"), (4, "c")];
    let table = rows.into_iter().fold(table, |table, (id, group)| table.row([id.into(), group.into(), "x".into()]));
    publisher(&cluster.client(1)?, "a").push(vec![table.snapshot()]).await?;

    let mut mysql = Conn::from_url(format!("mysql://root@127.0.0.1:{}/unum", server.port)).await?;
    let mut unum = Conn::from_url(format!("mysql://ann@{}/unum", cluster.member(1).mysql_addr)).await?;
    let mut differences = Vec::new();
    for sql in SCRIPT.trim().lines() {
        let (expected, actual) = (answer(&mut mysql, sql).await, answer(&mut unum, sql).await);
        if actual != expected {
            differences.push(format!("{sql}\n  MySQL: {expected:?}\n  Unum:  {actual:?}"));
        }
    }
    // The definitions are spelled differently.
    for sql in ["SHOW CREATE VIEW sorted", "SHOW CREATE TABLE sorted", "SHOW CREATE VIEW typed"] {
        let names = async |connection| answer(connection, sql).await.map(|rows| rows[0].clone());
        assert_eq!(names(&mut unum).await, names(&mut mysql).await, "{sql}");
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn views_are_replicated_audited_dumped_and_backed_up() -> anyhow::Result<()> {
    if !is_installed("mariadb-dump") {
        skip("mariadb-dump is not installed");
        return Ok(());
    }
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client(1)?;
    publisher(&client, "a").push(counter(7)).await?;
    client.query("CREATE VIEW doubled (n) AS SELECT value * 2 FROM cluster_counter").await?;
    let number = async |cluster: &Cluster, replica, sql: &str| {
        anyhow::Ok(cluster.client(replica)?.query(sql).await?.rows().next().unwrap().get::<i64>("n")?)
    };
    let audited =
        "SELECT COUNT(*) AS n FROM cluster_audit_log WHERE statement LIKE 'CREATE VIEW%' AND outcome = 'done'";
    for replica in 1..=3 {
        assert_eq!(number(&cluster, replica, "SELECT * FROM doubled").await?, 14);
        assert_eq!(number(&cluster, replica, audited).await?, 1);
    }

    let (host, port) = cluster.member(2).mysql_addr.split_once(':').unwrap();
    let connect = ["--no-defaults", "-h", host, "-P", port, "-uann"];
    let dump =
        run(Path::new("mariadb-dump"), &[&connect[..], &["--single-transaction", "unum", "doubled"]].concat(), "")?;
    assert_eq!(dump.code, Some(0), "{dump:?}");
    client.query("DROP VIEW doubled").await?;
    let create = dump.stdout.rsplit_once("/*!50001 CREATE ALGORITHM").unwrap().1.split_once(";\n").unwrap().0;
    client.query(&format!("/*!50001 CREATE ALGORITHM{create}")).await?;

    let file = cluster.dir().join("backup").display().to_string();
    let saved = run(&binary("unum")?, &["backup", "save", &file, "--endpoints", &cluster.member(3).addr], "")?;
    assert_eq!(saved.code, Some(0), "{saved:?}");
    (1..=3).try_for_each(|id| cluster.kill(id))?;
    let mut restored = Cluster::prepare(1, "")?;
    let (dir, members) = (restored.member(1).data_dir.display().to_string(), restored.initial_cluster());
    let restore = run(
        &binary("unumd")?,
        &["restore", &file, "--id", "1", "--data-dir", &dir, "--initial-cluster", &members],
        "",
    )?;
    assert_eq!(restore.code, Some(0), "{restore:?}");
    restored.spawn(1)?;
    restored.wait_until_answers(1).await?;
    assert_eq!(number(&restored, 1, "SELECT * FROM doubled").await?, 14);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn changing_a_view_requires_a_privilege() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client_of_all()?;
    let builder = unum_client::Client::builder([cluster.member(1).addr.clone()]);
    let ann = builder.certificates(Some(authority.certificates("user/ann")?)).build()?;
    for sql in ["CREATE USER ann", "CREATE VIEW v AS SELECT 1", "GRANT reader TO ann"] {
        root.query(sql).await?;
    }
    for sql in ["CREATE VIEW w AS SELECT 1", "CREATE OR REPLACE VIEW v AS SELECT 2", "DROP VIEW v"] {
        let error = ann.query(sql).await.unwrap_err().to_string();
        assert!(error.contains("this requires NODE_ADMIN"), "{sql}: {error}");
    }
    let warnings = root.query("GRANT SELECT ON v TO ann").await?.warnings;
    assert!(warnings.concat().contains("has no effect on view v"), "{warnings:?}");
    root.query("GRANT NODE_ADMIN TO ann").await?;
    ann.query("DROP VIEW v").await?;
    let error = ann.query("CREATE VIEW v AS SELECT * FROM cluster_audit_log").await.unwrap_err().to_string();
    assert!(error.contains("GRANT AUDIT"), "{error}");
    Ok(())
}
