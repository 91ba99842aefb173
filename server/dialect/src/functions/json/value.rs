//! The JSON value type, with MySQL's serialization and comparison rules. The parser is in `parse`.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use crate::value::{Decimal, double_text};

/// An object key, ordered by length and then bytewise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key(pub String);

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.len().cmp(&other.0.len()).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A JSON value.
#[derive(Debug, Clone, PartialEq)]
pub enum Json {
    /// JSON `null`, as distinct from SQL NULL.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A signed integer.
    Int(i64),
    /// An integer that is too large for a signed BIGINT.
    UInt(u64),
    /// Any other number.
    Double(f64),
    /// An exact decimal. It comes only from SQL values, never from parsing.
    Decimal(Decimal),
    Text(String),
    Array(Vec<Json>),
    Object(BTreeMap<Key, Json>),
}

impl Json {
    /// The nesting depth, which is 1 for a scalar.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::Array(items) => 1 + items.iter().map(Self::depth).max().unwrap_or(0),
            Self::Object(members) => 1 + members.values().map(Self::depth).max().unwrap_or(0),
            _ => 1,
        }
    }

    /// Returns the elements, treating a non-array value as a single-element array.
    pub(crate) fn into_items(self) -> Vec<Self> {
        match self {
            Self::Array(items) => items,
            other => vec![other],
        }
    }

    /// Returns the value as a double if it is a number.
    fn number(&self) -> Option<f64> {
        match self {
            Self::Int(number) => Some(*number as f64),
            Self::UInt(number) => Some(*number as f64),
            Self::Double(number) => Some(*number),
            Self::Decimal(number) => Some(number.to_f64()),
            _ => None,
        }
    }

    /// Deep equality. Numbers compare by value, regardless of representation.
    pub(crate) fn same(&self, other: &Self) -> bool {
        self.order(other).is_eq()
    }

    /// The position of the value's type in the order of types.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::Int(_) | Self::UInt(_) | Self::Double(_) | Self::Decimal(_) => 1,
            Self::Text(_) => 2,
            Self::Object(_) => 3,
            Self::Array(_) => 4,
            Self::Bool(_) => 5,
        }
    }

    /// Orders values by type, and then by content.
    pub(crate) fn order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(a), Self::Bool(b)) => a.cmp(b),
            (Self::Int(a), Self::Int(b)) => a.cmp(b),
            (Self::UInt(a), Self::UInt(b)) => a.cmp(b),
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            (Self::Array(a), Self::Array(b)) => {
                a.iter().zip(b).map(|(a, b)| a.order(b)).find(|order| order.is_ne()).unwrap_or(a.len().cmp(&b.len()))
            }
            (Self::Object(a), Self::Object(b)) => {
                let mut members = a.iter().zip(b).map(|(a, b)| a.0.cmp(b.0).then_with(|| a.1.order(b.1)));
                members.find(|order| order.is_ne()).unwrap_or(a.len().cmp(&b.len()))
            }
            _ => match (self.number(), other.number()) {
                (Some(a), Some(b)) => a.partial_cmp(&b).unwrap_or(Ordering::Equal),
                _ => self.rank().cmp(&other.rank()),
            },
        }
    }

    /// Gives equal numbers the same representation, so that equal values have the same text.
    pub(crate) fn normalized(self) -> Self {
        match self {
            Self::Decimal(number) => Self::Double(number.to_f64()).normalized(),
            Self::Double(number) if number.fract() == 0.0 && number.abs() < i64::MAX as f64 => Self::Int(number as i64),
            Self::Array(items) => Self::Array(items.into_iter().map(Self::normalized).collect()),
            Self::Object(members) => {
                Self::Object(members.into_iter().map(|(key, member)| (key, member.normalized())).collect())
            }
            other => other,
        }
    }

    /// Pretty-prints with two-space indentation. Stops early at some point after exceeding `bytes_max`.
    pub(crate) fn pretty(&self, bytes_max: usize) -> String {
        let mut out = String::new();
        self.push_pretty(0, bytes_max, &mut out);
        out
    }

    fn push_pretty(&self, level: usize, bytes_max: usize, out: &mut String) {
        if out.len() > bytes_max {
            return;
        }
        let line = |level: usize, out: &mut String| {
            out.push('\n');
            out.push_str(&"  ".repeat(level));
        };
        match self {
            Self::Array(items) if !items.is_empty() => {
                out.push('[');
                for (at, item) in items.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    line(level + 1, out);
                    item.push_pretty(level + 1, bytes_max, out);
                }
                line(level, out);
                out.push(']');
            }
            Self::Object(members) if !members.is_empty() => {
                out.push('{');
                for (at, (key, member)) in members.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    line(level + 1, out);
                    out.push_str(&quoted(&key.0));
                    out.push_str(": ");
                    member.push_pretty(level + 1, bytes_max, out);
                }
                line(level, out);
                out.push('}');
            }
            scalar => out.push_str(&scalar.to_string()),
        }
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(truth) => write!(f, "{truth}"),
            Self::Int(number) => write!(f, "{number}"),
            Self::UInt(number) => write!(f, "{number}"),
            Self::Decimal(number) => write!(f, "{number}"),
            Self::Double(number) => {
                // Append `.0` to distinguish a double from an integer.
                let text = double_text(*number);
                let whole = !text.contains(['.', 'e']);
                write!(f, "{text}{}", if whole { ".0" } else { "" })
            }
            Self::Text(text) => f.write_str(&quoted(text)),
            Self::Array(items) => {
                f.write_str("[")?;
                for (at, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", if at == 0 { "" } else { ", " })?;
                }
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for (at, (key, member)) in members.iter().enumerate() {
                    write!(f, "{}{}: {member}", if at == 0 { "" } else { ", " }, quoted(&key.0))?;
                }
                f.write_str("}")
            }
        }
    }
}

/// Quotes and escapes `text` as a JSON string.
pub(crate) fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if u32::from(c) < 0x20 => out.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}
