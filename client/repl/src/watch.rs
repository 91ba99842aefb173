//! `WATCH [EVERY duration | ON CHANGE] SELECT …`: recognizes the statement, and formats each batch of changes.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, UInt64Array};
use arrow::compute::concat_batches;
use arrow::error::ArrowError;
use unum_proto::model::{ResultFooter, ResultHeader};
use unum_sdk::{Error, QueryResult, Watch, WatchBatch};

use crate::{Format, format};

/// The names of the columns prepended to a `WATCH` result. They are prefixed because pushed tables already have a
/// `revision` column.
const REVISION: &str = "watch_revision";
const DIFF: &str = "watch_diff";

/// A parsed `WATCH` statement. The replica validates both parts.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Statement<'a> {
    /// `None` for `ON CHANGE`.
    pub interval: Option<Duration>,
    pub select: &'a str,
}

/// Returns `None` for any other statement.
pub(crate) fn parse(sql: &str) -> Result<Option<Statement<'_>>, Error> {
    let Some(rest) = after_keyword(sql, "WATCH") else { return Ok(None) };
    if let Some(select) = after_keyword(rest, "ON").and_then(|rest| after_keyword(rest, "CHANGE")) {
        return Ok(Some(Statement { interval: None, select: select.trim_start() }));
    }
    let Some(rest) = after_keyword(rest, "EVERY") else {
        return Ok(Some(Statement { interval: Some(Watch::DEFAULT_INTERVAL), select: rest.trim_start() }));
    };
    let rest = skip_comments(rest);
    let (typed, select) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let interval = duration(typed).ok_or_else(|| {
        Error::Refused(format!("invalid WATCH interval {typed:?}; use a duration such as 500ms, 5s or 1m"))
    })?;
    Ok(Some(Statement { interval: Some(interval), select: select.trim_start() }))
}

fn duration(typed: &str) -> Option<Duration> {
    let text = typed.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(typed);
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let unit_ms = match unit.to_ascii_lowercase().as_str() {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        _ => return None,
    };
    Some(Duration::from_millis(u64::from(number.parse::<u32>().ok()?) * unit_ms))
}

fn after_keyword<'a>(text: &'a str, keyword: &str) -> Option<&'a str> {
    let (word, rest) = skip_comments(text).split_at_checked(keyword.len())?;
    let continues = rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    (word.eq_ignore_ascii_case(keyword) && !continues).then_some(rest)
}

fn skip_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        let end = match text.strip_prefix("/*") {
            Some(comment) => comment.split_once("*/"),
            None if text.starts_with("--") || text.starts_with('#') => text.split_once('\n'),
            None => None,
        };
        match end {
            Some((_, rest)) => text = rest,
            None => return text,
        }
    }
}

/// Formats the batches of one watch.
#[derive(Debug)]
pub(crate) struct Printer {
    format: Format,
    /// The node counts and warnings of the previous batch.
    previous: Option<(u32, u32, Vec<String>)>,
}

impl Printer {
    pub(crate) fn new(format: Format) -> Self {
        Self { format, previous: None }
    }

    /// Returns the text for a batch, which is empty if nothing changed, and the warnings that are new.
    pub(crate) fn print(&mut self, batch: &WatchBatch) -> Result<(Vec<u8>, Vec<String>), ArrowError> {
        let QueryResult { nodes_up, nodes_total, warnings, .. } = &batch.rows;
        let previous = self.previous.replace((*nodes_up, *nodes_total, warnings.clone()));
        let is_new = |warning: &&String| previous.as_ref().is_none_or(|(.., known)| !known.contains(warning));
        let new_warnings = warnings.iter().filter(is_new).cloned().collect();

        let (is_first, mut out) = (previous.is_none(), Vec::new());
        let has_footer = matches!(self.format, Format::Table | Format::Vertical);
        if is_first || !batch.counts.is_empty() {
            format::write_rows(&with_counts(batch, !has_footer)?, self.format, is_first, &mut out)?;
            if self.format == Format::Markdown {
                // Adjacent tables would be rendered as one.
                writeln!(out)?;
            }
        }
        if has_footer && (!out.is_empty() || previous != self.previous) {
            let added: i64 = batch.counts.iter().filter(|count| **count > 0).sum();
            let removed = added - batch.counts.iter().sum::<i64>();
            let (rows, footer) = (format::row_count(batch.result_row_count()), format::footer(&batch.rows, None));
            writeln!(out, "+{added} -{removed} · {rows}{footer}")?;
        }
        Ok((out, new_warnings))
    }
}

/// The changed rows, preceded by their counts and optionally by the revision.
fn with_counts(batch: &WatchBatch, has_revision: bool) -> Result<QueryResult, ArrowError> {
    let rows = concat_batches(&batch.rows.schema, batch.rows.batches())?;
    let revisions: ArrayRef = Arc::new(UInt64Array::from_value(batch.revision, rows.num_rows()));
    let counts: ArrayRef = Arc::new(Int64Array::from(batch.counts.clone()));
    let added = has_revision.then_some((REVISION, revisions)).into_iter().chain([(DIFF, counts)]);
    let names = batch.rows.schema.fields().iter().map(|field| field.name().as_str());
    let columns = added.chain(names.zip(rows.columns().iter().cloned()));
    let rows = RecordBatch::try_from_iter_with_nullable(columns.map(|(name, array)| (name, array, true)))?;
    let QueryResult { revision, replica, nodes_up, nodes_total, elapsed, .. } = batch.rows;
    let footer = ResultFooter { rows: rows.num_rows() as u64, elapsed, ..ResultFooter::default() };
    Ok(QueryResult::from_batch(ResultHeader { revision, replica, nodes_up, nodes_total }, footer, rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watch_parser_ignores_other_statements_and_rejects_invalid_intervals() {
        for other in ["", "SELECT 'WATCH'", "WATCHER SELECT 1", "watch_1", "/* WATCH", "-- WATCH", "WATCé"] {
            assert_eq!(parse(other).unwrap(), None, "{other}");
        }
        for interval in ["", "5", "s", "-1s", "1.5s", "5h", "'5s", "99999999999s"] {
            let error = parse(&format!("WATCH EVERY {interval} SELECT 1")).unwrap_err().to_string();
            assert!(error.starts_with("invalid WATCH interval"), "{interval}: {error}");
        }
    }

    #[test]
    fn generated_statements_parse_and_their_prefixes_do_not_panic() {
        let mut state: u64 = 60;
        let mut pick = |options: &[&'static str]| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            options[(state >> 33) as usize % options.len()]
        };
        let gaps = [" ", "\n\t", " /* é; EVERY */ ", " -- WATCH\n", " # é\n"];
        for _ in 0..1000 {
            let (mut sql, mut interval) = (format!("{}{}", pick(&gaps), pick(&["WATCH", "watch"])), 1000);
            let typed = pick(&["", "ON", "250ms", "'250MS'", "2s", "2m"]);
            if typed == "ON" {
                sql += &format!("{}on{}Change", pick(&gaps), pick(&gaps));
            } else if !typed.is_empty() {
                sql += &format!("{}{}{}{typed}", pick(&gaps), pick(&["EVERY", "Every"]), pick(&gaps));
                interval = [("2s", 2000), ("2m", 120_000)].iter().find(|(t, _)| *t == typed).map_or(250, |(_, ms)| *ms);
            }
            let select = pick(&["SELECT 'é' AS every", "(SELECT 1)", "/* c */ WITH a AS (SELECT 1) SELECT * FROM a"]);
            sql += &format!("{}{select}", pick(&gaps[..2]));
            assert_eq!(
                parse(&sql).unwrap(),
                Some(Statement { interval: (typed != "ON").then(|| Duration::from_millis(interval)), select })
            );
            for (end, _) in sql.char_indices() {
                if let Ok(Some(statement)) = parse(&sql[..end]) {
                    assert!(sql[..end].ends_with(statement.select), "{sql:?} cut at {end}");
                }
            }
        }
    }
}
