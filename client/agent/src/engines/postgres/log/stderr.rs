//! The `stderr` format. Each part of an entry is a line `PREFIX LABEL:  text`, and further lines start with a tab.

use super::entry::{Entry, append_within_limit};
use super::messages;
use super::prefix::{self, Prefix};
use crate::readers::logs::{LogParser, LogSettings, Record};

const SEVERITIES: [&str; 8] = ["LOG", "ERROR", "FATAL", "WARNING", "PANIC", "NOTICE", "INFO", "DEBUG"];
const PARTS: [&str; 7] = ["STATEMENT", "DETAIL", "CONTEXT", "HINT", "QUERY", "LOCATION", "BACKTRACE"];

const PREFIX_BYTES_MAX: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Parser {
    settings: LogSettings,
    prefix: Option<Prefix>,
    pending: Option<Entry>,
    /// The label of the part that is being read. `None` once that part has been cut.
    label: Option<&'static str>,
}

impl LogParser for Parser {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        if let Some(more) = line.strip_prefix('\t') {
            self.append("\n");
            return self.append(more);
        }
        // Programs such as `archive_command` write to the same file.
        let Some((head, label, mut text)) = split(line) else { return self.idle(out) };
        let stated = self.prefix.as_ref().and_then(|prefix| prefix.read(head));
        let mut entry = stated.unwrap_or_else(|| prefix::guess(head));
        if SEVERITIES.contains(&label) {
            self.idle(out);
            (entry.error_severity, entry.may_lack_context) = (label.to_owned(), !self.settings.logs_context);
            // `log_error_verbosity = verbose`.
            let is_code = |code: &str| messages::is_known(code) || (!code.is_empty() && code == entry.state_code);
            if let Some((code, message)) = text.split_once(": ").filter(|(code, _)| is_code(code)) {
                (entry.state_code, text) = (code.to_owned(), message);
            }
            self.pending = Some(entry);
        } else if self.pending.as_ref().is_some_and(|pending| pending.pid != entry.pid) {
            return self.idle(out);
        }
        self.label = Some(label);
        self.append(text);
    }

    fn cut_line(&mut self, start: &str, out: &mut Vec<Record>) -> bool {
        self.line(start, out);
        self.cut_part();
        self.pending.is_some()
    }

    fn configure(&mut self, settings: &LogSettings) {
        self.settings.clone_from(settings);
        self.prefix = settings.line_prefix.as_deref().and_then(Prefix::new);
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
        entry.emit(&self.settings.time_zone, out);
    }
}

impl Parser {
    fn append(&mut self, text: &str) {
        let (Some(entry), Some(label)) = (&mut self.pending, self.label) else { return };
        let part = match label {
            "STATEMENT" => &mut entry.statement,
            "DETAIL" => &mut entry.detail,
            "CONTEXT" => &mut entry.context,
            other if PARTS.contains(&other) => return,
            _ => &mut entry.message,
        };
        if !append_within_limit(part, text) {
            self.cut_part();
        }
    }

    /// Ignores the rest of the current part. Text after a gap could have its quotes inverted.
    fn cut_part(&mut self) {
        if let Some(entry) = &mut self.pending {
            entry.is_cut = true;
            entry.may_lack_context |= self.label == Some("CONTEXT");
        }
        self.label = None;
    }
}

/// The prefix, the label and the text. The first separator after a letter counts: earlier ones belong to the prefix,
/// and later ones may be in data.
fn split(line: &str) -> Option<(&str, &'static str, &str)> {
    let start = &line[..line.floor_char_boundary(PREFIX_BYTES_MAX)];
    let mut separators = start.match_indices(":  ").map(|(at, _)| (&line[..at], &line[at + 3..]));
    let found = separators.find(|(head, _)| head.ends_with(char::is_alphabetic));
    // The journal removes trailing spaces, so a text that starts with a line break leaves only the colon.
    let (head, text) = found.or_else(|| Some((line.strip_suffix(':').filter(|_| line == start)?, "")))?;
    SEVERITIES.into_iter().chain(PARTS).find_map(|label| Some((head.strip_suffix(label)?, label, text)))
}
