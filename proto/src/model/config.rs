//! Node configuration types: setting types, desired values and outcomes.
//!
//! A node publishes its configuration as [`CONFIG_TABLE`], with one row per key. It receives changes as
//! [`DesiredValue`]s and returns a [`ConfigReport`] for each.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::invalid::{at_most, quoted};
use super::limits::{CONFIG_ERROR_BYTES_MAX, CONFIG_KEY_BYTES_MAX, CONFIG_VALUE_BYTES_MAX};
pub use super::secrets::MASK;
use super::{ChangeId, DataType, Invalid, NodeKey};
use crate::pki::sealed_secret::Sealed;

/// The name of the table in which a node publishes its configuration.
pub const CONFIG_TABLE: &str = "config";

/// The description of a setting that changes on all servers of a monitored cluster when it is set on one.
#[doc(hidden)]
pub const SHARED_SETTING: &str = "Shared by all servers of the cluster";

/// The label on each member of a monitored cluster. Its value is the `type/id` of the node that represents that
/// cluster.
#[doc(hidden)]
pub const CLUSTER_NODE_LABEL: &str = "cluster_node";

/// The label of a node whose settings return to their defaults after `RESET CONFIG`. Its value is ignored.
#[doc(hidden)]
pub const IN_MEMORY_LABEL: &str = "unum.settings_in_memory";

/// The name, type and comment of each column of [`CONFIG_TABLE`]. Only the first two columns are required.
pub const CONFIG_COLUMNS: &[(&str, DataType, &str)] = &[
    ("key", DataType::Text, "Setting name"),
    ("value", DataType::Text, "Current value; secrets are masked"),
    (
        "type",
        DataType::Text,
        "Type that SET CONFIG validates against: text, integer, number, boolean, duration, \
         size or enum(a,b)",
    ),
    ("default_value", DataType::Text, "Default value"),
    ("dynamic", DataType::Bool, "Whether a change takes effect without a restart"),
    ("secret", DataType::Bool, "Whether the value is masked"),
    ("description", DataType::Text, "Description of the setting"),
];

/// The type of a setting, as declared by its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigType {
    /// Any string.
    Text,
    /// An integer.
    Integer,
    /// A finite number.
    Number,
    /// `true` or `false`, `on` or `off`, `yes` or `no`, `1` or `0`.
    Boolean,
    /// A duration, such as `500ms`, `10s`, `5m` or `1h30m`.
    Duration,
    /// A size in bytes, such as `1024`, `64KiB` or `10MB`. All units are powers of 1024.
    Size,
    /// One of the listed strings, ignoring ASCII case.
    Enum(Vec<String>),
}

impl FromStr for ConfigType {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let lower = text.trim().to_lowercase();
        Ok(match lower.as_str() {
            "" | "text" | "string" => Self::Text,
            "integer" | "int" | "bigint" => Self::Integer,
            "number" | "float" | "double" => Self::Number,
            "boolean" | "bool" => Self::Boolean,
            "duration" => Self::Duration,
            "size" | "bytes" => Self::Size,
            other => match other.strip_prefix("enum(").and_then(|rest| rest.strip_suffix(')')) {
                Some(names) => Self::Enum(names.split(',').map(|name| name.trim().to_owned()).collect()),
                None => {
                    return Err(Invalid::new(
                        format!("the config type {} is unknown", quoted(text)),
                        "use text, integer, number, boolean, duration, size or enum(a,b)",
                    ));
                }
            },
        })
    }
}

impl fmt::Display for ConfigType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text => f.write_str("text"),
            Self::Integer => f.write_str("integer"),
            Self::Number => f.write_str("number"),
            Self::Boolean => f.write_str("boolean"),
            Self::Duration => f.write_str("duration"),
            Self::Size => f.write_str("size"),
            Self::Enum(names) => write!(f, "enum({})", names.join(",")),
        }
    }
}

impl ConfigType {
    /// Validates a value against this type.
    ///
    /// # Errors
    /// If the value is invalid. The message describes the expected format.
    pub fn check(&self, value: &str) -> Result<(), String> {
        let (fits, remedy) = match self {
            Self::Text => (true, ""),
            Self::Integer => (value.parse::<i128>().is_ok(), "use an integer"),
            Self::Number => (value.parse::<f64>().is_ok_and(f64::is_finite), "use a number"),
            Self::Boolean => (parse_boolean(value).is_some(), "use true or false"),
            Self::Duration => (parse_duration(value).is_some(), "use a duration such as 500ms, 10s, 5m or 1h30m"),
            Self::Size => (parse_size(value).is_some(), "use a size such as 1024, 64KiB or 10MB"),
            Self::Enum(names) => {
                let fits = names.iter().any(|name| name.eq_ignore_ascii_case(value));
                return if fits { Ok(()) } else { Err(format!("use one of {}", names.join(", "))) };
            }
        };
        if fits { Ok(()) } else { Err(remedy.to_owned()) }
    }

    /// Whether two values are equivalent for this type, such as the durations `1m` and `60s`.
    pub fn same(&self, a: &str, b: &str) -> bool {
        fn equal<T: PartialEq>(a: Option<T>, b: Option<T>) -> bool {
            a.is_some() && a == b
        }
        a == b
            || match self {
                Self::Text => false,
                Self::Integer => equal(a.parse::<i128>().ok(), b.parse().ok()),
                Self::Number => equal(a.parse::<f64>().ok(), b.parse().ok()),
                Self::Boolean => equal(parse_boolean(a), parse_boolean(b)),
                Self::Duration => equal(parse_duration(a), parse_duration(b)),
                Self::Size => equal(parse_size(a), parse_size(b)),
                Self::Enum(_) => a.eq_ignore_ascii_case(b),
            }
    }
}

/// Parses `true`, `on`, `yes`, `1` and their opposites, ignoring case.
pub fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// Parses a duration such as `1h30m` into microseconds.
pub fn parse_duration(text: &str) -> Option<u128> {
    const UNITS: [(&str, u128); 7] = [
        ("d", 86_400_000_000),
        ("h", 3_600_000_000),
        ("ms", 1_000),
        ("us", 1),
        ("µs", 1),
        ("m", 60_000_000),
        ("s", 1_000_000),
    ];
    let mut rest = text.trim();
    let mut total = Duration::ZERO.as_micros();
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..digits].parse().ok()?;
        rest = &rest[digits..];
        let end = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        let (_, micros) = UNITS.iter().find(|(unit, _)| *unit == rest[..end].trim())?;
        total = total.checked_add((number * *micros as f64) as u128)?;
        rest = &rest[end..];
    }
    Some(total)
}

/// Parses a size such as `64KiB` into bytes. `KB` means `KiB`, as in TiDB and TiKV.
pub fn parse_size(text: &str) -> Option<u128> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let number: f64 = text[..digits].parse().ok()?;
    let factor: u128 = match text[digits..].trim().to_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "kb" | "kib" => 1 << 10,
        "m" | "mb" | "mib" => 1 << 20,
        "g" | "gb" | "gib" => 1 << 30,
        "t" | "tb" | "tib" => 1 << 40,
        "p" | "pb" | "pib" => 1 << 50,
        _ => return None,
    };
    Some((number * factor as f64) as u128)
}

/// Checks that a setting name is non-empty, within the size limit, and free of whitespace and control characters.
pub fn check_key(key: &str) -> Result<(), Invalid> {
    let printable = |c: char| !c.is_control() && !c.is_whitespace();
    if key.is_empty() || !key.chars().all(printable) {
        return Err(Invalid::new(
            format!("{} is not a config key", quoted(key)),
            "use a key without spaces, such as log.level",
        ));
    }
    at_most("the config key", key.len(), CONFIG_KEY_BYTES_MAX, "bytes")
}

/// Checks a setting's value against the size limit. For a secret, the limit applies to the plaintext.
pub fn check_value(key: &str, value: &ConfigValue) -> Result<(), Invalid> {
    at_most(format_args!("the value of {key}"), value.bytes(), CONFIG_VALUE_BYTES_MAX, "bytes")
}

/// The desired value of a setting. It is stored and sent as a string, in which a prefix marks a sealed value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum ConfigValue {
    /// An unencrypted value.
    Plain(String),
    /// A secret that only the node can read.
    Sealed(Sealed),
}

impl ConfigValue {
    /// The length of the plaintext.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Plain(text) => text.len(),
            Self::Sealed(sealed) => sealed.value_bytes(),
        }
    }

    /// The value, unless it is sealed.
    pub fn plain(&self) -> Option<&str> {
        match self {
            Self::Plain(text) => Some(text),
            Self::Sealed(_) => None,
        }
    }
}

impl From<String> for ConfigValue {
    fn from(text: String) -> Self {
        match Sealed::of_text(&text) {
            Some(sealed) => Self::Sealed(sealed),
            None => Self::Plain(text),
        }
    }
}

impl From<&str> for ConfigValue {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<ConfigValue> for String {
    fn from(value: ConfigValue) -> Self {
        match value {
            ConfigValue::Plain(text) => text,
            ConfigValue::Sealed(sealed) => sealed.to_string(),
        }
    }
}

/// A value that a node must apply to one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredValue {
    /// The configuration change that requested the value.
    pub change: ChangeId,
    /// The setting name.
    pub key: String,
    /// The value to apply.
    pub value: ConfigValue,
    /// The number of attempts that the node has made.
    pub attempts: u32,
}

/// The outcome of one attempt to change a setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigOutcome {
    /// The new value is in effect.
    Applied,
    /// The new value takes effect when the node restarts.
    NeedsRestart,
    /// The attempt failed for the given reason and may be retried.
    Failed(String),
    /// The node rejects the value for the given reason.
    Rejected(String),
}

impl ConfigOutcome {
    /// Maps the error message of `Failed` or `Rejected`. Other outcomes are unchanged.
    #[must_use]
    pub fn map_why(self, made: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Failed(why) => Self::Failed(made(why)),
            Self::Rejected(why) => Self::Rejected(made(why)),
            done @ (Self::Applied | Self::NeedsRestart) => done,
        }
    }
}

/// A node's report on one attempt to change a setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigReport {
    /// The configuration change that was attempted.
    pub change: ChangeId,
    /// The setting name.
    pub key: String,
    /// The outcome of the attempt.
    pub outcome: ConfigOutcome,
    /// The attempt number, starting at 1. A resent report keeps its number.
    pub attempt: u32,
}

impl ConfigReport {
    /// Creates a report, truncating its error message to [`CONFIG_ERROR_BYTES_MAX`].
    pub fn new(change: ChangeId, key: String, outcome: ConfigOutcome, attempt: u32) -> Self {
        let cut = |mut why: String| {
            why.truncate(why.floor_char_boundary(CONFIG_ERROR_BYTES_MAX));
            why
        };
        let outcome = outcome.map_why(cut);
        Self { change, key, outcome, attempt }
    }
}

/// Optional additions to a [`ConfigReport`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportDetails {
    /// The requested value as the node publishes it, such as `1s` for `1000ms`. It becomes the desired value, so the
    /// node must accept it as input. Ignored for secrets.
    pub canonical: Option<String>,
    /// Shown in `config_change_nodes` while the setting needs a restart.
    pub warning: Option<String>,
    /// Whether the node created a persistent override for a setting that had none. Rolling back the change then asks
    /// the node to remove the override.
    pub added_override: bool,
    /// Whether the node recorded its earlier state and checked the result.
    pub is_verified: bool,
    /// With [`ConfigOutcome::Failed`]: the node cannot apply the value yet, for example because its database is down.
    /// The value stays pending, and the handler gets it again with the same attempt number.
    pub is_deferred: bool,
    /// Whether the report is about reverting an unconfirmed value. Only the SDK sets this.
    #[doc(hidden)]
    pub is_reverted: bool,
}

impl ReportDetails {
    /// Applies the size limits: truncates `warning`, and drops `canonical` if it exceeds the size limit for setting
    /// values.
    #[must_use]
    pub fn limited(mut self) -> Self {
        self.canonical.take_if(|value| value.len() > CONFIG_VALUE_BYTES_MAX);
        if let Some(warning) = &mut self.warning {
            warning.truncate(warning.floor_char_boundary(CONFIG_ERROR_BYTES_MAX));
        }
        self
    }
}

/// A batch of configuration reports from one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigReports {
    /// The reporting node.
    pub node: NodeKey,
    /// One report per setting.
    pub reports: Vec<ConfigReport>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_checked_and_compared_by_their_type() {
        let of = |text: &str| text.parse::<ConfigType>().expect(text);
        for (data_type, value, fits) in [
            ("integer", "-12", true),
            ("integer", "1.5", false),
            ("number", "1.5", true),
            ("number", "NaN", false),
            ("boolean", "ON", true),
            ("boolean", "2", false),
            ("duration", "1h30m", true),
            ("duration", "1.5s", true),
            ("duration", "90", false),
            ("duration", "s", false),
            ("duration", "", false),
            ("size", "64KiB", true),
            ("size", "64 parsecs", false),
            ("enum(debug, info)", "INFO", true),
            ("enum(debug, info)", "loud", false),
            ("text", "", true),
        ] {
            assert_eq!(of(data_type).check(value).is_ok(), fits, "{data_type} {value:?}");
        }
        for (data_type, a, b, same) in [
            ("duration", "1m", "60s", true),
            ("duration", "1m", "61s", false),
            ("size", "1MB", "1024KiB", true),
            ("boolean", "on", "true", true),
            ("integer", "007", "7", true),
            ("text", "a", "A", false),
            ("integer", "x", "y", false),
        ] {
            assert_eq!(of(data_type).same(a, b), same, "{data_type} {a:?} {b:?}");
        }
        assert!("colour".parse::<ConfigType>().is_err());
    }
}
