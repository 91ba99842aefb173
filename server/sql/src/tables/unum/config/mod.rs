//! System tables for configuration changes, drift and history.

pub mod change_nodes;
pub mod changes;
pub mod drift;
pub mod history;
mod preview;
pub(crate) mod rollbacks;
pub(crate) mod services;

use unum_proto::model::secrets::is_secret_value;
use unum_proto::model::{ConfigValue, MASK};

/// Returns the value, or a mask if it is secret.
fn shown(value: Option<&str>, secret: bool) -> Option<&str> {
    value.map(|value| if secret || is_secret_value(value) { MASK } else { value })
}

/// Like `shown`, for a desired value. Sealed values are always masked.
fn wanted(value: &ConfigValue, secret: bool) -> &str {
    value.plain().and_then(|value| shown(Some(value), secret)).unwrap_or(MASK)
}
