//! Options that override the detected dialect of the input.

use std::str::FromStr;

use unum_proto::model::Invalid;

use super::error::quoted;
use super::existing::Existing;

/// Dialect options and limits for [`Reading::parse`](super::Reading::parse). By default, the dialect is detected and only
/// the fixed limits apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
#[non_exhaustive]
pub struct Options {
    /// Field delimiter: one ASCII character, or "tab". Default: detected.
    #[arg(long, value_name = "CHAR")]
    pub delimiter: Option<Delimiter>,
    /// Skip this many lines at the start of the input. Default: title lines above a CSV header are detected.
    #[arg(long, value_name = "N")]
    pub skip_lines: Option<usize>,
    /// CSV or TSV input has no header. Columns are named by --schema, or column_1, column_2 and so on.
    #[arg(long)]
    pub no_header: bool,
    /// Decimal separator of numbers. Default: detected.
    #[arg(long, value_enum, value_name = "SEPARATOR")]
    pub decimal: Option<Decimal>,
    /// Order of day and month in dates such as 01/02/2024. Default: detected.
    #[arg(long, value_enum, value_name = "ORDER")]
    pub date_order: Option<DateOrder>,
    /// Whether double quotes enclose fields. Default: true for CSV, detected for TSV.
    #[arg(long, value_name = "BOOL")]
    pub quotes: Option<bool>,
    /// Whether to decode backslash escapes such as \t and \n. Default: detected for TSV.
    #[arg(long, value_name = "BOOL")]
    pub escapes: Option<bool>,
    /// Handling of CSV and TSV rows without values. Default: they are skipped at the end and kept elsewhere. With skip,
    /// a blank line does not end whitespace-separated columns.
    #[arg(long, value_enum, value_name = "ACTION")]
    pub empty_rows: Option<EmptyRows>,
    /// Skip CSV and TSV lines that start with this text, such as '#'. With '', no line is a comment. Default: lines
    /// that look like comments are read as rows, with a warning.
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true)]
    pub comment: Option<String>,
    /// Do not clean up CSV and TSV: keep spaces around fields, unnamed empty columns, text after a closing quote, a
    /// sep= line and the rule of a Markdown table. In any format, do not convert CR line ends.
    #[arg(long)]
    pub verbatim: bool,
    /// Round JSON numbers to 64 bits and rewrite them, such as 1.50 to 1.5, and use the last of duplicate keys.
    #[arg(long)]
    pub normalize_json: bool,
    /// Reject input with more rows. Default: the cluster's limits.table_rows_max.
    #[arg(long, value_name = "N")]
    pub max_rows: Option<u64>,
    /// Reject input whose values need more bytes. Default: the cluster's limits.table_bytes_max.
    #[arg(long, value_name = "BYTES")]
    pub max_bytes: Option<u64>,
    /// The columns that the table already has.
    #[arg(skip)]
    #[doc(hidden)]
    pub existing: Existing,
    /// Whether slow log entries stay whole even if they exceed the row size limit.
    #[arg(skip)]
    #[doc(hidden)]
    pub keeps_long_entries: bool,
}

/// A field delimiter: an ASCII character other than a letter, a digit, a double quote or a line break.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delimiter(pub(super) u8);

impl FromStr for Delimiter {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        match text.as_bytes() {
            b"tab" | b"\\t" => Ok(Self(b'\t')),
            [byte] if !byte.is_ascii_alphanumeric() && !b"\"\r\n".contains(byte) => Ok(Self(*byte)),
            _ => Err(Invalid::new(
                format!("invalid delimiter {}", quoted(text)),
                "use one ASCII punctuation character, a space or \"tab\"",
            )),
        }
    }
}

/// The decimal separator. The other character separates thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Decimal {
    /// As in 1,234.5.
    Point,
    /// As in 1.234,5.
    Comma,
}

/// The order of day and month in a date that ends with the year.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum DateOrder {
    /// Day first, as in 31/01/2024.
    Dmy,
    /// Month first, as in 01/31/2024.
    Mdy,
}

/// The handling of a row in which every field is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum EmptyRows {
    /// Read it as a row of NULLs.
    Keep,
    /// Ignore it.
    Skip,
}
