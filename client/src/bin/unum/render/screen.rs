//! Keeps rows away from the template if a value could change the meaning of the file.
//!
//! Nodes supply the values, and the file's format is unknown. So a text must be one word in every common format.

use std::net::SocketAddr;

use clap::Args;
use serde_json::Value as Json;

use crate::followed::Row;

/// Far below the longest word that nginx accepts.
const WORD_BYTES_MAX: usize = 255;

const WORD_PUNCTUATION: &[u8] = b"_.:/@+-";

/// How much of a skipped row is shown.
const EXCERPT_BYTES_MAX: usize = 300;

#[derive(Debug, Default, Args)]
pub(super) struct Screen {
    /// Skip the rows in which this column is not an IP address with a port. Can be repeated.
    #[arg(long = "address", value_name = "COLUMN")]
    addresses: Vec<String>,
    /// Accept any text in this column, which the template must then escape. By default, a row is skipped unless each of
    /// its texts is a plain word. Can be repeated.
    #[arg(long, value_name = "COLUMN")]
    unchecked: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Selection {
    pub(super) rows: Vec<Row>,
    /// A message for each row that was left out.
    pub(super) skipped: Vec<String>,
}

impl Screen {
    /// Fails if an option names a column that the rows do not have.
    pub(super) fn select(&self, rows: &[Row]) -> Result<Selection, String> {
        let lacks = |column: &&String| rows.first().is_some_and(|row| row.get(column).is_none());
        if let Some(column) = self.addresses.iter().chain(&self.unchecked).find(lacks) {
            return Err(format!("the query has no column {column}; correct --address or --unchecked"));
        }

        let mut selection = Selection { rows: Vec::with_capacity(rows.len()), skipped: Vec::new() };
        for row in rows {
            match row.cells().iter().find_map(|(column, value)| self.objection(column, value)) {
                None => selection.rows.push(row.clone()),
                Some(why) => {
                    let mut shown = row.to_string();
                    shown.truncate(shown.floor_char_boundary(EXCERPT_BYTES_MAX));
                    selection.skipped.push(format!("skipped a row because {why}: {shown}"));
                }
            }
        }
        Ok(selection)
    }

    fn objection(&self, column: &str, value: &Json) -> Option<String> {
        if self.addresses.iter().any(|name| name == column) {
            let is_address = value.as_str().and_then(parse_address).is_some();
            return (!is_address).then(|| format!("{column} is not IP:PORT"));
        }
        let is_safe = match value {
            Json::Null | Json::Bool(_) | Json::Number(_) => true,
            Json::String(text) => is_word(text) || parse_address(text).is_some(),
            Json::Array(_) | Json::Object(_) => false,
        };
        let is_accepted = is_safe || self.unchecked.iter().any(|name| name == column);
        (!is_accepted).then(|| format!("{column} is not a plain word (see --unchecked)"))
    }
}

/// A leading hyphen could start an option.
fn is_word(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || WORD_PUNCTUATION.contains(&byte);
    text.len() <= WORD_BYTES_MAX && !text.starts_with('-') && text.bytes().all(is_plain)
}

/// Parses an address that every proxy accepts. One that a proxy rejects would hold up all other rows.
pub(super) fn parse_address(text: &str) -> Option<SocketAddr> {
    if text.len() > WORD_BYTES_MAX || text.contains('%') {
        return None;
    }
    text.parse().ok().filter(|address: &SocketAddr| address.port() != 0 && !address.ip().is_unspecified())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn accepts(screen: &Screen, value: Json) -> bool {
        let selection = screen.select(&[Row::from_iter([("a".to_owned(), value)])]).unwrap();
        assert_eq!(selection.rows.len() + selection.skipped.len(), 1);
        selection.skipped.is_empty()
    }

    #[test]
    fn by_default_only_words_and_addresses_pass() {
        for value in [json!("web_1.eu-1"), json!("[::1]:80"), json!("10.0.0.0/8"), json!(""), json!(-1.5), json!(null)]
        {
            assert!(accepts(&Screen::default(), value.clone()), "{value}");
        }
        let texts = ["x; include /etc/passwd", "a\nb", "a\rb", "a b", "a\tb", "{{7}}", "$host", "a#", "a,b", "a=b"];
        let more = ["\"", "'", "\\", "-o", "[all]", "*", "a\0", "a\u{2028}", "é", &"a".repeat(256)];
        for value in texts.into_iter().chain(more).map(Json::from).chain([json!(["a"]), json!({"a": 1})]) {
            assert!(!accepts(&Screen::default(), value.clone()), "{value}");
        }
    }

    #[test]
    fn address_must_be_an_ip_address_with_a_port() {
        let screen = Screen { addresses: vec!["a".into()], unchecked: vec!["a".into()] };
        assert!(accepts(&screen, json!("10.0.0.1:80")) && accepts(&screen, json!("[2001:db8::1]:65535")));
        let padded = format!("10.0.0.1:{}80", "0".repeat(5000));
        let texts = ["web:80", "10.0.0.1", "10.0.0.1:0", "10.0.0.1:65536", "0.0.0.0:80", "[fe80::1%2]:80", "", &padded];
        for value in texts.into_iter().map(Json::from).chain([json!(null), json!(80)]) {
            assert!(!accepts(&screen, value.clone()), "{value}");
        }
    }

    #[test]
    fn unchecked_column_takes_any_text_but_must_exist() {
        assert!(accepts(&Screen { unchecked: vec!["a".into()], ..Screen::default() }, json!("x; y")));
        let misspelled = Screen { addresses: vec!["adress".into()], ..Screen::default() };
        let error = misspelled.select(&[Row::from_iter([("a".to_owned(), json!(1))])]).unwrap_err();
        assert!(error.contains("no column adress"), "{error}");
    }
}
