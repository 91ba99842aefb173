//! The `csvlog` format. A quoted field can span lines.
//!
//! Reading may start inside a statement that itself contains CSV. The server quotes all text and doubles the quotes in
//! it, so strict parsing cannot mistake such data for an entry.

use super::entry::{Entry, append_within_limit, parse_time};
use crate::readers::evidence::LogTime;
use crate::readers::logs::{LogParser, LogSettings, Record};

/// The minimum number of fields in a `csvlog` entry. PostgreSQL 12 writes 23, and 14 and later write 26.
const FIELDS_MIN: usize = 23;
const FIELDS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Parser {
    /// The fields of an unfinished entry. The last one is quoted and continues on the next line.
    fields: Vec<Field>,
    time_zone: String,
}

#[derive(Debug, Default)]
struct Field {
    text: String,
    is_quoted: bool,
    is_cut: bool,
}

impl Field {
    fn append(&mut self, text: &str) {
        self.is_cut = self.is_cut || !append_within_limit(&mut self.text, text);
    }
}

enum Progress {
    Complete,
    Continues,
    Invalid,
}

impl LogParser for Parser {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        let is_first = self.fields.is_empty();
        if is_first && line.split_once(',').is_none_or(|(time, _)| parse_time(time, "") == LogTime::Unknown) {
            return;
        }
        match self.scan(line) {
            Progress::Continues => {}
            Progress::Complete => entry(std::mem::take(&mut self.fields)).emit(&self.time_zone, out),
            Progress::Invalid => {
                self.fields.clear();
                // A crash can leave half an entry before the next one.
                if !is_first {
                    self.line(line, out);
                }
            }
        }
    }

    /// The end of the line is unknown, so the entry ends with the field that was cut.
    fn cut_line(&mut self, start: &str, out: &mut Vec<Record>) -> bool {
        // The cut may divide a doubled quote.
        self.line(start.trim_end_matches('"'), out);
        entry(std::mem::take(&mut self.fields)).emit_start(&self.time_zone, out)
    }

    fn configure(&mut self, settings: &LogSettings) {
        self.time_zone.clone_from(&settings.time_zone);
    }
}

impl Parser {
    fn scan(&mut self, mut rest: &str) -> Progress {
        let mut field = self.fields.pop().unwrap_or_default();
        while self.fields.len() < FIELDS_MAX {
            let end = rest.find(|c| c == '"' || (c == ',' && !field.is_quoted)).unwrap_or(rest.len());
            field.append(&rest[..end]);
            rest = &rest[end..];
            if field.is_quoted {
                if rest.is_empty() {
                    field.append("\n");
                    self.fields.push(field);
                    return Progress::Continues;
                }
                rest = &rest[1..];
                if let Some(after) = rest.strip_prefix('"') {
                    field.append("\"");
                    rest = after;
                    continue;
                }
            }
            self.fields.push(field);
            let Some(next) = rest.strip_prefix(',') else {
                let is_complete = rest.is_empty() && self.fields.len() >= FIELDS_MIN;
                return if is_complete { Progress::Complete } else { Progress::Invalid };
            };
            field = Field { is_quoted: next.starts_with('"'), ..Field::default() };
            rest = next.strip_prefix('"').unwrap_or(next);
        }
        Progress::Invalid
    }
}

fn entry(fields: Vec<Field>) -> Entry {
    let plain = |at: usize| fields.get(at).map_or("", |field| field.text.as_str());
    let quoted =
        |at: usize| fields.get(at).filter(|field| field.is_quoted).map_or_else(String::new, |field| field.text.clone());
    let client = quoted(4);
    Entry {
        timestamp: plain(0).to_owned(),
        user: quoted(1),
        dbname: quoted(2),
        pid: plain(3).parse().ok(),
        remote_host: client.rsplit_once(':').map_or(client.as_str(), |(host, _)| host).to_owned(),
        ps: quoted(7),
        error_severity: plain(11).to_owned(),
        state_code: plain(12).to_owned(),
        message: quoted(13),
        detail: quoted(14),
        context: quoted(18),
        statement: quoted(19),
        application_name: quoted(22),
        query_id: plain(25).parse().unwrap_or(0),
        is_cut: fields.iter().any(|field| field.is_cut),
        may_lack_context: fields.get(18).is_some_and(|field| field.is_cut),
    }
}
