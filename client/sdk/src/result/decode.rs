//! Decoding of result rows into structs, with the mapping by which `unum-node` publishes them.
//!
//! A field does not reveal which text it can parse: `String` and chrono's times all ask for a string. So a value has
//! several forms, and a row is decoded again with the next form of the value that failed.

use arrow::datatypes::DataType as ArrowType;
use serde::de::value::{Error as DecodeError, MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Error as _, IgnoredAny, MapAccess};
use unum_proto::model::ValueRef;

use super::cell::Cell;
use super::{Found, QueryResult, Row};
use crate::Error;

impl QueryResult {
    /// Decodes each row into a `T`, whose fields take the columns of the same names. Other columns are ignored.
    ///
    /// A field can have any type that a `Node` publishes. A number fits any numeric type that can hold it, and any
    /// value fits a `String`. Use an `Option` for a column that can be NULL or absent.
    ///
    /// A field that accepts both text and nested values, such as a `serde_json::Value`, gets JSON as text. To parse it,
    /// use [`QueryResult::decode_nested`].
    ///
    /// # Errors
    /// [`Error::Refused`], with the row and the column, if a column is missing or its value does not fit the field.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        self.decode_rows(Preference::Text)
    }

    /// Like [`QueryResult::decode`], but parses a JSON object or array for every field that accepts one. This suits
    /// `serde_json::Value`, untagged enums, and nested values under `#[serde(flatten)]`.
    ///
    /// # Errors
    /// Those of [`QueryResult::decode`].
    pub fn decode_nested<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        self.decode_rows(Preference::Json)
    }

    fn decode_rows<T: DeserializeOwned>(&self, preference: Preference) -> Result<Vec<T>, Error> {
        let mut choices = Vec::new();
        let decode = |(index, row): (usize, Row<'_>)| {
            decode_row(row, preference, &mut choices)
                .map_err(|error| Error::Refused(format!("cannot decode row {} of the result: {error}", index + 1)))
        };
        self.rows().enumerate().map(decode).collect()
    }
}

/// The form in which a JSON object or array is offered first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Preference {
    Text,
    Json,
}

#[derive(Clone, Copy)]
enum Form {
    Plain,
    Json,
    /// A timestamp as `2024-03-01T12:00:00Z`.
    Instant,
    /// A timestamp as `2024-03-01T12:00:00`.
    LocalTime,
    /// A timestamp as `2024-03-01`.
    Date,
}

impl Form {
    fn all(value: Found<'_>, preference: Preference) -> &'static [Self] {
        const TIMES: &[Form] = &[Form::Plain, Form::Instant, Form::LocalTime, Form::Date];
        let is_json = |text: &str| serde_json::from_str::<IgnoredAny>(text).is_ok();
        match value {
            Found::Plain(ValueRef::Timestamp(_)) => TIMES,
            Found::Other(array, _) if matches!(array.data_type(), ArrowType::Timestamp(..)) => TIMES,
            Found::Plain(ValueRef::Text(text)) => match text.as_bytes().first() {
                Some(b'[' | b'{') if preference == Preference::Json => &[Self::Json, Self::Plain],
                Some(b'[' | b'{') => &[Self::Plain, Self::Json],
                // A number or a boolean in a TEXT column.
                Some(b'-' | b'0'..=b'9' | b't' | b'f') if is_json(text) => &[Self::Plain, Self::Json],
                _ => &[Self::Plain],
            },
            _ => &[Self::Plain],
        }
    }

    fn offer<'de, S: DeserializeSeed<'de>>(self, value: Found<'_>, seed: S) -> Result<S::Value, DecodeError> {
        let shown = || value.shown().unwrap_or_default();
        let text = match self {
            Self::Plain => return seed.deserialize(Cell(value)),
            Self::Json => {
                let text = shown();
                let mut json = serde_json::Deserializer::from_reader(text.as_bytes());
                let parsed = seed.deserialize(&mut json).and_then(|parsed| json.end().map(|()| parsed));
                return parsed.map_err(DecodeError::custom);
            }
            Self::Instant => shown().replace(' ', "T") + "Z",
            Self::LocalTime => shown().replace(' ', "T"),
            Self::Date => shown().split(' ').next().unwrap_or_default().to_owned(),
        };
        seed.deserialize(Cell(Found::Plain(ValueRef::Text(&text))))
    }
}

/// `choices` has the form with which each column starts. It is the one that last succeeded, so most rows need one attempt.
fn decode_row<T: DeserializeOwned>(
    row: Row<'_>,
    preference: Preference,
    choices: &mut Vec<usize>,
) -> Result<T, DecodeError> {
    choices.resize(row.schema.fields().len(), 0);
    let mut failures = Vec::new();
    loop {
        let mut columns = Columns { row, preference, choices, position: 0, failed: None };
        let error = match T::deserialize(MapAccessDeserializer::new(&mut columns)) {
            Ok(decoded) => return Ok(decoded),
            Err(error) => error,
        };
        let Some(Failure { position, form_count }) = columns.failed else { return Err(error) };
        failures.push(position);
        if failures.iter().filter(|failed| **failed == position).count() >= form_count {
            return Err(error);
        }
        choices[position] = (choices[position] + 1) % form_count;
    }
}

/// A value that its field did not accept.
struct Failure {
    position: usize,
    form_count: usize,
}

/// A row as a map from column names to values.
struct Columns<'a> {
    row: Row<'a>,
    preference: Preference,
    choices: &'a [usize],
    position: usize,
    failed: Option<Failure>,
}

impl<'de> MapAccess<'de> for Columns<'_> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, DecodeError> {
        let Some(field) = self.row.schema.fields().get(self.position) else { return Ok(None) };
        seed.deserialize(StrDeserializer::<DecodeError>::new(field.name())).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, DecodeError> {
        let (row, position) = (self.row, self.position);
        self.position += 1;
        let value = match row.value(position) {
            // An array of this type has no validity bits.
            Found::Other(array, _) if *array.data_type() == ArrowType::Null => Found::Plain(ValueRef::Null),
            value => value,
        };
        let forms = Form::all(value, self.preference);
        forms[self.choices[position] % forms.len()].offer(value, seed).map_err(|error| {
            self.failed = Some(Failure { position, form_count: forms.len() });
            DecodeError::custom(format_args!("column {:?}: {error}", row.schema.field(position).name()))
        })
    }
}
