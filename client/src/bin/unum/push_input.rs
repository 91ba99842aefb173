//! The input of `unum push`: reads a file or standard input and parses it within the cluster's limits.

use std::io::{IsTerminal, Read};

use unum_agent::parsers::args::AppendArgs;
use unum_agent::parsers::{Existing, Format, LazyRows, Options, ParseError, Parsed, Reading, unmatched};
use unum_host::{SharedFile, Stamp, TEXT_BYTES_MAX};
use unum_proto::io_error;
use unum_proto::model::StoredTable;
use unum_sdk::{Client, Error, TableName, TableSnapshot};

use crate::push_advice;
use crate::push_log::Log;

/// The per-table quotas of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Limits {
    rows: u64,
    bytes: u64,
}

/// The server's defaults. The cluster is asked for its settings only when the input exceeds them.
const DEFAULT_LIMITS: Limits = Limits { rows: 1_000_000, bytes: 64 * 1024 * 1024 };

/// An input and how to parse it.
pub(crate) struct Input {
    table: TableName,
    /// The input file, or `None` for standard input.
    file: Option<SharedFile>,
    reading: Reading,
    options: Options,
    limits: Limits,
    /// The version of the file that was read last.
    known: Option<Stamp>,
    /// The columns that the cluster had at the start, and later those of the most recent input.
    previous: Existing,
    append: AppendArgs,
    /// The position in a watched file whose rows are appended.
    log: Option<Log>,
}

impl Input {
    pub(crate) fn new(
        table: TableName,
        file: Option<SharedFile>,
        reading: Reading,
        options: Options,
        append: AppendArgs,
    ) -> Self {
        let (limits, previous) = (DEFAULT_LIMITS, Existing::default());
        Self { table, file, reading, options, limits, known: None, previous, append, log: None }
    }

    /// Checks the flags against what the node has stored, and continues from there.
    pub(crate) fn start(&mut self, stored: &StoredTable, is_watched: bool) -> Result<(), Error> {
        self.append.check(stored)?;
        self.previous = self.append.existing(stored);
        self.log = self.append.retention().filter(|_| is_watched).map(|kept| Log::resume(&self.table, kept, stored));
        Ok(())
    }

    pub(crate) fn table(&self) -> &TableName {
        &self.table
    }

    pub(crate) fn log(&mut self) -> Option<&mut Log> {
        self.log.as_mut()
    }

    /// Describes how the input is parsed, with up to `rows_max` rows.
    pub(crate) async fn preview(&mut self, rows_max: usize) -> Result<Vec<String>, Error> {
        let bytes = self.read().await?.unwrap_or_default();
        match self.parse(&bytes, Existing::default()) {
            Ok((parsed, rows)) => Ok(parsed.preview(rows, rows_max)),
            Err(ParseError::EmptyList) => Ok(vec!["rows: 0".to_owned()]),
            Err(error) => Err(self.refused(&error, &bytes)),
        }
    }

    /// Returns the tables to push, or `None` if the file has not changed. The list is empty if neither the input nor
    /// the cluster provides the table's columns.
    pub(crate) async fn load(&mut self, client: &Client) -> Result<Option<Vec<TableSnapshot>>, Error> {
        let Some(bytes) = self.read().await? else { return Ok(None) };
        let bytes = if self.log.is_some() { Log::complete(&bytes) } else { &bytes };
        let parsed = loop {
            let parsed = self.parse(bytes, self.previous.clone());
            if !matches!(parsed, Err(ParseError::TooLarge(_))) || !self.raise_limits(client).await {
                break parsed;
            }
        };
        let (Parsed { table, format, .. }, rows) = match parsed {
            Ok(parsed) => parsed,
            Err(ParseError::EmptyList) => {
                tracing::warn!(
                    "the input has no rows and table {} was not found; pass --schema to create it",
                    self.table
                );
                return Ok(Some(Vec::new()));
            }
            Err(error) => return Err(self.refused(&error, bytes)),
        };
        let rows = TableSnapshot { rows: rows.collect(), ..table.snapshot() };
        let has_header = matches!(format, Some(Format::Csv | Format::Tsv));
        if has_header && rows.rows.is_empty() && self.previous.is_empty() && self.reading.columns.is_none() {
            tracing::warn!("{}: the input has only a header; if that line is data, pass --no-header", self.name());
        }
        self.previous.remember(&rows);
        Ok(Some(vec![match (&mut self.log, self.append.retention()) {
            (Some(log), _) => log.news(bytes, rows),
            (None, Some(kept)) => rows.added(kept),
            (None, None) => rows,
        }]))
    }

    /// Returns `None` if the file has not changed. Waits for a file that is being written.
    async fn read(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let Some(file) = &mut self.file else {
            return stdin()
                .await
                .map(Some)
                .map_err(|e| Error::Refused(format!("standard input: {}", io_error::explain(&e))));
        };
        let Some(contents) = file.read(self.known).await.map_err(Error::Refused)? else { return Ok(None) };
        self.known = Some(contents.stamp);
        Ok(Some(contents.bytes))
    }

    /// Parses the input and logs the notes and warnings.
    fn parse(&self, bytes: &[u8], existing: Existing) -> Result<(Parsed, LazyRows), ParseError> {
        /// The worst-case ratio of parsed size to input size: a one-digit integer and its delimiter (2 bytes) become an
        /// 8-byte value.
        const VALUE_BYTES_PER_INPUT_BYTE: u64 = 4;
        // A growing file is parsed whole, but only its new rows are pushed.
        let (old_rows, old_bytes) = self.log.as_ref().map_or((0, 0), Log::appended);
        let mut options = self.options.clone();
        options.existing = existing;
        options.max_rows = Some(options.max_rows.unwrap_or(self.limits.rows).saturating_add(old_rows));
        let old_bytes = old_bytes * VALUE_BYTES_PER_INPUT_BYTE;
        options.max_bytes = Some(options.max_bytes.unwrap_or(self.limits.bytes).saturating_add(old_bytes));
        let path = self.file.as_ref().map(SharedFile::path);
        let (parsed, rows) = self.reading.parse_lazily(self.table.as_str(), path, bytes, &options)?;
        let from = self.name();
        parsed.notes.iter().for_each(|note| tracing::info!(from, note));
        parsed.warnings.iter().for_each(|warning| tracing::warn!("{from}: {warning}"));
        Ok((parsed, rows))
    }

    /// Adopts the cluster's limits, and returns whether they are higher.
    async fn raise_limits(&mut self, client: &Client) -> bool {
        match cluster_limits(client).await {
            Ok(limits) if limits.rows > self.limits.rows || limits.bytes > self.limits.bytes => {
                self.limits = limits;
                return true;
            }
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "cannot read the cluster's limits; assuming the defaults"),
        }
        false
    }

    fn name(&self) -> String {
        self.file.as_ref().map_or_else(|| "standard input".to_owned(), |file| file.path().display().to_string())
    }

    fn refused(&self, error: &ParseError, bytes: &[u8]) -> Error {
        if *error == ParseError::NoColumns && !bytes.trim_ascii().is_empty() {
            return Error::Refused(format!(
                "{}: {}{}",
                self.name(),
                unmatched::explain(&self.reading, bytes),
                push_advice::excerpt(bytes).filter(|_| self.file.is_none()).unwrap_or_default()
            ));
        }
        let detail = match error {
            ParseError::TooLarge(_) => {
                ", or raise limits.table_rows_max and limits.table_bytes_max (--max-rows and --max-bytes override this check)"
            }
            // Unlike a file, piped input cannot be examined afterwards.
            _ if self.file.is_none() => &push_advice::excerpt(bytes).unwrap_or_default(),
            _ => "",
        };
        Error::Refused(format!("{}: {error}{detail}", self.name()))
    }
}

/// The highest limits of any replica.
async fn cluster_limits(client: &Client) -> Result<Limits, Error> {
    let sql = "SELECT `key`, value FROM cluster_config WHERE node_type = 'unum' AND `key` LIKE 'limits.table%'";
    let mut limits = DEFAULT_LIMITS;
    for row in client.query(sql).await?.rows() {
        let limit = match row.get::<String>("key")?.as_str() {
            "limits.table_rows_max" => &mut limits.rows,
            "limits.table_bytes_max" => &mut limits.bytes,
            _ => continue,
        };
        let value = row.get::<String>("value")?;
        let value: u64 = value.parse().map_err(|_| Error::Protocol(format!("the limit {value:?} is not a number")))?;
        *limit = value.max(*limit);
    }
    Ok(limits)
}

pub(crate) async fn stdin() -> std::io::Result<Vec<u8>> {
    if std::io::stdin().is_terminal() {
        tracing::warn!("waiting for rows from the terminal; end them with Ctrl-D, or pass --file PATH");
    }
    let read = || {
        let mut bytes = Vec::new();
        std::io::stdin().lock().take(TEXT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map(|_| bytes)
    };
    let bytes = tokio::task::spawn_blocking(read).await??;
    if bytes.len() > TEXT_BYTES_MAX {
        return Err(std::io::Error::other(format!("input exceeds {TEXT_BYTES_MAX} bytes; push fewer rows")));
    }
    Ok(bytes)
}
