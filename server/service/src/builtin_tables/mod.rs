//! Built-in table schemas, and validation of pushes against them.
//!
//! The schemas are defined in code, not by the first push. A push to `load`, for example, is rejected unless its
//! columns belong to `load` and their types convert without loss. Accepted pushes are padded to the full set of
//! columns, so the catalog never sees another schema.
//!
//! Many tables of database sources have generic names that other publishers also use, such as `metrics` and `status`.
//! These accept extra columns; the known columns keep their built-in types.
//!
//! Only the columns of feature level 1 are padded, so that all versions compute the same content hash. Later tables,
//! and later columns of tables that accept extra ones, are stored as they are pushed.

#[cfg(test)]
pub(crate) mod compatibility;
pub mod raft_status;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use unum_catalog::tables::columnar::converted;
use unum_host::collect::PUBLISHED_TABLES;
use unum_proto::model::{
    CONFIG_COLUMNS, CONFIG_TABLE, Column, ColumnName, DataType, Push, REPLICA_TYPE, ReplicaId, TableName, TableRefusal,
    TableSchema, TableSnapshot, Value,
};
use unum_proto::schemas;

use super::audit;

/// Parses the replica ID from a node name such as `unum_1`, with or without the type prefix.
pub(crate) fn replica_named(node: &str) -> Option<ReplicaId> {
    let id = node.strip_prefix(REPLICA_TYPE).and_then(|rest| rest.strip_prefix('/')).unwrap_or(node);
    id.strip_prefix(REPLICA_TYPE)?.strip_prefix('_')?.parse::<u64>().ok().map(Into::into)
}

type Columns = &'static [(&'static str, DataType, &'static str)];

/// A table that Unum publishes.
struct Published {
    /// The stored schema, whose column comments come from [`RELEASED_COMMENTS`].
    schema: Arc<TableSchema>,
    /// `schema` plus the columns that later feature levels added. `None` if there are no such columns or if `is_open`
    /// is set.
    extended: Option<Arc<TableSchema>>,
    /// The column definitions, with the current comments that users see.
    columns: Columns,
    /// Whether publishers may add columns.
    is_open: bool,
}

impl Published {
    fn widest(&self) -> &TableSchema {
        self.extended.as_ref().unwrap_or(&self.schema)
    }
}

/// Tables in which replicas publish a subset of the columns that databases do.
const REPLICA_TABLES: [&str; 3] = ["processlist", "slow_query", "statements_summary"];

/// Table, column and comment as of feature level 1. Pushes are padded with these before their content hash is computed,
/// so the file is a data format and must not change.
const RELEASED_COMMENTS: &str = include_str!("published_level_1.tsv");

static TABLES: LazyLock<BTreeMap<&'static str, Published>> = LazyLock::new(|| {
    let own: [(&str, Columns); 3] =
        [(CONFIG_TABLE, CONFIG_COLUMNS), ("raft_status", raft_status::COLUMNS), ("audit_log", audit::COLUMNS)];
    let agents = PUBLISHED_TABLES.iter().chain(schemas::ALL).map(|table| (table.name, table.columns));
    let comments: BTreeMap<_, _> = RELEASED_COMMENTS.lines().filter_map(|line| line.rsplit_once('\t')).collect();
    let published = |(name, columns): (&'static str, Columns)| {
        let released = |(column, data_type, _): &(&'static str, DataType, &str)| {
            let comment = comments.get(format!("{name}\t{column}").as_str());
            (*column, *data_type, *comment.expect("new columns belong in schemas::current"))
        };
        let stored: Vec<_> = columns.iter().map(released).collect();
        let schema = Arc::new(TableSchema::of(name, &stored).expect("a legal schema"));
        let is_of_databases = schemas::ALL.iter().any(|table| table.name == name);
        let is_open = is_of_databases && !REPLICA_TABLES.contains(&name);
        let later = current_columns(name).get(columns.len()..).unwrap_or_default();
        let extended = (!is_open && !later.is_empty())
            .then(|| Arc::new(TableSchema::of(name, &[&stored[..], later].concat()).expect("a legal schema")));
        (name, Published { schema, extended, columns, is_open })
    };
    own.into_iter().chain(agents).map(published).collect()
});

/// This version's columns of `config` or of a table of sources. Empty for other tables.
fn current_columns(table: &str) -> Columns {
    match table {
        CONFIG_TABLE => schemas::current::CONFIG.columns,
        _ => schemas::current::table(table).map_or(&[][..], |current| current.columns),
    }
}

/// Whether Unum defines a table of this name.
pub fn exists(table: &str) -> bool {
    TABLES.contains_key(table)
}

/// Whether a table rejects columns that Unum does not define.
pub(crate) fn has_fixed_columns(table: &str) -> bool {
    TABLES.get(table).is_some_and(|published| !published.is_open)
}

/// The current description of a column of a built-in table.
pub fn comment(table: &str, column: &str) -> Option<&'static str> {
    TABLES.get(table)?.columns.iter().find(|(name, ..)| *name == column).map(|(.., comment)| *comment)
}

/// Whether a table or column is kept even when unused, because its publishers would recreate it.
pub(crate) fn is_permanent(table: &TableName, column: Option<&ColumnName>) -> bool {
    let current = current_columns(table.as_str());
    column.is_some_and(|column| current.iter().any(|(name, ..)| *name == column.as_str()))
        || TABLES.get(table.as_str()).is_some_and(|own| match column {
            Some(column) => own.schema.position(column.as_str()).is_some(),
            None => !own.is_open,
        })
}

/// An upper bound on the NULLs that [`conformed`] adds to a table's rows.
pub(crate) fn padding(table: &TableSnapshot) -> usize {
    let padded = TABLES.get(table.schema.name.as_str()).filter(|published| !published.is_open);
    let columns = padded.map_or(0, |published| published.widest().columns.len());
    table.rows.len() * columns.saturating_sub(table.schema.columns.len())
}

/// The largest schema, with comments, from which [`conformed`] takes a table's columns.
pub(crate) fn widest_schema(table: &TableName) -> Option<&'static TableSchema> {
    TABLES.get(table.as_str()).map(Published::widest)
}

/// Converts a push's built-in tables to their defined schemas, and marks those that do not fit as refused.
pub fn conformed(push: Push) -> Push {
    let (mut tables, mut refused) = (Vec::with_capacity(push.tables.len()), push.refused);
    for table in push.tables {
        let name = Arc::clone(&table.schema);
        match conformed_table(table) {
            Ok(table) => tables.push(table),
            Err(why) => refused.push(TableRefusal::new(name.name.as_str(), why)),
        }
    }
    Push { tables, refused, ..push }
}

fn conformed_table(table: TableSnapshot) -> Result<TableSnapshot, String> {
    let name = table.schema.name.as_str();
    let Some(Published { schema: released, extended, is_open, .. }) = TABLES.get(name) else { return Ok(table) };
    let has_later_column = |extended: &&Arc<TableSchema>| {
        let later = &extended.columns[released.columns.len()..];
        later.iter().any(|column| table.schema.position(column.name.as_str()).is_some())
    };
    let own = extended.as_ref().filter(has_later_column).unwrap_or(released);
    let is_same = |(a, b): (&Column, &Column)| a.name == b.name && a.data_type == b.data_type;
    if own.columns.len() == table.schema.columns.len() && own.columns.iter().zip(&table.schema.columns).all(is_same) {
        return Ok(TableSnapshot { schema: Arc::clone(own), ..table });
    }
    for (position, column) in table.schema.columns.iter().enumerate() {
        let Some(known) = own.position(column.name.as_str()).map(|position| &own.columns[position]) else {
            if *is_open {
                continue;
            }
            let names: Vec<_> = own.columns.iter().map(|column| column.name.as_str()).collect();
            return Err(format!(
                "built-in table {name} has no column {}; use its columns ({}) or push under another table name",
                column.name,
                names.join(", ")
            ));
        };
        let of = known.data_type;
        if let Some(value) = table.rows.iter().filter_map(|row| row.get(position)).find(|value| !value.fits(of)) {
            return Err(format!(
                "built-in column {name}.{} is {of}, but this push has {}; send {of}, or push under another table name",
                column.name,
                shown(value)
            ));
        }
    }
    Ok(if *is_open { typed(table, own) } else { whole(table, own) })
}

/// Converts known columns to their built-in types, keeping the table's set of columns.
fn typed(mut table: TableSnapshot, own: &TableSchema) -> TableSnapshot {
    let schema = Arc::make_mut(&mut table.schema);
    for (position, column) in schema.columns.iter_mut().enumerate() {
        let Some(known) = own.position(column.name.as_str()).map(|position| &own.columns[position]) else { continue };
        if column.data_type != known.data_type {
            for value in table.rows.iter_mut().filter_map(|row| row.get_mut(position)) {
                *value = converted(std::mem::replace(value, Value::Null), known.data_type);
            }
        }
        *column = known.clone();
    }
    table
}

/// Projects the table onto exactly the columns of the built-in schema.
fn whole(table: TableSnapshot, own: &Arc<TableSchema>) -> TableSnapshot {
    let position = |column: &Column| (table.schema.position(column.name.as_str()), column.data_type);
    let columns: Vec<_> = own.columns.iter().map(position).collect();
    let whole = |row: Vec<Value>| {
        let value = |(position, of): &(Option<usize>, DataType)| {
            let value = position.and_then(|at| row.get(at).cloned()).unwrap_or(Value::Null);
            converted(value, *of)
        };
        columns.iter().map(value).collect()
    };
    let rows = table.rows.into_iter().map(whole).collect();
    TableSnapshot { schema: Arc::clone(own), rows, ..table }
}

/// Formats a truncated value and its type for an error message.
fn shown(value: &Value) -> String {
    const CHARS_MAX: usize = 60;
    let of = value.data_type().map_or_else(|| "NULL".to_owned(), |of| of.to_string());
    let text: String = format!("{value:?}").chars().take(CHARS_MAX).collect();
    format!("{text} of type {of}")
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{NodeDescription, NodeKey};

    use super::*;
    use crate::query_registry::{processlist, slow_query, statements_summary};

    #[test]
    fn replica_query_tables_use_a_subset_of_database_columns() {
        for (name, columns) in [
            ("processlist", processlist::COLUMNS),
            ("slow_query", slow_query::COLUMNS),
            ("statements_summary", statements_summary::COLUMNS),
        ] {
            for (column, of, _) in columns {
                let known = TABLES[name].schema.position(column).map(|at| TABLES[name].schema.columns[at].data_type);
                assert_eq!(known, Some(*of), "{name}.{column}");
            }
        }
    }

    #[test]
    fn clients_know_every_built_in_name() {
        TABLES.keys().for_each(|name| assert!(schemas::is_built_in(name), "{name}"));
    }

    fn conformed(table: &str, columns: Columns, row: Vec<Value>) -> Push {
        let schema = TableSchema::of(table, columns).unwrap().into();
        let tables = vec![TableSnapshot::new(schema, vec![row], 1)];
        let node = NodeDescription::new(NodeKey::parse("tikv", "1").unwrap());
        super::conformed(Push::new(node, 1, 1, tables).unwrap())
    }

    #[test]
    fn fewer_columns_and_narrower_types_are_accepted() {
        let push = conformed(
            "load",
            &[("value", DataType::Float64, ""), ("name", DataType::Text, "")],
            vec![1.5.into(), "x".into()],
        );
        assert_eq!(push.tables[0].rows, [[Value::Null, Value::Null, "x".into(), "1.5".into()]]);
        assert!(Arc::ptr_eq(&push.tables[0].schema, &TABLES["load"].schema) && push.refused.is_empty());
    }

    #[test]
    fn other_columns_and_wider_types_are_refused() {
        for (column, value, part) in [
            ("speed", Value::Int64(1), "load has no column speed; use its columns (device_type"),
            ("value", Value::Bytes(vec![1]), "load.value is TEXT, but this push has Bytes([1]) of type BLOB"),
        ] {
            let of = value.data_type().unwrap();
            let push = conformed("load", vec![(column, of, "")].leak(), vec![value]);
            assert!(push.tables.is_empty() && push.refused[0].why.contains(part), "{:?}", push.refused);
        }
    }

    #[test]
    fn push_is_padded_to_the_newest_schema_only_if_it_has_a_newly_added_column() {
        let width = |column: &'static str| {
            let push = conformed("statements_summary", vec![(column, DataType::UInt64, "")].leak(), vec![1u64.into()]);
            push.tables[0].rows[0].len()
        };
        assert_eq!(width("exec_count"), schemas::statements_summary::TABLE.columns.len());
        assert_eq!(width("sum_wal_bytes"), schemas::current::STATEMENTS_SUMMARY.columns.len());
    }

    #[test]
    fn database_tables_accept_extra_columns() {
        let columns = &[("value", DataType::Int64, "mine"), ("speed", DataType::Int64, "")];
        let push = conformed("metrics", columns, vec![1i64.into(), 2i64.into()]);
        assert_eq!(push.tables[0].rows, [[Value::Float64(1.0), Value::Int64(2)]]);
        assert_eq!(push.tables[0].schema.columns[0].data_type, DataType::Float64);
        let push = conformed("metrics", &[("value", DataType::Text, "")], vec!["fast".into()]);
        assert!(push.refused[0].why.contains("metrics.value is DOUBLE"), "{:?}", push.refused);
    }
}
