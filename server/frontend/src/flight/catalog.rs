//! Flight SQL catalog metadata for schema browsers, filtered by the caller's privileges.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow_flight::error::FlightError;
use arrow_flight::sql::Command;
use arrow_flight::sql::metadata::GetCatalogsBuilder;
use tonic::Status;
use unum_proto::model::{Consistency, Query};
use unum_service::auth::principal::Requester;
use unum_service::query::{Error, Part, QueryService};
use unum_sql::Named;
use unum_sql::values::BatchValues;

use super::session::Options;
use super::sql_info;
use crate::grpc::status::from_query;
use crate::utc::in_utc;

fn of_flight(error: FlightError) -> Status {
    match error {
        FlightError::Tonic(status) => *status,
        // An invalid filter pattern.
        other => Status::invalid_argument(other.to_string()),
    }
}

/// Serves Flight SQL metadata commands for one client.
pub(super) struct Browser<'a> {
    pub queries: &'a QueryService,
    pub requester: &'a Requester,
    /// The client's session options.
    pub options: &'a Options,
}

/// The result schema of a metadata command, or `None` for other commands.
pub(super) fn columns(command: &Command) -> Option<SchemaRef> {
    let text = |name: &str, nullable| Field::new(name, DataType::Utf8, nullable);
    let number = |name: &str, of| Field::new(name, of, false);
    Some(match command {
        Command::CommandGetCatalogs(_) => GetCatalogsBuilder::new().schema(),
        Command::CommandGetDbSchemas(asked) => asked.clone().into_builder().schema(),
        Command::CommandGetTables(asked) => asked.clone().into_builder().schema(),
        Command::CommandGetTableTypes(asked) => (*asked).into_builder().schema(),
        Command::CommandGetSqlInfo(_) => sql_info::of_server().schema(),
        Command::CommandGetXdbcTypeInfo(_) => sql_info::of_types().schema(),
        Command::CommandGetPrimaryKeys(_) => Arc::new(Schema::new(vec![
            text("catalog_name", true),
            text("db_schema_name", true),
            text("table_name", false),
            text("column_name", false),
            text("key_name", true),
            number("key_sequence", DataType::Int32),
        ])),
        Command::CommandGetExportedKeys(_)
        | Command::CommandGetImportedKeys(_)
        | Command::CommandGetCrossReference(_) => Arc::new(Schema::new(vec![
            text("pk_catalog_name", true),
            text("pk_db_schema_name", true),
            text("pk_table_name", false),
            text("pk_column_name", false),
            text("fk_catalog_name", true),
            text("fk_db_schema_name", true),
            text("fk_table_name", false),
            text("fk_column_name", false),
            number("key_sequence", DataType::Int32),
            text("fk_key_name", true),
            text("pk_key_name", true),
            number("update_rule", DataType::UInt8),
            number("delete_rule", DataType::UInt8),
        ])),
        _ => return None,
    })
}

impl Browser<'_> {
    /// Executes a metadata command that [`columns`] recognizes.
    pub(super) async fn answer(&self, command: Command) -> Result<RecordBatch, Status> {
        match command {
            Command::CommandGetCatalogs(_) => {
                let mut catalogs = GetCatalogsBuilder::new();
                for [catalog] in self.rows("SELECT DISTINCT catalog_name FROM information_schema.schemata").await? {
                    catalogs.append(catalog);
                }
                catalogs.build().map_err(of_flight)
            }
            Command::CommandGetDbSchemas(asked) => {
                let mut schemas = asked.into_builder();
                let sql = "SELECT catalog_name, schema_name FROM information_schema.schemata";
                for [catalog, schema] in self.rows(sql).await? {
                    schemas.append(catalog, schema);
                }
                schemas.build().map_err(of_flight)
            }
            Command::CommandGetTables(asked) => {
                let (with_columns, mut tables) = (asked.include_schema, asked.clone().into_builder());
                // Filter first, so that only the requested tables are described.
                let mut sought = asked.into_builder();
                let sql = "SELECT table_catalog, table_schema, table_name, table_type FROM information_schema.tables";
                let all = self.rows(sql).await?;
                for [catalog, schema, table, of] in &all {
                    sought.append(catalog, schema, table, of, &Schema::empty()).map_err(of_flight)?;
                }
                let found = texts::<4>(&sought.build().map_err(of_flight)?).map_err(|e| from_query(e.into()))?;
                for [catalog, schema, table, of] in &found {
                    let columns = match with_columns {
                        true => self.columns_of(schema, table).await?,
                        false => Some(Arc::new(Schema::empty())),
                    };
                    // The table may have been dropped since it was listed.
                    let Some(columns) = columns else { continue };
                    tables.append(catalog, schema, table, of, &columns).map_err(of_flight)?;
                }
                tables.build().map_err(of_flight)
            }
            Command::CommandGetTableTypes(asked) => {
                let mut types = asked.into_builder();
                for [of] in self.rows("SELECT DISTINCT table_type FROM information_schema.tables").await? {
                    types.append(of);
                }
                types.build().map_err(of_flight)
            }
            Command::CommandGetSqlInfo(asked) => sql_info::of_server().record_batch(asked.info).map_err(of_flight),
            Command::CommandGetXdbcTypeInfo(asked) => {
                sql_info::of_types().record_batch(asked.data_type).map_err(of_flight)
            }
            // Tables have no primary or foreign keys, so the remaining commands return no rows.
            other => Ok(RecordBatch::new_empty(columns(&other).unwrap_or_else(|| Arc::new(Schema::empty())))),
        }
    }

    /// Returns a table's Arrow schema, or `None` if the table does not exist.
    async fn columns_of(&self, schema: &str, table: &str) -> Result<Option<SchemaRef>, Status> {
        let quoted = |name: &str| name.replace('`', "``");
        let mut query = self.query(&format!("SELECT * FROM `{}`.`{}`", quoted(schema), quoted(table)))?;
        // The query that listed the tables already established freshness.
        query.consistency = Consistency::Stale;
        match self.queries.describe(query, self.requester.clone()).await {
            Ok(columns) => Ok(Some(in_utc(&columns.schema))),
            Err(Error::Sql(unum_sql::Error::Unknown(Named::Table, _))) => Ok(None),
            Err(error) => Err(from_query(error)),
        }
    }

    fn query(&self, sql: &str) -> Result<Query, Status> {
        self.options.ask(sql.to_owned(), self.requester)
    }

    async fn batches(&self, query: Query) -> Result<Vec<RecordBatch>, Status> {
        let result = self.queries.execute(query, self.requester.clone()).await.map_err(from_query)?;
        let (_, mut parts) = result.head().await.map_err(from_query)?;
        let mut batches = Vec::new();
        while let Part::Rows(batch) = parts.next().await.map_err(from_query)? {
            batches.push(batch);
        }
        Ok(batches)
    }

    async fn rows<const N: usize>(&self, sql: &str) -> Result<Vec<[String; N]>, Status> {
        let batches = self.batches(self.query(sql)?).await?;
        let rows = batches.iter().map(texts).collect::<Result<Vec<_>, _>>().map_err(|e| from_query(e.into()))?;
        Ok(rows.concat())
    }
}

/// Converts the first `N` columns of each row to strings.
fn texts<const N: usize>(batch: &RecordBatch) -> Result<Vec<[String; N]>, unum_sql::Error> {
    let values = BatchValues::of(batch)?;
    let columns = values.columns()?;
    let text = |row: usize, column: usize| {
        columns
            .get(column)
            .and_then(|column| column.get(row).to_text().map(|text| text.into_owned()))
            .unwrap_or_default()
    };
    Ok((0..batch.num_rows()).map(|row| std::array::from_fn(|column| text(row, column))).collect())
}
