//! Checks for text that a parser accepts although it is not a table. Almost any text splits into lines and words.

use std::collections::HashSet;

use unum_host::file_kind::FileKind;
use unum_proto::model::Invalid;

use super::csv::boxed::Frame;
use super::error::{at, line_of, quoted};
use super::format::Format;
use super::json_text;
use super::sheet::Sheet;
use super::{names, raw_text};

/// The remedy for text in which no header was found.
pub(super) const REMEDY: &str = "add a header line or pass --no-header --schema, read log lines with --pattern, or \
                                 specify --format csv, tsv, ndjson, json, columns, prometheus, slow-log or logfmt";

/// Whether each line sets another name, as in `systemctl show`. Unlike in logfmt, most lines then have one `=`.
pub(super) fn is_property_list(text: &str) -> bool {
    let lines: Vec<&str> = raw_text::start(text).lines().filter(|line| !line.trim().is_empty()).collect();
    let is_name = |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c));
    let names: HashSet<&str> = lines.iter().filter_map(|line| Some(line.split_once('=')?.0).filter(is_name)).collect();
    let single = lines.iter().filter(|line| line.matches('=').count() == 1).count();
    lines.len() > 1 && names.len() == lines.len() && 2 * single > lines.len()
}

/// Recognizes form data, and files that are meant for another command.
pub(super) fn recognize(text: &str, format: Option<Format>) -> Option<Invalid> {
    let start = raw_text::start(text);
    let is_field = |field: &str| field.matches('=').count() == 1 && !field.contains(char::is_whitespace);
    match format {
        Some(Format::Logfmt) if start.contains('&') && start.trim().split('&').all(is_field) => {
            Some(Invalid::new("the input looks like form data", "convert it to JSON or CSV"))
        }
        None if is_property_list(start) && FileKind::of(start.as_bytes()).is_none() => Some(Invalid::new(
            "the input has one NAME=VALUE on each line",
            "pass --pattern '^(?<name>[^=]+)=(?<value>.*)' to get a row for each",
        )),
        Some(Format::Columns) | None => FileKind::of(start.as_bytes()).map(FileKind::advice),
        // A header can start with any word.
        Some(_) => FileKind::of(start.as_bytes()).filter(|kind| *kind != FileKind::Sql).map(FileKind::advice),
    }
}

/// Checks the header that was read from CSV, TSV or columns.
pub(super) fn check_header(text: &str, format: Format, is_detected: bool, sheet: &mut Sheet) -> Result<(), Invalid> {
    let Some(header) = sheet.columns.first().map(|column| column.header.as_str()) else { return Ok(()) };
    if !matches!(format, Format::Csv | Format::Tsv | Format::Columns) || Frame::find(text).is_some() {
        return Ok(());
    }
    let (is_single, is_guess) = (sheet.columns.len() == 1, is_detected && format == Format::Columns);
    let is_name = header.starts_with(|c: char| c.is_alphanumeric() || "_%@?".contains(c));
    // A database's single JSON column has a name, and one value per line.
    if (is_guess || (is_detected && is_single))
        && let Some((line, spans_lines)) = json_below(text)
        && (spans_lines || !is_single || !is_name || (is_guess && header.contains(' ')))
    {
        return Err(at(
            line,
            "JSON follows other text",
            format!("remove that text, or pass --skip-lines {}", line - 1),
        ));
    }
    if is_guess && is_single && !is_name {
        return Err(Invalid::new(
            format!("cannot detect the input format: {} is not a column name", quoted(header)),
            REMEDY,
        ));
    }
    let first_value = |position| sheet.entry_in_row(position, 0, 0).map(|entry| entry.text);
    let is_syntax = match is_guess {
        // `#` also names the row number.
        true if header.starts_with('#') => (0..sheet.columns.len()).any(|position| first_value(position).is_none()),
        true => !is_name,
        false => is_single && header.starts_with(['<', '{', '[', '`']),
    };
    // A name that starts with the same key as its value, such as `host=`, is itself a value.
    let keyed = sheet.columns.iter().enumerate().find_map(|(position, column)| {
        let key = &column.header[..=column.header.find(['=', ':'])?];
        first_value(position)?.starts_with(key).then_some(column.header.as_str())
    });
    if let Some(shown) = keyed.or(is_syntax.then_some(header)).map(quoted) {
        let remedy = "check the input, or choose another reading with --format, --no-header or --pattern";
        sheet.report.warnings.push(format!("{shown} is read as a column name; {remedy}"));
    } else if sheet.rows() == 0 {
        check_lone_header(sheet);
    }
    Ok(())
}

/// Finds a JSON object, or an array of them, at the start of a line. Returns the line, and whether it continues.
fn json_below(text: &str) -> Option<(u64, bool)> {
    let offset = ["\n{", "\n["].into_iter().filter_map(|start| raw_text::start(text).find(start)).min()? + 1;
    let (before, json) = text.split_at(offset);
    // After a quote, it may be a field of CSV.
    if before.contains('"') {
        return None;
    }
    let first_line = json.lines().next()?.trim_end();
    let is_whole_line = || {
        let document = json_text::documents(json).next().and_then(Result::ok);
        document.is_some_and(|document| document.text().len() >= first_line.len() && first_line.contains(':'))
    };
    let spans_lines = || json_text::documents(first_line).next().is_some_and(|document| document.is_err());
    (matches!(first_line, "{" | "[" | "[{") || is_whole_line()).then(|| (line_of(text, offset), spans_lines()))
}

/// Any single line, such as an error message, is a header without rows. Warns unless it has the expected names.
fn check_lone_header(sheet: &mut Sheet) {
    let existing = sheet.existing.names();
    let is_expected = match existing.is_empty() {
        true => !sheet.columns.iter().any(|column| column.header.contains([':', '{', '\\'])),
        false => sheet.columns.iter().any(|column| existing.contains(&names::normalized(column.name.as_str()))),
    };
    if !is_expected {
        let shown = quoted(&sheet.columns[0].header);
        sheet.report.warnings.push(format!("{shown} is read as a header, and no rows follow; check the input"));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::saved_files_tests::{check, config, parse_with};

    #[test]
    fn text_that_is_not_a_table_gets_an_error_or_a_warning() {
        for (extension, text, expected) in [
            ("-", "<!DOCTYPE html>\n<html>\n</html>\n", "\"<!DOCTYPE\" is read as a column name"),
            ("csv", "<html>\n</html>\n", "\"<html>\" is read as a column name"),
            ("-", "<!-- x -->\n<a>\n <b>1 2</b>\n</a>\n", "\"<a>\" is not a column name"),
            ("-", "# c\nitems:\n  - a: 1\n", "\"#\" is read as a column name"),
            ("csv", "{\"a\":1}\n{\"a\":2}\n", "is read as a column name"),
            ("csv", "```csv\na\n1\n```\n", "is read as a column name"),
            ("json", "a,b\n1,2\n", "--format csv"),
            ("-", "cpu,host=a load=1 17\ncpu,host=b load=2 17\n", "\"host=a load=1 17\" is read as a column name"),
            ("-", "Error: no such table, try again\n", "is read as a header, and no rows follow"),
            ("-", "-----BEGIN CERTIFICATE-----\nAAAA\n", "a certificate or key"),
            ("-", "a=1&b=2", "form data"),
            ("-", "queue.depth{a=\"b\",c=\"d\"} 12\n", "is read as a header"),
            ("-", "# TYPE a gauge\na 1\na-b 1\n", "line 3: \"a-b 1\" is not a valid Prometheus sample"),
            ("-", "queue,depth\nmail,1\nfax,2\ndepth,queue\n4,sms\n", "line 4: column depth is TEXT"),
            ("-", "4.0K\t/var/a\n12M\t/var/b\n", "--no-header"),
            ("-", "42\n", "--no-header"),
        ] {
            let message = parse_with(extension, text, &[]).map_or_else(|e| e.to_string(), |ok| ok.warnings.concat());
            assert!(message.contains(expected), "{text:?}: {message}");
        }
    }

    #[test]
    fn headers_may_start_with_any_word() {
        check("csv", "Error: count,host\n3,a\n", r#"error_count BIGINT, host TEXT | 3, "a""#, "");
        check("csv", "Create table privilege;x;\n1;2;\n", "create_table_privilege BIGINT, x BIGINT | 1, 2", "");
        check("txt", "data\n{\"a\": 1, \"b\": 2}\n", r#"data TEXT | "{\"a\": 1, \"b\": 2}""#, "");
    }

    proptest! {
        #![proptest_config(config())]

        #[test]
        fn json_below_other_text_is_never_read_as_columns(
            above in "(// |# |/\\* |-- )?[a-z]{1,5}( [a-z]{1,5}){1,2}",
            rows in prop::collection::vec(0..100_i64, 1..4),
            is_indented in any::<bool>(),
        ) {
            let json: serde_json::Value = rows.iter().map(|n| serde_json::json!({ "n": n })).collect();
            let text = if is_indented { format!("{above}\n{json:#}\n") } else { format!("{above}\n{json}\n") };
            if let Ok(parsed) = parse_with("-", &text, &[]) {
                prop_assert!(!parsed.warnings.is_empty(), "{}", text);
            }
            prop_assert_eq!(parse_with("-", &text, &["--skip-lines=1"]).unwrap().table.snapshot().rows.len(), rows.len());
        }
    }
}
