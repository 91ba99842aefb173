//! The `stderr` format. Each part of an entry is a line `PREFIX LABEL:  text`, and further lines start with a tab.
//!
//! The log is also read while the server is down, so the fields of `log_line_prefix` are recognized by their usual
//! notations instead of from the setting.

use super::entry::{Entry, is_sqlstate};
use super::messages;
use crate::sources::logs::{LINE_BYTES_MAX, LogParser, Record};

const SEVERITIES: [&str; 8] = ["LOG", "ERROR", "FATAL", "WARNING", "PANIC", "NOTICE", "INFO", "DEBUG"];
const PARTS: [&str; 7] = ["STATEMENT", "DETAIL", "CONTEXT", "HINT", "QUERY", "LOCATION", "BACKTRACE"];

const PREFIX_BYTES_MAX: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Parser {
    pending: Option<Entry>,
    /// The label of the part that is being read.
    label: &'static str,
    bytes: usize,
}

impl LogParser for Parser {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        if let Some(more) = line.strip_prefix('\t') {
            self.append("\n");
            return self.append(more);
        }
        // Programs such as `archive_command` write to the same file.
        let Some((prefix, label, mut text)) = split(line) else { return self.idle(out) };
        if SEVERITIES.contains(&label) {
            self.idle(out);
            let mut entry = Entry { error_severity: label.to_owned(), ..from_prefix(prefix) };
            // `log_error_verbosity = verbose`.
            if let Some((code, message)) = text.split_once(": ").filter(|(code, _)| messages::is_known(code)) {
                (entry.state_code, text) = (code.to_owned(), message);
            }
            (self.pending, self.bytes) = (Some(entry), 0);
        } else if self.pending.as_ref().is_some_and(|entry| entry.pid != process_id(prefix)) {
            return self.idle(out);
        }
        self.label = label;
        self.append(text);
    }

    fn idle(&mut self, out: &mut Vec<Record>) {
        let Some(mut entry) = self.pending.take() else { return };
        if let Some((message, position)) = entry.message.rsplit_once(" at character ")
            && position.parse::<u32>().is_ok()
        {
            entry.message.truncate(message.len());
        }
        if entry.state_code.is_empty() {
            entry.state_code = messages::code(&entry.message).unwrap_or_default().to_owned();
        }
        entry.emit(out);
    }
}

impl Parser {
    fn append(&mut self, text: &str) {
        let Some(entry) = &mut self.pending else { return };
        self.bytes += text.len();
        match self.label {
            _ if self.bytes > LINE_BYTES_MAX => self.pending = None,
            "STATEMENT" => entry.statement.push_str(text),
            "DETAIL" => entry.detail.push_str(text),
            "CONTEXT" => entry.context.push_str(text),
            other if PARTS.contains(&other) => {}
            _ => entry.message.push_str(text),
        }
    }
}

/// The prefix, the label and the text. Only the first separator counts, because later ones may be in data.
fn split(line: &str) -> Option<(&str, &'static str, &str)> {
    let (head, text) = line.split_once(":  ").filter(|(head, _)| head.len() <= PREFIX_BYTES_MAX)?;
    SEVERITIES.into_iter().chain(PARTS).find_map(|label| Some((head.strip_suffix(label)?, label, text)))
}

/// Extracts the process ID from a log line prefix that contains `[%p]` or `[%p-%l]`.
fn process_id(prefix: &str) -> Option<u64> {
    prefix.split('[').skip(1).find_map(|rest| rest.split([']', '-']).next()?.parse().ok())
}

fn from_prefix(prefix: &str) -> Entry {
    let timestamp = prefix.trim_start_matches(['<', '[', ' ']).to_owned();
    let mut entry = Entry { timestamp, pid: process_id(prefix), ..Entry::default() };
    for word in prefix.split([' ', ',']) {
        match word.split_once('=') {
            Some(("user", user)) => user.clone_into(&mut entry.user),
            Some(("db", database)) => database.clone_into(&mut entry.dbname),
            Some(("app", application)) => application.clone_into(&mut entry.application_name),
            Some(("client" | "host", host)) => entry.remote_host = host.split('(').take(1).collect(),
            Some(("code" | "sqlstate", code)) if is_sqlstate(code) => code.clone_into(&mut entry.state_code),
            Some(("query_id" | "queryid", id)) => entry.query_id = id.parse().unwrap_or(0),
            Some(_) => {}
            // Without brackets, the process ID could be mistaken for a SQLSTATE.
            None if entry.pid.is_some() && messages::is_known(word) => word.clone_into(&mut entry.state_code),
            None => {
                if let Some((user, database)) = word.split(':').find_map(|part| part.rsplit_once('@')) {
                    (entry.user, entry.dbname) = (user.to_owned(), database.to_owned());
                }
            }
        }
    }
    entry
}
