//! Explanations for input that is in no supported format.

use unum_host::file_kind::FileKind;
use unum_proto::model::Invalid;

use super::format::Format;
use super::{decode, prometheus};

const CONVERT: &str = "convert it to JSON or CSV";

/// How the errors of shells and database clients start.
const ERROR_STARTS: &[&str] =
    &["error: ", "fatal: ", "psql: ", "mysql: [", "curl: (", "bash: ", "sh: ", "traceback (most", "could not connect "];

/// The number of input lines examined to choose a remedy.
const LINES: usize = 5;

/// Recognizes text that the parser of `format` may accept, but would misread.
pub(super) fn recognize(text: &str, format: Option<Format>) -> Option<Invalid> {
    let text = decode::start(text).trim();
    let starts = |starts: &[&str]| {
        starts.iter().any(|start| text.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start)))
    };
    let is_field = |field: &str| field.matches('=').count() == 1 && !field.contains(char::is_whitespace);
    let is_mysql_error = text
        .strip_prefix("ERROR ")
        .and_then(|rest| rest.split_once(" ("))
        .is_some_and(|(code, _)| code.parse::<u16>().is_ok());
    let (name, remedy) = match format {
        _ if starts(&["<!doctype html", "<html"]) => ("an HTML page", "check the URL and login of its download"),
        _ if starts(ERROR_STARTS) || is_mysql_error => {
            ("an error message", "fix the command that printed it and omit 2>&1, or read log lines with --pattern")
        }
        _ if starts(&[r#""{\""#, r#""[{\""#]) => ("JSON encoded twice", "encode it once, or decode it with jq -r ."),
        Some(Format::Csv | Format::Columns) | None if text.lines().next().is_some_and(is_broken_sample) => {
            ("an invalid Prometheus sample", "quote each label's value and end with a number: name{label=\"text\"} 1.5")
        }
        _ if starts(&["<?xml"]) => ("XML", CONVERT),
        _ if starts(&["insert into ", "create table ", "-- mysql dump", "-- mariadb dump", "--\n-- postgresql"]) => {
            ("SQL", "export the rows instead, for example with psql --csv or mysql --batch")
        }
        Some(Format::Csv | Format::Tsv | Format::Columns) if starts(&["{\"", "[{"]) => ("JSON", "use --format json"),
        Some(Format::Logfmt) if text.contains('&') && text.split('&').all(is_field) => ("form data", CONVERT),
        Some(Format::Csv) | None if !text.contains('\n') && text.contains("\\n") => {
            ("one line with a literal \\n", "write real line breaks, for example with printf instead of echo")
        }
        _ => return FileKind::of(text.as_bytes()).map(FileKind::advice),
    };
    Some(Invalid::new(format!("the input looks like {name}"), remedy))
}

/// Whether the line starts with `name{label=`, but is not a valid Prometheus sample.
fn is_broken_sample(line: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let start = line.split_once('=').and_then(|(start, _)| start.split_once('{'));
    start.is_some_and(|(metric, label)| is_name(metric) && is_name(label)) && !prometheus::is_sample(line)
}

/// The remedy for text in which no header was found.
pub(super) fn remedy(text: &str) -> &'static str {
    let lines = decode::start(text).lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<_> = lines.take(LINES).collect();
    let all = |is_match: fn(&str) -> bool| !lines.is_empty() && lines.iter().all(|line| is_match(line));
    if all(|line| line.parse::<f64>().is_ok()) {
        "add a line with the column's name, or use --format csv --no-header --schema 'value DOUBLE'"
    } else if all(|line| line.starts_with('-') || line.split(' ').next().is_some_and(|word| word.ends_with(':'))) {
        "convert YAML to JSON, or read name: value lines with --pattern '(?<name>[^:]+):(?<value>.*)'"
    } else if all(prometheus::is_sample) {
        "add a header line, or read the lines as metrics with --format prometheus"
    } else {
        "add a header line, read log lines with --pattern '(?<message>.+)', or specify --format csv, tsv, ndjson, \
         json, columns, prometheus, slow-log or logfmt"
    }
}

#[cfg(test)]
mod tests {
    use crate::saved_files_tests::parse_with;

    #[test]
    fn unsupported_input_gets_an_error_or_a_warning_with_a_remedy() {
        for (extension, text, expected) in [
            ("-", "<!DOCTYPE html>\n<html>\n</html>\n", "an HTML page; check the URL"),
            ("json", "<html></html>", "an HTML page; check the URL"),
            ("-", "<?xml version=\"1.0\"?>\n<a>1</a>\n", "XML; convert"),
            ("-", "INSERT INTO t VALUES (1,2);\n", "SQL; export"),
            ("csv", "{\"a\":1}\n{\"a\":2}\n", "--format json"),
            ("json", "a,b\n1,2\n", "--format csv"),
            ("-", "ERROR 1045 (28000): Access denied\n", "an error message"),
            ("-", "-----BEGIN CERTIFICATE-----\nAAAA\n", "a certificate or key"),
            ("-", "SELECT 1;\n", "unum sql -f"),
            ("-", "a=1&b=2", "form data"),
            ("-", "name: a\nport: 1\n", "convert YAML"),
            ("-", "jobs 3.14\n", "--format prometheus"),
            ("-", "a,b\\n1,2\n", "printf"),
            ("-", "mysql: [Warning] Using a password can be insecure.\n[{\"a\":1}]\n", "omit 2>&1"),
            ("-", r#""[{\"a\": 1}]""#, "encoded twice"),
            ("-", "jobs{queue=mail} 3\n", "invalid Prometheus sample"),
            ("-", "jobs{queue=\"mail\"} \n", "invalid Prometheus sample"),
            ("-", "4.0K\t/var/a\n12M\t/var/b\n", "--no-header"),
            ("-", "42\n", "--no-header"),
        ] {
            let message = parse_with(extension, text, &[]).map_or_else(|e| e.to_string(), |ok| ok.warnings.concat());
            assert!(message.contains(expected), "{text:?}: {message}");
        }
    }
}
