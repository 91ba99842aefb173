//! The baseline: one PostgreSQL server that stores the same rows, and durably upserts only those that changed.
//!
//! A reading is one pipelined transaction with a prepared statement per changed table. As for Unum, the changes are
//! found before the measurement.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use futures::future::try_join_all;
use tokio::sync::Mutex;
use tokio_postgres::types::ToSql;
use tokio_postgres::{NoTls, Statement};
use unum_sdk::{Column, DataType, Error, TableSchema, Value};

use super::replay::{Replay, ReplayedTable, Turn};
use crate::bench::nodes::Nodes;

type Parameter = Box<dyn ToSql + Send + Sync>;

pub(super) struct Postgres {
    writers: Vec<Mutex<Writer>>,
    /// The row changes, indexed by recording, step and table.
    changes: Vec<Vec<Vec<Changes>>>,
}

struct Writer {
    client: tokio_postgres::Client,
    /// The prepared upsert and delete statements, indexed by recording and table.
    statements: Vec<Vec<(Statement, Statement)>>,
}

struct Changes {
    /// Positions of rows.
    upserted: Vec<usize>,
    /// Keys of rows.
    deleted: Vec<i64>,
}

pub(super) fn failed(error: tokio_postgres::Error) -> Error {
    let cause = std::error::Error::source(&error).map_or_else(String::new, |cause| format!(": {cause}"));
    Error::Refused(format!("PostgreSQL: {error}{cause}"))
}

pub(super) async fn connect(url: &str) -> Result<tokio_postgres::Client, Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.map_err(failed)?;
    // The task's result is ignored, because a connection error also fails the next statement.
    tokio::spawn(connection);
    client.batch_execute("SET search_path = unum_bench; SET synchronous_commit = on").await.map_err(failed)?;
    Ok(client)
}

impl Postgres {
    /// Recreates the schema `unum_bench` and opens the connections.
    pub(super) async fn new(url: &str, replays: &[Arc<Replay>], writers: usize) -> Result<Self, Error> {
        let client = connect(url).await?;
        if client.query_one("SHOW fsync", &[]).await.map_err(failed)?.get::<_, &str>(0) != "on" {
            return Err(Error::Refused("PostgreSQL would not be durable; set fsync = on".to_owned()));
        }
        let mut script = "DROP SCHEMA IF EXISTS unum_bench CASCADE; CREATE SCHEMA unum_bench;".to_owned();
        for ReplayedTable { schema, .. } in replays.iter().flat_map(|replay| &replay.tables) {
            let name = &schema.name;
            // Free space in each page allows updates that leave the index alone.
            script += &format!(
                "CREATE TABLE IF NOT EXISTS cluster_{name} (node_id text, row_key int8, PRIMARY KEY (node_id, row_key)) \
                 WITH (fillfactor = 70);"
            );
            for column in &schema.columns {
                let (column, sql_type) = (&column.name, sql_type(column));
                script += &format!("ALTER TABLE cluster_{name} ADD COLUMN IF NOT EXISTS \"{column}\" {sql_type};");
            }
        }
        client.batch_execute(&script).await.map_err(failed)?;
        Ok(Self {
            writers: try_join_all((0..writers).map(|_| Writer::new(url, replays))).await?,
            changes: replays.iter().map(|replay| all_changes(replay)).collect(),
        })
    }

    /// Updates the planner's statistics, and keeps autovacuum from processing the first readings during the measurement.
    pub(super) async fn finish_loading(&self) -> Result<(), Error> {
        self.writers[0].lock().await.client.batch_execute("VACUUM ANALYZE").await.map_err(failed)
    }

    /// Writes the rows that one replay step changes. Writes all rows if `is_stored` is false, meaning that the previous
    /// step was not stored.
    pub(super) async fn write(
        &self,
        (recording, replay): (usize, &Replay),
        Turn { step, variant }: Turn,
        is_stored: bool,
    ) -> Result<(), Error> {
        let id = || Box::new(Nodes::id(variant.node)) as Parameter;
        let writer = self.writers[variant.node as usize % self.writers.len()].lock().await;
        let mut batch: Vec<(&Statement, Vec<Parameter>)> = Vec::new();
        let tables = replay.tables.iter().zip(&self.changes[recording][step]);
        for ((table, changes), (upsert, delete)) in tables.zip(&writer.statements[recording]) {
            let reading = &table.readings[step + 1];
            let rows: Vec<_> = match is_stored {
                true => changes.upserted.iter().map(|position| &reading[*position]).collect(),
                false => reading.iter().collect(),
            };
            if !rows.is_empty() {
                let keys: Vec<i64> = rows.iter().map(|row| row.key as i64).collect();
                let columns = table.schema.columns.iter().enumerate();
                let columns =
                    columns.map(|(at, column)| array(column, rows.iter().map(|row| row.cells[at].value(variant))));
                batch.push((upsert, [id(), Box::new(keys)].into_iter().chain(columns).collect()));
            }
            if !changes.deleted.is_empty() {
                batch.push((delete, vec![id(), Box::new(changes.deleted.clone())]));
            }
        }
        let client = &writer.client;
        let statements = batch.iter().map(|(statement, parameters)| {
            client.execute_raw(*statement, parameters.iter().map(|parameter| &**parameter as &(dyn ToSql + Sync)))
        });
        // Requests are sent in the order in which they are first polled.
        let (begin, changed, commit) = futures::join!(
            client.batch_execute("BEGIN"),
            futures::future::join_all(statements),
            client.batch_execute("COMMIT")
        );
        begin.and(changed.into_iter().try_for_each(|result| result.map(drop))).and(commit).map_err(failed)
    }
}

impl Writer {
    async fn new(url: &str, replays: &[Arc<Replay>]) -> Result<Mutex<Self>, Error> {
        let client = connect(url).await?;
        let mut statements = Vec::new();
        for replay in replays {
            let mut of_tables = Vec::new();
            for ReplayedTable { schema, .. } in &replay.tables {
                let delete = format!("DELETE FROM cluster_{} WHERE node_id = $1 AND row_key = ANY($2)", schema.name);
                let upsert = client.prepare(&upsert(schema)).await.map_err(failed)?;
                of_tables.push((upsert, client.prepare(&delete).await.map_err(failed)?));
            }
            statements.push(of_tables);
        }
        Ok(Mutex::new(Self { client, statements }))
    }
}

fn upsert(schema: &TableSchema) -> String {
    let list = |item: fn(usize, &Column) -> String| {
        schema
            .columns
            .iter()
            .enumerate()
            .map(|(position, column)| item(position, column))
            .collect::<Vec<_>>()
            .join(", ")
    };
    format!(
        "INSERT INTO cluster_{} (node_id, row_key, {}) SELECT $1::text, * FROM unnest($2::int8[], {}) \
         ON CONFLICT (node_id, row_key) DO UPDATE SET {}",
        schema.name,
        list(|_, column| format!("\"{}\"", column.name)),
        list(|position, column| format!("${}::{}[]", position + 3, sql_type(column))),
        list(|_, column| format!("\"{0}\" = excluded.\"{0}\"", column.name)),
    )
}

fn sql_type(column: &Column) -> &'static str {
    match column.data_type {
        DataType::Bool => "bool",
        DataType::Int64 | DataType::UInt64 | DataType::Timestamp => "int8",
        DataType::Float64 => "float8",
        DataType::Text => "text",
        DataType::Bytes => "bytea",
    }
}

fn array<'a>(column: &Column, values: impl Iterator<Item = Cow<'a, Value>>) -> Parameter {
    macro_rules! array {
        ($($pattern:pat => $value:expr),+) => {
            Box::new(values.map(|value| match &*value { $($pattern => Some($value),)+ _ => None }).collect::<Vec<_>>())
        };
    }
    match column.data_type {
        DataType::Bool => array!(Value::Bool(value) => *value),
        DataType::Int64 | DataType::UInt64 | DataType::Timestamp => {
            array!(Value::Int64(value) | Value::Timestamp(value) => *value, Value::UInt64(value) => *value as i64)
        }
        DataType::Float64 => array!(Value::Float64(value) => *value),
        // PostgreSQL's strings cannot contain NUL.
        DataType::Text => array!(Value::Text(value) => value.replace('\0', " ")),
        DataType::Bytes => array!(Value::Bytes(value) => value.clone()),
    }
}

fn all_changes(replay: &Replay) -> Vec<Vec<Changes>> {
    (0..replay.steps).map(|step| replay.tables.iter().map(|table| changes(table, step)).collect()).collect()
}

fn changes(table: &ReplayedTable, step: usize) -> Changes {
    let pairs = table.pairs(step).enumerate();
    let upserted = pairs.filter(|(_, (before, row))| before.is_none_or(|(_, cells)| cells != row.cells));
    let kept: HashSet<_> = table.readings[step + 1].iter().map(|row| row.key).collect();
    let deleted = table.readings[step].iter().filter(|row| !kept.contains(&row.key));
    Changes {
        upserted: upserted.map(|(position, _)| position).collect(),
        deleted: deleted.map(|row| row.key as i64).collect(),
    }
}
