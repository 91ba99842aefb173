//! A collector's text means what it does in the database's own client, and its runs are no part of the workload.

use std::path::Path;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::run;
use unum_chaos_tests::harness::databases::Kind;

use super::{OPT_IN, create, entry, server};
use crate::databases::Monitor;

async fn check(kind: Kind) -> Result<()> {
    let is_postgres = kind == Kind::Postgres;
    let options: &[&str] = match kind {
        Kind::Postgres => &["-c", "TimeZone=Etc/GMT-1", "-c", "log_line_prefix=%m [%p] %q%u@%d "],
        _ => &["--default-time-zone=+01:00"],
    };
    let Some(database) = server(kind, options).await? else { return Ok(()) };
    let column_type = if is_postgres { "timestamp" } else { "datetime" };
    database.query(&format!("ALTER TABLE shop.t ADD beat {column_type}; UPDATE shop.t SET beat = NOW()"))?;
    if is_postgres {
        database.query("CREATE EXTENSION pg_stat_statements")?;
    }
    let tables = "['status', 'statements_summary', 'database_errors']";
    let mut monitor = Monitor::start(&entry("n", kind, &database, OPT_IN).replace("['status']", tables)).await?;
    monitor.expect("SELECT capabilities FROM cluster_sources", "collectors").await;
    monitor.expect("SELECT COUNT(*) FROM cluster_database_errors", "0").await;
    let failures = "SELECT SUM(number) FROM cluster_status WHERE metric IN ('statements.errors', 'xact_rollback')";
    let failures_before = monitor.text(failures).await;

    let age = if is_postgres { "extract(epoch FROM now() - beat)" } else { "TIMESTAMPDIFF(SECOND, beat, NOW())" };
    monitor.collect("", &format!("SELECT {age} AS age, beat FROM shop.t"), "ok", "").await?;
    let is_recent = "SELECT age BETWEEN 0 AND 600, TIMESTAMPDIFF(SECOND, beat, NOW()) BETWEEN 0 AND 600 FROM cluster_c";
    assert_eq!(monitor.text(is_recent).await, "1 1");

    monitor.collect("", "SELECT COUNT(*), 1 + 1 FROM shop.t", "ok", "").await?;
    assert_eq!(monitor.text("SELECT `count` FROM cluster_c").await, "1");
    if !is_postgres {
        monitor.collect("", "SHOW GRANTS", "ok", "").await?;
        monitor.collect("", "SHOW TABLES FROM shop LIKE 't%'", "ok", "").await?;
        assert_eq!(monitor.text("SELECT tables_in_shop_t FROM cluster_c").await, "t");
    }
    if kind == Kind::Mysql {
        database.query("GRANT EXECUTE ON sys.* TO asker@localhost")?;
        monitor.collect("", "SELECT db FROM sys.statement_analysis WHERE full_scan = '*'", "ok", "").await?;
    }

    // The first fails when it is prepared, and the second when it runs.
    monitor.collect("", "SELECT n FROM shop.absent", "failed", "absent").await?;
    monitor.collect("", "SELECT (SELECT n FROM shop.t UNION SELECT 7) AS unique_value", "failed", "row").await?;
    database.query("SELECT n FROM shop.missing").unwrap_err();
    database.query("SELECT n AS last_of_all FROM shop.t")?;
    monitor.expect("SELECT COUNT(*) FROM cluster_statements_summary WHERE digest_text LIKE '%last_of_all%'", "1").await;
    monitor.expect("SELECT SUM(error_count) FROM cluster_database_errors", "1").await;
    monitor.expect(&failures.replace("SUM(number)", &format!("SUM(number) - {failures_before} = 1")), "1").await;
    let own = "SELECT MIN(is_monitoring) FROM cluster_statements_summary WHERE digest_text LIKE '%AS%age%beat%'";
    monitor.expect(own, "1").await;
    if !is_postgres {
        // The server has one digest for the collector and for an application with the same statement.
        database.query(&format!("SELECT {age} AS age, beat FROM shop.t;").repeat(5))?;
        monitor.expect(own, "0").await;
    }
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn times_follow_daylight_saving_time_beyond_2037_and_warn_of_a_repeated_hour() -> Result<()> {
    let Some(database) = server(Kind::Mariadb, &[]).await? else { return Ok(()) };
    let zone = run(Path::new("mariadb-tzinfo-to-sql"), &["/usr/share/zoneinfo/Europe/Berlin", "Berlin"], "")?;
    database.query(&format!("USE mysql; {} SET GLOBAL time_zone = 'Berlin'", zone.stdout))?;
    let mut monitor = Monitor::start(&entry("n", Kind::Mariadb, &database, OPT_IN)).await?;
    monitor.expect("SELECT capabilities FROM cluster_sources", "collectors").await;
    for (local, utc, is_ambiguous) in [
        ("2026-10-25 01:59", "2026-10-24 23:59", false),
        ("2026-10-25 02:30", "2026-10-25 00:30", true),
        ("2026-10-25 03:00", "2026-10-25 02:00", false),
        ("2040-01-01 12:00", "2040-01-01 11:00", false),
        ("2040-07-01 12:00", "2040-07-01 10:00", false),
        ("9999-12-31 23:59", "9999-12-31 23:59", false),
    ] {
        let outcome = monitor.text(&create("", &format!("SELECT TIMESTAMP '{local}:00' AS t"))).await;
        assert_eq!(outcome.contains("an hour off"), is_ambiguous, "{local}: {outcome}");
        assert_eq!(monitor.text("SELECT DATE_FORMAT(t, '%Y-%m-%d %H:%i') FROM cluster_c").await, utc);
    }
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collectors_mean_the_same_as_in_psql() -> Result<()> {
    check(Kind::Postgres).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collectors_mean_the_same_as_in_mariadb() -> Result<()> {
    check(Kind::Mariadb).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collectors_mean_the_same_as_in_mysql() -> Result<()> {
    check(Kind::Mysql).await
}
