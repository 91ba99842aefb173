//! Parsers for `CREATE COLLECTOR` and `DROP COLLECTOR`.

use std::time::Duration;

use sqlparser::tokenizer::Token;
use unum_dialect::syntax::cursor::Cursor;
use unum_proto::model::limits::WAIT_MS_MAX;
use unum_proto::model::{NodeKey, TableName};
use unum_proto::schemas::is_built_in;
use unum_proto::stored::{CollectorDefinition, CollectorScope, CreateCollector, DropCollector};

use super::Select;
use super::configure::parsed;
use super::view::quoted_text;
use crate::Error;

const TIMEOUT_MS_DEFAULT: u64 = 2_000;

/// The default of `WAIT` beyond the collector's timeout. It outlasts another collector that is running on a node.
const WAIT_MARGIN: Duration = Duration::from_secs(40);

pub(super) type Grammar = fn(&mut Cursor<'_>) -> Result<CollectorChange, Error>;

/// A statement about a collector.
#[derive(Debug)]
pub enum CollectorChange {
    /// Creates or replaces one, and waits this long for its first results.
    Create(CreateCollector, Option<Duration>),
    Drop(DropCollector),
}

pub(super) fn create(statement: &mut Cursor<'_>) -> Result<CollectorChange, Error> {
    creation(statement, false)
}

pub(super) fn replace(statement: &mut Cursor<'_>) -> Result<CollectorChange, Error> {
    creation(statement, true)
}

pub(super) fn drop(statement: &mut Cursor<'_>) -> Result<CollectorChange, Error> {
    let if_exists = statement.take("IF");
    if if_exists && !statement.take("EXISTS") {
        return statement.expected("EXISTS");
    }
    let name = name(statement)?;
    statement.end("end of statement")?;
    Ok(CollectorChange::Drop(DropCollector { name, if_exists }))
}

fn creation(statement: &mut Cursor<'_>, or_replace: bool) -> Result<CollectorChange, Error> {
    let name = name(statement)?;
    if is_built_in(&name) {
        return Err(Error::Invalid(format!("{name} is a built-in table; choose another name for the collector")));
    }
    let mut definition = CollectorDefinition { target: Some(target(statement)?), ..CollectorDefinition::default() };
    while !statement.take("AS") {
        if definition.database.is_empty() && statement.take("DATABASE") {
            definition.database = word_or_text(statement, "a database name")?;
        } else if definition.interval_ms == 0 && statement.take("EVERY") {
            definition.interval_ms = milliseconds(statement)?;
        } else if definition.timeout_ms == 0 && statement.take("TIMEOUT") {
            definition.timeout_ms = milliseconds(statement)?;
        } else if statement.take("PRIMARY") && statement.take("ONLY") {
            definition.primary_only = true;
        } else {
            return statement.expected("[DATABASE name] [PRIMARY ONLY] [EVERY '1m'] [TIMEOUT '2s'] AS 'query'");
        }
    }
    if definition.timeout_ms == 0 {
        definition.timeout_ms = TIMEOUT_MS_DEFAULT;
    }
    definition.query = statement.text("the database's query in quotes")?;
    let wait = statement.take("WAIT").then(|| wait(statement, &definition)).transpose()?;
    statement.end("end of statement or WAIT (inside the query, write each quote twice)")?;
    Ok(CollectorChange::Create(CreateCollector { name, definition: Some(definition), or_replace }, wait))
}

fn name(statement: &mut Cursor<'_>) -> Result<String, Error> {
    let name = statement.lowercase_name("a collector name")?;
    name.parse::<TableName>().map_err(|invalid| Error::Invalid(invalid.to_string()))?;
    Ok(name)
}

fn target(statement: &mut Cursor<'_>) -> Result<CollectorScope, Error> {
    let has_on = statement.take("ON");
    if has_on && statement.take("TYPE") {
        return Ok(CollectorScope { node_type: statement.lowercase_name("a node type")?, node_id: String::new() });
    }
    if !(has_on && statement.take("NODE")) {
        return statement.expected("ON TYPE type or ON NODE 'type/id'");
    }
    let name = statement.text("a node, such as 'postgres/db_1'")?;
    match name.split_once('/').filter(|(node_type, id)| NodeKey::parse(node_type, id).is_ok()) {
        Some((node_type, id)) => Ok(CollectorScope { node_type: node_type.into(), node_id: id.into() }),
        None => Err(Error::Invalid(format!("'{name:.130}' is not a valid node; use 'type/id', as in 'postgres/db_1'"))),
    }
}

fn word_or_text(statement: &mut Cursor<'_>, what: &str) -> Result<String, Error> {
    let Token::Word(word) = statement.peek().token.clone() else { return statement.text(what) };
    statement.skip(1);
    Ok(word.value)
}

/// A positive duration. MySQL tokenizes `10s` as a word.
fn milliseconds(statement: &mut Cursor<'_>) -> Result<u64, Error> {
    let text = word_or_text(statement, "a duration, such as '30s'")?;
    match humantime::parse_duration(&text).map(|duration| u64::try_from(duration.as_millis())) {
        Ok(Ok(ms @ 1..)) => Ok(ms),
        _ => Err(Error::Invalid(format!("'{text:.64}' is not a valid duration; use '30s', '5m' or '1h'"))),
    }
}

fn wait(statement: &mut Cursor<'_>, definition: &CollectorDefinition) -> Result<Duration, Error> {
    if matches!(statement.peek().token, Token::EOF | Token::SemiColon) {
        return Ok(Duration::from_millis(definition.timeout_ms) + WAIT_MARGIN);
    }
    match milliseconds(statement)? {
        ms @ ..=WAIT_MS_MAX => Ok(Duration::from_millis(ms)),
        _ => Err(Error::Invalid("WAIT exceeds the maximum of 1h; use a shorter time".into())),
    }
}

/// The query for the result of `WAIT`.
///
/// # Errors
/// Never, for a valid name.
pub fn outcome_read(name: &str) -> Result<Select, Error> {
    Ok(Select::metadata(parsed(&format!(
        "SELECT node_type, node_id, state, `rows`, duration_s, message FROM inspection.collector_nodes \
         WHERE collector = {} ORDER BY node_id",
        quoted_text(name)
    ))?))
}
