//! `unum-trial`: runs tests that are slow or nondeterministic, or need load, root or external tools.
//!
//! The last output line is a summary: `failover: 3 passed, 0 failed, 1 skipped`.
//!
//! Exit codes: 0 no failures, 1 a case failed, 2 usage error, 3 a guarantee was violated.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};
use unum_chaos_tests::harness::host::print_line;
use unum_chaos_tests::sql_diff;
use unum_chaos_tests::sql_diff::generate::Kind;
use unum_chaos_tests::sql_diff::runner::{Reference, Runner};
use unum_chaos_tests::sql_diff::{corpus, mariadb};
use unum_chaos_tests::trials::{ALL, Case, Trial};

const USAGE: u8 = 2;

/// The exit code for a violated guarantee.
const EXIT_VIOLATION: u8 = 3;

/// Run tests that are slow or nondeterministic, or need load, root or external tools.
#[derive(Debug, Parser)]
#[command(version)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a trial.
    Run {
        /// Trial name (see `list`).
        trial: String,
        /// Run only this case.
        #[arg(long)]
        case: Option<String>,
        /// Run only the cases of the gate and area tiers.
        #[arg(long)]
        slice: bool,
        /// Random seed for faults and workload.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Run the differential SQL test, like the `mysql` trial but with more cases and a report.
    Judge(Judge),
    /// List all trials and their cases.
    List,
}

#[derive(Debug, clap::Args)]
struct Judge {
    /// Number of statements.
    #[arg(long, default_value_t = 1000)]
    cases: usize,
    /// Random seed for statement generation.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of nodes to spread the rows over.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Kind of statements to generate.
    #[arg(long, value_enum, default_value = "expression")]
    kind: JudgedKind,
    /// Run SQLite's sqllogictest corpus from this file or directory instead, up to `--cases` queries per file.
    #[arg(long)]
    corpus: Option<std::path::PathBuf>,
    /// Run the statements in this file instead (one per line) and print each database's result.
    #[arg(long)]
    ask: Option<std::path::PathBuf>,
    /// Socket of a running MySQL server that accepts `root` without a password. Its `judge` database is dropped and
    /// recreated. By default, a temporary MySQL 8.4 is started.
    #[arg(long)]
    mysql: Option<std::path::PathBuf>,
    /// Use MySQL as the only reference, as it always is for patterns.
    #[arg(long)]
    mysql_alone: bool,
    /// Write the report to this file instead of standard output.
    #[arg(long)]
    report: Option<std::path::PathBuf>,
    /// Server binary to test. Defaults to the one from the same build.
    #[arg(long, default_value = "unumd")]
    unumd: String,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum JudgedKind {
    /// Functions and operators.
    Expression,
    /// Full SELECT statements.
    Select,
    /// Ordinary queries with ratios, JSON, nested limits, offsets and guards.
    Pattern,
    /// Syntax that MySQL lacks, compared with DuckDB.
    Extension,
    /// Every type in every argument position of every function.
    Matrix,
}

impl Judge {
    /// Runs the comparison. The last output line is the verdict, and a wrong result is a violation.
    async fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(why) = mariadb::unavailable() {
            anyhow::bail!("not run: {why}");
        }
        let mut runner = Runner::open(&self.unumd, self.nodes as usize).await?;
        let is_pattern = matches!(self.kind, JudgedKind::Pattern);
        let reference = if self.mysql_alone || is_pattern { Reference::MySql } else { Reference::MariaDb };
        match &self.mysql {
            _ if matches!(self.kind, JudgedKind::Extension) => runner.start_duckdb().await?,
            Some(socket) => runner.add_mysql(socket, reference, self.nodes as usize).await?,
            None => runner.start_mysql(reference, self.nodes as usize).await?,
        }
        if let Some(path) = &self.corpus {
            return self.run_corpus(&runner, path).await;
        }
        if let Some(path) = &self.ask {
            for sql in std::fs::read_to_string(path)?.lines().filter(|line| !line.trim().is_empty()) {
                print_stdout(&runner.format_responses(sql).await?)?;
            }
            return Ok(ExitCode::SUCCESS);
        }
        let kind = match self.kind {
            JudgedKind::Expression => Kind::Expression,
            JudgedKind::Select => Kind::Select,
            JudgedKind::Pattern => Kind::Pattern,
            JudgedKind::Extension => Kind::Extension,
            JudgedKind::Matrix => {
                let matrix = sql_diff::matrix::run(&runner, self.seed).await?;
                self.write(&matrix.text)?;
                print_stdout(&matrix.summary())?;
                return Ok(if matrix.broken() == 0 { ExitCode::SUCCESS } else { ExitCode::from(EXIT_VIOLATION) });
            }
        };
        let report = sql_diff::run(&runner, &sql_diff::Options { cases: self.cases, seed: self.seed, kind }).await?;
        self.write(&report.text())?;
        print_stdout(&report.counts.to_string())?;
        let passed = report.counts.wrong + report.counts.broken == 0;
        Ok(if passed { ExitCode::SUCCESS } else { ExitCode::from(EXIT_VIOLATION) })
    }

    async fn run_corpus(&self, runner: &Runner, path: &std::path::Path) -> anyhow::Result<ExitCode> {
        let mut tally = corpus::Tally::default();
        for (number, file) in corpus::files(path)?.iter().enumerate() {
            corpus::run(runner, file, number, self.cases, &mut tally).await?;
            print_line(&format!("{}: {tally}", file.display()));
        }
        let refusals = tally.refusals.iter().map(|(why, count)| format!("{count} × refused: {why}"));
        let lines: Vec<String> = tally.reported.iter().cloned().chain(refusals).collect();
        self.write(&format!("{tally}\n{}\n", lines.join("\n")))?;
        print_stdout(&tally.to_string())?;
        Ok(if tally.wrong == 0 { ExitCode::SUCCESS } else { ExitCode::from(EXIT_VIOLATION) })
    }

    fn write(&self, text: &str) -> std::io::Result<()> {
        match &self.report {
            Some(path) => std::fs::write(path, text),
            None => print_stdout(text),
        }
    }
}

fn main() -> anyhow::Result<ExitCode> {
    match Args::parse().command {
        Command::List => {
            for trial in ALL {
                print_stdout(&format!("{:10} {}", trial.name, trial.about))?;
                for case in trial.cases {
                    let tier = format!("{:?}", case.tier).to_lowercase();
                    print_stdout(&format!("  {tier:6} {:>5} s  {}", case.limit.as_secs(), case.name))?;
                }
            }
            Ok(ExitCode::SUCCESS)
        }
        Command::Judge(judge) => tokio::runtime::Runtime::new()?.block_on(judge.run()),
        Command::Run { trial: name, case, slice, seed } => {
            let trial =
                Trial::named(&name).with_context(|| format!("unknown trial {name:?}; see `unum-trial list`"))?;
            let is_known = |wanted: &String| trial.cases.iter().any(|case| case.name == wanted);
            if let Some(unknown) = case.as_ref().filter(|wanted| !is_known(wanted)) {
                anyhow::bail!("{name} has no case {unknown:?}; see `unum-trial list`");
            }
            if slice && case.is_none() && !trial.cases.iter().any(|case| case.in_slice()) {
                print_line(&format!("{name} has no slice, so nothing ran; omit --slice to run its cases"));
                return Ok(ExitCode::from(USAGE));
            }
            let wanted = |of: &Case| match &case {
                Some(wanted) => of.name == wanted,
                None => of.in_slice() || !slice,
            };
            let tally = trial.run(wanted, seed, print_line);
            print_stdout(&format!(
                "{name}: {} passed, {} failed, {} skipped",
                tally.passed, tally.failed, tally.skipped
            ))?;
            Ok(match tally {
                _ if tally.broken => ExitCode::from(EXIT_VIOLATION),
                _ if tally.failed > 0 || (tally.passed == 0 && tally.skipped > 0) => ExitCode::FAILURE,
                _ => ExitCode::SUCCESS,
            })
        }
    }
}

fn print_stdout(line: &str) -> std::io::Result<()> {
    writeln!(std::io::stdout(), "{line}")
}
