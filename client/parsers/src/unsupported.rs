//! Explanations for input that is in no supported format.

use unum_host::file_kind::FileKind;
use unum_proto::model::Invalid;

use super::format::Format;
use super::json_text::Json;
use super::number::is_digits;
use super::{decode, prometheus};

const CONVERT: &str = "convert it to JSON or CSV";

/// How the errors of shells and database clients start.
const ERROR_STARTS: &[&str] =
    &["error: ", "fatal: ", "psql: ", "mysql: [", "curl: (", "bash: ", "sh: ", "traceback (most", "could not connect "];

/// The number of input lines examined to choose a remedy.
const LINES: usize = 5;

/// Recognizes text that the parser of `format` may accept, but would misread.
pub(super) fn recognize(text: &str, format: Option<Format>) -> Option<Invalid> {
    let untrimmed = decode::start(text);
    let text = untrimmed.trim();
    let first = text.lines().next().unwrap_or_default();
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
        Some(Format::Csv | Format::Columns) | None if starts_like_metrics(first) => {
            return prometheus::first_invalid(untrimmed);
        }
        Some(Format::Csv) | None if text == first && is_quoted_sample(first) => (
            "a metric in double quotes",
            "remove them, because echo in cmd.exe keeps them, and specify --format prometheus",
        ),
        _ if is_line_protocol(first) => (
            "InfluxDB line protocol",
            "send JSON, CSV or Prometheus text; in Telegraf, set data_format = \"prometheus\"",
        ),
        Some(Format::Csv) | None if is_statsd(first) => {
            ("StatsD metrics", r"read them with --pattern '(?<name>[^:]+):(?<value>[^|]+)\|(?<type>\w+)'")
        }
        _ if starts(&["http/1.0 ", "http/1.1 ", "http/2 "]) => {
            ("an HTTP response with headers", "download only the body, without curl -i")
        }
        _ if starts(&["[object object]", "system.collections.hashtable", "system.object[]"]) => {
            ("the name of an object's type", "serialize the rows with JSON.stringify or ConvertTo-Json")
        }
        _ if starts(&["'{", "'[{"]) => {
            ("JSON in single quotes", "remove them, or send a file, because cmd.exe does not treat them as quotes")
        }
        Some(Format::Csv | Format::Json | Format::Ndjson) | None if is_prefixed_json(first) => {
            ("JSON with a prefix", "remove the prefix, for example with sed 's/^[^{]*//'")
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

/// Whether the line starts with a Prometheus comment or with `name{label=`.
fn starts_like_metrics(line: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_:-./".contains(c));
    let start = line.split_once('=').and_then(|(start, _)| start.split_once('{'));
    start.is_some_and(|(metric, label)| is_name(metric) && is_name(label))
        || line.starts_with("# TYPE ")
        || line.starts_with("# HELP ")
}

fn is_quoted_sample(line: &str) -> bool {
    line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).is_some_and(prometheus::is_sample)
}

/// Whether the line is like `cpu,host=a load=0.5 1700000000`, with tags or a timestamp.
fn is_line_protocol(line: &str) -> bool {
    let are_pairs = |list: &str| list.split(',').all(|pair| pair.contains('='));
    let (series, fields, has_time) = match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
        [series, fields] => (series, fields, false),
        [series, fields, time] if is_digits(time) => (series, fields, true),
        _ => return false,
    };
    let (name, is_marked) = series.split_once(',').map_or((series, has_time), |(name, tags)| (name, are_pairs(tags)));
    is_marked && !name.contains(['=', '"']) && are_pairs(fields)
}

/// Whether the line is like `hits:1|c`.
fn is_statsd(line: &str) -> bool {
    let metric = ["|c", "|g", "|ms"].iter().find_map(|kind| line.strip_suffix(kind)?.split_once(':'));
    metric.is_some_and(|(_, value)| value.parse::<f64>().is_ok())
}

/// Whether a JSON object follows words, as in container logs and syslog.
fn is_prefixed_json(line: &str) -> bool {
    let Some((prefix, object)) = line.find('{').map(|at| line.split_at(at)) else { return false };
    let is_words = prefix.starts_with(char::is_alphanumeric) && prefix.ends_with(' ');
    is_words && object.contains(':') && Json::parse(object).is_ok()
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
            ("-", "queue-depth{queue=\"mail\"} 12\n", "only letters, digits and _"),
            ("-", "queue.depth{a=\"b\",c=\"d\"} 12\n", "only letters, digits and _"),
            ("-", "queue,depth\nmail,1\nfax,2\ndepth,queue\n4,sms\n", "second header"),
            ("-", "\"jobs 3.14\" \r\n", "a metric in double quotes"),
            ("-", "jobs{queue=mail} 3\n", "name{label="),
            ("-", "jobs{queue=\"mail\"} \n", "not a valid Prometheus sample"),
            ("-", "# TYPE a gauge\na 1\na-b 1\n", "line 3: \"a-b 1\" is not a valid Prometheus sample"),
            ("-", "# TYPE a gauge\na running\n", "line 2"),
            ("-", "cpu,host=a load=1 17\ncpu,host=b load=2 17\n", "line protocol"),
            ("-", "hits:1|c\ntook:20|ms\n", "StatsD"),
            ("-", "HTTP/1.1 200 OK\r\n\r\n[]", "curl -i"),
            ("-", "[object Object]", "JSON.stringify"),
            ("json", "'{a:1}'", "cmd.exe"),
            ("-", "12:00 stdout F {\"a\":1,\"b\":2}\n", "remove the prefix"),
            ("-", "4.0K\t/var/a\n12M\t/var/b\n", "--no-header"),
            ("-", "42\n", "--no-header"),
        ] {
            let message = parse_with(extension, text, &[]).map_or_else(|e| e.to_string(), |ok| ok.warnings.concat());
            assert!(message.contains(expected), "{text:?}: {message}");
        }
    }
}
