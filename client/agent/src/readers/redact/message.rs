//! Redaction of log and error messages.
//!
//! Applications write their own messages, and servers insert values without escaping them, so values cannot be
//! recognized. Instead, only text that is known to be the server's is kept.

use super::catalog::Catalog;
use super::fallback::known_words;
use super::known::{self, Line};
use super::names::{QUOTES, announces_name, is_name, keeps_number};

/// How much of a message is read.
const LINE_BYTES_MAX: usize = 2_048;

/// MySQL and MariaDB log an event's error after this label and the event's name in brackets.
const EVENT_LABEL: &str = "Event Scheduler: ";

/// Who wrote a message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The log does not show it.
    #[default]
    Unknown,
    /// The server or one of its extensions. The message can still quote values.
    Server,
    /// A statement such as `RAISE` or `SIGNAL`.
    Application,
}

/// A message, and what its log entry tells about it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Message<'a> {
    pub text: &'a str,
    pub origin: Origin,
    /// Whether the server may have truncated the text.
    pub is_cut: bool,
    /// Whether it reports a failed statement, whose values can appear as numbers.
    pub is_about_statement: bool,
}

impl Message<'_> {
    /// The first line, with `?` for everything that may be application data.
    pub(crate) fn redacted(self, catalog: &Catalog) -> String {
        if self.origin == Origin::Application {
            return "?".to_owned();
        }
        let whole = self.text.trim();
        let text = whole[..whole.floor_char_boundary(LINE_BYTES_MAX)].lines().next().unwrap_or_default();
        let line =
            Line { text, is_cut: self.is_cut || text.len() < whole.len(), has_figures: !self.is_about_statement };
        if let Some((event, error)) = text.strip_prefix(EVENT_LABEL).and_then(|rest| rest.split_once(' '))
            && event.starts_with('[')
            && is_name(event)
        {
            let error = known::redact(catalog, Line { text: error, has_figures: false, ..line });
            return format!("{EVENT_LABEL}{event} {}", error.as_deref().unwrap_or("?"));
        }
        known::redact(catalog, line).or_else(|| after_label(catalog, line)).unwrap_or_else(|| {
            let start = if self.origin == Origin::Server { plain_start(line) } else { "" };
            [start, &known_words(&whole[start.len()..])].concat().trim_end().to_owned()
        })
    }
}

/// Redacts a known message that follows the name of a program or subsystem.
fn after_label(catalog: &Catalog, line: Line<'_>) -> Option<String> {
    let (label, text) = line.text.split_once(": ").filter(|(label, _)| is_name(label))?;
    let message = known::redact(catalog, Line { text, ..line })?;
    Some(format!("{}: {message}", if catalog.has(label) { label.to_owned() } else { known_words(label) }))
}

/// The words, names and figures with which a server's message starts. Values follow a colon, or are quoted.
fn plain_start(line: Line<'_>) -> &str {
    let mut length = 0;
    for token in line.text.split_inclusive(' ') {
        let before = &line.text[..length];
        let word = token.trim_end_matches([' ', ',', '.', ':', ';', ')']).trim_start_matches('(');
        let unquoted = QUOTES.into_iter().find_map(|quote| word.strip_prefix(quote)?.strip_suffix(quote));
        let is_kept = match unquoted {
            Some(name) => announces_name(before) && is_name(name),
            None if word.starts_with(|c: char| c.is_ascii_digit()) => {
                word.parse::<f64>().is_ok() && keeps_number(before, line.has_figures)
            }
            None => {
                let is_word = word
                    .strip_suffix("n't")
                    .unwrap_or(word)
                    .chars()
                    .all(|c| c.is_ascii_alphabetic() || "_-/".contains(c));
                is_word || (announces_name(before) && is_name(word))
            }
        };
        if !is_kept {
            break;
        }
        length += token.len();
        if token.contains(':') {
            break;
        }
    }
    &line.text[..length]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// Invented formats, stored as a linker would store them.
    fn catalog() -> Catalog {
        let formats = [
            "entry '%-.64s' occurs twice in index '%s' at row %lu",
            "trigger \"%s\" on table \"%s\" went missing",
            "cannot parse as type %s: \"%s\"",
            "cannot parse as type %s: \"%s\" in column \"%s\"",
            "%s near \"%s\" was unexpected",
            "bad grammar",
            "no shard takes %s",
            "flushed %d pages (%.1f%%)\n",
            "cannot grow file \"%s\": %m",
            "rule failed for %`s.%`s",
            "Wert »%2$s« passt nicht zu »%1$s«",
            "with integer",
            "swept table \"%s.%s\": %d rows\nin %d ms",
        ];
        Catalog::new([formats.join("\0").into_bytes()])
    }

    fn redacted(text: &str, origin: Origin, catalog: &Catalog) -> String {
        Message { text, origin, is_about_statement: true, ..Message::default() }.redacted(catalog)
    }

    #[test]
    fn known_messages_keep_words_and_names_but_no_values() {
        let catalog = catalog();
        for (text, expected) in [
            ("entry 'ann' occurs twice in index 'k' at row 2", "entry '?' occurs twice in index 'k' at row 2"),
            (r#"table "t" went missing"#, r#"table "t" went missing"#),
            (r#"cannot parse as type pair(integer): "ann""#, r#"cannot parse as type pair(integer): "?""#),
            (r#"cannot parse as type t: "a" in column "ann""#, r#"cannot parse as type t: "?" in column "?""#),
            ("cannot parse as type t: \"a\" in column \"ann\"\n\"", r#"cannot parse as type t: "?" in column "?""#),
            (r#"bad grammar near "ann" was unexpected"#, r#"bad grammar near "?" was unexpected"#),
            ("swept table \"a.b\": 1 rows\nin 2 ms", r#"swept table "a.b": ? rows"#),
            ("no shard takes 4111", "no shard takes ?"),
            ("InnoDB: no shard takes ann", "InnoDB: no shard takes ?"),
            ("flushed 4111 pages (1.5%)", "flushed ? pages (?%)"),
            (r#"cannot grow file "a/1": Permission denied"#, r#"cannot grow file "a/1": Permission denied"#),
            ("rule failed for `app`.`t`", "rule failed for `app`.`t`"),
            ("Wert »integer« passt nicht zu »t«", "Wert »?« passt nicht zu »?«"),
            ("Event Scheduler: [a@b][app.e] invalid ann", "Event Scheduler: [a@b][app.e] ?"),
        ] {
            assert_eq!(redacted(text, Origin::Unknown, &catalog), expected);
        }
        let text = "flushed 4111 pages (1.5%)";
        assert_eq!(Message { text, ..Message::default() }.redacted(&catalog), text);
    }

    #[test]
    fn an_applications_message_is_hidden_even_if_it_imitates_the_server() {
        assert_eq!(redacted(r#"table "ann" went missing"#, Origin::Application, &catalog()), "?");
    }

    #[test]
    fn without_formats_only_a_servers_message_keeps_its_start() {
        for (text, origin, expected) in [
            (r#"frobbing table "t" went awry: ann"#, Origin::Server, r#"frobbing table "t" went awry: ?"#),
            (r#"cannot frob "a" table "ann""#, Origin::Server, "cannot frob ?"),
            ("cannot frob 4111 ann", Origin::Server, "cannot frob ?"),
            ("ann is invalid", Origin::Unknown, "? is invalid"),
        ] {
            assert_eq!(redacted(text, origin, &Catalog::default()), expected);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1000, rng_seed: prop::test_runner::RngSeed::Fixed(103), failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_value_that_imitates_the_rest_of_a_message_is_hidden_wherever_the_message_is_cut(
            pieces in prop::collection::vec(select(vec![
                "Z", "Z", "'", "\"", " ", "\n", ": ", "é", "' occurs twice in index '", "' at row 1", "\" in column \"",
                "\" was unexpected", " near \"", "table \"",
            ]), 0..8),
            cut in any::<prop::sample::Index>(),
        ) {
            let value = pieces.concat();
            for whole in [
                format!("entry '{value}' occurs twice in index 'k' at row 1"),
                format!("cannot parse as type t: \"{value}\""),
                format!("bad grammar near \"{value}\" was unexpected"),
            ] {
                let start = &whole[..whole.floor_char_boundary(cut.index(whole.len()))];
                for (text, is_cut) in [(whole.as_str(), false), (start, true)] {
                    for catalog in [catalog(), Catalog::default()] {
                        let message = Message { text, origin: Origin::Server, is_cut, is_about_statement: true };
                        let redacted = message.redacted(&catalog);
                        prop_assert!(!redacted.contains('Z'), "{text:?} became {redacted:?}");
                    }
                }
            }
        }

        #[test]
        fn arbitrary_formats_and_messages_do_not_panic(format in "[ab é%sd`:0-]{0,24}", text in "[ab é%:1.'-]{0,400}") {
            let catalog = Catalog::new([format.into_bytes()]);
            prop_assert!(redacted(&text, Origin::Server, &catalog).len() <= 2 * text.len() + 24);
        }
    }
}
