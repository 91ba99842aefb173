//! The flags of `unum push` that are also parameters of HTTP push.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use unum_proto::model::{Invalid, StoredTable};
use unum_sdk::Kept;

use crate::{Columns, Existing, Format, LinePattern, Options, Reading, RowsPath};

#[derive(Debug, Clone, Args)]
pub struct InputArgs {
    /// Input format. Default: detected from the file extension or the content.
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Path to the rows in JSON input, for example .items[] or .data.result[].
    #[arg(long)]
    path: Option<RowsPath>,
    /// Regular expression for parsing log lines. Named groups become columns, for example '(?<time>\S+) (?<level>\w+)
    /// (?<message>.*)'.
    #[arg(long, conflicts_with_all = ["format", "path"])]
    pattern: Option<LinePattern>,
    /// Comma-separated strings to read as NULL, for example 'NULL,\N'.
    #[arg(long, value_name = "TEXTS", value_delimiter = ',', allow_hyphen_values = true)]
    null: Vec<String>,
    /// Column names and types, for example "a BIGINT, b DOUBLE, c TEXT NOT NULL, t TIMESTAMP".
    #[arg(long)]
    schema: Option<Columns>,
    #[command(flatten)]
    options: Options,
}

impl InputArgs {
    pub fn into_parts(self) -> (Reading, Options) {
        let Self { format, path, pattern, null, schema, options } = self;
        (Reading { format, path, pattern, nulls: null, columns: schema }, options)
    }
}

#[derive(Debug, Args)]
pub struct AppendArgs {
    /// Append to the node's rows instead of replacing them. With --watch, only the new rows of a growing file are
    /// pushed.
    #[arg(long)]
    append: bool,
    /// Retention for --append: an age (1h), a row count ('10000 rows'), or quota for as much as the server's limits
    /// allow. Repeat the flag to set both an age and a count. The oldest rows are deleted first. The node's first append
    /// requires it; later ones default to quota.
    #[arg(long, value_name = "TIME|ROWS|quota", requires = "append")]
    keep: Vec<Keep>,
    /// Replace the node's rows even if they were appended, or if the input has none of their columns.
    #[arg(long, conflicts_with = "append")]
    replace: bool,
}

/// One retention limit of an append-only table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keep {
    Rows(u64),
    Age(Duration),
    Quota,
}

impl FromStr for Keep {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let kept = match text.strip_suffix("rows").or_else(|| text.strip_suffix("row")) {
            Some(number) => number.trim().parse().ok().map(Self::Rows),
            None if text == "quota" => Some(Self::Quota),
            None => humantime::parse_duration(text).ok().map(Self::Age),
        };
        match kept {
            Some(Self::Rows(0) | Self::Age(Duration::ZERO)) => Err("retention must be greater than zero".into()),
            Some(kept) => Ok(kept),
            None => Err("expected a duration such as 7d, a row count such as '10000 rows', or quota".into()),
        }
    }
}

impl AppendArgs {
    /// Refuses a push that would delete rows, now or later, although no flag says so.
    ///
    /// # Errors
    /// Names the missing flag.
    pub fn check(&self, stored: &StoredTable) -> Result<(), Invalid> {
        let rows = stored.appended_rows;
        if rows > 0 && !self.append && !self.replace {
            let what = format!("this push would replace the {rows} rows that the node has appended");
            return Err(Invalid::new(what, "pass --append, or --replace to delete them"));
        }
        if rows == 0 && self.append && self.keep.is_empty() {
            return Err(Invalid::new(
                "a node's first append must say how long its rows are kept",
                "pass --keep 30d, --keep '100000 rows', or --keep quota to delete the oldest only when the table is full",
            ));
        }
        Ok(())
    }

    /// The columns with which the input must agree.
    pub fn existing(&self, stored: &StoredTable) -> Existing {
        let mut existing = Existing::default();
        for known in &stored.columns {
            existing.add(known.column.clone(), known.has_type, known.is_own);
        }
        existing.may_be_replaced = self.replace;
        existing
    }

    /// The retention of appended rows, or `None` if each push replaces the table.
    pub fn retention(&self) -> Option<Kept> {
        let bound = |kept: Kept, keep: &Keep| match *keep {
            Keep::Rows(rows) => Kept { rows: kept.rows.min(rows), ..kept },
            Keep::Quota => kept,
            Keep::Age(age) => {
                let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX).max(1);
                Kept { age_ms: kept.age_ms.min(age_ms), ..kept }
            }
        };
        self.append.then(|| self.keep.iter().fold(Kept::ALL, bound))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_parses_as_a_duration_or_row_count() {
        for (text, expected) in [
            ("1h", Ok(Keep::Age(Duration::from_secs(3600)))),
            ("10000 rows", Ok(Keep::Rows(10_000))),
            ("10000rows", Ok(Keep::Rows(10_000))),
            ("1 row", Ok(Keep::Rows(1))),
            ("quota", Ok(Keep::Quota)),
            ("500", Err(())),
            ("0 rows", Err(())),
            ("0s", Err(())),
            ("much", Err(())),
            ("-1", Err(())),
        ] {
            assert_eq!(text.parse::<Keep>().map_err(drop), expected, "{text}");
        }
    }
}
