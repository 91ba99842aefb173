//! What the sources share to read and change settings: outcomes, and JSON documents flattened into keys.

use std::collections::BTreeSet;

use serde_json::{Map, Value as Json};
use unum_proto::model::config::{parse_boolean, parse_size};
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::{ConfigEntry, ConfigRequest};

use crate::source::{SetOutcome, Source};

/// [`Source::set`] for a source that implements [`Source::update`].
pub(crate) async fn set_by_update(source: &impl Source, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
    let updates: Vec<_> = requests.iter().cloned().map(Into::into).collect();
    source.update(&updates).await.into_iter().map(|updated| updated.settled).collect()
}

/// Whether a server that accepted `sent` and now shows `actual` changed the value, as opposed to its spelling.
///
/// Servers clamp and round numbers, and reset switches that only trigger an action. They either accept a word or list
/// or return an error, so any other difference is an alias, another order or an expansion.
pub(crate) fn is_adjusted(sent: &str, actual: &str) -> bool {
    fn differ<T: PartialEq>(parse: impl Fn(&str) -> Option<T>, a: &str, b: &str) -> Option<bool> {
        Some(parse(a)? != parse(b)?)
    }
    differ(|text| text.parse::<i128>().ok(), sent, actual)
        .or_else(|| differ(|text| text.parse::<f64>().ok().filter(|number| number.is_finite()), sent, actual))
        .or_else(|| differ(parse_boolean, sent, actual))
        .unwrap_or(false)
}

/// The value that a file gives a setting: `running` if it may be another spelling of that, and otherwise `written`.
///
/// MySQL reorders lists and respells their items. It also completes lists of flags, relative paths and modes that stand
/// for several others.
pub(crate) fn spelled_like(running: &str, written: &str) -> String {
    let is_numeric = running.parse::<f64>().is_ok();
    let has_unit = is_numeric && written.ends_with(|c: char| c.is_ascii_alphabetic());
    let written =
        parse_size(written).filter(|_| has_unit).map_or_else(|| written.to_owned(), |bytes| bytes.to_string());
    let is_scalar = (is_numeric && written.parse::<f64>().is_ok())
        || (parse_boolean(running).is_some() && parse_boolean(&written).is_some());
    let is_same = if is_scalar { !is_adjusted(&written, running) } else { is_same_text(running, &written) };
    if is_same { running.to_owned() } else { written }
}

/// The items of a list for which MySQL and MariaDB show several.
const COMBINATIONS: [&str; 9] =
    ["all", "ansi", "db2", "maxdb", "mssql", "mysql323", "oracle", "postgresql", "traditional"];

fn is_same_text(running: &str, written: &str) -> bool {
    let items = |text: &str| -> BTreeSet<String> {
        let plain = text.to_lowercase().replace(['-', '_', ' '], "");
        plain.split(',').map(|item| item.trim_end_matches('/').to_owned()).filter(|item| !item.is_empty()).collect()
    };
    let (mut in_file, in_effect) = (items(written), items(running));
    let is_completed = in_file.iter().any(|item| item.contains('=') || COMBINATIONS.contains(&item.as_str()));
    if in_effect.len() > 1 {
        in_file.remove("all");
    }
    let relative = written.trim_start_matches("./").trim_end_matches('/');
    let is_same_path = running.starts_with('/') && running.trim_end_matches('/').ends_with(&format!("/{relative}"));
    in_file == in_effect || (is_completed && in_file.is_subset(&in_effect)) || is_same_path
}

/// Integers below this are exactly representable as `f64`.
const EXACT: i64 = 1 << 53;

/// Flattens `{"log": {"level": "info"}}` to `log.level`. An array is a single value.
pub(crate) fn flattened(json: &Json) -> Vec<ConfigEntry> {
    let mut entries = Vec::new();
    if let Json::Object(members) = json {
        flatten("", members, &mut entries);
    }
    entries
}

fn flatten(prefix: &str, members: &Map<String, Json>, entries: &mut Vec<ConfigEntry>) {
    for (name, value) in members {
        let key = if prefix.is_empty() { name.clone() } else { format!("{prefix}.{name}") };
        let (text, data_type) = match value {
            Json::Object(members) => {
                flatten(&key, members, entries);
                continue;
            }
            Json::Null => {
                entries.push(ConfigEntry { value: None, ..ConfigEntry::new(key, "", ConfigType::Text) });
                continue;
            }
            // Some booleans are encoded as strings.
            Json::String(text) if matches!(text.as_str(), "true" | "false") => (text.clone(), ConfigType::Boolean),
            Json::String(text) => (text.clone(), ConfigType::Text),
            Json::Bool(value) => (value.to_string(), ConfigType::Boolean),
            Json::Number(number) if number.is_f64() => (number.to_string(), ConfigType::Number),
            // A float setting may currently be integral, so leave stricter validation to the source.
            Json::Number(number) if number.as_i64().is_some_and(|number| number.abs() < EXACT) => {
                (number.to_string(), ConfigType::Number)
            }
            Json::Number(number) => (number.to_string(), ConfigType::Integer),
            Json::Array(_) => (value.to_string(), ConfigType::Text),
        };
        entries.push(ConfigEntry::new(key, text, data_type));
    }
}

/// Converts `value` to the JSON type that `key` has in `settings`. Booleans encoded as strings stay strings.
pub(crate) fn json_of(value: &str, settings: &Json, key: &str) -> Json {
    match at(settings, key) {
        Some(Json::Number(_)) => {
            serde_json::from_str::<serde_json::Number>(value).map_or_else(|_| value.into(), Json::Number)
        }
        Some(Json::Bool(_)) => parse_boolean(value).map_or_else(|| value.into(), Json::Bool),
        Some(Json::String(now)) if matches!(now.as_str(), "true" | "false") => {
            parse_boolean(value).map_or_else(|| value.into(), |value| value.to_string().into())
        }
        _ => value.into(),
    }
}

/// Looks up a dotted path. Member names may themselves contain dots.
fn at<'a>(json: &'a Json, path: &str) -> Option<&'a Json> {
    json.as_object()?.iter().find_map(|(name, value)| match path.strip_prefix(name.as_str())? {
        "" => Some(value),
        rest => at(value, rest.strip_prefix('.')?),
    })
}

/// Compares the requested value with the one that the source reports after the change.
pub(crate) fn outcome(entries: &[ConfigEntry], key: &str, value: &str) -> ConfigOutcome {
    match entries.iter().find(|entry| entry.key == key) {
        Some(ConfigEntry { value: Some(now), data_type, .. }) => {
            let kinds = [data_type, &ConfigType::Size, &ConfigType::Duration];
            match now == value || kinds.iter().any(|kind| kind.same(now, value)) {
                true => ConfigOutcome::Applied,
                false => ConfigOutcome::Rejected(format!("the server reports {now} instead of the requested value")),
            }
        }
        _ => ConfigOutcome::Rejected(format!("unknown setting {key}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn file_value_differs_only_if_it_cannot_be_a_spelling_of_the_running_one() {
        for (running, written, expected) in [
            ("2.500000", "2.5", "2.500000"),
            ("8388608", "8M", "8388608"),
            ("8388608", "16M", "16777216"),
            ("ON", "1", "ON"),
            ("ON", "false", "false"),
            ("FILE,TABLE", "table, file", "FILE,TABLE"),
            ("FILE,TABLE", "TABLE", "TABLE"),
            ("PIPES_AS_CONCAT,ANSI_QUOTES,ANSI", "ansi", "PIPES_AS_CONCAT,ANSI_QUOTES,ANSI"),
            ("/var/lib/mysql/slow.log", "slow.log", "/var/lib/mysql/slow.log"),
            ("/var/lib/mysql/", "/var/lib/mysql", "/var/lib/mysql/"),
            ("index_merge=on,mrr=off", "MRR=off", "index_merge=on,mrr=off"),
            ("O_DIRECT_NO_FSYNC", "O_DIRECT", "O_DIRECT"),
            ("s1", "", ""),
        ] {
            assert_eq!(spelled_like(running, written), expected, "{running} {written}");
        }
    }

    #[test]
    fn new_value_keeps_the_existing_json_type() {
        let settings =
            json!({"schedule": {"one-way": "true", "cache": true, "ratio": 0, "name": "x"}, "a.b": {"c": 1}});
        for (key, value, expected) in [
            ("schedule.one-way", "off", json!("false")),
            ("schedule.cache", "off", json!(false)),
            ("schedule.ratio", "2.5", json!(2.5)),
            ("schedule.ratio", "5", json!(5)),
            ("schedule.name", "5", json!("5")),
            ("a.b.c", "2", json!(2)),
            ("none", "2", json!("2")),
        ] {
            assert_eq!(json_of(value, &settings, key), expected, "{key}");
        }
    }
}
