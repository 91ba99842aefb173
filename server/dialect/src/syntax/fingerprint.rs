//! Statement fingerprints: the plan cache key, shared by statements that differ only in their literals.

use std::fmt::Write;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::ScalarValue;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use unum_proto::model::Value;

use crate::value::Decimal;

/// Maximum size of a cacheable statement. Longer statements are usually generated and rarely repeat.
const KEY_BYTES_MAX: usize = 16 * 1024;

/// A statement split into its structure and its literals.
#[derive(Debug, Clone)]
pub struct Fingerprint {
    /// The tokens, with each literal replaced by its kind. Statements with equal keys have the same tree structure.
    pub key: Arc<str>,
    /// The values, in order.
    pub literals: Vec<Literal>,
}

/// A numeric or string literal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Literal {
    /// The position in the source text.
    pub at: Location,
    kind: Kind,
    text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Integer,
    Decimal,
    Text,
}

impl Fingerprint {
    /// Computes the fingerprint, including `schema` and `marks` in its key. Returns `None` if it is too long to cache.
    pub fn new(tokens: &[TokenWithSpan], schema: &str, marks: &str) -> Option<Self> {
        let mut key = String::with_capacity(8 * tokens.len());
        key.push_str(schema);
        key.push_str(marks);
        let mut literals = Vec::new();
        for token in tokens {
            // Separate tokens with a control character that SQL syntax does not use.
            key.push('\u{1}');
            let (kind, text) = match &token.token {
                Token::Whitespace(_) => {
                    key.pop();
                    continue;
                }
                Token::Number(number, false) if number.bytes().all(|byte| byte.is_ascii_digit()) => {
                    (Kind::Integer, number)
                }
                Token::Number(number, false) => (Kind::Decimal, number),
                Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => (Kind::Text, text),
                other => {
                    // Writing to a String does not fail.
                    let _ = write!(key, "{other}");
                    continue;
                }
            };
            key.push_str(match kind {
                Kind::Integer => "\u{2}i",
                Kind::Decimal => "\u{2}d",
                Kind::Text => "\u{2}t",
            });
            literals.push(Literal { at: token.span.start, kind, text: text.clone() });
        }
        (key.len() <= KEY_BYTES_MAX).then(|| Self { key: key.into(), literals })
    }

    /// The size of the values.
    pub fn literal_bytes(&self) -> usize {
        self.literals.iter().map(|literal| literal.text.len()).sum()
    }

    /// The literals that are not parameterized.
    pub fn fixed(&self, open: &[bool]) -> Vec<&str> {
        let fixed = self.literals.iter().zip(open).filter(|(_, open)| !**open);
        fixed.map(|(literal, _)| literal.text.as_str()).collect()
    }
}

/// A fingerprint with unbound parameters.
#[derive(Debug)]
pub struct Template {
    key: Arc<str>,
    literals: Vec<Slot>,
}

#[derive(Debug)]
enum Slot {
    /// A literal from the SQL text.
    Literal(Literal),
    /// The index of a bound parameter.
    Parameter(usize),
}

impl Template {
    /// Creates a template by replacing the literals at the `parameters` locations with slots.
    pub fn new(fingerprint: &Fingerprint, parameters: &[Location]) -> Self {
        let slot = |literal: &Literal| match parameters.iter().position(|at| *at == literal.at) {
            Some(parameter) => Slot::Parameter(parameter),
            None => Slot::Literal(literal.clone()),
        };
        Self { key: Arc::clone(&fingerprint.key), literals: fingerprint.literals.iter().map(slot).collect() }
    }

    /// Returns a type code for `value`. Values with the same code always bind as a single token of the same kind.
    pub fn letter(value: &Value) -> Option<char> {
        match value {
            Value::Text(_) => Some('t'),
            Value::UInt64(_) | Value::Int64(0..) => Some('i'),
            _ => None,
        }
    }

    /// Binds `values`, which must have the same type codes as those that the template was created with.
    pub fn fingerprint(&self, values: &[Value]) -> Option<Fingerprint> {
        let literal = |slot: &Slot| match slot {
            Slot::Literal(literal) => Some(literal.clone()),
            Slot::Parameter(parameter) => Literal::of(values.get(*parameter)?, Location::empty()),
        };
        let literals = self.literals.iter().map(literal).collect::<Option<_>>()?;
        Some(Fingerprint { key: Arc::clone(&self.key), literals })
    }
}

impl Literal {
    /// Converts a string or non-negative integer to a literal.
    fn of(value: &Value, at: Location) -> Option<Self> {
        let (kind, text) = match value {
            Value::Text(text) => (Kind::Text, text.clone()),
            Value::Int64(number @ 0..) => (Kind::Integer, number.to_string()),
            Value::UInt64(number) => (Kind::Integer, number.to_string()),
            _ => return None,
        };
        Some(Self { at, kind, text })
    }

    /// The literal's value in its own type, or `None` if a number is too large.
    pub fn scalar(&self) -> Option<ScalarValue> {
        match self.kind {
            Kind::Text => Some(ScalarValue::Utf8(Some(self.text.clone()))),
            Kind::Decimal => {
                let decimal = Decimal::parse(&self.text)?;
                let precision = decimal.digits().max(decimal.scale()).max(1);
                let unscaled = decimal.unscaled().to_i128().filter(|_| precision <= DECIMAL128_MAX_PRECISION)?;
                Some(ScalarValue::Decimal128(Some(unscaled), precision, decimal.scale().cast_signed()))
            }
            Kind::Integer => {
                let signed = self.text.parse().ok().map(|number| ScalarValue::Int64(Some(number)));
                signed.or_else(|| self.text.parse().ok().map(|number| ScalarValue::UInt64(Some(number))))
            }
        }
    }

    /// Converts the literal to a column's type, if that does not change the result of comparisons.
    pub fn value(&self, data_type: &DataType) -> Option<ScalarValue> {
        match (self.kind, data_type) {
            (Kind::Text, DataType::Utf8) => Some(ScalarValue::Utf8(Some(self.text.clone()))),
            (Kind::Integer, DataType::Int64) => self.text.parse().ok().map(|number| ScalarValue::Int64(Some(number))),
            (Kind::Integer, DataType::UInt64) => self.text.parse().ok().map(|number| ScalarValue::UInt64(Some(number))),
            (Kind::Integer | Kind::Decimal, DataType::Float64) => self
                .text
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite())
                .map(|number| ScalarValue::Float64(Some(number))),
            _ => None,
        }
    }
}
