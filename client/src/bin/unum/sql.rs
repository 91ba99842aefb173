//! `unum sql`: runs SQL interactively, or from `-e`, `-f` or standard input.

use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use clap::error::ErrorKind;
use unum_host::file_kind::FileKind;
use unum_proto::io_error;
use unum_repl::{Format, Script, Verdict};
use unum_sdk::{Consistency, Error, Invalid};

use crate::Connection;
use crate::output::warn;

#[derive(Debug, Args)]
pub(crate) struct SqlArgs {
    #[command(flatten)]
    connection: Connection,
    /// Run this SQL and exit. Can be repeated.
    #[arg(short = 'e', long = "execute", value_name = "SQL")]
    execute: Vec<String>,
    /// Run the SQL in this file and exit.
    #[arg(short = 'f', long = "file", value_name = "FILE", conflicts_with = "execute")]
    file: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// Short for --format csv-safe.
    #[arg(long, conflicts_with = "format")]
    csv_safe: bool,
    /// Continue after an error. The exit code is that of the first one.
    #[arg(long, overrides_with = "bail")]
    force: bool,
    /// Stop at the first error, which is the default.
    #[arg(long)]
    bail: bool,
    /// Write results to this file instead of standard output. It is replaced only if every statement succeeds.
    #[arg(short = 'o', long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Do not run ~/.config/unum/sqlrc when the interactive shell starts.
    #[arg(long)]
    no_rc: bool,
    /// Read consistency: linearizable, bounded:DURATION (for example bounded:5s) or stale.
    #[arg(long, default_value = "linearizable", value_parser = parse_consistency)]
    consistency: Consistency,
    /// Accepted only so that the error can point to -e and -f.
    #[arg(hide = true)]
    positional: Vec<String>,
}

pub(crate) fn parse_consistency(text: &str) -> Result<Consistency, Invalid> {
    text.parse()
}

pub(crate) async fn run(args: SqlArgs) -> Result<ExitCode, Error> {
    if !args.positional.is_empty() {
        // The argument is not echoed: a statement can contain a password.
        let why = "unexpected positional argument; use -e 'SQL' (all of it in quotes) to run a statement, or -f FILE \
                   to run a script\n";
        clap::Error::raw(ErrorKind::UnknownArgument, why).exit();
    }
    let file = args.file.as_deref().filter(|path| *path != Path::new("-"));
    let resolve = |path: &Path| path.canonicalize().ok().filter(|path| path.is_file());
    if file.and_then(resolve).is_some_and(|script| args.output.as_deref().and_then(resolve) == Some(script)) {
        return Err(Error::Refused("-o would overwrite the script of -f; choose another output file".to_owned()));
    }
    let user = args.connection.user.clone().or_else(|| std::env::var("USER").ok()).unwrap_or_default();
    let format = if args.csv_safe { Format::CsvSafe } else { args.format };
    let client = args.connection.open().await?.with_consistency(args.consistency).with_user(user);
    let text = if let Some(path) = file {
        read_script_file(path)?
    } else if !args.execute.is_empty() {
        // Each -e is a statement of its own, with or without its semicolon. The line break ends a trailing comment.
        args.execute.join("\n;\n")
    } else if std::io::stdin().is_terminal() {
        if args.output.is_some() {
            warn("the interactive shell ignores -o; type \\o FILE, or pass the statement with -e");
        }
        return unum_repl::run_interactive(&client, format, !args.no_rc).await.map(|()| ExitCode::SUCCESS);
    } else {
        read_script(Path::new("-"), Ok(std::io::stdin()))
            .map_err(|why| Error::Refused(format!("standard input cannot be read: {why}")))?
    };
    if text.trim().is_empty() {
        warn("there is no statement to run; pass one with -e 'SQL', or use a terminal (docker exec -it, ssh -t)");
    }
    let script = Script { format, force: args.force, output: args.output.as_deref(), file };
    Ok(match unum_repl::run_script(&client, &text, script, &mut std::io::stdout()).await? {
        Verdict::Done => ExitCode::SUCCESS,
        Verdict::Failed { exit_code } => ExitCode::from(exit_code),
    })
}

pub(crate) fn read_script_file(path: &Path) -> Result<String, Error> {
    read_script(path, std::fs::File::open(path))
        .map_err(|why| Error::Refused(format!("the file {} cannot be read: {why}", path.display())))
}

/// Reads a script, and reports input of another kind. Secrets are rejected, because syntax errors would quote them.
fn read_script(path: &Path, input: std::io::Result<impl Read>) -> Result<String, String> {
    let explain = |error| io_error::explain_at(path, &error);
    let mut bytes = Vec::new();
    input.and_then(|mut input| input.read_to_end(&mut bytes)).map_err(explain)?;
    let text = unum_proto::text::read(bytes.as_slice());
    match FileKind::of(&bytes).or_else(|| FileKind::at(path)) {
        Some(FileKind::Sql) | None => {}
        Some(kind) if text.is_err() || kind.is_secret() => return Err(kind.advice().to_string()),
        Some(kind) => warn(&kind.advice().to_string()),
    }
    text.map_err(explain)
}
