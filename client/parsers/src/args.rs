//! The flags of `unum push` that are also parameters of HTTP push.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use unum_sdk::Kept;

use crate::{Columns, Format, LinePattern, Options, Reading, RowsPath};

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
    /// Retention for --append, as an age (1h) or a row count ('10000 rows'). Repeat the flag to set both. The oldest
    /// rows are deleted first. Default: as much as the server's limits allow.
    #[arg(long, value_name = "TIME|ROWS", requires = "append")]
    keep: Vec<Keep>,
}

/// One retention limit of an append-only table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keep {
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

impl AppendArgs {
    /// The retention of appended rows, or `None` if each push replaces the table.
    pub fn retention(&self) -> Option<Kept> {
        let bound = |kept: Kept, keep: &Keep| match *keep {
            Keep::Rows(rows) => Kept { rows: kept.rows.min(rows), ..kept },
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
            ("500", Ok(Keep::Rows(500))),
            ("0 rows", Err(())),
            ("0s", Err(())),
            ("much", Err(())),
            ("-1", Err(())),
        ] {
            assert_eq!(text.parse::<Keep>().map_err(drop), expected, "{text}");
        }
    }
}
