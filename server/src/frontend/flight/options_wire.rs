//! The session option messages of `Flight.proto`, which the `arrow-flight` crate does not provide.

use std::collections::BTreeMap;

use prost::{Enumeration, Message, Oneof};

/// A value of an option.
#[derive(Clone, PartialEq, Message)]
pub(super) struct OptionValue {
    /// It; none takes back what was set.
    #[prost(oneof = "Of", tags = "1, 2, 3, 4, 5")]
    pub value: Option<Of>,
}

/// What a value may be.
#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Of {
    /// A text.
    #[prost(string, tag = "1")]
    Text(String),
    /// Yes or no.
    #[prost(bool, tag = "2")]
    Bool(bool),
    /// A whole number.
    #[prost(sfixed64, tag = "3")]
    Int(i64),
    /// Any number.
    #[prost(double, tag = "4")]
    Double(f64),
    /// Texts.
    #[prost(message, tag = "5")]
    List(Texts),
}

/// Several texts.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Texts {
    /// They.
    #[prost(string, repeated, tag = "1")]
    pub values: Vec<String>,
}

/// Options with their values: what `SetSessionOptions` asks, and `GetSessionOptions` answers.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionOptions {
    /// By name.
    #[prost(btree_map = "string, message", tag = "1")]
    pub options: BTreeMap<String, OptionValue>,
}

/// What `SetSessionOptions` answers.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SetResult {
    /// Those that were not set.
    #[prost(btree_map = "string, message", tag = "1")]
    pub errors: BTreeMap<String, NotSet>,
}

/// Why an option was not set.
#[derive(Clone, PartialEq, Message)]
pub(super) struct NotSet {
    /// Why.
    #[prost(enumeration = "Why", tag = "1")]
    pub why: i32,
}

/// Reasons for that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Why {
    /// Nobody said.
    Unspecified = 0,
    /// There is no such option.
    InvalidName = 1,
    /// It cannot have that value.
    InvalidValue = 2,
}

/// What `CloseSession` answers.
#[derive(Clone, PartialEq, Message)]
pub(super) struct CloseResult {
    /// 1: it is closed.
    #[prost(int32, tag = "1")]
    pub status: i32,
}
