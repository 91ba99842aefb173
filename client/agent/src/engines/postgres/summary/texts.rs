//! The texts of statements, which are read and redacted once.

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use regex::Regex;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

use super::TABLE;
use super::extension::{Extension, TEXT_FIELDS, TEXT_READ_BYTES, entries};
use crate::engines::postgres::failures::Failures;
use crate::engines::postgres::gaps::Gap;
use crate::engines::postgres::session::{Session, from_hex};
use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Named, number, text_ref};
use crate::readers::statements::{Poll, key};
use crate::source::Missing;

/// The average rate at which the server is made to load texts. It costs about 0.2% of a core.
const BYTES_PER_SECOND: f64 = 400_000.0;

/// The longest time for which that rate keeps a new statement from being published.
const PAUSE_MAX: Duration = Duration::from_secs(120);

/// Besides the missing texts of published statements, a read fetches those of this many other active ones. The
/// ranking can then change without another read.
const EXTRA_TEXTS_MAX: usize = 1_000;

/// Above this size, only the texts of published statements are kept.
const CACHE_BYTES_MAX: usize = 16 << 20;

/// The key in [`Failures`].
const FAILURE: &str = "statement texts";

#[derive(Debug, Default)]
pub(super) struct Texts {
    /// The columns that derive from a statement's text, by the statement's key.
    cells: HashMap<String, Named>,
    next_read_at: Option<Instant>,
    /// The statements of which one has a text that the server cannot return. Reads fail until it is gone.
    suspects: Vec<String>,
}

impl Texts {
    pub(super) fn get(&self, key: &str) -> Option<&Named> {
        self.cells.get(key)
    }

    /// Reads the texts that the selected statements lack, if a read is due. Returns why texts cannot be read.
    pub(super) async fn update(
        &mut self,
        session: &Session,
        extension: &Extension,
        poll: &mut Poll,
        failures: &mut Failures,
        redact: bool,
    ) -> Result<Option<Gap>, Error> {
        self.cells.retain(|key, _| poll.has(key));
        if failures.gap(FAILURE).is_none() || !self.suspects.iter().all(|key| poll.has(key)) {
            self.suspects.clear();
        }
        let mut digests: BTreeSet<&str> = self.lacking(poll.selected()).collect();
        if digests.is_empty() {
            return Ok(None);
        }
        let now = Instant::now();
        let is_paused = self.next_read_at.is_some_and(|at| now < at) || failures.is_paused(FAILURE, now);
        if is_paused || !self.suspects.is_empty() {
            return Ok(failures.gap(FAILURE));
        }
        digests.extend(self.lacking(poll.active()).take(EXTRA_TEXTS_MAX));
        match session.rows(&extension.texts(&digests)).await {
            Ok(rows) => {
                failures.clear(FAILURE);
                let row = rows.into_iter().next().unwrap_or_default();
                let pause_s = number(&row, "bytes").unwrap_or_default() / BYTES_PER_SECOND;
                self.next_read_at = Some(now + Duration::from_secs_f64(pause_s).min(PAUSE_MAX));
                self.store(text_ref(&row, "texts").unwrap_or_default(), poll, redact);
            }
            Err(error) if is_encoding_error(&error) => {
                self.suspects = poll.keys().filter(|key| !self.cells.contains_key(*key)).map(str::to_owned).collect();
                let why =
                    "new statements have no text, because one text cannot be converted to this database's encoding";
                let remedy = "SELECT pg_stat_statements_reset(0, oid, 0) FROM pg_database \
                    WHERE pg_encoding_to_char(encoding) <> current_setting('server_encoding');";
                failures.record(FAILURE, Gap::Missing(Missing::new(TABLE, why, remedy)), now);
            }
            Err(error) => failures.record(FAILURE, Gap::of(TABLE, &error, session).ok_or(error)?, now),
        }
        Ok(failures.gap(FAILURE))
    }

    /// The digests of those `statements` that have no text yet.
    fn lacking<'a>(&self, statements: impl Iterator<Item = (&'a str, &'a str)>) -> impl Iterator<Item = &'a str> {
        statements.filter(|(key, _)| !self.cells.contains_key(*key)).map(|(_, digest)| digest)
    }

    fn store(&mut self, list: &str, poll: &mut Poll, redact: bool) {
        for entry in entries(list, &TEXT_FIELDS) {
            self.cells.entry(key(&entry)).or_insert_with_key(|key| {
                poll.discard_rows(key);
                text_ref(&entry, "hex").map(|hex| cells(hex, redact)).unwrap_or_default()
            });
        }
        let bytes: usize = self.cells.values().filter_map(|cells| text_ref(cells, "digest_text")).map(str::len).sum();
        if bytes > CACHE_BYTES_MAX {
            let selected: BTreeSet<&str> = poll.selected().map(|(key, _)| key).collect();
            self.cells.retain(|key, _| selected.contains(key.as_str()));
        }
    }
}

/// The extension converts the text of every statement, so one from a database with another encoding fails the call.
fn is_encoding_error(error: &Error) -> bool {
    let codes = [SqlState::CHARACTER_NOT_IN_REPERTOIRE, SqlState::UNTRANSLATABLE_CHARACTER];
    error.code().is_some_and(|code| codes.contains(code))
}

fn cells(hex: &str, redact: bool) -> Named {
    static FIRST_WORD: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^(?:[[:space:](]|/\*[^*]*\*/)*([[:alpha:]]+)").expect("a valid pattern"));
    let text = from_hex(hex);
    let kind = FIRST_WORD.captures(&text).map(|found| found[1].to_ascii_uppercase());
    let cells = vec![
        ("stmt_type".to_owned(), kind.into()),
        ("cut".to_owned(), (hex.len() >= 2 * TEXT_READ_BYTES).into()),
        ("digest_text".to_owned(), text.into()),
    ];
    redact::row(cells, Dialect::Postgres, redact)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::postgres::summary::extension::TOTALS_FIELDS;
    use crate::readers::statements::Statements;

    #[test]
    fn text_is_redacted_decoded_lossily_and_stored_once_under_the_key_of_its_totals() {
        let totals: Vec<_> = entries("5/10 -7 t 1 100 ,5/10 8 t 1 100 ", &TOTALS_FIELDS).collect();
        let mut poll = Statements::default().poll(&totals, 10, Instant::now());
        let hex: String = b"/* a */ (select 'x' AS M\xfcller)".iter().map(|byte| format!("{byte:02x}")).collect();
        let mut texts = Texts::default();
        texts.store(&format!("5/10 -7 t {hex}"), &mut poll, true);
        texts.store("5/10 -7 t 41", &mut poll, true);
        let cells = texts.get(&key(&totals[0])).unwrap();
        assert_eq!(text_ref(cells, "stmt_type"), Some("SELECT"));
        assert!(text_ref(cells, "digest_text").unwrap().ends_with("(select ? AS M\u{fffd}ller)"), "{cells:?}");
        assert_eq!(texts.lacking(poll.selected()).collect::<Vec<_>>(), ["8"]);
    }
}
