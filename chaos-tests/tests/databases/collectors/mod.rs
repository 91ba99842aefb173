//! `CREATE COLLECTOR` on real servers.

mod fleet;
mod meaning;
mod pooler;
mod safety;
mod values;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::databases::{Database, Kind};

use super::{Monitor, node};

const OPT_IN: &str = "collector = { user = 'asker' }";

/// Starts a server with the table `shop.t`. The collectors' account may write to it, so only the agent prevents that.
async fn server(kind: Kind, more: &[&str]) -> Result<Option<Database>> {
    let Some(database) = Database::start_current(kind, more).await? else { return Ok(None) };
    database.query("CREATE SCHEMA shop; CREATE TABLE shop.t (n int PRIMARY KEY); INSERT INTO shop.t VALUES (1)")?;
    database.query(match kind {
        Kind::Postgres => {
            "CREATE ROLE asker LOGIN; GRANT pg_monitor TO asker; GRANT USAGE ON SCHEMA shop TO asker; \
             GRANT ALL ON shop.t TO asker"
        }
        _ => {
            "CREATE USER asker@localhost; GRANT SELECT, PROCESS ON *.* TO asker@localhost; \
             GRANT ALL ON shop.* TO asker@localhost"
        }
    })?;
    Ok(Some(database))
}

fn entry(id: &str, kind: Kind, database: &Database, more: &str) -> String {
    let login = if kind == Kind::Postgres { "postgres://postgres" } else { "mysql://root" };
    node(id, &format!("{login}@127.0.0.1:{}", database.port), &format!("tables = ['status']\n{more}"))
}

fn create(clauses: &str, query: &str) -> String {
    let query = query.replace('\\', "\\\\").replace('\'', "''");
    format!("CREATE OR REPLACE COLLECTOR c ON TYPE db {clauses} AS '{query}' WAIT")
}

impl Monitor {
    /// Runs a query once on the only node, and checks its state and message.
    async fn collect(&self, clauses: &str, query: &str, state: &str, message: &str) -> Result<()> {
        let outcome = self.text(&create(clauses, query)).await;
        ensure!(outcome.starts_with(&format!("db n {state} ")) && outcome.contains(message), "{query}: {outcome}");
        Ok(())
    }
}

async fn check(kind: Kind, has_views: bool) -> Result<()> {
    let Some(database) = server(kind, &[]).await? else { return Ok(()) };
    let mut monitor = Monitor::start(&entry("n", kind, &database, OPT_IN)).await?;
    monitor.expect("SELECT capabilities FROM cluster_sources", "collectors").await;
    values::of_each_type(&monitor, kind, &database).await?;
    if has_views {
        values::of_system_views(&monitor, kind, &database).await?;
    }
    safety::check(&monitor, kind, &database).await?;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collectors_are_exact_and_harmless_on_postgres() -> Result<()> {
    check(Kind::Postgres, false).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collectors_are_exact_and_harmless_on_mariadb() -> Result<()> {
    check(Kind::Mariadb, false).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collectors_read_the_system_views_of_each_engine() -> Result<()> {
    for kind in [Kind::Postgres, Kind::Mariadb, Kind::Mysql] {
        check(kind, true).await?;
    }
    Ok(())
}
