//! The queries that describe a batch of tables. MariaDB gets no joins, for which it would open every table.

use super::Described;
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::{Server, literal};
use crate::readers::definitions::Name;
use crate::readers::rows::Named;

pub(super) struct Query {
    pub sql: String,
    /// Where its rows belong.
    pub part: fn(&mut Described) -> &mut Vec<Named>,
}

/// The columns come last, so that a table which is dropped or hidden between two queries has none.
pub(super) fn all(server: &Server, database: &str, batch: &[Name]) -> Vec<Query> {
    let (database, names) =
        (literal(database), batch.iter().map(|name| literal(&name.1)).collect::<Vec<_>>().join(", "));
    let select = |columns: &str, from: &str, schema: &str| {
        format!(
            "SELECT {schema} AS table_schema, TABLE_NAME, {columns} FROM information_schema.{from} \
             WHERE {schema} = {database} AND TABLE_NAME IN ({names})"
        )
    };
    let (is_mariadb, version) = (server.flavor == Flavor::Mariadb, (server.number, server.patch));
    let newer = match is_mariadb {
        true if version >= (1006, 0) => ", IGNORED",
        false if version >= (800, 13) => ", IS_VISIBLE, EXPRESSION",
        false if version >= (800, 0) => ", IS_VISIBLE",
        _ => "",
    };
    let indexes = format!(
        "INDEX_NAME AS name, SEQ_IN_INDEX AS ordinal, COLUMN_NAME, NON_UNIQUE, SUB_PART, `COLLATION`, INDEX_TYPE, `COMMENT`{newer}"
    );
    let rules = "CONSTRAINT_NAME AS name, UPDATE_RULE, DELETE_RULE";
    let keys = "CONSTRAINT_NAME AS name, ORDINAL_POSITION AS ordinal, COLUMN_NAME, REFERENCED_TABLE_SCHEMA, \
        REFERENCED_TABLE_NAME, REFERENCED_COLUMN_NAME";
    let keys = select(keys, "KEY_COLUMN_USAGE", "TABLE_SCHEMA") + " AND REFERENCED_TABLE_NAME IS NOT NULL";
    let mut queries = vec![
        Query {
            sql: select("ENGINE, TABLE_TYPE, TABLE_COLLATION, `ROW_FORMAT`", "TABLES", "TABLE_SCHEMA"),
            part: |table| &mut table.storage,
        },
        Query { sql: select(&indexes, "STATISTICS", "TABLE_SCHEMA"), part: |table| &mut table.indexes },
        Query {
            sql: select(rules, "REFERENTIAL_CONSTRAINTS", "CONSTRAINT_SCHEMA"),
            part: |table| &mut table.foreign_keys,
        },
        Query { sql: keys, part: |table| &mut table.key_columns },
    ];
    if is_mariadb {
        let sql = select("CONSTRAINT_NAME AS name, CHECK_CLAUSE", "CHECK_CONSTRAINTS", "CONSTRAINT_SCHEMA");
        queries.push(Query { sql, part: |table| &mut table.checks });
    } else if version >= (800, 16) {
        let from =
            "TABLE_CONSTRAINTS JOIN information_schema.CHECK_CONSTRAINTS USING (CONSTRAINT_SCHEMA, CONSTRAINT_NAME)";
        let sql = select("CONSTRAINT_NAME AS name, CHECK_CLAUSE, `ENFORCED`", from, "TABLE_SCHEMA");
        queries.push(Query { sql: sql + " AND CONSTRAINT_TYPE = 'CHECK'", part: |table| &mut table.checks });
    }
    let columns = "COLUMN_NAME AS name, ORDINAL_POSITION AS ordinal, COLUMN_TYPE, COLLATION_NAME, IS_NULLABLE, COLUMN_DEFAULT, EXTRA, \
        GENERATION_EXPRESSION, `PRIVILEGES`";
    queries.push(Query { sql: select(columns, "COLUMNS", "TABLE_SCHEMA"), part: |table| &mut table.columns });
    queries
}
