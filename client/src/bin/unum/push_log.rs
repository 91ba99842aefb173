//! `unum push --append`: detection of new rows in a growing file.

use std::hash::{DefaultHasher, Hasher};

use unum_sdk::{Kept, TableSnapshot};

/// The push state of an append-only table.
#[derive(Debug)]
pub(crate) struct Log {
    kept: Kept,
    /// The file's length, hash and row count at the last append.
    known: Option<(usize, u64, usize)>,
}

impl Log {
    pub(crate) fn new(kept: Kept) -> Self {
        Self { kept, known: None }
    }

    /// Returns only the new rows if `text` extends the previous contents, and all rows otherwise.
    pub(crate) fn news(&mut self, text: &[u8], mut rows: TableSnapshot) -> TableSnapshot {
        let (length, count) = (text.len(), rows.rows.len());
        let known = self.known.filter(|(bytes, hash, _)| text.get(..*bytes).is_some_and(|text| hash_of(text) == *hash));
        if let Some((_, _, known)) = known {
            rows.rows.drain(..known.min(count));
        }
        self.known = Some((length, hash_of(text), count));
        rows.added(self.kept)
    }

    /// The rows and bytes of the file that were already appended.
    pub(crate) fn appended(&self) -> (u64, u64) {
        self.known.map_or((0, 0), |(bytes, _, rows)| (rows as u64, bytes as u64))
    }

    /// An empty append, which keeps the node alive and expires old rows.
    pub(crate) fn nothing(&self, rows: &TableSnapshot) -> TableSnapshot {
        TableSnapshot::new(rows.schema.clone(), Vec::new(), rows.collected_at_us).added(self.kept)
    }
}

fn hash_of(text: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use unum_agent::parsers::{Format, parse};

    use super::*;

    #[test]
    fn grown_file_appends_new_rows_and_replaced_file_appends_all() {
        let mut log = Log { kept: Kept::ALL, known: None };
        let mut news = |text: &str| {
            let rows = parse("t", text, Format::Csv, None).unwrap().snapshot();
            log.news(text.as_bytes(), rows).rows.len()
        };
        assert_eq!([news("a\n1\n2\n"), news("a\n1\n2\n3\nx\n"), news("a\n1\n2\n3\nx\n")], [2, 2, 0]);
        assert_eq!([news("a\n9\n"), news("a\n9\n8\n")], [1, 1], "the log was rotated");
    }
}
