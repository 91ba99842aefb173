//! The `COLUMNS` clause of `JSON_TABLE`, which turns a document into rows. `plan::json_table` has the operator.

mod column_type;

use column_type::ColumnType;
use datafusion::common::{Result, exec_err, plan_datafusion_err, plan_err};
use sqlparser::ast::{Ident, JsonTableColumn, JsonTableColumnErrorHandling, JsonTableNamedColumn, ValueWithSpan};

use super::functions::json::path::Path;
use super::functions::json::value::Json;
use super::functions::zone::Zone;
use super::types::Type;
use super::value::Value;

/// The names of all columns, including nested ones, in order.
pub fn column_names(columns: &[JsonTableColumn]) -> Vec<&Ident> {
    let names = columns.iter().flat_map(|column| match column {
        JsonTableColumn::Named(JsonTableNamedColumn { name, .. }) | JsonTableColumn::ForOrdinality(name) => vec![name],
        JsonTableColumn::Nested(nested) => column_names(&nested.columns),
    });
    names.collect()
}

/// A path, and the columns that each of its matches fills.
#[derive(Debug)]
pub struct RowPath {
    path: Path,
    /// With their positions in the row.
    columns: Vec<(usize, Column)>,
    nested: Vec<RowPath>,
}

#[derive(Debug)]
enum Column {
    Ordinality,
    Exists(Path),
    Value(Box<ValueColumn>),
}

#[derive(Debug)]
struct ValueColumn {
    name: String,
    path: Path,
    of: ColumnType,
    /// The value to use if the path has no match. `None` fails the statement.
    on_empty: Option<Json>,
    /// The same for a match that does not fit the type.
    on_error: Option<Json>,
}

impl RowPath {
    /// Validates a clause, and appends the type of each of its columns to `types`.
    pub fn new(path: &ValueWithSpan, columns: &[JsonTableColumn], types: &mut Vec<Type>) -> Result<Self> {
        let mut made = Self { path: parse_path(path)?, columns: Vec::new(), nested: Vec::new() };
        for column in columns {
            let (column, data_type) = match column {
                JsonTableColumn::Nested(nested) => {
                    made.nested.push(Self::new(&nested.path, &nested.columns, types)?);
                    continue;
                }
                JsonTableColumn::ForOrdinality(_) => (Column::Ordinality, Type::UInt),
                JsonTableColumn::Named(named) => {
                    let column = ValueColumn::new(named)?;
                    let data_type = column.of.data_type();
                    (if named.exists { Column::Exists(column.path) } else { Column::Value(column.into()) }, data_type)
                }
            };
            made.columns.push((types.len(), column));
            types.push(data_type);
        }
        Ok(made)
    }

    /// Calls `emit` for each row of `json`, and returns whether there was one. The columns of this path are NULL in
    /// `row` before and after the call.
    pub fn expand(
        &self,
        json: &Json,
        zone: Zone,
        row: &mut [Value<'static>],
        emit: &mut dyn FnMut(&[Value<'static>]) -> Result<()>,
    ) -> Result<bool> {
        let matches = self.path.select(json);
        for (ordinal, item) in (1..).zip(&matches) {
            for (at, column) in &self.columns {
                row[*at] = match column {
                    Column::Ordinality => Value::UInt(ordinal),
                    Column::Exists(path) => Value::bool(!path.select(item).is_empty()),
                    Column::Value(column) => column.read(item, zone)?,
                };
            }
            let mut has_nested_rows = false;
            for nested in &self.nested {
                has_nested_rows |= nested.expand(item, zone, row, emit)?;
            }
            if !has_nested_rows {
                emit(row)?;
            }
        }
        for (at, _) in &self.columns {
            row[*at] = Value::Null;
        }
        Ok(!matches.is_empty())
    }
}

impl ValueColumn {
    fn new(column: &JsonTableNamedColumn) -> Result<Self> {
        let name = column.name.value.clone();
        let Some(of) = ColumnType::parse(&column.r#type.to_string()) else {
            let remedy = "use a numeric, string, date or time type, or JSON";
            return plan_err!("JSON_TABLE column {name} has the unsupported type {}; {remedy}", column.r#type);
        };
        let fallback = |clause: &Option<JsonTableColumnErrorHandling>| match clause {
            None | Some(JsonTableColumnErrorHandling::Null) => Ok(Some(Json::Null)),
            Some(JsonTableColumnErrorHandling::Error) => Ok(None),
            Some(JsonTableColumnErrorHandling::Default(literal)) => match Json::parse(&text_of(literal)) {
                Ok(json) if of.convert(&json, Zone::Fixed(0)).is_some() => Ok(Some(json)),
                _ => plan_err!(
                    "the default {literal} of JSON_TABLE column {name} is not a JSON value of its type; write a string \
                     as '\"text\"'"
                ),
            },
        };
        let on_empty = fallback(&column.on_empty)?;
        let on_error = fallback(&column.on_error)?;
        Ok(Self { name, path: parse_path(&column.path)?, of, on_empty, on_error })
    }

    fn read(&self, item: &Json, zone: Zone) -> Result<Value<'static>> {
        let convert = |json: &Json| self.of.convert(json, zone);
        let matches = self.path.select(item);
        let value = match matches.as_slice() {
            [] => None,
            [only] => convert(only),
            several => convert(&Json::Array(several.iter().copied().cloned().collect())),
        };
        let fallback = if matches.is_empty() { &self.on_empty } else { &self.on_error };
        match (value.or_else(|| convert(fallback.as_ref()?)), matches.first()) {
            (Some(value), _) => Ok(value),
            (None, None) => exec_err!("JSON_TABLE column {} has no value in a row, and has ERROR ON EMPTY", self.name),
            (None, Some(_)) => {
                exec_err!("a value does not fit JSON_TABLE column {}, which has ERROR ON ERROR", self.name)
            }
        }
    }
}

fn text_of(literal: &ValueWithSpan) -> String {
    literal.value.clone().into_string().unwrap_or_else(|| literal.to_string())
}

fn parse_path(literal: &ValueWithSpan) -> Result<Path> {
    Path::parse(&text_of(literal)).map_err(|at| {
        plan_datafusion_err!("{literal} is not a valid JSON path, at character {at}; use one such as '$.items[*]'")
    })
}
