//! Explanations for input that has text but yields no rows.

use regex::RegexBuilder;

use super::error::quoted;
use super::{Format, Reading};

/// How much of the input is examined.
const SAMPLE_BYTES: usize = 8 * 1024;

/// Limits on the prefixes of a pattern that are compiled to find where it stops matching.
const PREFIXES_MAX: usize = 64;
const PATTERN_BYTES_MAX: usize = 1024;
const COMPILED_BYTES_MAX: usize = 1024 * 1024;

/// The cause and the remedy of [`ParseError::NoColumns`](super::ParseError::NoColumns) for input that is not blank.
pub fn explain(reading: &Reading, bytes: &[u8]) -> String {
    let text = std::str::from_utf8(bytes).unwrap_or_default().trim_start_matches('\u{feff}');
    let text = &text[..text.floor_char_boundary(SAMPLE_BYTES)];
    let why = match (&reading.pattern, reading.format) {
        (Some(pattern), _) => &format!("no line matches --pattern; {}", pattern_remedy(pattern.as_str(), text)),
        (_, Some(Format::SlowLog)) => {
            "no entry matches --format slow-log, which reads MySQL, MariaDB and TiDB logs; for PostgreSQL or Redis, \
             run `unum database add URL` and query cluster_slow_query; for other logs, use --pattern"
        }
        _ if text.starts_with('#') && !text.trim_end().contains('\n') => {
            "the input is one comment line; keep its line breaks: use printf for \\n, double quotes around a shell \
             variable, and curl --data-binary instead of -d"
        }
        _ => "no line matches the format; choose another --format, or use --pattern",
    };
    format!("{why}; if no rows are expected, pass --schema to publish an empty table")
}

fn pattern_remedy(pattern: &str, text: &str) -> String {
    let matches = |pattern: &str| {
        let regex = RegexBuilder::new(pattern).size_limit(COMPILED_BYTES_MAX).build().ok()?;
        Some(text.lines().any(|line| regex.is_match(line)))
    };
    let compare = "compare it with a line of the input";
    if text.is_empty() || pattern.len() > PATTERN_BYTES_MAX {
        return compare.to_owned();
    }
    let ends = pattern.match_indices([')', ' ']).map(|(at, _)| at + 1).take(PREFIXES_MAX);
    let prefixes = ends.filter_map(|end| Some((end, matches(&pattern[..end])?)));
    match prefixes.take_while(|(_, is_match)| *is_match).last().map(|(end, _)| &pattern[end..]) {
        Some(rest) => format!("it stops matching at {}: {compare}", quoted(rest)),
        None => compare.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_remedy_names_the_failing_part() {
        for (pattern, expected) in
            [(r"^(?<a>\w+) (?<b>[a-z]+)", "stops matching at \"(?<b>"), ("(?<a>z)", "compare it")]
        {
            let remedy = pattern_remedy(pattern, "warn 12  ms\n");
            assert!(remedy.contains(expected), "{pattern}: {remedy}");
        }
    }

    #[test]
    fn metrics_joined_into_one_comment_are_explained() {
        assert!(explain(&Reading::default(), b"# TYPE a gauge a 1\n").contains("line breaks"));
    }
}
