//! An index of the message formats that are installed with a server.
//!
//! Programs, gettext catalogs and `errmsg.sys` all hold NUL-terminated strings. A linker stores a string only once if
//! it is the end of another one, so each word of a string is indexed as the start of a format.

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use super::format::{conversion, literal};
use super::installation;

const FORMAT_BYTES_MAX: usize = 1_024;
const WORD_BYTES_MAX: usize = 32;

/// Limits of a catalog's size. Further strings are ignored, so their messages count as unknown.
const TEXT_BYTES_MAX: usize = 8 * 1024 * 1024;
const ENTRIES_MAX: usize = 1_000_000;

/// A format is found by this many bytes of its first literal text.
const KEY_BYTES: usize = 24;

/// The keys of an empty text at the start of a format, and after an initial argument.
const AT_START: u32 = 0x811c_9dc5;
const AFTER_ARGUMENT: u32 = 0x050c_5d1f;

/// The maximum number of words in a message's initial argument.
const INITIAL_WORDS_MAX: usize = 4;

/// The number of catalogs that are kept for other sources and later polls.
const CACHED_MAX: usize = 8;

/// The files of a catalog, each with its modification time.
type Files = Vec<(PathBuf, Option<SystemTime>)>;

static CACHE: Mutex<Vec<(Files, Arc<Catalog>)>> = Mutex::new(Vec::new());

#[derive(Clone, Copy)]
struct Entry {
    key: u32,
    start: u32,
    end: u32,
}

impl Entry {
    fn format(self, text: &str) -> &str {
        &text[self.start as usize..self.end as usize]
    }
}

#[derive(Default)]
pub(crate) struct Catalog {
    text: String,
    /// Sorted by key.
    entries: Vec<Entry>,
}

impl fmt::Debug for Catalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Catalog").field("entries", &self.entries.len()).finish_non_exhaustive()
    }
}

impl Catalog {
    /// The formats in a server's program and message files. The catalog is empty if no file can be read. Blocks on the file system.
    pub(crate) fn load(files: Vec<PathBuf>) -> Arc<Self> {
        let with_time = |path: PathBuf| {
            let modified = path.metadata().and_then(|metadata| metadata.modified()).ok();
            (path, modified)
        };
        let files: Files = files.into_iter().map(with_time).collect();
        let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = cache().iter().find(|(known, _)| *known == files).map(|(_, catalog)| Arc::clone(catalog));
        cached.unwrap_or_else(|| {
            let contents = files.iter().filter_map(|(path, _)| {
                installation::strings(path)
                    .inspect_err(|error| tracing::warn!(path = %path.display(), %error, "cannot read message formats"))
                    .ok()
            });
            let catalog = Arc::new(Self::new(contents));
            let mut cache = cache();
            cache.truncate(CACHED_MAX - 1);
            cache.insert(0, (files, Arc::clone(&catalog)));
            catalog
        })
    }

    /// Indexes each line of the strings in `contents`.
    pub(crate) fn new(contents: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let mut catalog = Self::default();
        for content in contents {
            for bytes in content.split(|byte| *byte < b' ').filter(|bytes| bytes.len() >= 3) {
                // Binary data may precede a string.
                let string = bytes.utf8_chunks().last().map_or("", |chunk| chunk.valid()).trim();
                let has_room = catalog.text.len() < TEXT_BYTES_MAX && catalog.entries.len() < ENTRIES_MAX;
                if has_room && may_be_message(string) {
                    catalog.add(string);
                }
            }
        }
        let Self { text, entries } = &mut catalog;
        entries.sort_unstable_by(|a, b| a.key.cmp(&b.key).then_with(|| a.format(text).cmp(b.format(text))));
        entries.dedup_by(|a, b| a.key == b.key && a.format(text) == b.format(text));
        entries.shrink_to_fit();
        text.shrink_to_fit();
        catalog
    }

    fn add(&mut self, string: &str) {
        let offset = self.text.len();
        self.text.push_str(string);
        let is_word_start =
            |pair: &[u8]| pair[0] == b' ' || (pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
        let later = string.as_bytes().windows(2).enumerate().filter(|(_, pair)| is_word_start(pair));
        for start in std::iter::once(0).chain(later.map(|(at, _)| at + 1)) {
            let format = &string[start..];
            let (seed, rest) = conversion(format).map_or((AT_START, format), |(_, rest)| (AFTER_ARGUMENT, rest));
            let prefix = literal(rest).0;
            // Thousands of strings have an end that starts with a quote. They would all share one key.
            if !prefix.is_empty() && (start == 0 || prefix.contains(char::is_alphabetic)) {
                let (start, end) = ((offset + start) as u32, self.text.len() as u32);
                self.entries.push(Entry { key: key(seed, prefix), start, end });
            }
        }
    }

    fn with_key(&self, key: u32) -> impl Iterator<Item = &str> {
        let entries = &self.entries[self.entries.partition_point(|entry| entry.key < key)..];
        entries.iter().take_while(move |entry| entry.key == key).map(|entry| entry.format(&self.text))
    }

    fn with_prefix_of(&self, seed: u32, text: &str) -> impl Iterator<Item = &str> {
        let keys = text.bytes().take(KEY_BYTES).scan(seed, |key, byte| {
            *key = extend(*key, byte);
            Some(*key)
        });
        keys.flat_map(move |key| self.with_key(key))
    }

    /// The formats that start with literal text and may match `message`.
    pub(super) fn starting_like(&self, message: &str) -> Vec<&str> {
        self.with_prefix_of(AT_START, message).collect()
    }

    /// The formats that start with an argument and may match `message`.
    pub(super) fn continuing_like(&self, message: &str) -> Vec<&str> {
        let ends = message.match_indices([' ', ':']).take(INITIAL_WORDS_MAX);
        let mut formats: Vec<_> =
            ends.flat_map(|(at, _)| self.with_prefix_of(AFTER_ARGUMENT, &message[at..])).collect();
        formats.sort_unstable();
        formats.dedup();
        formats
    }

    /// Whether `word` is one of the server's strings, or the last word of one.
    pub(super) fn has(&self, word: &str) -> bool {
        self.with_key(key(AT_START, word)).any(|format| format == word)
    }
}

/// Excludes most binary data, and the names of source files and C++ functions.
fn may_be_message(string: &str) -> bool {
    let is_letter = |byte: &u8| byte.is_ascii_alphabetic() || !byte.is_ascii();
    let is_symbol =
        string.contains("::") || (string.len() > WORD_BYTES_MAX && string.is_ascii() && !string.contains(' '));
    string.len() <= FORMAT_BYTES_MAX
        && !is_symbol
        && string.as_bytes().windows(3).any(|bytes| bytes.iter().all(is_letter))
}

fn key(seed: u32, text: &str) -> u32 {
    text.bytes().take(KEY_BYTES).fold(seed, extend)
}

/// One step of the FNV-1a hash.
fn extend(key: u32, byte: u8) -> u32 {
    (key ^ u32::from(byte)).wrapping_mul(0x0100_0193)
}
