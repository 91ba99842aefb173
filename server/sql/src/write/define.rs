//! Checks a statement that creates, alters or drops an operator table, for the errors that MySQL has numbers for.

use unum_proto::stored::DefineTable;
use unum_proto::stored::define_table::Kind;

use crate::statement::define_table::TableDefinition;
use crate::tables::information_schema::pushed::is_documented;
use crate::{Error, ErrorKind, Named, ReadContext};

/// Returns the change to commit, or `None` if the statement's `IF` clause says that there is nothing to do.
///
/// # Errors
/// If a table or a column is missing, or exists.
pub fn check_definition(statement: &TableDefinition, view: &ReadContext) -> Result<Option<DefineTable>, Error> {
    let TableDefinition { table, kind, is_conditional, .. } = statement;
    let unless_conditional = |error: Error| if *is_conditional { Ok(None) } else { Err(error) };
    let has_column = |name: &str| {
        super::definition(view, table).map(|definition| definition.columns.iter().any(|column| column.name == name))
    };

    match kind {
        Kind::Create(_) => {
            let is_built_in = is_documented(table.as_str()) || view.live.is_built_in(table.as_str());
            if let Some(holder) = view.state.holder_of_name(table).or(is_built_in.then_some("a built-in table")) {
                let why = format!("{table} already exists as {holder}; choose another name");
                let error = Error::Wrong(ErrorKind::TableExists, why);
                return if view.state.operator_table(table).is_some() { unless_conditional(error) } else { Err(error) };
            }
        }
        Kind::Drop(_) => match super::definition(view, table) {
            Err(error @ Error::Unknown(..)) => return unless_conditional(error),
            other => drop(other?),
        },
        Kind::AddColumn(column) if has_column(&column.name)? => {
            let why = format!("table {table} already has a column {}", column.name);
            return unless_conditional(Error::Wrong(ErrorKind::DuplicateColumn, why));
        }
        Kind::DropColumn(column) if !has_column(column)? => {
            let why = format!("table {table} has no column {column}; see DESC {table}");
            return unless_conditional(Error::Unknown(Named::Column, why));
        }
        Kind::AddColumn(_) | Kind::DropColumn(_) => {}
    }
    Ok(Some(DefineTable { table: table.to_string(), kind: Some(kind.clone()) }))
}
