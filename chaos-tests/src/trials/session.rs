//! A connection to any of the databases. Unlike a native client's, it stays open between statements.

use std::time::Duration;

use anyhow::Context;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, IntoConnectionInfo};
use tokio_postgres::{NoTls, SimpleQueryMessage};

use crate::harness::databases::Kind;

const HOST: &str = "127.0.0.1";
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// NULL is an empty string. A Redis reply is split into pairs.
pub(super) type Rows = Vec<Vec<String>>;

pub(super) enum Session {
    Mysql(Conn),
    Postgres(tokio_postgres::Client),
    Redis(MultiplexedConnection),
}

impl Session {
    pub(super) async fn of_admin(kind: Kind, port: u16) -> anyhow::Result<Self> {
        Self::open(kind, port, if kind == Kind::Postgres { "postgres" } else { "root" }).await
    }

    pub(super) async fn of_application(kind: Kind, port: u16) -> anyhow::Result<Self> {
        Self::open(kind, port, "app").await
    }

    /// Logs in without TLS. Redis has only its default user.
    async fn open(kind: Kind, port: u16, user: &str) -> anyhow::Result<Self> {
        let login = async {
            anyhow::Ok(match kind {
                Kind::Mariadb | Kind::Mysql => {
                    let options = OptsBuilder::default().ip_or_hostname(HOST).tcp_port(port).prefer_socket(false);
                    Self::Mysql(Conn::new(options.user(Some(user))).await?)
                }
                Kind::Postgres => {
                    let options = format!("host={HOST} port={port} user={user} dbname=postgres");
                    let (client, connection) = tokio_postgres::connect(&options, NoTls).await?;
                    tokio::spawn(connection);
                    Self::Postgres(client)
                }
                Kind::Redis => {
                    let info = (HOST, port).into_connection_info()?;
                    // Redis 7.0 would count `CLIENT SETINFO` as an error.
                    let settings = info.redis_settings().clone().set_skip_set_lib_name();
                    let client = redis::Client::open(info.set_redis_settings(settings))?;
                    let config = AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(None);
                    Self::Redis(client.get_multiplexed_async_connection_with_config(&config).await?)
                }
            })
        };
        tokio::time::timeout(LOGIN_TIMEOUT, login).await.context("the login takes too long")?
    }

    pub(super) async fn rows(&mut self, statement: &str) -> anyhow::Result<Rows> {
        match self {
            Self::Mysql(conn) => {
                let rows: Vec<mysql_async::Row> = conn.query(statement).await?;
                Ok(rows.iter().map(mysql_cells).collect())
            }
            Self::Postgres(client) => {
                Ok(client.simple_query(statement).await?.iter().filter_map(postgres_cells).collect())
            }
            Self::Redis(connection) => {
                let words: Vec<&str> = statement.split(' ').collect();
                let reply: redis::Value = redis::cmd(words[0]).arg(&words[1..]).query_async(connection).await?;
                Ok(redis_cells(reply).chunks(2).map(<[String]>::to_vec).collect())
            }
        }
    }

    /// The last value of a statement's result, or an empty string.
    pub(super) async fn value(&mut self, statement: &str) -> anyhow::Result<String> {
        Ok(self.rows(statement).await?.concat().pop().unwrap_or_default())
    }

    pub(super) async fn is_alive(&mut self) -> bool {
        let ping = if matches!(self, Self::Redis(_)) { "PING" } else { "SELECT 1" };
        self.rows(ping).await.is_ok()
    }
}

fn mysql_cells(row: &mysql_async::Row) -> Vec<String> {
    // The text protocol sends every value but NULL as bytes.
    let cell = |index: usize| match row.as_ref(index) {
        Some(mysql_async::Value::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    };
    (0..row.len()).map(cell).collect()
}

fn postgres_cells(message: &SimpleQueryMessage) -> Option<Vec<String>> {
    let SimpleQueryMessage::Row(row) = message else { return None };
    Some((0..row.len()).map(|index: usize| row.get(index).unwrap_or_default().to_owned()).collect())
}

fn redis_cells(reply: redis::Value) -> Vec<String> {
    match reply {
        redis::Value::Array(items) => items.into_iter().flat_map(redis_cells).collect(),
        redis::Value::BulkString(bytes) => vec![String::from_utf8_lossy(&bytes).into_owned()],
        other => vec![format!("{other:?}")],
    }
}
