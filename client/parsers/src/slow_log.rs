//! Parser for MySQL, MariaDB, Percona Server and TiDB slow query logs, one row per statement.
//!
//! An entry starts with `#` lines of name-value pairs, followed by `use`, `SET timestamp` and the statement, up to the
//! next `#`. The log omits the time if it equals that of the previous entry.

use unum_proto::model::Invalid;
use unum_proto::model::limits::{COLUMNS_MAX, ROW_BYTES_MAX};

use super::error::at;
use super::sheet::{Cell, Kind, Sheet};
use super::{Columns, Options};

/// Fields whose values extend to the end of the line.
const WHOLE_LINE: [&str; 9] =
    ["Time", "User@Host", "Plan", "Binary_plan", "Warnings", "Stats", "Index_names", "Prev_stmt", "Session_alias"];

/// The size to which the values of an oversized entry are truncated, as in the agent.
const CUT_BYTES: usize = 8 * 1024;

/// A column's name and value.
type Field<'a> = (String, Option<Cell<'a>>);

/// A logged statement with its header fields.
#[derive(Default)]
struct Entry {
    line: u64,
    members: Vec<(String, String)>,
    statement: String,
    /// TiDB's `Cop_backoff_` lines, which its own table joins in one column.
    backoffs: String,
}

impl Entry {
    /// Sets a header field. TiDB repeats some names, and the last value counts.
    fn set(&mut self, name: &str, value: &str) {
        self.members.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
        // The sheet rejects the entry once it has one member too many.
        if self.members.len() <= COLUMNS_MAX {
            self.members.push((name.to_owned(), value.trim().to_owned()));
        }
    }
}

pub(super) fn read(text: &str, schema: Option<&Columns>, options: &Options, sheet: &mut Sheet) -> Result<(), Invalid> {
    // The log has no such fields, so a schema need not declare them.
    let allows =
        |name: &str| schema.is_none_or(|schema| schema.columns.iter().any(|column| column.name.as_str() == name));
    let (joins_backoffs, marks_cut) = (allows("backoff_detail"), allows("cut"));
    let mut add = |entry: Entry, time: Option<&str>, database: Option<&str>| {
        let line = entry.line;
        let mut fields = fields_of(entry, time, database);
        if !options.keeps_long_entries && truncate(&mut fields, sheet.columns.len()) {
            let message =
                format_args!("an entry exceeds {ROW_BYTES_MAX} bytes, so its values are truncated to {CUT_BYTES}");
            sheet.report.warn_once("cut", line, message);
            fields.extend(marks_cut.then(|| ("cut".to_owned(), Some(Cell::new(Kind::Boolean, "true")))));
        }
        sheet.add_members(line, fields)
    };
    let mut entry = Entry::default();
    let (mut time, mut database) = (None::<String>, None::<String>);
    for (line, text) in (1..).zip(text.lines()) {
        // A comment within a statement belongs to it. Only `Time` or `User@Host` starts a new entry.
        let begins =
            |head: &&str| entry.statement.is_empty() || head.starts_with("Time: ") || head.starts_with("User@Host: ");
        if let Some(head) = text.strip_prefix("# ").filter(begins) {
            if !entry.statement.is_empty() {
                add(std::mem::take(&mut entry), time.as_deref(), database.as_deref())?;
            } else if head.starts_with("Time: ") {
                // An entry whose statement is `USE` has no row, and must not pass its fields to the next one.
                entry = Entry::default();
            }
            if entry.line == 0 {
                entry.line = line;
            }
            if let Some(command) = head.strip_prefix("administrator command: ") {
                entry.statement.extend(["# administrator command: ", command, "\n"]);
                continue;
            }
            if joins_backoffs && head.starts_with("Cop_backoff_") {
                entry.backoffs.extend([head, " "]);
            }
            for_each_pair(head, &mut |name, value| match name {
                "Time" => time = Some(when(value)),
                _ => entry.set(name, value),
            });
        } else if entry.line > 0 {
            let trimmed = text.trim();
            match () {
                () if trimmed.is_empty() => {}
                // MariaDB encloses the plan in the header with such lines.
                () if entry.statement.is_empty() && trimmed == "#" => {}
                () if entry.statement.is_empty() && is_use(trimmed) => {
                    database = Some(trimmed[4..].trim_end_matches(';').trim_matches('`').to_owned());
                }
                () if entry.statement.is_empty() && trimmed.to_ascii_uppercase().starts_with("SET TIMESTAMP=") => {
                    let seconds = trimmed["SET timestamp=".len()..].trim_end_matches(';');
                    entry.set("timestamp", seconds);
                }
                () if is_preamble(trimmed) => {}
                () => entry.statement.extend([text, "\n"]),
            }
        }
    }
    if entry.line > 0 {
        if entry.statement.is_empty() {
            return Err(at(
                entry.line,
                "the last entry has no statement",
                "retry once the entry is fully written, or remove it",
            ));
        }
        add(entry, time.as_deref(), database.as_deref())?;
    }
    Ok(())
}

fn is_use(line: &str) -> bool {
    line.get(..4).is_some_and(|word| word.eq_ignore_ascii_case("use "))
}

/// Whether the line is part of the banner that a server writes when it opens the log.
fn is_preamble(line: &str) -> bool {
    (line.contains(", Version: ") && line.ends_with("started with:"))
        || line.starts_with("Tcp port: ")
        || line.split_whitespace().eq(["Time", "Id", "Command", "Argument"])
}

fn fields_of(mut entry: Entry, time: Option<&str>, database: Option<&str>) -> Vec<Field<'static>> {
    let backoffs = std::mem::take(&mut entry.backoffs);
    if !backoffs.is_empty() {
        entry.set("Backoff_Detail", &backoffs);
    }
    let Entry { members, statement, .. } = entry;
    let mut named: Vec<Field<'static>> = Vec::new();
    named.push(("time".to_owned(), time.map(str::to_owned).and_then(Cell::untyped)));
    for (name, value) in members {
        if name.eq_ignore_ascii_case("time") {
            named.remove(0);
        }
        named.push((name, Cell::untyped(value)));
    }
    let has = |wanted: &str| named.iter().any(|(name, _)| name.eq_ignore_ascii_case(wanted));
    // TiDB logs the database with every entry that has one. Other servers log it only when it changes.
    if !has("db") {
        let carried = database.filter(|_| !has("txn_start_ts")).map(str::to_owned);
        named.push(("db".to_owned(), carried.and_then(Cell::untyped)));
    }
    named.push(("query".to_owned(), Some(Cell::new(Kind::String, statement.trim().to_owned()))));
    named
}

/// Truncates the long values of an entry that would exceed the row size limit, and returns whether it did.
fn truncate(fields: &mut [Field<'_>], columns: usize) -> bool {
    // Upper bounds of `Value::bytes`. Each missing column takes one byte.
    let cells = fields.iter().filter_map(|(_, cell)| cell.as_ref());
    if cells.map(|cell| cell.text.len().max(4) + 4).sum::<usize>() + columns.max(fields.len()) <= ROW_BYTES_MAX {
        return false;
    }
    for Cell { text, .. } in fields.iter_mut().filter_map(|(_, cell)| cell.as_mut()) {
        let end = text.floor_char_boundary(CUT_BYTES);
        text.to_mut().truncate(end);
    }
    true
}

/// Visits the pairs in `Query_time: 2.5  Lock_time: 0.1`. A value ends where the next name begins. A list of the pairs
/// could be many times as large as the line, whose length is not limited.
fn for_each_pair(head: &str, visit: &mut dyn FnMut(&str, &str)) {
    if let Some((name, value)) = head.split_once(": ").filter(|(name, _)| WHOLE_LINE.contains(name)) {
        // MySQL appends the connection ID to the user.
        match value.rsplit_once("Id: ").filter(|_| name == "User@Host") {
            Some((user, id)) => {
                visit("user_host", user.trim());
                visit("connection_id", id.trim());
            }
            None if name == "User@Host" => visit("user_host", value.trim()),
            None => visit(name, value.trim()),
        }
        return;
    }
    // The latest name, and the offset of its value.
    let mut pending: Option<(&str, usize)> = None;
    let (mut start, mut depth) = (0, 0_usize);
    for word in head.split_inclusive(' ') {
        let bare = word.trim_end();
        let is_name = bare.len() > 1 && bare.ends_with(':') && bare.starts_with(|c: char| c.is_ascii_alphabetic());
        if is_name
            && depth == 0
            && let Some((name, from)) = pending.replace((&bare[..bare.len() - 1], start + bare.len()))
        {
            visit(name, head[from..start].trim());
        }
        start += word.len();
        // TiDB nests the details of a commit in braces.
        if depth > 0 || word.starts_with('{') {
            depth = (depth + word.matches('{').count()).saturating_sub(word.matches('}').count());
        }
    }
    if let Some((name, from)) = pending {
        visit(name, head[from..].trim());
    }
}

/// `240301  9:05:00`, as MySQL wrote it until 5.6, is 2024-03-01 09:05:00.
fn when(value: &str) -> String {
    let mut words = value.split_whitespace();
    let (Some(date), Some(clock), None) = (words.next(), words.next(), words.next()) else { return value.to_owned() };
    if date.len() != 6 || !date.bytes().all(|byte| byte.is_ascii_digit()) {
        return value.to_owned();
    }
    format!("20{}-{}-{} {clock:0>8}", &date[..2], &date[2..4], &date[4..])
}
