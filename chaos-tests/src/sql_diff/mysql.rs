//! The connection to the reference MySQL server. The test tables are loaded into a dedicated database.

use std::path::Path;

use anyhow::Context;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder, Pool, PoolConstraints, PoolOpts};

use super::cell::Answer;
use super::mariadb::{fill, read};
use super::tables::Table;
use crate::harness::cluster::until;

/// The statement that selects MySQL's equivalent of MariaDB's `utf8mb4_nopad_bin`, a collation that compares code
/// points, including trailing spaces.
const COLLATION: &str = "SET NAMES utf8mb4 COLLATE utf8mb4_0900_bin";

/// The statement that gives a MySQL session the same settings as the MariaDB server.
const MODES: &str =
    "SET sql_mode = 'ONLY_FULL_GROUP_BY,PIPES_AS_CONCAT', time_zone = '+00:00', max_execution_time = 10000";

/// Errors that make a case inconclusive: a timeout (3024) or a collation conflict (1267, 1270, 1271).
const UNDECIDED: [u16; 4] = [3024, 1267, 1270, 1271];

/// Maximum attempts for a statement that is interrupted by a server restart.
const TRIES_MAX: usize = 3;

/// A connection pool for the MySQL server.
#[derive(Debug)]
pub struct MySql {
    pool: Pool,
}

impl MySql {
    /// Connects to `socket` as `root` without a password, and recreates the test database.
    pub async fn connect(socket: &Path, connections: usize, tables: &[Table], nodes: usize) -> anyhow::Result<Self> {
        let constraints = PoolConstraints::new(1, connections).unwrap_or_default();
        let options: Opts = OptsBuilder::default()
            .socket(Some(socket.to_string_lossy()))
            .prefer_socket(true)
            .user(Some("root"))
            .stmt_cache_size(0)
            .setup(vec![COLLATION, MODES])
            .pool_opts(PoolOpts::default().with_constraints(constraints).with_reset_connection(false))
            .into();
        let place = || format!("no MySQL answers at {}", socket.display());
        let mut connection = Conn::new(options.clone()).await.with_context(place)?;
        connection.query_drop("DROP DATABASE IF EXISTS judge").await?;
        connection.query_drop("CREATE DATABASE judge COLLATE utf8mb4_0900_bin").await?;
        connection.disconnect().await?;
        let pool = Pool::new(OptsBuilder::from_opts(options).db_name(Some("judge")));
        fill(&mut pool.get_conn().await?, tables, nodes).await?;
        Ok(Self { pool })
    }

    /// Runs a statement. Some crash MySQL 9.7, which must be restarted externally.
    ///
    /// # Errors
    /// Fails if MySQL stays unavailable. A rejected statement is not an error.
    pub async fn query(&self, sql: &str) -> anyhow::Result<Answer> {
        // Retry, because a concurrent statement may have crashed the server.
        for _ in 0..TRIES_MAX {
            let asked = async {
                let mut connection = self.pool.get_conn().await?;
                read(&mut connection, sql).await
            };
            match asked.await {
                Ok(rows) => return Ok(Answer::Rows(rows)),
                Err(mysql_async::Error::Server(error)) if UNDECIDED.contains(&error.code) => break,
                Err(mysql_async::Error::Server(error)) => return Ok(Answer::Refused(error.message)),
                Err(_) => until("MySQL answers again", async || self.pool.get_conn().await.ok().map(drop)).await?,
            }
        }
        Ok(Answer::TimedOut)
    }
}
