//! Reads the fields of `log_line_prefix` from the start of a line.

use chrono::DateTime;
use regex::Regex;

use super::entry::{Entry, is_sqlstate};
use super::messages;

/// A prefix that the server stated.
#[derive(Debug)]
pub(super) struct Prefix {
    pattern: Regex,
    /// The escape of each capture group.
    escapes: Vec<char>,
}

/// The pattern of an escape's value. Most values are empty in processes without a session. Names are not quoted, so
/// each pattern tries the usual form first, such as a user name with an `@` but no space.
fn value_pattern(escape: char) -> Option<&'static str> {
    Some(match escape {
        'm' | 't' | 's' => r"[0-9-]{10} [0-9:]{8}(?:\.[0-9]+)? [A-Za-z0-9+-]*",
        'n' => r"[0-9]+\.[0-9]+",
        'p' | 'l' | 'x' => "[0-9]+",
        'P' => "[0-9]*",
        'Q' => "-?[0-9]+",
        'c' => r"[0-9a-f]+\.[0-9a-f]+",
        'v' => "(?:-?[0-9]+/[0-9]+)?",
        'e' => "[0-9A-Z]{5}",
        'r' => r"\[local\]|[A-Za-z0-9_.:%-]+\([0-9]+\)|",
        'h' | 'L' => r"\[local\]|\[none\]|[0-9.]+|[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*(?:%[a-z0-9]+)?|[A-Za-z0-9_.-]*",
        'u' => r"\[unknown\]|[A-Za-z0-9_.@$-]*|.*?",
        'b' => "client backend|.*?",
        'i' => "[A-Z]+(?: [A-Z]+)*|.*?",
        'd' | 'a' => ".*?",
        _ => return None,
    })
}

impl Prefix {
    /// `None` if the setting is too long to compile.
    pub(super) fn new(setting: &str) -> Option<Self> {
        let (mut pattern, mut escapes, mut ends) = ("^".to_owned(), Vec::new(), String::new());
        let mut symbols = setting.chars().peekable();
        while let Some(symbol) = symbols.next() {
            if symbol != '%' || symbols.next_if_eq(&'%').is_some() {
                pattern.push_str(&regex::escape(symbol.encode_utf8(&mut [0; 4])));
                continue;
            }
            let mut padding = if symbols.next_if_eq(&'-').is_some() { ("", " *") } else { ("", "") };
            while symbols.next_if(char::is_ascii_digit).is_some() {
                if padding.1.is_empty() {
                    padding.0 = " *";
                }
            }
            let Some(escape) = symbols.next() else { break };
            // The server ignores an unknown escape.
            if let Some(value) = value_pattern(escape) {
                pattern.extend([padding.0, "(", value, ")", padding.1]);
                escapes.push(escape);
            } else if escape == 'q' {
                pattern.push_str("(?:");
                ends.push_str(")?");
            }
        }
        Some(Self { pattern: Regex::new(&format!("{pattern}{ends}$")).ok()?, escapes })
    }

    /// `None` if the line was written under another setting.
    pub(super) fn read(&self, prefix: &str) -> Option<Entry> {
        let (groups, mut entry) = (self.pattern.captures(prefix)?, Entry::default());
        for (escape, group) in self.escapes.iter().zip(groups.iter().skip(1)) {
            let Some(value) = group.map(|group| group.as_str()) else { continue };
            match escape {
                'm' => value.clone_into(&mut entry.timestamp),
                't' if entry.timestamp.is_empty() => value.clone_into(&mut entry.timestamp),
                'n' => entry.timestamp = from_epoch(value).unwrap_or_default(),
                'p' => entry.pid = value.parse().ok(),
                'c' => entry.pid = value.split_once('.').and_then(|(_, pid)| u64::from_str_radix(pid, 16).ok()),
                'u' => value.clone_into(&mut entry.user),
                'd' => value.clone_into(&mut entry.dbname),
                'a' => value.clone_into(&mut entry.application_name),
                'h' | 'r' => entry.remote_host = without_port(value),
                'i' => value.clone_into(&mut entry.ps),
                'e' => value.clone_into(&mut entry.state_code),
                'Q' => entry.query_id = value.parse().unwrap_or(0),
                _ => {}
            }
        }
        Some(entry)
    }
}

/// Converts seconds with three decimals to the notation of `%m`.
fn from_epoch(seconds: &str) -> Option<String> {
    let time = DateTime::from_timestamp_millis(seconds.replace('.', "").parse().ok()?)?;
    Some(time.format("%Y-%m-%d %H:%M:%S%.3f +00").to_string())
}

fn without_port(client: &str) -> String {
    client.split('(').take(1).collect()
}

/// Recognizes fields by their usual notations, for a server that has never answered and for lines that it wrote under
/// an earlier setting.
pub(super) fn guess(prefix: &str) -> Entry {
    let timestamp = prefix.trim_start_matches(['<', '[', ' ']).to_owned();
    // `[%p]` or `[%p-%l]`.
    let pid = prefix.split('[').skip(1).find_map(|rest| rest.split([']', '-']).next()?.parse().ok());
    let mut entry = Entry { timestamp, pid, ..Entry::default() };
    for word in prefix.split([' ', ',']) {
        match word.trim_matches(['[', ']']).split_once('=').filter(|(_, value)| *value != "[unknown") {
            Some(("user", user)) => user.clone_into(&mut entry.user),
            Some(("db", database)) => database.clone_into(&mut entry.dbname),
            Some(("app", application)) => application.clone_into(&mut entry.application_name),
            Some(("client" | "host", host)) => entry.remote_host = without_port(host.trim_start_matches('[')),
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
