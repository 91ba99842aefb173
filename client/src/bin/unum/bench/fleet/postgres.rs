//! The baseline: one PostgreSQL server that stores the same rows, and durably upserts only those that changed.
//!
//! A reading is one pipelined transaction with a prepared statement per changed table. Which rows changed is computed
//! before the measurement, so the baseline does not pay for it.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use futures::future::try_join_all;
use tokio::sync::Mutex;
use tokio_postgres::types::ToSql;
use tokio_postgres::{NoTls, Statement};
use unum_sdk::{Column, DataType, Error, NodeKey, TableSchema, TableSnapshot, Value};

use super::recording::{Recording, varied};

/// The leading strings of a row that identify it, together with their number of occurrences before it.
const KEY_STRINGS: usize = 3;

type Parameter = Box<dyn ToSql + Send + Sync>;

/// The reading that is stored, if any, and the one that replaces it.
type Step = (Option<usize>, usize);

pub(super) struct Postgres {
    writers: Vec<Mutex<Writer>>,
    /// One for each kind of query.
    readers: Vec<tokio_postgres::Client>,
    /// By recording and step: the changes of each table.
    changes: Vec<HashMap<Step, Vec<Changes>>>,
}

struct Writer {
    client: tokio_postgres::Client,
    /// By recording and table: the upsert and the delete.
    statements: Vec<Vec<(Statement, Statement)>>,
}

struct Changes {
    /// Keys and row numbers.
    upserted: Vec<(i64, usize)>,
    deleted: Vec<i64>,
}

fn failed(error: tokio_postgres::Error) -> Error {
    let cause = std::error::Error::source(&error).map_or_else(String::new, |cause| format!(": {cause}"));
    Error::Refused(format!("PostgreSQL: {error}{cause}"))
}

async fn connect(url: &str) -> Result<tokio_postgres::Client, Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.map_err(failed)?;
    // If it fails, so does the next statement.
    tokio::spawn(connection);
    client.batch_execute("SET search_path = unum_bench; SET synchronous_commit = on").await.map_err(failed)?;
    Ok(client)
}

impl Postgres {
    /// Recreates the schema `unum_bench` and opens the connections.
    pub(super) async fn new(
        url: &str,
        recordings: &[Recording],
        writers: usize,
        readers: usize,
    ) -> Result<Self, Error> {
        let client = connect(url).await?;
        if client.query_one("SHOW fsync", &[]).await.map_err(failed)?.get::<_, &str>(0) != "on" {
            return Err(Error::Refused("PostgreSQL would not be durable; set fsync = on".to_owned()));
        }
        let mut script = "DROP SCHEMA IF EXISTS unum_bench CASCADE; CREATE SCHEMA unum_bench;".to_owned();
        for TableSnapshot { schema, .. } in recordings.iter().flat_map(|recording| &recording.readings[0]) {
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
            writers: try_join_all((0..writers).map(|_| Writer::new(url, recordings))).await?,
            readers: try_join_all((0..readers).map(|_| connect(url))).await?,
            changes: recordings.iter().map(all_changes).collect(),
        })
    }

    /// Updates the planner's statistics.
    pub(super) async fn analyze(&self) -> Result<(), Error> {
        self.writers[0].lock().await.client.batch_execute("ANALYZE").await.map_err(failed)
    }

    /// Replaces a node's rows of the reading `step.0` of a recording with those of `step.1`.
    pub(super) async fn write(
        &self,
        (node, number): (&NodeKey, u32),
        (kind, recording): (usize, &Recording),
        step: Step,
    ) -> Result<(), Error> {
        let id = || Box::new(node.id.to_string()) as Parameter;
        let writer = self.writers[number as usize % self.writers.len()].lock().await;
        let mut batch: Vec<(&Statement, Vec<Parameter>)> = Vec::new();
        let tables = recording.readings[step.1].iter().zip(&self.changes[kind][&step]);
        for ((table, changes), (upsert, delete)) in tables.zip(&writer.statements[kind]) {
            if !changes.upserted.is_empty() {
                let (keys, rows): (Vec<i64>, Vec<_>) = (changes.upserted.iter())
                    .map(|(key, row)| (key, varied(&table.schema, &table.rows[*row], (node, number))))
                    .unzip();
                let columns = table.schema.columns.iter().enumerate();
                let columns = columns.map(|(position, column)| array(column, rows.iter().map(|row| &row[position])));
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

    /// Returns the number of result rows.
    pub(super) async fn query(&self, reader: usize, sql: &str) -> Result<usize, Error> {
        Ok(self.readers[reader].query(sql, &[]).await.map_err(failed)?.len())
    }
}

impl Writer {
    async fn new(url: &str, recordings: &[Recording]) -> Result<Mutex<Self>, Error> {
        let client = connect(url).await?;
        let mut statements = Vec::new();
        for recording in recordings {
            let mut of_tables = Vec::new();
            for TableSnapshot { schema, .. } in &recording.readings[0] {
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

fn array<'a>(column: &Column, values: impl Iterator<Item = &'a Value>) -> Parameter {
    macro_rules! array {
        ($($pattern:pat => $value:expr),+) => {
            Box::new(values.map(|value| match value { $($pattern => Some($value),)+ _ => None }).collect::<Vec<_>>())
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

/// The changes from nothing to each reading, and between adjacent readings in both directions.
fn all_changes(recording: &Recording) -> HashMap<Step, Vec<Changes>> {
    let readings = &recording.readings;
    let steps = (0..readings.len()).flat_map(|to| {
        let adjacent = [to.checked_sub(1), Some(to + 1).filter(|from| *from < readings.len())];
        adjacent.into_iter().flatten().map(Some).chain([None]).map(move |from| (from, to))
    });
    let of_step = |(from, to): Step| {
        let before = |table: usize| from.map_or(&[][..], |from| &readings[from][table].rows);
        readings[to].iter().enumerate().map(|(table, after)| changes(before(table), &after.rows)).collect()
    };
    steps.map(|step| (step, of_step(step))).collect()
}

fn changes(before: &[Vec<Value>], after: &[Vec<Value>]) -> Changes {
    let mut gone: HashMap<i64, &Vec<Value>> = keys(before).zip(before).collect();
    let upserted = keys(after).zip(0..).filter(|(key, row)| gone.remove(key) != Some(&after[*row])).collect();
    Changes { upserted, deleted: gone.into_keys().collect() }
}

fn keys(rows: &[Vec<Value>]) -> impl Iterator<Item = i64> {
    let mut seen = HashMap::new();
    rows.iter().map(move |row| {
        let strings = row.iter().filter_map(|value| if let Value::Text(text) = value { Some(text) } else { None });
        let strings: Vec<_> = strings.take(KEY_STRINGS).collect();
        let occurrence: &mut u32 = seen.entry(strings.clone()).or_default();
        *occurrence += 1;
        BuildHasherDefault::<DefaultHasher>::default().hash_one((strings, *occurrence)) as i64
    })
}
