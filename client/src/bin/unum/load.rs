//! `unum load`: writes a file's rows to an operator table, in one statement.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use unum_agent::parsers::args::InputArgs;
use unum_host::{Program, SharedFile, TEXT_BYTES_MAX};
use unum_proto::io_error;
use unum_proto::model::Value;
use unum_sdk::{Client, Error, TableName};

use crate::push_input::stdin;
use crate::{Connection, print};

/// The rows that an operator table holds.
const ROWS_MAX: u64 = 10_000;

/// Load a file or standard input into an operator table.
///
/// The table must exist; create it with CREATE TABLE. The file has any format of `unum push`, and its header names the
/// columns. Rows with new keys are added. Rows with known keys get the file's values, and keep those of other columns.
///
/// Either all rows are loaded, or none.
#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    #[command(flatten)]
    connection: Connection,
    /// Name of the operator table.
    #[arg(long)]
    table: TableName,
    /// Input file, or - for standard input.
    #[arg(long)]
    file: PathBuf,
    /// Make the table equal to the file: delete the other rows, and set the other columns to their defaults.
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    input: InputArgs,
}

/// A column of the table.
struct Column {
    name: String,
    sql_type: String,
    is_key: bool,
    /// What an empty cell stands for, if the column cannot be NULL.
    if_empty: Option<String>,
}

impl Column {
    fn is_binary(&self) -> bool {
        self.sql_type == "blob" || self.sql_type.starts_with("varbinary")
    }

    /// Its declaration for the parser. The cluster checks lengths, ranges and NULLs.
    fn declaration(&self) -> String {
        format!("`{}` {}", self.name, if self.sql_type == "tinyint(1)" { "boolean" } else { &self.sql_type })
    }

    /// A value in the form that the statement reads.
    fn text(&self, value: &Value) -> Option<String> {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        match value {
            Value::Null if self.is_binary() => self.if_empty.as_ref().map(|default| hex(default.as_bytes())),
            Value::Null => self.if_empty.clone(),
            Value::Bool(truth) => Some(u8::from(*truth).to_string()),
            Value::Int64(number) => Some(number.to_string()),
            Value::UInt64(number) => Some(number.to_string()),
            Value::Float64(number) => Some(format!("{number:e}")),
            Value::Text(text) => Some(text.clone()),
            Value::Bytes(bytes) => Some(hex(bytes)),
            Value::Timestamp(us) => chrono::DateTime::from_timestamp_micros(*us).map(|time| time.to_rfc3339()),
        }
    }
}

pub(crate) async fn run(args: LoadArgs, program: &Program) -> Result<(), Error> {
    let LoadArgs { connection, table, file, replace, input } = args;
    let (mut reading, mut options) = input.into_parts();
    if reading.columns.is_some() {
        return Err(Error::Refused("the table declares its columns; omit --schema".into()));
    }
    let client = connection.open().await?;
    let columns = columns(&client, &table).await?;

    let path = Some(file.as_path()).filter(|path| path.as_os_str() != "-");
    let source = path.map_or("standard input".into(), Path::to_string_lossy);
    let refused = |why: &dyn std::fmt::Display| Error::Refused(format!("{source}: {why}"));
    let bytes = read(path, program).await?;
    // The command that should have written the rows has probably failed.
    if bytes.trim_ascii().is_empty() {
        return Err(refused(&"the input is empty; to load no rows, keep its header, or write [] in JSON"));
    }

    reading.columns = Some(Vec::from_iter(columns.iter().map(Column::declaration)).join(", ").parse()?);
    options.max_rows = options.max_rows.or(Some(ROWS_MAX));
    let parsed = reading.parse(table.as_str(), path, &bytes, &options).map_err(|error| refused(&error))?;
    // A warning is a guess. The next push would replace a misread row, but a loaded one stays.
    if !parsed.warnings.is_empty() {
        return Err(refused(&format!(
            "nothing was loaded, because the input is ambiguous: {}",
            parsed.warnings.join("; ")
        )));
    }

    let values = parsed.table.snapshot().rows;
    let is_loaded = |(_, column): &(usize, &Column)| values.is_empty() || !parsed.absent_columns.contains(&column.name);
    let (positions, loaded): (Vec<usize>, Vec<&Column>) = columns.iter().enumerate().filter(is_loaded).unzip();
    let texts = |row: &Vec<Value>| positions.iter().map(|at| columns[*at].text(&row[*at])).collect();
    let rows: Vec<Vec<Option<String>>> = values.iter().map(texts).collect();
    check_keys(&loaded, &rows).map_err(|why| refused(&why))?;

    let json = Value::Text(serde_json::json!(rows).to_string());
    let result = client.query_with(&statement(&table, &loaded, replace), [json]).await?;
    let effect = if result.affected_rows() == Some(0) { "is unchanged" } else { "has changed" };
    print(&format!("loaded {} rows; {table} {effect} at revision {}", rows.len(), result.revision))
}

async fn read(path: Option<&Path>, program: &Program) -> Result<Vec<u8>, Error> {
    let Some(path) = path else {
        return stdin().await.map_err(|error| Error::Refused(format!("standard input: {}", io_error::explain(&error))));
    };
    let contents = SharedFile::new(program, path.to_owned(), TEXT_BYTES_MAX as u64).read(None).await;
    Ok(contents.map_err(Error::Refused)?.map(|contents| contents.bytes).unwrap_or_default())
}

async fn columns(client: &Client, table: &TableName) -> Result<Vec<Column>, Error> {
    let sql = "SELECT column_name AS name, column_type AS sql_type, column_key = 'PRI' AS is_key, \
               IF(is_nullable = 'NO', column_default, NULL) AS if_empty FROM information_schema.columns \
               WHERE table_schema = 'unum' AND table_name = ? ORDER BY ordinal_position";
    let mut columns = Vec::new();
    for row in client.query_with(sql, [table.as_str().into()]).await?.rows() {
        let (name, sql_type) = (row.get("name")?, row.get("sql_type")?);
        columns.push(Column { name, sql_type, is_key: row.get("is_key")?, if_empty: row.get("if_empty")? });
    }
    if !columns.iter().any(|column| column.is_key) {
        return Err(Error::Refused(format!(
            "{table} is not an operator table that you can write; create it with CREATE TABLE, or publish a node's \
             rows with `unum push`"
        )));
    }
    Ok(columns)
}

/// Refuses two rows with one key, of which the statement would keep the later one.
fn check_keys(columns: &[&Column], rows: &[Vec<Option<String>>]) -> Result<(), String> {
    let mut numbers = BTreeMap::new();
    for (row, number) in rows.iter().zip(1..) {
        let key = columns.iter().zip(row).filter(|(column, _)| column.is_key).map(|(_, text)| text.as_deref());
        let Some(key) = key.collect::<Option<Vec<&str>>>().filter(|key| !key.is_empty()) else { continue };
        if let Some(first) = numbers.insert(key.clone(), number) {
            return Err(format!("rows {first} and {number} have the same key {:?}; remove one", key.join(", ")));
        }
    }
    Ok(())
}

/// The statement that loads its one parameter, a JSON array of rows. Names come from the table, and need no escaping.
fn statement(table: &TableName, columns: &[&Column], replace: bool) -> String {
    let list = |item: &dyn Fn(usize, &Column) -> String| {
        Vec::from_iter(columns.iter().enumerate().map(|(at, column)| item(at, column))).join(", ")
    };
    let names = list(&|_, column| format!("`{}`", column.name));
    let values = list(&|at, column| if column.is_binary() { format!("UNHEX(c{at})") } else { format!("c{at}") });
    let paths = list(&|at, _| format!("c{at} LONGTEXT PATH '$[{at}]' ERROR ON ERROR"));
    let rows = format!("`{table}` ({names}) SELECT {values} FROM JSON_TABLE(?, '$[*]' COLUMNS ({paths})) AS file");
    if replace {
        return format!("INSERT OVERWRITE {rows}");
    }
    let updates = list(&|_, Column { name, .. }| format!("`{name}` = VALUES(`{name}`)"));
    format!("INSERT INTO {rows} ON DUPLICATE KEY UPDATE {updates}")
}
