//! Catalog, schema, table and variable names.

use sqlparser::ast::ObjectName;
use unum_proto::model::{CLUSTER_PREFIX, SqlSession};

use crate::{Error, Named, suggest};

/// The name of the only SQL catalog, as in MySQL.
pub const CATALOG: &str = "def";
/// The default schema for unqualified names.
pub const DEFAULT_SCHEMA: &str = "unum";
/// The schema of the metadata tables.
pub const INFORMATION_SCHEMA: &str = "information_schema";
/// An alias of `cluster_node_info` from the original design. Both names resolve, but only this one is listed.
pub const NODE_INFOS: &str = "cluster_node_infos";
/// See [`NODE_INFOS`].
pub const NODE_INFO: &str = "cluster_node_info";
/// The schema in which MySQL tools look up users.
pub const MYSQL: &str = "mysql";
/// An empty schema. MySQL tools treat a missing table as an older server, but a missing schema as an error.
const PERFORMANCE_SCHEMA: &str = "performance_schema";
/// The schema whose tables contain the rows of all history samples.
pub const HISTORY: &str = "history";
/// The schema whose tables also have the rows of nodes that no longer run.
pub const LAST_KNOWN: &str = "last_known";
/// The schema of the tables of rules and findings.
pub const INSPECTION: &str = "inspection";
/// The schemas of current data.
pub const SCHEMAS: [&str; 4] = [DEFAULT_SCHEMA, INFORMATION_SCHEMA, MYSQL, PERFORMANCE_SCHEMA];
/// All schemas.
pub const ALL_SCHEMAS: [&str; 7] =
    [DEFAULT_SCHEMA, INFORMATION_SCHEMA, MYSQL, PERFORMANCE_SCHEMA, HISTORY, INSPECTION, LAST_KNOWN];
/// The schemas shown in listings. `mysql` is omitted so that restoring a full dump cannot overwrite another server's
/// users.
pub const SHOWN_SCHEMAS: [&str; 5] = [DEFAULT_SCHEMA, INFORMATION_SCHEMA, HISTORY, INSPECTION, LAST_KNOWN];
/// The members of [`SCHEMAS`] that listings show.
pub const LISTED_SCHEMAS: [&str; 2] = [DEFAULT_SCHEMA, INFORMATION_SCHEMA];

/// The session's schema for unqualified names.
pub fn current_schema(session: &SqlSession) -> &str {
    match session.schema.as_str() {
        "" => DEFAULT_SCHEMA,
        schema => schema,
    }
}

/// The schema of a table's name, in lower case.
pub fn schema_of(name: &ObjectName, session: &SqlSession) -> String {
    match name.0.len() {
        1 => current_schema(session).to_owned(),
        parts => name.0[parts - 2].as_ident().map_or_else(String::new, |ident| ident.value.to_lowercase()),
    }
}

/// The name under which a table of the default schema is listed.
pub fn listed_name(name: &str) -> &str {
    if name == NODE_INFO { NODE_INFOS } else { name }
}

/// Maps `cluster_t` to the pushed table name `t`. Returns `None` for names without the prefix.
pub fn cluster_table(name: &str) -> Option<&str> {
    let name = if name == NODE_INFOS { NODE_INFO } else { name };
    name.strip_prefix(CLUSTER_PREFIX)
}

/// The pushed table whose current rows from all nodes a name selects.
pub fn table_of_all_nodes<'a>(schema: &str, name: &'a str) -> Option<&'a str> {
    match schema {
        DEFAULT_SCHEMA => cluster_table(name),
        LAST_KNOWN => cluster_table(name).or(Some(name)),
        _ => None,
    }
}

/// The schema that defines a schema's system tables.
pub fn system_schema(schema: &str) -> &str {
    if schema == LAST_KNOWN { DEFAULT_SCHEMA } else { schema }
}

/// Returns `name`, or an error if no such schema exists.
pub fn known_schema(name: String) -> Result<String, Error> {
    one_of(&ALL_SCHEMAS, name)
}

/// Like `known_schema`, but accepts only listed schemas.
pub fn listed_schema(name: String) -> Result<String, Error> {
    one_of(&SHOWN_SCHEMAS, name)
}

fn one_of(schemas: &[&str], name: String) -> Result<String, Error> {
    match schemas.contains(&name.as_str()) {
        true => Ok(name),
        false => Err(unknown_schema(&name)),
    }
}

/// The last part of a name, in lower case.
pub fn last_part(name: &ObjectName) -> Result<String, Error> {
    let ident = name.0.last().and_then(|part| part.as_ident());
    Ok(ident.ok_or_else(|| Error::Invalid(format!("{name} is not a valid identifier")))?.value.to_lowercase())
}

/// Normalizes a variable name: `@@session.Name` and `NAME` become `name`, and `@Name` becomes `@name`.
pub fn variable_name(typed: &str) -> Result<String, Error> {
    let name = typed.to_lowercase().replace(['`', '"'], "");
    let Some(system) = name.strip_prefix("@@") else { return Ok(name) };
    match system.split_once('.') {
        None => Ok(system.to_owned()),
        Some(("session" | "local", name)) => Ok(name.to_owned()),
        Some(("global", name)) => Ok(name.to_owned()),
        Some(_) => Err(Error::Invalid(format!("{typed} is not a valid variable name; use @@name or @@session.name"))),
    }
}

pub fn unknown_schema(name: &str) -> Error {
    let list = "SHOW DATABASES (monitored databases are not schemas: filter the cluster_* tables by node_id, \
                and query an application's tables on the database itself)";
    suggest::unknown(Named::Schema, name, suggest::nearest(name, SHOWN_SCHEMAS), list)
}
