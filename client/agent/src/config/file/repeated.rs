//! Settings whose lines add up, such as Redis's `save` and MariaDB's `replicate_do_db`. A server shows all lines as one
//! value, but would misread a single line with that value.

use super::Format;
use super::encoding::Encoded;
use super::scalar::{Style, line_end, lines};

/// The options of MySQL and MariaDB that take one name per line. A comma is part of the name.
const MYSQL: [&str; 10] = [
    "binlog_do_db",
    "binlog_ignore_db",
    "ignore_db_dirs",
    "replicate_do_db",
    "replicate_do_table",
    "replicate_ignore_db",
    "replicate_ignore_table",
    "replicate_rewrite_db",
    "replicate_wild_do_table",
    "replicate_wild_ignore_table",
];

/// The directives of Redis that add up, with the words per line.
const REDIS: [(&str, usize); 2] = [("client-output-buffer-limit", 4), ("save", 2)];

impl Format {
    /// The value of each line for a value as the server shows it. `None` for an ordinary setting.
    pub(crate) fn lines_for(self, name: &str, value: &str) -> Option<Vec<String>> {
        match self {
            Self::MySql if MYSQL.contains(&name) => {
                Some(value.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
            }
            Self::Redis => {
                let (_, width) = REDIS.into_iter().find(|(known, _)| *known == name)?;
                let words: Vec<&str> = value.split_whitespace().collect();
                // Without a line, the server would use its default.
                let words = if words.is_empty() { vec!["\"\""] } else { words };
                Some(words.chunks(width).map(|line| line.join(" ")).collect())
            }
            _ => None,
        }
    }

    pub(crate) fn adds_up(self, name: &str) -> bool {
        self.lines_for(name, "").is_some()
    }

    /// The value in a line, if that sets `name`.
    fn value_in(self, line: &str, name: &str) -> Option<String> {
        if self != Self::MySql {
            let (directive, arguments) = line.trim().split_once(char::is_whitespace)?;
            return directive.eq_ignore_ascii_case(name).then(|| arguments.trim().to_owned());
        }
        let (key, scalar) = self.parse(&format!("[group]\n{line}")).ok()?.into_iter().next()?;
        scalar.value.filter(|_| key.strip_prefix("group.").is_some_and(|option| super::mysql_name(option) == name))
    }

    /// The values of all lines of a setting. `is_read` selects the groups of an option file.
    pub(super) fn lines_of(
        self,
        bytes: &[u8],
        name: &str,
        is_read: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<String>, String> {
        let encoded = Encoded::of(bytes, self)?;
        Ok(self.find(&encoded.text, name, is_read).into_iter().map(|(_, value)| value).collect())
    }

    /// The file with all lines of a setting replaced. The new ones take the place of the first.
    pub(super) fn with_lines(
        self,
        bytes: &[u8],
        name: &str,
        values: &[String],
        is_read: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<u8>, String> {
        let encoded = Encoded::of(bytes, self)?;
        let (mut text, end) = (encoded.text.clone(), line_end(&encoded.text));
        let mut new = String::new();
        for value in values {
            new += &match self {
                Self::MySql => format!("{name} = {}{end}", super::mysql::write(value, Style::Plain, "")?),
                _ => format!("{name} {}{end}", super::directives::write(value, Style::Words, super::Syntax::Redis)?),
            };
        }
        let found = self.find(&text, name, is_read);
        for (range, _) in found.iter().rev() {
            text.replace_range(range.clone(), "");
        }
        match found.first() {
            Some((range, _)) => text.insert_str(range.start, &new),
            None if new.is_empty() => {}
            None => {
                let header = lines(&text).find(|(_, line)| self == Self::MySql && line.trim() == "[mysqld]");
                let below = header.and_then(|(at, _)| Some(at + text[at..].find('\n')? + 1));
                let gap = if text.is_empty() || text.ends_with('\n') { "" } else { end };
                match below {
                    Some(at) => text.insert_str(at, &new),
                    None if self == Self::MySql => text += &format!("{gap}[mysqld]{end}{new}"),
                    None => text += &format!("{gap}{new}"),
                }
            }
        }
        self.parse(&text)?;
        Ok(encoded.bytes_of(&text))
    }

    /// Each line of a setting: its place including the line's end, and its value.
    fn find(self, text: &str, name: &str, is_read: &dyn Fn(&str) -> bool) -> Vec<(std::ops::Range<usize>, String)> {
        let (mut found, mut is_in_group) = (Vec::new(), self != Self::MySql);
        for (at, line) in lines(text) {
            match line.trim().strip_prefix('[').filter(|_| self == Self::MySql) {
                Some(header) => is_in_group = is_read(header.split(']').next().unwrap_or_default().trim_end()),
                None if is_in_group => {
                    let end = text[at..].find('\n').map_or(text.len(), |length| at + length + 1);
                    found.extend(self.value_in(line, name).map(|value| (at..end, value)));
                }
                None => {}
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replaced(format: Format, text: &str, name: &str, value: &str) -> String {
        let (values, is_read) = (format.lines_for(name, value).unwrap(), |group: &str| group != "mysqld2");
        let after = format.with_lines(text.as_bytes(), name, &values, &is_read).unwrap();
        assert_eq!(format.lines_of(&after, name, &is_read).unwrap(), values);
        String::from_utf8(after).unwrap()
    }

    #[test]
    fn each_name_gets_a_line_and_other_servers_keep_theirs() {
        let other = "[mysqld2]\nreplicate-do-db=x\n";
        let text = format!("[mysqld]\nreplicate-do-db=a\nport=1\n{other}[server]\nloose-replicate_do_db = b");
        let lines = "replicate_do_db = shop\nreplicate_do_db = crm\n";
        let replaced = |text: &str, value| replaced(Format::MySql, text, "replicate_do_db", value);
        assert_eq!(replaced(&text, "shop,crm"), format!("[mysqld]\n{lines}port=1\n{other}[server]\n"));
        assert_eq!(replaced(&text, ""), format!("[mysqld]\nport=1\n{other}[server]\n"));
        assert_eq!(replaced("[mysqld]\nport=1", "shop,crm"), format!("[mysqld]\n{lines}port=1"));
        assert_eq!(replaced(other, "shop,crm"), format!("{other}[mysqld]\n{lines}"));
    }

    #[test]
    fn each_save_point_gets_a_line() {
        let text = "# save 1 1\r\nsave 900 1\r\nhz 10\r\nSAVE 300 10\r\n";
        let replaced = |value| replaced(Format::Redis, text, "save", value);
        assert_eq!(replaced("60 5 10 500"), "# save 1 1\r\nsave 60 5\r\nsave 10 500\r\nhz 10\r\n");
        assert_eq!(replaced(""), "# save 1 1\r\nsave \"\"\r\nhz 10\r\n");
    }
}
