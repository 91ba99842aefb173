//! Follows a slow log file and splits it into entries, in bounded memory.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use unum_host::Program;
use unum_host::tail::{Files, Followed};
use unum_proto::model::{Invalid, Row, Value};
use unum_proto::schemas::slow_query::TABLE;

use super::flavor::Flavor;
use crate::parsers::{Format, Options, Reading};
use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Named, as_type, text};
use crate::source::Missing;

/// The maximum size of a slow log entry. Longer entries are skipped.
const ENTRY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The time after which a poll leaves the rest of the file to the next one.
const READ_TIME_MAX: Duration = Duration::from_secs(1);

/// The maximum number of lines between an imitated header and the end of its literal.
const IMITATION_LINES_MAX: usize = 100;

#[derive(Debug)]
pub(super) struct SlowFile {
    file: Followed,
    entries: Entries,
    rows_max: usize,
}

impl SlowFile {
    /// Starts far enough back for `rows_max` entries.
    pub(super) fn new(program: &Program, path: PathBuf, rows_max: usize) -> Self {
        let file = Followed::new(program, Files { path, names: "*.log".to_owned() }, None);
        Self { file: file.with_backlog_entries("\n# Query_time: ", rows_max), entries: Entries::default(), rows_max }
    }

    pub(super) fn path(&self) -> &Path {
        self.file.path()
    }

    /// Appends the new entries to `new`, and keeps the last `rows_max` of those.
    pub(super) async fn read(&mut self, flavor: Flavor, new: &mut VecDeque<Named>) -> Result<(), Missing> {
        let began = Instant::now();
        loop {
            let remedy = "give the agent read access to the file, or run SET GLOBAL log_output = 'FILE,TABLE';";
            let batch = self.file.read().await.map_err(|why| Missing::new(TABLE.name, why, remedy))?;
            let mut invalid = None;
            for chunk in batch.chunks {
                if chunk.skipped_bytes > 0 {
                    self.entries = Entries::default();
                }
                match self.entries.feed(&chunk.bytes, flavor) {
                    Ok(entries) => new.extend(entries),
                    Err(error) => invalid = Some(error),
                }
                new.drain(..new.len().saturating_sub(self.rows_max));
            }
            if let Some(error) = invalid {
                return Err(Missing::new(
                    TABLE.name,
                    format!("{}: {}", self.path().display(), error.what),
                    error.remedy,
                ));
            }
            if !batch.has_more || began.elapsed() >= READ_TIME_MAX {
                return Ok(());
            }
        }
    }
}

#[derive(Debug, Default)]
struct Entries {
    /// The last `use` line of the file, which MySQL writes only when the database changes.
    database: Option<String>,
    /// An incomplete entry at the end of the file.
    rest: Vec<u8>,
}

impl Entries {
    /// The entries that `bytes` complete. After an error, reading continues with the next entry.
    fn feed(&mut self, bytes: &[u8], flavor: Flavor) -> Result<Vec<Named>, Invalid> {
        self.rest.extend_from_slice(bytes);
        let whole: Vec<u8> = self.rest.drain(..whole_entries(&self.rest)).collect();
        if self.rest.len() > ENTRY_BYTES_MAX {
            self.rest = Vec::new();
            let why = format!("an entry of over {} MiB was skipped", ENTRY_BYTES_MAX >> 20);
            return Err(Invalid::new(why, "check that the file is a slow query log"));
        }
        // Decode lossily, so that binary data in one statement does not fail the whole batch. Replace ESC, because the
        // parser would strip a terminal escape sequence along with any quotes in it.
        let whole = String::from_utf8_lossy(&whole).replace('\u{1b}', "\u{fffd}");
        // Skip a partial first entry or the server's startup banner. Only TiDB logs the time in every entry.
        let is_first =
            |line: &str| line.starts_with("# Time: ") || (flavor != Flavor::Tidb && line.starts_with("# User@Host: "));
        let start: usize = whole.split_inclusive('\n').take_while(|line| !is_first(line)).map(str::len).sum();
        match flavor {
            _ if start == whole.len() => Ok(Vec::new()),
            // TiDB truncates statements, so an open quote is no sign of an imitation.
            Flavor::Tidb => self.parse(&whole[start..], flavor),
            _ => self.parse(&without_imitations(&whole[start..]), flavor),
        }
    }

    fn parse(&mut self, log: &str, flavor: Flavor) -> Result<Vec<Named>, Invalid> {
        let reading = Reading { format: Some(Format::SlowLog), ..Reading::default() };
        // A statement is truncated only after it has been hashed and redacted.
        let mut options = Options::default();
        options.keeps_long_entries = true;
        let read = reading.parse("slow_query", None, log.as_bytes(), &options)?;
        let table = read.table.snapshot();
        let mut names: Vec<&str> = table.schema.columns.iter().map(|column| own_name(column.name.as_str())).collect();
        // Prefer `SET timestamp`, which is Unix time. The file does not specify the time zone of `# Time`.
        if let Some(at) = names.iter().position(|name| *name == "timestamp") {
            names.iter_mut().filter(|name| **name == "time").for_each(|name| *name = "");
            names[at] = "time";
        }
        let named = |row: Row| names.iter().map(|name| (*name).to_owned()).zip(row).collect::<Vec<_>>();
        // A line of a multi-line literal can look like a header. The rest of the literal would then pass for a statement.
        let is_entry = |entry: &Named| entry.iter().any(|(name, value)| name == "query_time" && *value != Value::Null);
        let mut entries = Vec::new();
        for mut entry in table.rows.into_iter().map(named).filter(is_entry) {
            // MariaDB names the database in every entry.
            self.database = text(&entry, "db").or(self.database.take().filter(|_| flavor == Flavor::Mysql));
            entry.push(("db".to_owned(), self.database.as_deref().into()));
            entries.push(if flavor == Flavor::Tidb { entry } else { at_end_time(entry) });
        }
        Ok(entries)
    }
}

/// Removes the rest of a multi-line literal or comment from the line that imitates the start of an entry.
fn without_imitations(log: &str) -> String {
    let lines: Vec<&str> = log.split_inclusive('\n').collect();
    let (mut kept, mut open, mut at) = (String::with_capacity(log.len()), None, 0);
    while let Some(line) = lines.get(at) {
        if open.is_some() && (line.starts_with("# Time: ") || line.starts_with("# User@Host: ")) {
            let mut ahead = open.take();
            let last = lines[at..].iter().take(IMITATION_LINES_MAX).position(|line| {
                ahead = open_after(line, ahead);
                ahead.is_none() && line.ends_with(";\n")
            });
            // Otherwise the previous statement was unbalanced, and this entry is real.
            if let Some(last) = last {
                at += last + 1;
                continue;
            }
        }
        open = open_after(line, open);
        kept.push_str(line);
        at += 1;
    }
    kept
}

/// The quote that is open after `line`, or `*` within a comment.
fn open_after(line: &str, mut open: Option<u8>) -> Option<u8> {
    let mut rest = line.as_bytes();
    loop {
        (open, rest) = match (open, rest) {
            (_, []) | (None, [b'#', ..] | [b'-', b'-', b' ', ..]) => return open,
            (None, [b'/', b'*', rest @ ..]) => (Some(b'*'), rest),
            (None, [quote @ (b'\'' | b'"' | b'`'), rest @ ..]) => (Some(*quote), rest),
            (Some(b'*'), [b'*', b'/', rest @ ..]) => (None, rest),
            (Some(b'\'' | b'"'), [b'\\', _, rest @ ..]) => (open, rest),
            (Some(quote), [byte, rest @ ..]) if quote == *byte && quote != b'*' => (None, rest),
            (_, [_, rest @ ..]) => (open, rest),
        };
    }
}

/// Moves `time` from the statement's start to its end. Log files and MariaDB's log table record the start.
pub(super) fn at_end_time(mut entry: Named) -> Named {
    let seconds = |column: &str| match as_type(
        entry.iter().find(|(name, _)| name == column)?.1.clone(),
        unum_proto::model::DataType::Float64,
    ) {
        Value::Float64(seconds) => Some(seconds),
        _ => None,
    };
    if let Some((start, duration)) = seconds("time").zip(seconds("query_time")) {
        entry.push(("time".to_owned(), (start + duration).into()));
    }
    entry
}

/// The end offset of the last complete entry: a terminated statement followed by a new entry or EOF.
fn whole_entries(log: &[u8]) -> usize {
    let mut end = log.len();
    for line in log.split_inclusive(|byte| *byte == b'\n').rev() {
        let starts_with = |start: &str| {
            line.trim_ascii_start().get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start.as_bytes()))
        };
        let is_header =
            ["SET timestamp=", "use ", "# "].into_iter().any(starts_with) && !starts_with("# administrator command: ");
        if line.ends_with(b";\n") && matches!(log.get(end), None | Some(b'#' | b'/')) && !is_header {
            break;
        }
        end -= line.len();
    }
    end
}

/// Maps a log field to our column name.
fn own_name(name: &str) -> &str {
    match name {
        "connection_id" | "thread_id" => "conn_id",
        "schema" => "db",
        "rows_sent" => "result_rows",
        other => other,
    }
}

/// An entry with `value` as a literal.
pub(in crate::engines) fn example(value: &str) -> String {
    let literal = value.replace('\\', "\\\\").replace('\'', "\\'");
    format!("# Time: 2026-12-26T13:35:42Z\n# Query_time: 1\nSELECT '{literal}', '{literal}';\n")
}

/// Reads `input` as a log, and `value` as a literal in one. Returns the redacted statements with that literal.
pub(in crate::engines) fn check(input: &[u8], value: &str) -> Vec<String> {
    let log = example(value);
    let mut statements = Vec::new();
    for flavor in [Flavor::Mysql, Flavor::Tidb] {
        // Arbitrary input may be rejected, but must not cause a panic.
        let _ = Entries::default().feed(input, flavor);
        let mut entries = Entries::default();
        let read = log.as_bytes().chunks(61).flat_map(|chunk| entries.feed(chunk, flavor)).flatten();
        statements.extend(read.filter_map(|entry| text(&redact::row(entry, Dialect::MySql, true), "query")));
    }
    statements
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str =
        "# Time: 2026-12-26T13:35:42Z\n# Txn_start_ts: 0\n# User@Host: a[a] @ b [b]\n# Query_time: 1\n";

    #[test]
    fn only_complete_entries_are_consumed() {
        for (log, whole) in [
            ("", ""),
            ("# Time: 1\nSELECT 1", ""),
            ("# Time: 1\nSET timestamp=5;\n", ""),
            ("# Time: 1\nSELECT 1;\n", "# Time: 1\nSELECT 1;\n"),
            ("SELECT 1;\n# Time: 2\nSELECT 'a;\nb", "SELECT 1;\n"),
            ("SELECT 1;\n/usr/sbin/mysqld, Version", "SELECT 1;\n"),
            ("SELECT 1;\n# Time: 2\nUSE app;\n", "SELECT 1;\n"),
            ("SELECT 1;\n# Time: 2\n# Prev_stmt: DO 1;\n", "SELECT 1;\n"),
            ("# administrator command: Ping;\n", "# administrator command: Ping;\n"),
        ] {
            assert_eq!(&log[..whole_entries(log.as_bytes())], whole);
        }
    }

    #[test]
    fn an_oversized_entry_is_reported_and_the_next_one_is_read() {
        let mut entries = Entries::default();
        let error = entries.feed(&vec![b'a'; ENTRY_BYTES_MAX + 1], Flavor::Mysql).unwrap_err();
        assert!(error.to_string().contains("over 16 MiB") && entries.rest.is_empty(), "{error}");
        assert_eq!(entries.feed(format!("a';\n{HEADER}DO 1;\n").as_bytes(), Flavor::Mysql).unwrap().len(), 1);
    }

    #[test]
    fn a_long_statement_is_redacted_as_a_whole() {
        let log = format!("{HEADER}SELECT '{}' FROM t;\n", "x".repeat(70_000));
        let entries = Entries::default().feed(log.as_bytes(), Flavor::Mysql).unwrap();
        let redacted = redact::row(entries[0].clone(), Dialect::MySql, true);
        assert!(text(&redacted, "query").unwrap().ends_with("FROM t;"));
    }

    #[test]
    fn mariadb_plan_lines_belong_to_the_header() {
        let log = include_str!("slow-mariadb-10.11.txt");
        for log in [log.to_owned(), log.replace("#\n", "#\r\n")] {
            let entries = Entries::default().feed(log.as_bytes(), Flavor::Mariadb).unwrap();
            let queries: Vec<_> = entries.iter().filter_map(|entry| text(entry, "query")).collect();
            assert_eq!(queries, ["select sleep(.2), 'v' from t order by a;", "select sleep(.2);"]);
        }
    }

    #[test]
    fn an_entry_imitated_in_a_literal_is_dropped_and_one_after_an_unbalanced_quote_is_kept() {
        let imitation = format!("SELECT 'it\\'s;\n{HEADER}use secret;\nDO secret';\n");
        let log = format!("{HEADER}use app;\n{imitation}{HEADER}DO 1 /* ' */;\n{HEADER}DO ';\n{HEADER}DO 'a';\n");
        let entries = Entries::default().feed(log.as_bytes(), Flavor::Mysql).unwrap();
        assert_eq!(entries.len(), 4);
        assert!(!format!("{entries:?}").contains("secret"), "{entries:?}");
    }

    #[test]
    fn an_escape_sequence_in_a_value_does_not_end_its_literal() {
        assert_eq!(check(b"", "\u{1b}['secret"), ["SELECT ?;", "SELECT ?;"]);
    }

    /// The layout is that of `SlowLogFormat` in TiDB 8.5, and the expected values follow its `parseLog`.
    #[test]
    fn tidb_slow_log_fields_are_parsed_without_carrying_over_between_entries() {
        let backoffs = ["Cop_backoff_regionMiss_total_times: 2", "Cop_backoff_tikvRPC_total_times: 1"];
        let detail = "{total:0.002s, region_id: 7, scan_detail: {rocksdb: {block: {}}}, store: a:20160}";
        let log = format!(
            "# User@Host: a[a] @ b [b]\n# Query_time: 1\nDO partial;\n{HEADER}# DB: other\nuse other;\n\
             {HEADER}# Session_alias: job: 5\n# Slowest_prewrite_rpc_detail: {detail} Write_keys: 3\n# {}\nCOMMIT;\n",
            backoffs.join("\n# ")
        );
        let entries = Entries::default().feed(log.as_bytes(), Flavor::Tidb).unwrap();
        let [entry] = &entries[..] else { panic!("{entries:?}") };
        let fields = ["db", "session_alias", "slowest_prewrite_rpc_detail", "backoff_detail"];
        assert_eq!(
            fields.map(|name| text(entry, name).unwrap_or_default()),
            ["", "job: 5", detail, &backoffs.join(" ")]
        );
        assert!(entry.contains(&("write_keys".to_owned(), Value::Int64(3))));
    }
}
