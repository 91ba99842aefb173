//! One log of PostgreSQL 18, recorded in the three formats. `MARKER` stands for the application's data, and `IN_JSON` for
//! the same within a JSON plan.

fn json_escaped(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

fn fill(recorded: &str, value: &str, escape: fn(&str) -> String) -> String {
    // The value must stay within its SQL string.
    let value = value.replace('\'', "''").replace("$do", "$ do");
    let parts: Vec<_> = recorded.split("IN_JSON").map(|part| part.replace("MARKER", &escape(&value))).collect();
    parts.join(&escape(&json_escaped(&value)))
}

pub(super) fn stderr(value: &str) -> String {
    fill(include_str!("recorded/stderr.txt"), value, |text| text.replace('\n', "\n\t"))
}

pub(super) fn csv(value: &str) -> String {
    fill(include_str!("recorded/csvlog.txt"), value, |text| text.replace('"', "\"\""))
}

pub(super) fn json(value: &str) -> String {
    fill(include_str!("recorded/jsonlog.txt"), value, json_escaped)
}
