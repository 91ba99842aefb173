//! `unum push --append`: retention options and detection of new rows in a growing file.

use std::hash::{DefaultHasher, Hasher};
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use unum_sdk::{Kept, TableSnapshot};

#[derive(Debug, Args)]
pub(crate) struct LogArgs {
    /// Append to the node's rows instead of replacing them. With --watch, only the new rows of a growing file are
    /// pushed.
    #[arg(long)]
    append: bool,
    /// Retention, as an age (1h) or a row count ('10000 rows'). Repeat the flag to set both. The oldest rows are
    /// deleted first. Default: as much as the server's limits allow.
    #[arg(long, value_name = "TIME|ROWS", requires = "append")]
    keep: Vec<Keep>,
}

/// One retention limit of an append-only table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keep {
    Rows(u64),
    Age(Duration),
}

impl FromStr for Keep {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.trim().strip_suffix("rows").or_else(|| text.trim().strip_suffix("row"));
        let rows = number.unwrap_or(text).trim().parse::<u64>();
        let age = || humantime::parse_duration(text).map(Self::Age);
        let kept = rows.map(Self::Rows).or_else(|_| age());
        match kept {
            Ok(Self::Rows(0)) | Ok(Self::Age(Duration::ZERO)) => Err("retention must be greater than zero".into()),
            Ok(kept) => Ok(kept),
            Err(_) => Err("expected a duration such as 1h or a row count such as '10000 rows'".into()),
        }
    }
}

/// The push state of an append-only table.
#[derive(Debug)]
pub(crate) struct Log {
    kept: Kept,
    /// The file's length, hash and row count at the last append.
    known: Option<(usize, u64, usize)>,
}

impl LogArgs {
    /// None if rows are to be replaced.
    pub(crate) fn log(&self) -> Option<Log> {
        let bound = |kept: Kept, keep: &Keep| match *keep {
            Keep::Rows(rows) => Kept { rows: kept.rows.min(rows), ..kept },
            Keep::Age(age) => {
                let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX).max(1);
                Kept { age_ms: kept.age_ms.min(age_ms), ..kept }
            }
        };
        self.append.then(|| Log { kept: self.keep.iter().fold(Kept::ALL, bound), known: None })
    }
}

impl Log {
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
    fn retention_parses_as_a_duration_or_row_count() {
        for (text, expected) in [
            ("1h", Ok(Keep::Age(Duration::from_secs(3600)))),
            ("10000 rows", Ok(Keep::Rows(10_000))),
            ("10000rows", Ok(Keep::Rows(10_000))),
            ("1 row", Ok(Keep::Rows(1))),
            ("500", Ok(Keep::Rows(500))),
            ("0 rows", Err(())),
            ("0s", Err(())),
            ("much", Err(())),
            ("-1", Err(())),
        ] {
            assert_eq!(text.parse::<Keep>().map_err(drop), expected, "{text}");
        }
    }

    #[test]
    fn grown_file_appends_new_rows_and_replaced_file_appends_all() {
        let mut log = Log { kept: Kept::ALL, known: None };
        let mut news = |text: &str| {
            let rows = parse("t", text, Format::Csv, None).unwrap().snapshot();
            log.news(text.as_bytes(), rows).rows.len()
        };
        assert_eq!([news("a\n1\n2\n"), news("a\n1\n2\n3\nx\n"), news("a\n1\n2\n3\nx\n")], [2, 2, 0]);
        assert_eq!([news("a\n9\n"), news("a\n9\n8\n")], [1, 1], "it was rotated");
    }
}
