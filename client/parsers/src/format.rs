//! The supported input formats.

use std::path::Path;

/// An input format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Separated by `,`, `;`, tabs or `|`, with a header; also the ASCII tables of `mysql -t` and `psql`.
    Csv,
    /// Tab-separated, with a header.
    Tsv,
    /// One JSON object per line.
    Ndjson,
    /// A JSON array of objects, or a document that contains one.
    Json,
    /// Whitespace-separated columns with a header, as printed by ps, df, kubectl and docker.
    Columns,
    /// Prometheus text exposition format.
    Prometheus,
    /// A MySQL, MariaDB, Percona Server or TiDB slow query log.
    SlowLog,
    /// Lines of `name=value` pairs.
    Logfmt,
}

impl std::str::FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        <Self as clap::ValueEnum>::from_str(text, true).map_err(|_| {
            format!("unknown format {text:?}; use csv, tsv, ndjson, json, columns, prometheus, slow-log or logfmt")
        })
    }
}

impl Format {
    /// Infers the format from the extension: `.csv`, `.tsv`, `.tab`, `.ndjson`, `.jsonl`, `.json` or `.prom`.
    pub fn of_file(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "csv" => Some(Self::Csv),
            "tsv" | "tab" => Some(Self::Tsv),
            "ndjson" | "jsonl" => Some(Self::Ndjson),
            "json" => Some(Self::Json),
            "prom" => Some(Self::Prometheus),
            _ => None,
        }
    }
}
