//! The session option messages of `Flight.proto`, which the `arrow-flight` crate does not provide.

use std::collections::BTreeMap;

use prost::{Enumeration, Message, Oneof};

/// A value of an option.
#[derive(Clone, PartialEq, Message)]
pub(super) struct OptionValue {
    /// `None` resets the option.
    #[prost(oneof = "Of", tags = "1, 2, 3, 4, 5")]
    pub value: Option<Of>,
}

/// The possible types of an option value.
#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Of {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(bool, tag = "2")]
    Bool(bool),
    #[prost(sfixed64, tag = "3")]
    Int(i64),
    #[prost(double, tag = "4")]
    Double(f64),
    #[prost(message, tag = "5")]
    List(Texts),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Texts {
    #[prost(string, repeated, tag = "1")]
    pub values: Vec<String>,
}

/// The `SetSessionOptions` request and `GetSessionOptions` response.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionOptions {
    /// The option values, keyed by name.
    #[prost(btree_map = "string, message", tag = "1")]
    pub options: BTreeMap<String, OptionValue>,
}

/// The `SetSessionOptions` response.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SetResult {
    /// The rejected options, by name.
    #[prost(btree_map = "string, message", tag = "1")]
    pub errors: BTreeMap<String, NotSet>,
}

/// Why an option was not set.
#[derive(Clone, PartialEq, Message)]
pub(super) struct NotSet {
    #[prost(enumeration = "Why", tag = "1")]
    pub why: i32,
}

/// Flight's error codes for session options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Why {
    /// No reason was given.
    Unspecified = 0,
    /// There is no such option.
    InvalidName = 1,
    /// The value is invalid for this option.
    InvalidValue = 2,
}

/// The `CloseSession` response.
#[derive(Clone, PartialEq, Message)]
pub(super) struct CloseResult {
    /// 1 means that the session is closed.
    #[prost(int32, tag = "1")]
    pub status: i32,
}
