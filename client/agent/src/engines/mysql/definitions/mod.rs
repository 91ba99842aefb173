//! Reads table definitions from `information_schema`. `SHOW CREATE TABLE` adds one digest per table to the
//! server's statement summary, so it is used only for the indexes that need it.

mod lines;
mod queries;

use std::collections::BTreeMap;
use std::time::Instant;

use mysql_async::Error;
use mysql_async::prelude::Queryable;
use unum_proto::model::TableSnapshot;
use unum_proto::stored_text::TRIGGERS_OMITTED;
use unum_sdk::DiagnosticCode;

use super::catalog::Catalog;
use super::flavor::Flavor;
use super::gaps::{NAMES_MAX, Parts, grant};
use super::grants::{granted, has_any};
use super::session::{identifier, is_forbidden, is_refusal, rows};
use super::workload::too_many_tables;
use crate::readers::budget::timed;
use crate::readers::context::Context;
use crate::readers::definitions::{BATCH_TABLES, Definitions, Name, TABLE};
use crate::readers::rows::{Named, text};
use crate::source::{Missing, SourceSpec};

/// New batches start for the source's timeout divided by this. The next poll reads the rest.
const TIMEOUT_PARTS: u32 = 10;

/// What `information_schema` has about one table.
#[derive(Debug, Default)]
struct Described {
    storage: Vec<Named>,
    indexes: Vec<Named>,
    foreign_keys: Vec<Named>,
    key_columns: Vec<Named>,
    checks: Vec<Named>,
    columns: Vec<Named>,
    /// The result of `SHOW CREATE TABLE`, if it is needed and allowed.
    statement: Option<String>,
}

pub(super) async fn read(
    parts: &mut Parts<'_>,
    catalog: &mut Catalog,
    known: &mut Definitions,
    spec: &SourceSpec,
    context: &Context,
) -> Result<TableSnapshot, Error> {
    let flavor = parts.server.flavor;
    let mut listings = catalog.listings(parts).await?.unwrap_or_else(|| {
        context.unavailable(too_many_tables(TABLE));
        BTreeMap::new()
    });
    listings.retain(|database, _| !context.spec().excludes(database));
    let grants: Vec<String> = timed(parts.conn.query("SHOW GRANTS")).await?;
    let hidden: Vec<String> = listings.keys().filter(|name| !sees_whole(name, &grants, flavor)).cloned().collect();
    if !hidden.is_empty() {
        let to = |name: &String| grant(&format!("REFERENCES ON {}.*", identifier(name)), parts.server);
        let remedy = hidden.iter().take(NAMES_MAX).map(to).collect::<Vec<_>>().join(" ");
        let why = format!("{} of the databases are only partly visible", hidden.len());
        context.unavailable(Missing::denied(TABLE, why, remedy));
        listings.retain(|database, _| hidden.binary_search(database).is_err());
    }
    context.unavailable(Missing::new(TABLE, TRIGGERS_OMITTED, "").with_code(DiagnosticCode::NeverCollected));
    known.retain(|database| listings.contains_key(database));
    let deadline = Instant::now() + spec.timeout / TIMEOUT_PARTS;
    for (database, listing) in listings {
        let due = known.list(&database, listing, spec.rows_max(), |event| context.event(event));
        for batch in due.chunks(BATCH_TABLES) {
            if Instant::now() >= deadline {
                break;
            }
            let described = describe(parts, &database, batch).await?;
            for name in batch {
                if let Some(lines) = described.get(name).and_then(|table| lines::of(name, table, flavor)) {
                    known.store(&database, name, lines, |event| context.event(event));
                }
            }
        }
    }
    // With MySQL's partial revokes, a global grant has exceptions.
    let sees_all = has_any(&granted(&grants, "*.*"), sufficient_privileges(flavor))
        && !grants.iter().any(|grant| grant.starts_with("REVOKE"))
        && context.spec().exclude_databases.is_empty();
    Ok(known.table(if flavor == Flavor::Mariadb { "mariadb" } else { "mysql" }, Some(sees_all), context))
}

/// MariaDB hides constraints from an account that has only `SELECT`.
fn sufficient_privileges(flavor: Flavor) -> &'static [&'static str] {
    if flavor == Flavor::Mariadb { &["REFERENCES"] } else { &["REFERENCES", "SELECT"] }
}

/// Whether the grants reveal all of a database. Otherwise the server silently omits tables or columns, which would look
/// dropped.
fn sees_whole(database: &str, grants: &[String], flavor: Flavor) -> bool {
    let sufficient = sufficient_privileges(flavor);
    let own = format!("{}.*", identifier(database));
    let escaped = own.replace('_', "\\_").replace('%', "\\%");
    ["*.*", own.as_str(), escaped.as_str()].into_iter().any(|scope| has_any(&granted(grants, scope), sufficient))
}

/// Returns no tables if a result may be incomplete. They then stay due.
async fn describe(parts: &mut Parts<'_>, database: &str, batch: &[Name]) -> Result<BTreeMap<Name, Described>, Error> {
    let mut tables = BTreeMap::<Name, Described>::new();
    for query in queries::all(parts.server, database, batch) {
        let found = rows(parts.conn, &query.sql).await?;
        // MariaDB skips a table that it cannot open or lock, with only a warning.
        if parts.server.flavor == Flavor::Mariadb && parts.conn.get_warnings() > 0 {
            tracing::debug!(database, sql = query.sql, "the server skipped some table definitions");
            return Ok(BTreeMap::new());
        }
        for row in found {
            let name = (text(&row, "table_schema").unwrap_or_default(), text(&row, "table_name").unwrap_or_default());
            (query.part)(tables.entry(name).or_default()).push(row);
        }
    }
    let flavor = parts.server.flavor;
    for ((schema, name), table) in tables.iter_mut().filter(|(_, table)| lines::needs_statement(table, flavor)) {
        match rows(parts.conn, &format!("SHOW CREATE TABLE {}.{}", identifier(schema), identifier(name))).await {
            Ok(found) => table.statement = text(&found.concat(), "create table"),
            Err(error) if is_forbidden(&error) => {
                tracing::debug!(%error, "the indexes' lines will name what they omit")
            }
            // The table is locked or gone.
            Err(error) if is_refusal(&error) => table.columns.clear(),
            Err(error) => return Err(error),
        }
    }
    Ok(tables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_grant_on_the_whole_database_reveals_it() {
        for (privilege, expected) in [
            ("PROCESS, REFERENCES ON *.*", [true, true]),
            ("ALL PRIVILEGES ON `my\\_app`.*", [true, true]),
            ("SELECT ON `my_app`.*", [true, false]),
            ("REFERENCES ON `my_app`.`t`", [false, false]),
        ] {
            let grants = [format!("GRANT {privilege} TO `unum`@`%`")];
            let seen = [Flavor::Mysql, Flavor::Mariadb].map(|flavor| sees_whole("my_app", &grants, flavor));
            assert_eq!(seen, expected, "{privilege}");
        }
    }
}
