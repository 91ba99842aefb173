//! Decoding of result rows into structs, with the mapping by which `unum-node` publishes them.
//!
//! A field does not reveal which text it can parse: `String` and chrono's times all ask for a string. So a value has
//! several forms, and a row is decoded again with the next form of the value that failed.

use serde::de::value::{Error as DecodeError, MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Error as _, IgnoredAny, MapAccess};
use unum_proto::model::ValueRef;

use super::cell::{Cell, Datum};
use crate::Error;

/// A row to decode, with or without Arrow.
pub(crate) trait ResultRow {
    fn width(&self) -> usize;
    fn name(&self, position: usize) -> &str;
    fn datum(&self, position: usize) -> Datum<'_>;
}

pub(crate) fn decode_rows<T: DeserializeOwned>(rows: impl Iterator<Item = impl ResultRow>) -> Result<Vec<T>, Error> {
    let mut choices = Vec::new();
    let decoded = rows.enumerate().map(|(index, row)| {
        decode_row(&row, &mut choices)
            .map_err(|error| Error::Refused(format!("cannot decode row {} of the result: {error}", index + 1)))
    });
    decoded.collect()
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
    fn all(value: &Datum<'_>) -> &'static [Self] {
        const TIMES: &[Form] = &[Form::Plain, Form::Instant, Form::LocalTime, Form::Date];
        let is_json = |text: &str| serde_json::from_str::<IgnoredAny>(text).is_ok();
        match value {
            Datum::Plain(ValueRef::Timestamp(_)) | Datum::Timestamp { .. } => TIMES,
            Datum::Plain(ValueRef::Text(text)) => match text.as_bytes().first() {
                Some(b'[' | b'{') if is_json(text) => &[Self::Json, Self::Plain],
                // A number or a boolean in a TEXT column.
                Some(b'-' | b'0'..=b'9' | b't' | b'f') if is_json(text) => &[Self::Plain, Self::Json],
                _ => &[Self::Plain],
            },
            _ => &[Self::Plain],
        }
    }

    fn offer<'de, S: DeserializeSeed<'de>>(self, value: &Datum<'_>, seed: S) -> Result<S::Value, DecodeError> {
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
        seed.deserialize(Cell(&Datum::Plain(ValueRef::Text(&text))))
    }
}

/// `choices` has the form with which each column starts. It is the one that last succeeded, so most rows need one attempt.
fn decode_row<T: DeserializeOwned>(row: &dyn ResultRow, choices: &mut Vec<usize>) -> Result<T, DecodeError> {
    choices.resize(row.width(), 0);
    let (mut failures, mut json_error) = (Vec::new(), None);
    loop {
        let mut columns = Columns { row, choices, position: 0, failed: None };
        let error = match T::deserialize(MapAccessDeserializer::new(&mut columns)) {
            Ok(decoded) => return Ok(decoded),
            Err(error) => error,
        };
        let Some(Failure { position, form_count, form }) = columns.failed else { return Err(error) };
        failures.push(position);
        if failures.iter().filter(|failed| **failed == position).count() >= form_count {
            // The error of the parsed form tells which part of a nested value does not fit.
            return Err(json_error.filter(|(at, _)| *at == position).map_or(error, |(_, error)| error));
        }
        if matches!(form, Form::Json) {
            json_error = Some((position, error));
        }
        choices[position] = (choices[position] + 1) % form_count;
    }
}

/// A value that its field did not accept.
struct Failure {
    position: usize,
    form: Form,
    form_count: usize,
}

/// A row as a map from column names to values.
struct Columns<'a> {
    row: &'a dyn ResultRow,
    choices: &'a [usize],
    position: usize,
    failed: Option<Failure>,
}

impl<'de> MapAccess<'de> for Columns<'_> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, DecodeError> {
        if self.position == self.row.width() {
            return Ok(None);
        }
        seed.deserialize(StrDeserializer::<DecodeError>::new(self.row.name(self.position))).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, DecodeError> {
        let (row, position) = (self.row, self.position);
        self.position += 1;
        let value = &row.datum(position);
        let forms = Form::all(value);
        let form = forms[self.choices[position] % forms.len()];
        form.offer(value, seed).map_err(|error| {
            self.failed = Some(Failure { position, form, form_count: forms.len() });
            DecodeError::custom(format_args!("column {:?}: {error}", row.name(position)))
        })
    }
}
