//! DuckDB in a child process, as the reference for syntax that MySQL lacks. It has the integer columns of each table.

use std::process::Stdio;

use anyhow::{Context, bail};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::Mutex;
use unum_client::DataType;

use super::cell::{Answer, Cell, Type};
use super::tables::{self, Table};

#[derive(Debug)]
pub(super) struct DuckDb {
    _process: Child,
    pipes: Mutex<(ChildStdin, Lines<BufReader<ChildStdout>>)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Reply {
    Rows(Vec<Vec<Option<serde_json::Number>>>),
    Refused(String),
}

impl DuckDb {
    /// Starts DuckDB, and loads the tables.
    pub(super) async fn start(tables: &[Table]) -> anyhow::Result<Self> {
        let mut process = Command::new("python3")
            .args(["-c", include_str!("duckdb_reference.py")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let input = process.stdin.take().context("DuckDB has no input")?;
        let output = BufReader::new(process.stdout.take().context("DuckDB has no output")?).lines();
        let duckdb = Self { _process: process, pipes: Mutex::new((input, output)) };

        for statement in tables.iter().flat_map(load_statements) {
            if let Answer::Refused(why) = duckdb.query(&statement).await? {
                bail!("{statement}: {why}");
            }
        }
        Ok(duckdb)
    }

    /// Runs a statement that returns only numbers. A rejected statement is not an error.
    pub(super) async fn query(&self, sql: &str) -> anyhow::Result<Answer> {
        let (input, output) = &mut *self.pipes.lock().await;
        input.write_all(format!("{}\n", serde_json::to_string(sql)?).as_bytes()).await?;
        let line = output.next_line().await?.with_context(|| format!("DuckDB exited during: {sql}"))?;

        Ok(match serde_json::from_str(&line)? {
            Reply::Rows(rows) => {
                Answer::Rows(rows.into_iter().map(|row| row.into_iter().map(cell).collect()).collect())
            }
            Reply::Refused(why) => Answer::Refused(why),
        })
    }
}

fn cell(number: Option<serde_json::Number>) -> Cell {
    match number {
        None => Cell::NULL,
        Some(number) if number.is_f64() => Cell::new(Type::Double, number.to_string()),
        Some(number) => Cell::new(Type::Integer, number.to_string()),
    }
}

fn load_statements(table: &Table) -> Vec<String> {
    let is_integer = |at: &usize| matches!(table.columns[*at].data_type, DataType::Int64 | DataType::UInt64);
    let positions: Vec<usize> = (0..table.columns.len()).filter(is_integer).collect();
    let columns: Vec<String> = positions.iter().map(|at| format!("{} HUGEINT", table.columns[*at].name)).collect();

    let mut statements = vec![format!("CREATE TABLE cluster_{} ({})", table.name, columns.join(", "))];
    for row in &table.rows {
        let values: Vec<String> = positions.iter().map(|at| tables::literal(&row[*at])).collect();
        statements.push(format!("INSERT INTO cluster_{} VALUES ({})", table.name, values.join(", ")));
    }
    statements
}
