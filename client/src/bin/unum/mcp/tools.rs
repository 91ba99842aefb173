//! The tools. Each runs SQL in a new read-only session, which the replica enforces.

use std::time::Duration;

use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use rmcp::schemars::{self, JsonSchema};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use unum_sdk::{Client, Error, QueryResult, Value};

use super::result::{ROWS_MAX, Row, bounded, rows};

/// A diagnosis runs many queries, so it gets at least this long.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(50);

pub(super) fn list() -> Vec<Tool> {
    fn tool<T: JsonSchema + 'static>(name: &'static str, description: &'static str) -> Tool {
        let annotations = ToolAnnotations::new().read_only(true).open_world(false);
        Tool::new(name, description, JsonObject::new()).with_input_schema::<T>().annotate(annotations)
    }
    vec![
        tool::<ListTables>("list_tables", "List the tables and views, with descriptions."),
        tool::<DescribeTable>("describe_table", "List a table's columns, with types and descriptions."),
        tool::<Query>(
            "query",
            "Run one SELECT, SHOW or EXPLAIN statement (MySQL dialect). Long results are truncated.",
        ),
        tool::<ListFindings>(
            "list_findings",
            "List the problems that health rules found, most severe first, and the rules that could not be checked.",
        ),
        tool::<Diagnose>(
            "diagnose",
            "Find incidents with their root cause, evidence and next steps: around a finding, in a period, or, without \
             arguments, right now. A row whose status is not 'incident' is something that could not be checked. \
             A cause's grade is observed or measured. A runner_up whose grade is coincident is only a possibility; do \
             not act on it.",
        ),
    ]
}

/// Returns `None` for an unknown tool.
pub(super) async fn call(client: &Client, name: &str, mut arguments: JsonObject) -> Result<Option<Json>, Error> {
    fn parse<T: DeserializeOwned + JsonSchema>(arguments: JsonObject) -> Result<T, Error> {
        serde_json::from_value(arguments.into()).map_err(|error| {
            let schema = schemars::schema_for!(T).to_value();
            Error::Refused(format!("invalid arguments: {error}; use these arguments: {}", schema["properties"]))
        })
    }
    // Some assistants fill in every optional argument.
    arguments.retain(|_, value| !value.is_null() && value.as_str() != Some(""));
    Ok(Some(match name {
        "list_tables" => parse::<ListTables>(arguments)?.run(client).await?,
        "describe_table" => parse::<DescribeTable>(arguments)?.run(client).await?,
        "query" => parse::<Query>(arguments)?.run(client).await?,
        "list_findings" => parse::<ListFindings>(arguments)?.run(client).await?,
        "diagnose" => parse::<Diagnose>(arguments)?.run(client).await?,
        _ => return Ok(None),
    }))
}

async fn read(client: &Client, sql: &str, parameters: Vec<Value>) -> Result<QueryResult, Error> {
    // The extra row shows that the result is truncated.
    client.query_read_only(sql, parameters, ROWS_MAX + 1).await
}

async fn select(client: &Client, sql: &str, parameters: Vec<Value>) -> Result<Json, Error> {
    let result = read(client, sql, parameters).await?;
    if result.schema.fields().is_empty() {
        let why = "the statement had no effect: each call has its own read-only session; send one SELECT, with \
                   SCHEMA.TABLE instead of USE and values instead of variables";
        return Err(Error::Refused(why.to_owned()));
    }
    Ok(bounded(&result, rows(&result)))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ListTables {
    /// One of unum (current data), history, inspection and information_schema. Default: the first three.
    schema: Option<String>,
}

impl ListTables {
    async fn run(self, client: &Client) -> Result<Json, Error> {
        if let Some(schema) = &self.schema {
            // Fails for an unknown schema, which would otherwise look empty.
            read(client, &format!("SHOW TABLES FROM `{}`", schema.replace('`', "``")), Vec::new()).await?;
        }
        let schemas = if self.schema.is_some() { "?" } else { "'unum', 'history', 'inspection'" };
        let sql = format!(
            "SELECT CONCAT(table_schema, '.', table_name) AS name, table_comment AS description \
             FROM information_schema.tables WHERE table_schema IN ({schemas}) ORDER BY table_schema DESC, table_name"
        );
        select(client, &sql, self.schema.into_iter().map(Value::Text).collect()).await
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DescribeTable {
    /// A name such as cluster_processlist or inspection.findings.
    table: String,
}

impl DescribeTable {
    async fn run(self, client: &Client) -> Result<Json, Error> {
        let quoted: Vec<_> = self
            .table
            .splitn(2, '.')
            .map(|name| format!("`{}`", name.trim_matches(['`', '"']).replace('`', "``")))
            .collect();
        let result = read(client, &format!("SHOW FULL COLUMNS FROM {}", quoted.join(".")), Vec::new()).await?;
        let column = |mut row: Row| {
            let fields = [("name", "Field"), ("type", "Type"), ("description", "Comment")];
            Row::from_iter(fields.map(|(name, field)| (name.to_owned(), row.remove(field).unwrap_or_default())))
        };
        Ok(bounded(&result, rows(&result).map(column)))
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Query {
    /// The statement.
    sql: String,
}

impl Query {
    async fn run(self, client: &Client) -> Result<Json, Error> {
        select(client, &self.sql, Vec::new()).await
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ListFindings {
    /// Also list recently resolved findings.
    #[serde(default)]
    include_resolved: bool,
}

impl ListFindings {
    async fn run(self, client: &Client) -> Result<Json, Error> {
        let sql = "SELECT id, rule, severity, state, node_type, node_id, item, value, reference, hint, started_at, \
            resolved_at FROM inspection.findings WHERE ? OR state <> 'resolved' \
            ORDER BY state = 'resolved', CASE severity WHEN 'critical' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END, id DESC";
        let mut findings = select(client, sql, vec![Value::Bool(self.include_resolved)]).await?;
        // Also list the rules whose status is not `ok`. Otherwise a fleet that no rule has examined would look healthy.
        let sql = "SELECT status, GROUP_CONCAT(name ORDER BY name) AS rules FROM inspection.rules \
            WHERE status <> 'ok' GROUP BY status ORDER BY status";
        findings["unchecked"] = select(client, sql, Vec::new()).await?["rows"].take();
        Ok(findings)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Diagnose {
    /// The ID of a finding from list_findings. Excludes the other arguments.
    finding: Option<u64>,
    /// Start of the period: a time such as 2026-03-01T03:00:00Z, or a duration before now such as 30m.
    from: Option<String>,
    /// End of the period, in the same forms. Default: now.
    to: Option<String>,
    /// Node types or nodes, such as postgres or mysql/db_1. Requires from. Default: all.
    #[serde(default)]
    nodes: Vec<String>,
}

impl Diagnose {
    async fn run(self, client: &Client) -> Result<Json, Error> {
        let time = |text: String| match humantime::parse_duration(if text == "now" {
            "0s"
        } else {
            text.trim_start_matches("now-")
        }) {
            Ok(ago) => Ok(("NOW(6) - INTERVAL ? SECOND", Value::UInt64(ago.as_secs()))),
            Err(_) if text.get(..4).is_some_and(|year| year.parse::<u16>().is_ok()) => Ok(("?", Value::Text(text))),
            // The server's error would suggest SQL expressions, which this tool does not accept.
            Err(_) => Err(Error::Refused(format!(
                "'{text:.64}' is not a time; use 2026-03-01T03:00:00Z, or a duration before now such as 30m"
            ))),
        };
        let (function, parameters) = match (self.finding, self.from, self.to, self.nodes.as_slice()) {
            (None, None, None, []) => ("current_incidents()".to_owned(), Vec::new()),
            (Some(finding), None, None, []) => (format!("diagnose({finding})"), Vec::new()),
            (None, Some(from), to, nodes) => {
                let (from, to) = (time(from)?, time(to.unwrap_or_else(|| "0s".to_owned()))?);
                (format!("diagnose({}, {}, ?)", from.0, to.0), vec![from.1, to.1, Value::Text(nodes.join(","))])
            }
            _ => return Err(Error::Refused("pass either finding, or from with optional to and nodes".to_owned())),
        };
        let sql = format!("SELECT * FROM {function} ORDER BY ordinal");
        let client = client.clone().with_timeout(client.timeout().max(DIAGNOSIS_TIMEOUT));
        let result = read(&client, &sql, parameters).await?;
        let incidents = rows(&result).map(with_evidence).collect::<Result<Vec<_>, _>>()?;
        Ok(bounded(&result, incidents.into_iter()))
    }
}

/// Replaces the column `details` with its evidence. The queries behind the evidence would fill the result.
fn with_evidence(mut row: Row) -> Result<Row, Error> {
    row.retain(|_, value| !value.is_null());
    let Some(Json::String(details)) = row.remove("details") else { return Ok(row) };
    let details = serde_json::from_str::<Row>(&details);
    let mut details = details.map_err(|error| Error::Protocol(format!("invalid details of an incident: {error}")))?;
    for name in ["chain", "effects", "details", "changes", "ruled_out", "not_checked", "next_steps"] {
        let Some(Json::Array(mut items)) = details.remove(name) else { continue };
        for item in items.iter_mut().filter_map(Json::as_object_mut) {
            item.retain(|key, value| !value.is_null() && (key != "sql" || name == "next_steps"));
        }
        row.insert(name.to_owned(), items.into());
    }
    Ok(row)
}
