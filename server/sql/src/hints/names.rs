//! Remedies for unknown schemas, tables, columns and functions.

use datafusion::common::Column;
use unum_catalog::access::AUDIT_TABLE;
use unum_dialect::error_messages::RENAMED;
use unum_dialect::suggest;
use unum_dialect::syntax::names::{
    ALL_SCHEMAS, DEFAULT_SCHEMA, HISTORY, LAST_KNOWN, cluster_table, current_schema, table_of_all_nodes, unknown_schema,
};
use unum_proto::model::CLUSTER_PREFIX;
use unum_proto::schemas;

use super::equivalents::{self, COLUMNS, FUNCTIONS, TABLES};
use crate::history::signatures;
use crate::tables::information_schema::pushed;
use crate::tables::target;
use crate::{Error, Named, ReadContext, system_tables};

/// The maximum number of characters of a name to compare. Truncating longer names bounds the cost of a comparison.
const NAME_CHARS_MAX: usize = 64;

const LISTED_COLUMNS_MAX: usize = 16;

/// The built-in table that a user probably means by `name`. Tables of the default schema are unqualified.
pub(crate) fn built_in_table(view: &ReadContext, name: &str) -> Option<String> {
    let bare = cluster_table(name).unwrap_or(name);
    if pushed::is_documented(bare) {
        return Some(format!("{CLUSTER_PREFIX}{bare}"));
    }
    equivalents::find(TABLES, bare).next().map(str::to_owned).or_else(|| {
        let table =
            system_tables(view.application).find(|table| cluster_table(table.name).unwrap_or(table.name) == bare)?;
        Some(qualified(table.schema, table.name, DEFAULT_SCHEMA))
    })
}

fn qualified(schema: &str, name: &str, current: &str) -> String {
    if schema == current { name.to_owned() } else { format!("{schema}.{name}") }
}

/// The remedy for a word with an invisible character, or with punctuation that only resembles SQL's.
pub(super) fn pasted_character(word: &str) -> Option<String> {
    word.chars().find_map(|c| match u32::from(c) {
        0x2018..=0x201f => Some("replace the typographic quotes with '".to_owned()),
        code @ (0xa0 | 0xad | 0x2000..=0x200f | 0x2028..=0x202f | 0x2060 | 0x3000 | 0xfeff) => {
            Some(format!("the text has the invisible character U+{code:04X}: retype this part instead of pasting it"))
        }
        code @ (0xb4 | 0x2010..=0x2015 | 0x2212 | 0x2260..=0x2265 | 0xff01..=0xff20) => {
            Some(format!("{c} (U+{code:04X}) is not SQL punctuation: type it in ASCII, as in , ; - ' <> >="))
        }
        _ => None,
    })
}

/// Suggests only tables that are built in or that the reader may see.
pub(crate) fn unknown_table(view: &ReadContext, schema: &str, name: &str) -> Error {
    let shown = format!("{schema}.{name}");
    if let Some(remedy) = pasted_character(name) {
        return Error::Unknown(Named::Table, format!("unknown table {shown}; {remedy}"));
    }
    let bare = cluster_table(name).unwrap_or(name);
    if matches!(schema, DEFAULT_SCHEMA | LAST_KNOWN) && pushed::is_documented(bare) {
        let remedy = first_push(view, bare);
        let why = format!("unknown table {shown}; it will be created when its first row is pushed{remedy}");
        return Error::Unknown(Named::Table, why);
    }
    let is_collector = view.state.collector(bare).is_some() && view.may_read(schema, name).is_ok();
    if is_collector && table_of_all_nodes(schema, name).is_some() {
        let why = format!("unknown table {shown}; its collector has no result yet: see inspection.collector_nodes");
        return Error::Unknown(Named::Table, why);
    }
    let current = current_schema(&view.session);
    let exact = built_in_table(view, name).or_else(|| view.has_table(DEFAULT_SCHEMA, name).then(|| name.to_owned()));
    let exact = exact.map(|own| if own.contains('.') { own } else { qualified(DEFAULT_SCHEMA, &own, current) });
    if !ALL_SCHEMAS.contains(&schema) {
        return exact.map_or_else(
            || unknown_schema(schema),
            |own| suggest::unknown(Named::Schema, schema, None, &format!("SHOW DATABASES, or use the table {own}")),
        );
    }
    let near = exact.or_else(|| similar_table(view, schema, name));
    if let Some(equivalent) = equivalents::find(FUNCTIONS, name).next().filter(|_| near.is_none()) {
        return Error::Unknown(Named::Table, format!("unknown table {shown}; use {equivalent}"));
    }
    let list = "SHOW TABLES, or run the query on the database itself (Unum has statistics about monitored databases, \
                not their own tables)";
    suggest::unknown(Named::Table, &shown, near.as_deref(), list)
}

/// A message suffix that explains how to populate a built-in table.
fn first_push(view: &ReadContext, table: &str) -> &'static str {
    match table {
        AUDIT_TABLE => "",
        _ if schemas::HOST_TABLES.contains(&table) => ": run `unum agent` on a host",
        _ => view.application.first_push_hint(view, table),
    }
}

fn similar_table(view: &ReadContext, schema: &str, name: &str) -> Option<String> {
    let tables = view.list();
    // The common prefix would make all names similar.
    let bare = |name: &str| name.strip_prefix(CLUSTER_PREFIX).unwrap_or(name).to_owned();
    let listed =
        tables.iter().filter(|table| table.schema != HISTORY && (table.schema != LAST_KNOWN || schema == LAST_KNOWN));
    let (own, other): (Vec<_>, Vec<_>) = listed.partition(|table| table.schema == schema);
    let own = own.iter().rev().map(|table| (bare(&table.name), table.name.clone()));
    let mut candidates: Vec<(String, String)> = own.collect();
    if schema == DEFAULT_SCHEMA {
        let documented = schemas::current::ALL.iter().map(|table| table.name);
        candidates.extend(documented.map(|name| (name.to_owned(), format!("{CLUSTER_PREFIX}{name}"))));
        candidates.extend(signatures::usages().map(|(name, usage)| (name.to_owned(), usage.to_owned())));
        // A user who typed the prefix means a table of all nodes.
        let other = other.iter().filter(|table| cluster_table(name).is_none() || cluster_table(&table.name).is_some());
        candidates.extend(other.map(|table| (bare(&table.name), qualified(table.schema, &table.name, schema))));
    }
    // Keep only likely misspellings. With so many candidates, the name of an application's table would often resemble
    // one by chance.
    let name = format!("{:.NAME_CHARS_MAX$}", bare(name));
    candidates.retain(|(known, _)| suggest::is_misspelling(&name, known));
    let near = suggest::nearest(&name, candidates.iter().map(|(name, _)| name.as_str()))?;
    candidates.iter().find(|(name, _)| name == near).map(|(_, shown)| shown.clone())
}

/// The remedy for an unknown column: another qualifier, a synonym, a likely misspelling, or else the `valid` columns.
pub(crate) fn column(field: &Column, valid: &[Column]) -> String {
    let name = field.name.as_str();
    if let Some(column) = valid.iter().find(|column| column.name == name) {
        return format!("did you mean {}?", column.flat_name().replace(RENAMED, ""));
    }
    if let Some(remedy) = pasted_character(name) {
        return remedy;
    }
    if valid.is_empty() {
        return "no table is in scope here: write a number or a string in single quotes, or add FROM".to_owned();
    }
    let names = || valid.iter().map(|column| column.name.as_str());
    if let Some(own) = equivalents::find(COLUMNS, name).find(|own| names().any(|name| name == *own)) {
        return format!("did you mean {own}? SHOW FULL COLUMNS gives its type and unit");
    }
    suggest::nearest(name, names()).map_or_else(|| available_columns(valid), |near| format!("did you mean {near}?"))
}

fn available_columns(valid: &[Column]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for column in valid {
        if names.len() == LISTED_COLUMNS_MAX {
            names.push("… (DESCRIBE lists all)");
            break;
        }
        if column.name != target::POSITION && !names.contains(&column.name.as_str()) {
            names.push(&column.name);
        }
    }
    format!("use one of the columns {}", names.join(", "))
}

/// What to use instead of another database's function, or of a table function in an expression.
pub(crate) fn function(name: &str) -> Option<String> {
    let table_function = signatures::usages().find(|(known, _)| *known == name);
    let table_function = table_function.map(|(_, usage)| format!("SELECT * FROM {usage}"));
    table_function.or_else(|| equivalents::find(FUNCTIONS, name).next().map(str::to_owned))
}
