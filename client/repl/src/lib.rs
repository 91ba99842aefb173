//! The interactive SQL shell, and execution of SQL from a file, a pipe or the command line.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` instead.
//!
//! - `split` divides input into statements and meta commands; `meta` parses the latter.
//! - `runner` executes them in order, using `format`, `pager`, `editor`, `help`, `caret` and `watch`.
//! - `prompt` reads from the terminal, using `completer`, `highlighter`, `history` and `typeahead`.
//! - `output` has the CSV, TSV and JSON writers, which the server's HTTP API also uses.
//! - [`run_script`] runs non-interactive input.
//!
//! SQL is parsed by the replicas. This crate recognizes only the `WATCH` prefix.

mod caret;
mod completer;
mod editor;
mod format;
mod help;
mod highlighter;
mod history;
mod meta;
mod names;
#[doc(hidden)]
pub mod output;
mod pager;
mod prompt;
pub mod rollout;
mod runner;
mod secrets;
mod split;
mod typeahead;
mod watch;

use std::io::Write;
use std::path::Path;
use std::time::Instant;

pub use format::Format;
pub use prompt::run_interactive;
use unum_host::terminal;
use unum_sdk::{Client, Error};

use self::runner::{Flow, Runner};

/// How a script is run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Script<'a> {
    /// How results are shown.
    pub format: Format,
    /// Whether to continue after an error.
    pub force: bool,
    /// Where results go instead of standard output.
    pub output: Option<&'a Path>,
    /// The script's path, for error messages.
    pub file: Option<&'a Path>,
}

/// A statement's location, for error messages.
struct StatementLocation {
    file: String,
    line: usize,
    statement: String,
}

impl StatementLocation {
    fn new(file: &std::path::Path, line: usize, part: &split::Part) -> Self {
        const SHOWN_MAX: usize = 80;
        let text = match part {
            split::Part::Statement { sql, .. } => sql,
            split::Part::Meta(text) | split::Part::UnclosedComment { text, .. } => text,
        };
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let statement = match words.char_indices().nth(SHOWN_MAX) {
            _ if secrets::may_contain_secret(text) => "(hidden because it may contain a secret)".to_owned(),
            Some((end, _)) => format!("{}…", &words[..end]),
            None => words,
        };
        Self { file: file.display().to_string(), line, statement }
    }
}

impl std::fmt::Display for StatementLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}: {}", self.file, self.line, self.statement)
    }
}

/// The outcome of a script that ran to completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Every statement succeeded.
    Done,
    /// Statements failed, and were reported.
    Failed {
        /// The exit code of the first failure.
        exit_code: u8,
    },
}

/// Runs the statements and meta commands of `text` in order, writing results to `out`. With `force`, errors go to
/// stderr and the script continues.
///
/// # Errors
/// Returns the error that stopped the script: the first one, or with `force` a failure to reach any replica.
pub async fn run_script(
    client: &Client,
    text: &str,
    script: Script<'_>,
    out: &mut (dyn Write + Send),
) -> Result<Verdict, Error> {
    let mut runner = Runner::of_script(client, script.format, out);
    if let Some(path) = script.output {
        runner.write_to(path)?;
    }
    let mut verdict = Verdict::Done;
    let split::Split { parts, lines, .. } = split::split(text);
    for (part, line) in parts.into_iter().zip(lines) {
        let place = script.file.map(|file| StatementLocation::new(file, line, &part));
        match runner.run(part).await {
            Ok(Flow::Continue) => {}
            Ok(Flow::Quit) => break,
            Err(error) if !script.force || matches!(error, Error::Unreachable { .. }) => {
                if let Some(place) = place {
                    // A failed write to stderr cannot be reported.
                    let _ = writeln!(std::io::stderr(), "{}", terminal::shown(&place.to_string()));
                }
                return Err(error);
            }
            Err(error) => {
                if let Some(place) = place {
                    let _ = writeln!(std::io::stderr(), "{}", terminal::shown(&place.to_string()));
                }
                report(&error);
                if verdict == Verdict::Done {
                    verdict = Verdict::Failed { exit_code: error.exit_code() };
                }
            }
        }
    }
    if verdict == Verdict::Done {
        runner.finish()?;
    }
    Ok(verdict)
}

/// Runs one statement and prints its result as an aligned table.
///
/// # Errors
/// Fails if the query fails or the result cannot be written.
pub async fn show(client: &Client, sql: &str, out: &mut dyn Write) -> Result<(), Error> {
    let started = Instant::now();
    let result = client.query(sql).await?;
    format::write(&result, Some(started.elapsed()), Format::Table, out)
        .map_err(|e| Error::Refused(format!("the result cannot be written: {e}")))
}

fn report(error: &Error) {
    // A failed write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr(), "error: {}", terminal::escape_message(&error.to_string()));
}
