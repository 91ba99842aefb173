//! Parser for the Prometheus and OpenMetrics text formats. Each sample becomes a row with its name, labels (as JSON),
//! value and type.

use std::collections::HashMap;

use serde_json::{Map, Value as Json};
use unum_proto::model::Invalid;

use super::error::{at, quoted};
use super::sheet::{Cell, Kind, Sheet};

/// Suffixes that a sample's name may add to the name of its metric family.
const ENDS: [&str; 8] = ["_bucket", "_sum", "_count", "_gsum", "_gcount", "_total", "_created", "_info"];

pub(super) fn read(text: &str, sheet: &mut Sheet) -> Result<(), Invalid> {
    let mut types: HashMap<String, &str> = HashMap::new();
    for (line, text) in (1..).zip(text.lines()) {
        let text = text.trim();
        if let Some(comment) = text.strip_prefix('#') {
            types.extend(declared_type(comment));
            continue;
        }
        if text.is_empty() {
            continue;
        }
        let Sample { name, labels, value, has_timestamp } = sample(text).ok_or_else(|| invalid(line, text))?;
        let (name, labels) = (name.as_str(), Json::Object(labels).to_string());
        if has_timestamp && sheet.report.is_first("timestamp") {
            let note = "sample timestamps are not stored; to keep them, push CSV or JSON with a time column";
            sheet.report.notes.push(format!("line {line}: {note}"));
        }
        let base = ENDS.iter().find_map(|end| types.get(name.strip_suffix(end)?));
        let kind = types.get(name).or(base);
        // Columns cannot hold NaN or infinity, so these become NULL.
        let value = value.parse::<f64>().is_ok_and(f64::is_finite).then(|| Cell::new(Kind::Number, decimal(value)));
        sheet.add_members(
            line,
            [
                ("name", Some(Cell::new(Kind::String, name))),
                ("labels", Some(Cell::new(Kind::Nested, labels))),
                ("value", value),
                ("type", kind.map(|kind| Cell::new(Kind::String, *kind))),
            ],
        )?;
    }
    Ok(())
}

struct Sample<'a> {
    name: String,
    labels: Map<String, Json>,
    value: &'a str,
    has_timestamp: bool,
}

fn invalid(line: u64, text: &str) -> Invalid {
    let remedy =
        r#"write name{label="text"} 1.5, with only letters, digits and _ in names, and \" for a quote in text"#;
    at(line, format!("{} is not a valid Prometheus sample", quoted(text)), remedy)
}

/// Whether the line parses as a sample.
pub(super) fn is_sample(line: &str) -> bool {
    sample(line).is_some()
}

/// The metric and the type in a `# TYPE` comment.
fn declared_type(comment: &str) -> Option<(String, &str)> {
    let rest = comment.trim_start().strip_prefix("TYPE")?.strip_prefix([' ', '\t'])?;
    let (name, rest) = name(rest.trim_start())?;
    Some((name, rest.split_whitespace().next()?))
}

fn sample(line: &str) -> Option<Sample<'_>> {
    let (mut metric, rest) =
        if line.starts_with(['{', '"']) { (None, line) } else { name(line).map(|(name, rest)| (Some(name), rest))? };
    let mut labels = Map::new();
    let rest = match rest.trim_start().strip_prefix('{') {
        Some(inside) => read_labels(inside, &mut metric, &mut labels)?,
        None => rest,
    };
    let mut words = rest.split_whitespace();
    let value = words.next().filter(|value| value.parse::<f64>().is_ok())?;
    Some(Sample {
        name: metric?,
        labels,
        value,
        has_timestamp: words.next().is_some_and(|word| !word.starts_with('#')),
    })
}

/// Reads the contents of the braces, where a quoted name without a value is the metric's. Returns what follows them.
fn read_labels<'a>(mut rest: &'a str, metric: &mut Option<String>, labels: &mut Map<String, Json>) -> Option<&'a str> {
    loop {
        rest = rest.trim_start_matches([',', ' ', '\t']);
        if let Some(after) = rest.strip_prefix('}') {
            return Some(after);
        }
        // Some exporters put dots or dashes in unquoted label names.
        let unquoted = || rest.find('=').map(|at| (rest[..at].trim().to_owned(), &rest[at..]));
        let (label, after) = if rest.starts_with('"') { string(rest) } else { unquoted() }?;
        rest = match after.trim_start().strip_prefix('=') {
            Some(value) => {
                let (value, after) = string(value.trim_start())?;
                labels.insert(label, Json::String(value));
                after
            }
            None => metric.replace(label).is_none().then_some(after)?,
        };
    }
}

/// A plain or quoted metric name, and what follows it.
fn name(text: &str) -> Option<(String, &str)> {
    if text.starts_with('"') {
        return string(text);
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | ':'))?;
    (end > 0 && !text.starts_with(|c: char| c.is_ascii_digit())).then(|| (text[..end].to_owned(), &text[end..]))
}

/// A quoted string without its escapes, and what follows it.
fn string(text: &str) -> Option<(String, &str)> {
    let (mut value, mut chars) = (String::new(), text.strip_prefix('"')?.chars());
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => match chars.next()? {
                'n' => value.push('\n'),
                escaped @ ('\\' | '"') => value.push(escaped),
                // Not an escape, as in a Windows path.
                other => value.extend(['\\', other]),
            },
            other => value.push(other),
        }
    }
}

/// Normalizes numbers such as `1e+06` and `+5`.
fn decimal(value: &str) -> String {
    match value.parse::<f64>() {
        Ok(number) if number.fract() != 0.0 || number.abs() > 1e15 => format!("{number:e}"),
        Ok(number) => format!("{number}"),
        Err(_) => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    fn parts(line: &str) -> Option<(String, Json)> {
        sample(line).map(|sample| (sample.name, sample.labels.into()))
    }

    /// The forms are those of Prometheus's exposition format specification.
    #[test]
    fn names_may_be_quoted_and_followed_by_spaces() {
        for (line, name, labels) in [
            (r#"foo{a="C:\dir"} 2"#, "foo", json!({ "a": r"C:\dir" })),
            (r#"foo {a="b"} 2"#, "foo", json!({ "a": "b" })),
            (r#"{"my.metric",a="b"} 2"#, "my.metric", json!({ "a": "b" })),
            (r#"foo{"a.b"="c"} 2"#, "foo", json!({ "a.b": "c" })),
        ] {
            assert_eq!(parts(line), Some((name.to_owned(), labels)), "{line}");
        }
        for line in [r#"{a="b"} 2"#, r#"foo{"bar"} 2"#, r#""foo" 2"#, r#"{"a": 1}"#] {
            assert_eq!(parts(line), None, "{line}");
        }
        assert_eq!(declared_type(r#" TYPE "my metric" gauge"#), Some(("my metric".to_owned(), "gauge")));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_quoted_text_round_trips_through_the_parser(texts in prop::array::uniform3(r#"[a=,{} "\\\nü]{0,6}"#)) {
            let escaped = |text: &String| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            let [name, label, value] = texts.each_ref().map(escaped);
            let line = format!(r#"{{"{name}", "{label}" = "{value}"}} 1"#);
            prop_assert_eq!(parts(&line), Some((texts[0].clone(), json!({ &texts[1]: texts[2] }))));
        }
    }
}
