//! `unum report`: writes a workload report for a range of history.

mod outage;

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use chrono::{Local, Utc};
use clap::error::ErrorKind;
use clap::{Args, ValueEnum};
use unum_host::output_file::{OutputFile, Readers};
use unum_host::terminal;
use unum_proto::io_error;
use unum_report::model::{Caveat, Status};
use unum_report::{Format, Nodes, Progress, Reference, Request, TimeError, Timestamp, When};
use unum_sdk::{Consistency, Error};

use self::outage::CircuitBreaker;
use crate::{Connection, output};

/// The length of the range without --from.
const RANGE_DEFAULT_S: f64 = 3600.0;

const STALE: &str = "a quorum did not confirm this data (--stale), so the latest samples and findings may be missing";

/// Moves to the start of the terminal's line and erases it.
const CLEAR_LINE: &str = "\r\x1b[K";

/// Write a workload report: what went wrong in a range of time, what changed before, and the load in detail.
///
/// A TIME is 03:12, 'yesterday 15:00', '10m ago', -1h, now, or ISO 8601 such as 2026-03-01T03:12+01:00. Without an
/// offset it is in the local time zone (TZ), as are the times in the report.
///
/// Exits with 1 if a query failed. The report is still written, and marks what is missing.
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("2m")))]
pub(crate) struct ReportArgs {
    /// Start of the range. Default: an hour before its end.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    from: Option<When>,
    /// End of the range.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, default_value = "now")]
    to: When,
    /// Include only this node, or all nodes of this type. Can be repeated.
    #[arg(long = "node", value_name = "TYPE[/ID]", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Start of the range to compare with. Default: the hour before --from.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    compare_from: Option<When>,
    /// End of the range to compare with. By default, both ranges have the same length.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, requires = "compare_from")]
    compare_to: Option<When>,
    /// Compare with a baseline from CREATE BASELINE.
    #[arg(long, value_name = "NAME", conflicts_with = "compare_from")]
    baseline: Option<String>,
    /// Write to this file instead of standard output.
    #[arg(short = 'o', long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Output format. Default: by the file's extension, or markdown on standard output.
    #[arg(long, value_enum)]
    format: Option<FormatName>,
    /// Read a replica's local state, even without a quorum. The latest samples may be missing.
    #[arg(long)]
    stale: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum FormatName {
    Html,
    #[value(alias = "md")]
    Markdown,
    Json,
}

fn usage_error(message: impl std::fmt::Display) -> ! {
    clap::Error::raw(ErrorKind::ValueValidation, format!("{message}\n")).exit()
}

impl ReportArgs {
    fn format(&self) -> Format {
        let by_extension = |path: &Path| {
            let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
            FormatName::from_str(extension, true).unwrap_or_else(|_| {
                usage_error("cannot tell the format from the file name; use .html, .md or .json, or specify --format")
            })
        };
        match self.format.or_else(|| self.output.as_deref().map(by_extension)) {
            Some(FormatName::Html) => Format::Html,
            Some(FormatName::Json) => Format::Json,
            Some(FormatName::Markdown) | None => Format::Markdown,
        }
    }

    fn request(&self) -> Result<Request, TimeError> {
        let now = Timestamp(Utc::now().timestamp_micros());
        let resolve = |when: Option<When>, start| when.map(|when| when.resolve(now, start, &Local)).transpose();
        let from = resolve(self.from, None)?;
        let to = self.to.resolve(now, from, &Local)?.min(now);
        let from = from.unwrap_or(to.plus(-RANGE_DEFAULT_S));
        let reference = match (resolve(self.compare_from, None)?, &self.baseline) {
            (Some(start), _) => {
                Reference::Range(start, resolve(self.compare_to, Some(start))?.unwrap_or(start.plus(to.since(from))))
            }
            (None, Some(name)) => Reference::Baseline(name.clone()),
            (None, None) => Reference::Preceding,
        };
        Ok(Request { from, to, nodes: Nodes::named(&self.nodes), reference })
    }
}

/// Warns if `TZ` names a zone that is not installed, which chrono silently ignores.
fn warn_of_unknown_zone() {
    const ZONE_DIRS: [&str; 3] = ["/usr/share/zoneinfo", "/share/zoneinfo", "/etc/zoneinfo"];
    let Ok(zone) = std::env::var("TZ") else { return };
    // A POSIX rule can have a slash too, but only after a comma.
    let is_name = zone.contains('/') && !zone.contains(',') && zone != "Etc/UTC";
    if is_name && !ZONE_DIRS.iter().any(|dir| Path::new(dir).join(zone.trim_start_matches(':')).exists()) {
        output::warn("TZ is ignored, because this host has no such time zone; correct it, or install tzdata");
    }
}

/// Writes to standard error. There is nowhere to report a failure to do so.
fn print_status(text: &str) {
    let _ = write!(std::io::stderr(), "{text}");
}

pub(crate) async fn run(args: ReportArgs) -> Result<ExitCode, Error> {
    let (format, request) = (args.format(), args.request().unwrap_or_else(|error| usage_error(error)));
    warn_of_unknown_zone();
    let consistency = if args.stale { Consistency::Stale } else { Consistency::Linearizable };
    let client = args.connection.open().await?.with_consistency(consistency);
    let is_interactive = std::io::stderr().is_terminal();
    let mut progress = |Progress { step, steps, title }| {
        if is_interactive {
            print_status(&format!("{CLEAR_LINE}[{step}/{steps}] {title}"));
        }
    };
    let clear = if is_interactive { CLEAR_LINE } else { "" };
    let warn = || {
        let timeout = humantime::format_duration(client.timeout());
        let instead = if args.stale { "" } else { "; without a quorum, use --stale" };
        print_status(&format!(
            "{clear}warning: the cluster does not answer; waiting up to {timeout}. Check it with `unum doctor`{instead}\n"
        ));
    };
    let report = unum_report::collect(&CircuitBreaker::new(&client, warn), &request, &mut progress).await;
    print_status(clear);
    let mut report = report?;
    if args.stale {
        report.caveats.insert(0, Caveat::no_data("Range", STALE.into()));
    }
    let text = unum_report::render(&report, format, Local).map_err(|error| Error::Refused(error.to_string()))?;
    match &args.output {
        Some(path) => {
            let write = |mut file: OutputFile| file.write_all(text.as_bytes()).and_then(|()| file.commit());
            OutputFile::create(path, Readers::Owner).and_then(write).map_err(|e| {
                Error::Refused(format!("cannot write {}: {}", path.display(), io_error::explain_at(path, &e)))
            })?;
            let count = report.findings.len();
            let path = terminal::shown(&path.display().to_string());
            let mut tables = report.sections.iter().flat_map(|section| &section.tables);
            let has_rules = tables.any(|table| table.id == "rule_findings" && !table.rows.is_empty());
            let more = if has_rules { " from the analysis; the report also lists rule findings" } else { "" };
            print_status(&format!("wrote {path}: {count} finding{}{more}\n", if count == 1 { "" } else { "s" }));
        }
        None => crate::output::print_verbatim(text.as_bytes())?,
    }
    if report.has(Status::Withheld) {
        print_status("warning: parts of the report are withheld; it names the missing privileges\n");
    }
    if report.has(Status::Failed) {
        print_status("error: some queries failed; the report has their errors\n");
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}
