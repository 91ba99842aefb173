//! Aggregates that collect all rows of a group into one value: GROUP_CONCAT, JSON_ARRAYAGG and JSON_OBJECTAGG.
//!
//! Each sorts its own input, so one query can use several with different orderings.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, ScalarValue, exec_err, internal_err, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility};

use super::columns::{Column, canonical, literal};
use super::comparison::compare;
use super::functions::definition::{RESULT_BYTES_MAX, Stop};
use super::functions::json::make::json_of;
use super::functions::json::value::{Json, Key};
use super::types::Type;
use super::value::Value;

/// The kind of list aggregate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Collected {
    /// Arguments: options, separator, value, the sort keys, and optionally the key by which values are distinct.
    GroupConcat,
    /// Argument: the array element.
    JsonArray,
    /// Arguments: key and value.
    JsonObject,
}

impl Collected {
    /// The result type for the given argument types.
    fn returns(self, types: &[Type]) -> Type {
        match (self, types.get(2)) {
            (Self::GroupConcat, Some(Type::Bytes)) => Type::Bytes,
            (Self::GroupConcat, _) => Type::Text,
            (Self::JsonArray | Self::JsonObject, _) => Type::Json,
        }
    }
}

/// The internal name of `GROUP_CONCAT`. Its options are one character for DISTINCT, then one per sort key.
pub(super) const GROUP_CONCAT: &str = "#group_concat";
/// The [`GROUP_CONCAT`] option that removes duplicates.
pub(super) const DISTINCT: char = 'd';
/// The option that keeps duplicates.
pub(super) const ALL: char = '-';
/// The option for a descending sort key.
pub(super) const DESCENDING: char = 'z';
/// The option for an ascending sort key.
pub(super) const ASCENDING: char = 'a';

/// All list aggregates, for registration with DataFusion.
pub(super) fn functions() -> impl Iterator<Item = Arc<AggregateUDF>> {
    let all = [Collected::GroupConcat, Collected::JsonArray, Collected::JsonObject];
    all.into_iter().map(|kind| Arc::new(AggregateUDF::from(Aggregate::new(kind))))
}

/// A list aggregate as a DataFusion UDF.
#[derive(Debug)]
struct Aggregate {
    kind: Collected,
    signature: Signature,
}

impl Aggregate {
    fn new(kind: Collected) -> Self {
        Self { kind, signature: Signature::user_defined(Volatility::Immutable) }
    }
}

impl AggregateUDFImpl for Aggregate {
    fn name(&self) -> &str {
        match self.kind {
            Collected::GroupConcat => GROUP_CONCAT,
            Collected::JsonArray => "json_arrayagg",
            Collected::JsonObject => "json_objectagg",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let (fits, usage) = match self.kind {
            Collected::GroupConcat => (given.len() >= 3, "value [ORDER BY key] [SEPARATOR ',']"),
            Collected::JsonArray => (given.len() == 1, "value"),
            Collected::JsonObject => (given.len() == 2, "key, value"),
        };
        if !fits {
            return plan_err!("{0} does not accept {1} arguments; usage: {0}({usage})", self.name(), given.len());
        }
        Ok(given.iter().map(|given| Type::from(given).arrow()).collect())
    }

    fn return_type(&self, given: &[DataType]) -> Result<DataType> {
        let types: Vec<Type> = given.iter().map(Type::from).collect();
        Ok(self.kind.returns(&types).arrow())
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let field = |(at, field): (usize, &FieldRef)| {
            let item = Arc::new(Field::new_list_field(field.data_type().clone(), true));
            Arc::new(Field::new(format!("{}[{at}]", args.name), DataType::List(item), true))
        };
        Ok(args.input_fields.iter().enumerate().map(field).collect())
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let types = args.expr_fields.iter().map(|field| Type::from(field.data_type())).collect();
        Ok(Box::new(Rows { kind: self.kind, types, rows: Vec::new(), bytes: 0 }))
    }
}

impl PartialEq for Aggregate {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind
    }
}

impl Eq for Aggregate {}

impl Hash for Aggregate {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.kind.hash(state);
    }
}

/// The rows of one group.
#[derive(Debug)]
struct Rows {
    kind: Collected,
    types: Vec<Type>,
    rows: Vec<Vec<Value<'static>>>,
    bytes: usize,
}

impl Rows {
    fn take(&mut self, arrays: &[ArrayRef]) -> Result<()> {
        let arrays = arrays.iter().map(canonical).collect::<Result<Vec<_>>>()?;
        let columns = arrays.iter().map(|array| Column::new(array, false)).collect::<Result<Vec<_>>>()?;
        for row in 0..arrays.first().map_or(0, |array| array.len()) {
            let values: Vec<Value<'static>> = columns.iter().map(|column| column.get(row).into_owned()).collect();
            let of = match self.kind {
                Collected::GroupConcat => &values[2],
                Collected::JsonArray | Collected::JsonObject => &values[0],
            };
            if of.is_null() && self.kind != Collected::JsonArray {
                if self.kind == Collected::JsonObject {
                    return exec_err!("json_objectagg keys cannot be NULL; filter out those rows with WHERE");
                }
                continue;
            }
            self.bytes += bytes_of(&values);
            self.rows.push(values);
        }
        Ok(())
    }

    fn concatenated(&self) -> Result<Value<'static>> {
        let Some(first) = self.rows.first() else { return Ok(Value::Null) };
        let options = first[0].to_text().unwrap_or_default();
        let separator = first[1].to_bytes().unwrap_or_default();
        let directions: Vec<char> = options.chars().skip(1).collect();
        let mut rows: Vec<&Vec<Value<'static>>> = self.rows.iter().collect();
        rows.sort_by(|a, b| {
            let by = |(at, direction): (usize, &char)| {
                let order = order(&a[3 + at], &b[3 + at]);
                if *direction == DESCENDING { order.reverse() } else { order }
            };
            directions.iter().enumerate().map(by).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        });
        let mut seen = HashSet::new();
        let mut made = Vec::new();
        let mut is_first = true;
        for row in rows {
            let bytes = row[2].to_bytes().unwrap_or_default();
            let key = || row.get(3 + directions.len()).unwrap_or(&row[2]).to_bytes().unwrap_or_default().into_owned();
            if options.starts_with(DISTINCT) && !seen.insert(key()) {
                continue;
            }
            if !is_first {
                made.extend_from_slice(&separator);
            }
            is_first = false;
            made.extend_from_slice(&bytes);
            if made.len() > RESULT_BYTES_MAX {
                return exec_err!(
                    "group_concat result exceeds {RESULT_BYTES_MAX} bytes for one group; use smaller groups \
                     or shorter values"
                );
            }
        }
        Ok(Value::Bytes(made.into()))
    }

    fn value(&self) -> Result<Value<'static>> {
        let json = |value: &Value<'_>| match json_of(value) {
            Ok(json) => Ok(json),
            Err(Stop::Null) => Ok(Json::Null),
            Err(Stop::Error(what) | Stop::OutOfRange(what)) => exec_err!("{what}"),
        };
        let made = match self.kind {
            Collected::GroupConcat => return self.concatenated(),
            _ if self.rows.is_empty() => return Ok(Value::Null),
            Collected::JsonArray => Json::Array(self.rows.iter().map(|row| json(&row[0])).collect::<Result<_>>()?),
            Collected::JsonObject => {
                let member = |row: &Vec<Value<'static>>| {
                    Ok((Key(row[0].to_text().unwrap_or_default().into_owned()), json(&row[1])?))
                };
                Json::Object(self.rows.iter().map(member).collect::<Result<_>>()?)
            }
        };
        let made = made.to_string();
        if made.len() > RESULT_BYTES_MAX {
            return exec_err!(
                "aggregate result exceeds {RESULT_BYTES_MAX} bytes for one group; use smaller groups or \
                 shorter values"
            );
        }
        Ok(Value::Json(made.into()))
    }
}

fn bytes_of(row: &[Value<'_>]) -> usize {
    row.iter().map(|value| value.to_text().map_or(0, |text| text.len())).sum::<usize>() + size_of_val(row)
}

/// NULL and NaN are less than any value.
fn order(a: &Value<'_>, b: &Value<'_>) -> Ordering {
    let is_null = |value: &Value<'_>| value.is_null() || matches!(value, Value::Double(double) if double.is_nan());
    match (is_null(a), is_null(b)) {
        (true, true) => Ordering::Equal,
        (true, false) => Ordering::Less,
        (false, true) => Ordering::Greater,
        (false, false) => compare(a, b).unwrap_or(Ordering::Equal),
    }
}

impl Accumulator for Rows {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.take(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let skipped = if self.kind == Collected::GroupConcat { values[2].logical_null_count() } else { 0 };
        self.bytes -= self.rows.drain(..values[0].len() - skipped).map(|row| bytes_of(&row)).sum::<usize>();
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        literal(&self.value()?, self.kind.returns(&self.types))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.bytes
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let column = |(at, data_type): (usize, &Type)| {
            let mut column = super::columns::Builder::new(*data_type, self.rows.len());
            self.rows.iter().try_for_each(|row| column.push(&row[at], "an aggregate"))?;
            let values = column.finish()?;
            let field = Arc::new(Field::new_list_field(data_type.arrow(), true));
            let offsets = OffsetBuffer::from_lengths([values.len()]);
            Ok(ScalarValue::List(Arc::new(ListArray::try_new(field, offsets, values, None)?)))
        };
        self.types.iter().enumerate().map(column).collect()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let Some(first) = states.first() else { return internal_err!("an aggregate has no state") };
        for row in 0..first.len() {
            let arrays: Vec<ArrayRef> = states.iter().map(|state| state.as_list::<i32>().value(row)).collect();
            self.take(&arrays)?;
        }
        Ok(())
    }
}
