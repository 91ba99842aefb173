//! Command and file sources, which accept the same input as `unum push`.

use std::path::PathBuf;
use std::sync::{Arc, Once, OnceLock};

use async_trait::async_trait;
use tokio::sync::Mutex;
use unum_host::{Program, SharedFile};
use unum_proto::model::secrets::redacted;
use unum_proto::model::{Column, DataType, TableSnapshot};
use unum_sdk::ColumnTypes;
use unum_sdk::config::ConfigRequest;

use super::Engine;
use crate::config::command::Commands;
use crate::parsers::{Columns, Existing, Options, ParseError, Parsed, Reading as TextReading};
use crate::readers::context::Context;
use crate::readers::http::Http;
use crate::source::{Kind, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

/// Input size limit, which keeps the agent's memory use low.
const TEXT_BYTES_MAX: usize = 8 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct CommandEngine;

impl Engine for CommandEngine {
    fn kind(&self) -> Kind {
        Kind::Command
    }

    fn keys(&self) -> &'static [&'static str] {
        &["table", "command", "path", "format", "rows", "pattern", "schema"]
    }

    fn has_server(&self) -> bool {
        false
    }

    fn open(&self, spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(TextSource::new(spec, program, context.spec().schema.clone())?))
    }

    fn timeout_remedy(&self) -> Option<&'static str> {
        Some("use a command that prints its rows and exits, or raise the source's timeout")
    }
}

#[derive(Debug)]
pub(super) struct FileEngine;

impl Engine for FileEngine {
    fn kind(&self) -> Kind {
        Kind::File
    }

    fn keys(&self) -> &'static [&'static str] {
        &["table", "command", "path", "url", "password", "tls", "format", "rows", "pattern", "schema"]
    }

    fn has_server(&self) -> bool {
        false
    }

    fn open(&self, spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(TextSource::new(spec, program, context.spec().schema.clone())?))
    }

    fn timeout_remedy(&self) -> Option<&'static str> {
        Some("check the file system or the server, or raise the source's timeout")
    }
}

/// A source that parses one table from a file, an HTTP response or a command's output.
#[derive(Debug)]
struct TextSource {
    table: String,
    reading: TextReading,
    from: From,
    spec: SourceSpec,
    /// The [`topic`]s of the last run's notes and warnings, which are not logged again.
    told: Mutex<Vec<String>>,
    /// The columns of the last table.
    columns: Mutex<Existing>,
    cluster_types: OnceLock<ColumnTypes>,
    empty_warning: Once,
    stderr_warning: Once,
}

#[derive(Debug)]
enum From {
    Command(String, Commands),
    File(Box<Mutex<File>>),
    Url(Box<Http>),
}

/// A file source, with the table from its last read.
#[derive(Debug)]
struct File {
    shared: SharedFile,
    last: Option<(unum_host::Stamp, Option<TableSnapshot>)>,
}

impl TextSource {
    fn new(spec: &SourceSpec, program: &Program, schema: Option<Columns>) -> Result<Self, String> {
        let kind = spec.kind;
        let table =
            spec.table.clone().ok_or_else(|| format!("a {kind} source requires a table name; add table = \"…\""))?;
        table.parse::<unum_proto::model::TableName>().map_err(|e| e.to_string())?;
        let from = match (kind, &spec.command, &spec.path) {
            (Kind::Command, Some(command), None) => From::Command(command.clone(), Commands::default()),
            (Kind::File, None, Some(_)) if spec.url.is_some() => {
                return Err("a file source has both `path` and `url`; remove one".into());
            }
            (Kind::File, None, Some(path)) => {
                let shared = SharedFile::new(program, path, TEXT_BYTES_MAX as u64);
                From::File(Box::new(Mutex::new(File { shared, last: None })))
            }
            (Kind::File, None, None) if spec.url.is_some() => {
                From::Url(Box::new(Http::new(spec)?.with_limit(TEXT_BYTES_MAX)))
            }
            (Kind::Command, ..) => {
                return Err("a command source requires `command` and does not accept `path`; \
                            set only command = \"…\", or use kind = \"file\""
                    .into());
            }
            _ => {
                return Err("a file source requires `path` or `url`, and does not accept `command`; \
                            set only path = \"…\", or use kind = \"command\""
                    .into());
            }
        };
        let reading = TextReading {
            format: spec.format,
            path: spec.rows.clone(),
            pattern: spec.pattern.clone(),
            columns: schema,
            ..TextReading::default()
        };
        Ok(Self {
            table,
            reading,
            from,
            spec: spec.clone(),
            told: Mutex::default(),
            columns: Mutex::default(),
            cluster_types: OnceLock::new(),
            empty_warning: Once::new(),
            stderr_warning: Once::new(),
        })
    }

    /// Reads the table. Returns `None` until the input has had a row.
    async fn table(&self) -> Result<Option<TableSnapshot>, String> {
        match &self.from {
            From::Command(command, commands) => {
                let ended = commands.run(command, &[], Vec::new(), TEXT_BYTES_MAX, self.spec.timeout).await?;
                let stderr = ended.error.clone();
                let output = ended.output_of_success()?;
                if output.len() > TEXT_BYTES_MAX {
                    return Err(format!(
                        "the output has more than {TEXT_BYTES_MAX} bytes; print less, or pipe it to `unum push`"
                    ));
                }
                let table = self.parsed(output, None).await;
                self.warn_of_stderr(&stderr, matches!(&table, Ok(Some(table)) if !table.rows.is_empty()));
                table
            }
            From::Url(http) => {
                let answer = http.page().await?;
                answer.ok()?;
                self.parsed(answer.body.into(), None).await
            }
            From::File(known) => {
                let File { shared: file, last } = &mut *known.lock().await;
                let stamp = last.as_ref().map(|(stamp, _)| *stamp);
                match (file.read(stamp).await?, &last) {
                    (None, Some((_, table))) => Ok(table.clone()),
                    (None, None) => Err("internal error: the file is reported as unchanged but is not cached".into()),
                    (Some(contents), _) => {
                        let table = self.parsed(contents.bytes, Some(file.path().to_owned())).await?;
                        *last = Some((contents.stamp, table.clone()));
                        Ok(table)
                    }
                }
            }
        }
    }

    /// A pipeline or script succeeds if its last command does, so only stderr shows an earlier failure.
    fn warn_of_stderr(&self, stderr: &str, has_rows: bool) {
        if stderr.is_empty() {
            return;
        }
        let why = format!("the command exited with 0, but wrote to stderr: {}", redacted(stderr, []));
        // Many programs report their progress on stderr.
        if has_rows {
            tracing::debug!(table = self.table, "{why}");
        } else {
            let remedy = "fix any error, or append 2>&1 if these are the rows";
            self.stderr_warning.call_once(|| tracing::warn!(table = self.table, "{why}; {remedy}"));
        }
    }

    /// Parses on a blocking thread, because the input may be large.
    async fn parse(
        &self,
        bytes: Arc<Vec<u8>>,
        path: Option<PathBuf>,
        columns: &Existing,
    ) -> Result<Option<Parsed>, String> {
        let (reading, table, mut options) = (self.reading.clone(), self.table.clone(), Options::default());
        options.existing = columns.clone();
        let read = move || {
            let is_blank = bytes.trim_ascii().is_empty();
            match (!is_blank).then(|| reading.parse(&table, path.as_deref(), &bytes, &options)) {
                // For a source, input without rows means the same as an empty list.
                None | Some(Err(ParseError::NoColumns)) => {
                    let list = TextReading { columns: reading.columns, ..TextReading::default() };
                    list.parse(&table, None, b"[]", &options)
                }
                Some(read) => read,
            }
        };
        let read = tokio::task::spawn_blocking(read).await.map_err(|e| format!("cannot read rows: {e}"))?;
        match read {
            Ok(rows) => Ok(Some(rows)),
            Err(ParseError::EmptyList) => Ok(None),
            Err(error) => Err(for_source(&error.to_string())),
        }
    }

    /// Parses the input, and parses it again if that rounded numbers that the cluster stores as TEXT.
    async fn parse_exactly(
        &self,
        bytes: Vec<u8>,
        path: Option<PathBuf>,
        columns: &Existing,
    ) -> Result<Option<Parsed>, String> {
        let bytes = Arc::new(bytes);
        let Some(rows) = self.parse(Arc::clone(&bytes), path.clone(), columns).await? else { return Ok(None) };
        let Some(types) = self.cluster_types.get().filter(|_| !rows.rounded_columns.is_empty()) else {
            return Ok(Some(rows));
        };
        let texts = types.find_text(&self.table, rows.rounded_columns.clone()).await;
        let texts = texts.map_err(|error| format!("cannot look up whether long numbers may be rounded: {error}"))?;
        if texts.is_empty() {
            return Ok(Some(rows));
        }
        let mut columns = Existing::default();
        for column in &rows.table.snapshot().schema.columns {
            let is_text = texts.iter().any(|name| name == column.name.as_str());
            let data_type = if is_text { DataType::Text } else { column.data_type };
            columns.add(Column { data_type, ..column.clone() }, true, true);
        }
        self.parse(bytes, path, &columns).await
    }

    /// Parses the input, and logs how it was interpreted.
    async fn parsed(&self, bytes: Vec<u8>, path: Option<PathBuf>) -> Result<Option<TableSnapshot>, String> {
        let mut columns = self.columns.lock().await;
        let Some(rows) = self.parse_exactly(bytes, path, &columns).await? else { return Ok(None) };
        let mut told = self.told.lock().await;
        let is_new = |message: &&String| !told.contains(&topic(message));
        // Messages quote values, which may be secrets.
        let shown = |message: &str| redacted(&for_source(message), []);
        for note in rows.notes.iter().filter(is_new) {
            tracing::info!(table = self.table, note = shown(note));
        }
        for warning in rows.warnings.iter().filter(is_new) {
            tracing::warn!(table = self.table, "{}", shown(warning));
        }
        *told = rows.notes.iter().chain(&rows.warnings).map(|message| topic(message)).collect();
        let table = rows.table.snapshot();
        columns.remember(&table);
        Ok(Some(table))
    }
}

/// Adapts a parser message, whose remedy names the flags of `unum push`.
fn for_source(message: &str) -> String {
    let message = message.replace("pass --schema or --replace", "restart the agent");
    // `unum agent --table` has no format option.
    let message = message.replace("specify --format", "change the output to, or in agent.toml set format to,");
    let message = message.replace("--path", "rows =").replace("--format", "format =").replace("--pattern", "pattern =");
    message.replace("--schema", "schema =").replace(" --", " `unum push --watch` with --")
}

/// A message without its numbers and quoted values, which change from run to run.
fn topic(message: &str) -> String {
    let (before, rest) = message.split_once('"').unwrap_or((message, ""));
    let after = rest.rsplit('"').next().unwrap_or_default();
    before.chars().chain(after.chars()).filter(|c| !c.is_ascii_digit()).collect()
}

#[async_trait]
impl Source for TextSource {
    async fn read(&self, _wanted: &TableSelection) -> Result<Reading, SourceError> {
        // A command's error output may contain secrets.
        let table = self.table().await.map_err(|why| redacted(&why, []))?;
        if table.is_none() {
            let why = "the input has no rows, so the table is not created yet; check the file or the command's \
                       standard output, and any pattern";
            self.empty_warning.call_once(|| tracing::warn!(table = self.table, "{why}"));
        }
        Ok(Reading { tables: table.into_iter().collect(), ..Reading::default() })
    }

    fn use_column_types(&self, types: ColumnTypes) {
        self.cluster_types.get_or_init(|| types);
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        SetOutcome::rejected("command and file sources have no settings", requests.len())
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::Value;

    use super::*;

    async fn rows(source: &TextSource, text: &str) -> Vec<Vec<Value>> {
        source.parsed(text.into(), None).await.unwrap().unwrap().rows
    }

    fn source(schema: Option<&str>) -> TextSource {
        let spec =
            SourceSpec { table: Some("t".into()), command: Some("true".into()), ..SourceSpec::new(Kind::Command) };
        TextSource::new(&spec, &Program::at("unused"), schema.map(|schema| schema.parse().unwrap())).unwrap()
    }

    #[tokio::test]
    async fn earlier_output_decides_between_an_object_and_its_list() {
        let (status, list) = (source(None), source(None));
        rows(&status, r#"{"count":4}"#).await;
        rows(&list, r#"[{"name":"a"}]"#).await;
        for (text, listed) in
            [(r#"{"count":0,"pods":[]}"#, 0), (r#"{"count":2,"pods":[{"name":"a"},{"name":"b"}]}"#, 2)]
        {
            assert_eq!((rows(&status, text).await.len(), rows(&list, text).await.len()), (1, listed), "{text}");
        }
        assert!(rows(&status, "\n").await.is_empty());
    }

    #[tokio::test]
    async fn schema_sets_the_types_and_creates_an_empty_table() {
        let source = source(Some("version DOUBLE"));
        assert!(rows(&source, "").await.is_empty());
        assert_eq!(rows(&source, "version\n1.10\n").await, [[Value::Float64(1.1)]]);
    }
}
