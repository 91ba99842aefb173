//! The workload tables of MySQL and MariaDB.

use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::Kind;

use super::mysql::start;
use super::{Monitor, OF_ONE_SESSION, node};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn published_workload_statistics_match_the_mysql_server() -> anyhow::Result<()> {
    workload(Kind::Mysql).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn published_workload_statistics_match_the_mariadb_server() -> anyhow::Result<()> {
    workload(Kind::Mariadb).await
}

async fn workload(kind: Kind) -> anyhow::Result<()> {
    let Some((server, url)) = start(kind, &["--log-bin", "--innodb-lock-wait-timeout=600"]).await? else {
        return Ok(());
    };
    let ask = |sql: &str| server.query(sql).map(|rows| rows.replace('\t', " "));
    ask("USE app; CREATE TABLE heap (a INT, b INT, KEY unused (b)); INSERT INTO heap VALUES (1, 1), (2, 2), (3, 3); \
         UPDATE heap SET a = 4 WHERE a = 1; DELETE FROM heap WHERE a = 2; SELECT v FROM t WHERE id = 1; \
         SELECT a % 2 AS sorted, COUNT(*) FROM heap GROUP BY 1 ORDER BY 2; \
         CREATE TABLE small (id TINYINT AUTO_INCREMENT PRIMARY KEY); INSERT INTO small VALUES (100)")?;
    let mut monitor = Monitor::start(&node("n", &url, "")).await?;

    let digests = "performance_schema.events_statements_summary_by_digest";
    let cost = ask(&format!(
        "SELECT SUM_ROWS_SENT, SUM_CREATED_TMP_TABLES, SUM_SORT_ROWS, SUM_NO_INDEX_USED, SUM_TIMER_WAIT DIV 1000, 'false' \
         FROM {digests} WHERE DIGEST_TEXT LIKE '%sorted%'"
    ))?;
    let published = "SELECT sum_result_rows, sum_temp_tables, sum_sort_rows, sum_no_index_used, sum_latency, is_monitoring \
        FROM cluster_statements_summary WHERE node_id = 'n' AND digest_text LIKE '%sorted%'";
    monitor.expect(published, &cost).await;
    let own = "SELECT DISTINCT is_monitoring FROM cluster_statements_summary WHERE node_id = 'n' AND digest_text LIKE '%INNODB_TRX%'";
    monitor.expect(own, "true").await;

    let counts = ask("SELECT COUNT_FETCH, COUNT_INSERT, COUNT_UPDATE, COUNT_DELETE, 'false' \
        FROM performance_schema.table_io_waits_summary_by_table WHERE OBJECT_NAME = 'heap'")?;
    let activity =
        "SELECT rows_read, rows_inserted, rows_updated, rows_deleted, has_primary_key FROM cluster_table_activity";
    monitor.expect(&format!("{activity} WHERE table_name = 'heap'"), &counts).await;
    monitor.expect("SELECT has_primary_key FROM cluster_table_activity WHERE table_name = 't'", "true").await;
    let indexes =
        "SELECT index_name, rows_read, is_unique FROM cluster_index_usage WHERE table_name <> 'small' ORDER BY 1";
    monitor.expect(indexes, "PRIMARY 1 true\nunused 0 false").await;
    monitor.expect("SELECT table_name, column_name, remaining FROM cluster_sequence_usage", "small id 27").await;
    let size = ask("SELECT SUM(DATA_LENGTH + INDEX_LENGTH) FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'app'")?;
    monitor.expect("SELECT total_bytes FROM cluster_database_sizes WHERE schema_name = 'app'", &size).await;
    let written = ask("SELECT SUM_NUMBER_OF_BYTES_WRITE FROM performance_schema.file_summary_by_event_name \
        WHERE EVENT_NAME = 'wait/io/file/sql/binlog'")?;
    monitor.expect("SELECT write_bytes FROM cluster_io_stats WHERE object = 'sql/binlog'", &written).await;
    let waits = ask("SELECT 'io', COUNT_STAR FROM performance_schema.events_waits_summary_global_by_event_name \
        WHERE EVENT_NAME = 'wait/io/file/sql/binlog_index'")?;
    let event =
        "SELECT wait_class, wait_count FROM cluster_wait_events WHERE wait_event = 'wait/io/file/sql/binlog_index'";
    monitor.expect(event, &waits).await;
    let binlog: u64 = server
        .query("SHOW BINARY LOGS")?
        .lines()
        .map(|file| file.split('\t').nth(1).unwrap().parse::<u64>().unwrap())
        .sum();
    monitor
        .expect("SELECT value, unit FROM cluster_status WHERE name = 'Binlog_total_bytes'", &format!("{binlog} bytes"))
        .await;
    let kinds = "SELECT name, kind, per_second IS NULL AS no_rate FROM cluster_status WHERE name IN \
        ('Innodb_deadlocks', 'Innodb_history_list_length', 'Threads_running', 'statements.time_s') ORDER BY name";
    let expected = "Innodb_deadlocks counter 0\nInnodb_history_list_length gauge 1\nThreads_running gauge 1\nstatements.time_s counter 0";
    monitor.expect(kinds, expected).await;
    monitor.expect("SELECT DISTINCT state FROM cluster_sources", "ok").await;

    // A new statement is listed although more than `rows_max` others have higher totals.
    ask(&format!("TRUNCATE {digests}"))?;
    monitor.expect(published, "").await;
    ask(&(0..12).map(|number| format!("SELECT SLEEP(0.2) AS old_{number};")).collect::<String>())?;
    let few = node("few", &url, "tables = ['statements_summary']\nrows_max = 10");
    monitor.restart(&few)?;
    let summary = "FROM cluster_statements_summary WHERE node_id = 'few'";
    let whole = format!(
        "SELECT COUNT(*) AS listed, SUM(IF(digest IS NULL OR digest_text LIKE '%old%', sum_latency, 0)) > 2.4e9 AS complete \
         {summary} AND exec_per_second IS NOT NULL"
    );
    monitor.expect(&whole, "10 1").await;
    ask("SELECT SLEEP(0.15) AS newly")?;
    monitor.expect(&format!("SELECT exec_count {summary} AND digest_text LIKE '%newly%'"), "1").await;

    // One session sleeps all the time, and one waits for its lock. On a busy host, the budget would slow the sampling.
    monitor.restart(&node("n", &url, "cost_budget = 100"))?;
    let holds =
        format!("USE app; BEGIN; UPDATE t SET v = 'b' WHERE id = 1; {}", "SELECT SLEEP(0.1) AS busy;".repeat(3000));
    let _holder = server.begin(&holds)?;
    let holder = "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO = 'SELECT SLEEP(0.1) AS busy'";
    let holder = until("the lock is held", async || server.query(holder).ok().filter(|id| !id.is_empty())).await?;
    let _waiter = server.begin("USE app; UPDATE t SET v = 'c' WHERE id = 1")?;
    let costliest = "SELECT digest_text LIKE '%busy%' AS busy, db_time_per_second BETWEEN 0.7 AND 1.3 AS one_session \
        FROM cluster_statements_summary WHERE node_id = 'n' ORDER BY db_time_per_second DESC LIMIT 1";
    monitor.expect(costliest, "1 1").await;
    let sampled = format!(
        "SELECT s.wait_class, s.db_time_per_second, MAX(m.digest_text LIKE '%busy%') AS busy FROM cluster_session_samples s \
        LEFT JOIN cluster_statements_summary m ON m.node_id = s.node_id AND m.digest = s.digest \
        WHERE {OF_ONE_SESSION} AND s.wait_class <> 'cpu' GROUP BY 1, 2 ORDER BY 1"
    );
    monitor.expect(&sampled, "lock 1 0\nsleep 1 1").await;
    let blocked = "SELECT blocked_by, transaction_s >= 0 AS has_age FROM cluster_processlist WHERE info LIKE 'UPDATE%'";
    monitor.expect(blocked, &format!("{holder} 1")).await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn session_that_waits_for_a_table_flush_is_no_head_of_a_lock_chain() -> anyhow::Result<()> {
    let Some((server, url)) = super::mysql::start(Kind::Mysql, &[]).await? else { return Ok(()) };
    server.query("CREATE TABLE app.u (id INT PRIMARY KEY); INSERT INTO app.u VALUES (1)")?;
    let mut sessions = Vec::new();
    for (sql, state) in [
        ("SELECT SLEEP(600) FROM app.u", "User sleep"),
        ("ANALYZE TABLE app.u; FLUSH TABLES", "Waiting for table flush"),
        ("BEGIN; UPDATE app.t SET v = 'b'; SELECT * FROM app.u", "Waiting for table flush"),
        ("UPDATE app.t SET v = 'c'", "updating"),
    ] {
        sessions.push(server.begin(sql)?);
        let last = sql.rsplit("; ").next().unwrap().replace('\'', "''");
        let find = format!("SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO = '{last}' AND STATE = '{state}'");
        until(&find, async || server.query(&find).ok().filter(|found| found == "1")).await?;
    }
    let mut monitor = Monitor::start(&node("n", &url, "")).await?;
    let chain = "SELECT blocking_id IS NULL AS is_unknown, head_id, is_truncated FROM cluster_lock_waits ORDER BY 1";
    monitor.expect(chain, "0 NULL true\n1 NULL true").await;
    monitor.finish()
}
