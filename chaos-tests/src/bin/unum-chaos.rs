//! `unum-chaos`: injects faults into clusters of real processes and checks the client histories.
//!
//! Exit codes: 0 all runs passed, 1 a run failed or could not be executed, 2 usage error.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Parser, Subcommand};
use unum_chaos_tests::checker;
use unum_chaos_tests::checker::Verdict;
use unum_chaos_tests::faults::packets;
use unum_chaos_tests::harness::host::print_line;
use unum_chaos_tests::harness::sandbox;
use unum_chaos_tests::op_log::{self, Operation};
use unum_chaos_tests::run_report::{self, Report};
use unum_chaos_tests::scenarios::planted::{PLANTED, Planted, control};
use unum_chaos_tests::scenarios::{ALL, Options, Scenario};

const HISTORY: &str = "history.ndjson";
const REPORT: &str = "report.json";
const SUMMARY: &str = "report.md";

/// Length limit for the evidence shown for a detected bug.
const EVIDENCE_CHARS_MAX: usize = 160;

/// Inject faults into clusters of real processes and check the client histories.
#[derive(Debug, Parser)]
#[command(version)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run scenarios in turn, print a report and save it with the histories. Faults that need root run in private
    /// namespaces.
    Run {
        /// Comma-separated scenario names (see `list`), or `all` for every scenario this host supports.
        #[arg(long, default_value = "all", value_delimiter = ',')]
        scenario: Vec<String>,
        /// Total duration in minutes. Each scenario runs at least once.
        #[arg(long, default_value_t = 10.0)]
        minutes: f64,
        /// Maximum seconds of fault injection per run. Each run starts a new cluster and is checked separately.
        #[arg(long, default_value_t = 40)]
        seconds: u64,
        /// Random seed for faults and workload, incremented for each run. Timing remains nondeterministic.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Output directory for reports and histories.
        #[arg(long, default_value = "chaos-out")]
        out: PathBuf,
        /// Name of the server binary, in the same directory as this program.
        #[arg(long, default_value = "unumd")]
        unumd: String,
        /// Keep the histories of failed runs only.
        #[arg(long)]
        keep_bad_only: bool,
        /// Enable authentication (by password for clients) and encryption at rest.
        #[arg(long)]
        secured: bool,
    },
    /// Check saved histories again and summarize the reports.
    Check {
        /// Output directory of `run`.
        dir: PathBuf,
    },
    /// Verify that each planted server bug is detected by its scenario within its time limit.
    Planted {
        /// Comma-separated bug names, or `all` for every bug that can be tested on this host.
        #[arg(long, default_value = "all", value_delimiter = ',')]
        bug: Vec<String>,
        /// Random seed for faults and workload.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// List all scenarios and whether this host supports them.
    List,
    /// Delay packets in the current network namespace (used internally by network faults).
    #[command(hide = true)]
    DelayPackets {
        #[arg(long)]
        max_ms: u64,
        #[arg(long)]
        seed: u64,
    },
}

fn main() -> anyhow::Result<ExitCode> {
    let good = match Args::parse().command {
        Command::Run { scenario, minutes, seconds, seed, out, unumd, keep_bad_only, secured } => {
            let scenarios = named(&scenario)?;
            if let Some(code) = enter_sandbox(&scenarios)? {
                return Ok(code);
            }
            let runs = Runs { out, unumd, keep_bad_only, secured, seconds };
            tokio::runtime::Runtime::new()?.block_on(runs.run(&scenarios, minutes, seed))?
        }
        Command::Check { dir } => check_again(&dir)?,
        Command::Planted { bug, seed } => {
            let bugs = bugs(&bug)?;
            let scenarios: Vec<_> = bugs.iter().map(|planted| planted.scenario()).collect();
            if let Some(code) = enter_sandbox(&scenarios)? {
                return Ok(code);
            }
            tokio::runtime::Runtime::new()?.block_on(detect_bugs(&bugs, seed))?
        }
        Command::List => {
            for scenario in ALL {
                let why = match scenario.rig.hosts && !sandbox::is_inside() {
                    true => sandbox::unavailable(),
                    false => scenario.unavailable(),
                };
                let cannot = why.map(|why| format!(" (unavailable: {why})")).unwrap_or_default();
                print_stdout(&format!("{:18} {}{cannot}", scenario.name, scenario.about))?;
            }
            true
        }
        Command::DelayPackets { max_ms, seed } => {
            packets::delay(Duration::from_millis(max_ms), seed)?;
            true
        }
    };
    Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Reruns this command in a sandbox if possible, and returns its exit code. Some scenarios require the sandbox, and it
/// cleans up after a killed run.
fn enter_sandbox(scenarios: &[&'static Scenario]) -> anyhow::Result<Option<ExitCode>> {
    if sandbox::is_inside() {
        sandbox::prepare()?;
    } else {
        match sandbox::unavailable() {
            None => return Ok(Some(sandbox::run_inside()?)),
            Some(why) if scenarios.iter().any(|scenario| scenario.rig.hosts || scenario.rig.disks) => {
                print_line(&format!("no sandbox: {why}"));
            }
            Some(_) => {}
        }
    }
    Ok(None)
}

fn bugs(names: &[String]) -> anyhow::Result<Vec<&'static Planted>> {
    if names == ["all"] {
        return Ok(PLANTED.iter().collect());
    }
    let names_of_all = || PLANTED.iter().map(|planted| planted.bug).collect::<Vec<_>>().join(", ");
    let mut bugs = Vec::new();
    for name in names {
        let named = Planted::named(name);
        anyhow::ensure!(!named.is_empty(), "unknown bug {name:?}; use one of {}", names_of_all());
        bugs.extend(named);
    }
    Ok(bugs)
}

/// Tries to detect each planted bug, after a control run of its scenario without the bug.
async fn detect_bugs(bugs: &[&'static Planted], seed: u64) -> anyhow::Result<bool> {
    let mut controlled = Vec::new();
    let mut lines =
        vec!["| planted | scenario | within s | found after s | by |".to_owned(), "|---|---|---|---|---|".to_owned()];
    let (mut found, mut looked_for) = (0, 0);
    for planted in bugs {
        if let Some(why) = planted.unavailable() {
            print_line(&format!("skipped: {}: {why}", planted.bug));
            continue;
        }
        if !controlled.contains(&planted.scenario) {
            print_line(&format!("{} without a bug", planted.scenario));
            control(planted.scenario(), seed).await?;
            controlled.push(planted.scenario);
        }
        print_line(&format!("{} in {}", planted.bug, planted.scenario));
        looked_for += 1;
        let (after, by) = match planted.detect(seed).await? {
            Some(caught) => {
                found += 1;
                let by: String = caught.by.chars().take(EVIDENCE_CHARS_MAX).collect();
                (format!("{:.0}", caught.after.as_secs_f64()), by.replace('|', "/").replace('\n', " "))
            }
            None => ("**not found**".to_owned(), String::new()),
        };
        print_line(&format!("  {after} {by}"));
        let within = planted.within.as_secs();
        lines.push(format!("| {} | {} | {within} | {after} | {by} |", planted.bug, planted.scenario));
    }
    lines.push(format!("\n{found} of {looked_for} found"));
    print_stdout(&lines.join("\n"))?;
    Ok(found == looked_for && looked_for > 0)
}

fn named(names: &[String]) -> anyhow::Result<Vec<&'static Scenario>> {
    if names == ["all"] {
        return Ok(ALL.iter().collect());
    }
    let named = |name: &String| {
        Scenario::named(name).with_context(|| format!("unknown scenario {name:?}; see `unum-chaos list`"))
    };
    names.iter().map(named).collect()
}

/// Options shared by all runs.
struct Runs {
    out: PathBuf,
    unumd: String,
    keep_bad_only: bool,
    secured: bool,
    seconds: u64,
}

impl Runs {
    /// Runs the scenarios in turn until the time is over, each at least once.
    async fn run(&self, scenarios: &[&'static Scenario], minutes: f64, seed: u64) -> anyhow::Result<bool> {
        let started = Instant::now();
        let time = Duration::from_secs_f64(60.0 * minutes);
        let mut runnable = Vec::new();
        // Skipped scenarios and the reasons, for the report.
        let mut not_run = Vec::new();
        for scenario in scenarios {
            let unsecured = || self.secured.then(|| scenario.unavailable_secured()).flatten();
            match scenario.unavailable().or_else(unsecured) {
                None => runnable.push(*scenario),
                Some(why) => not_run.push(format!("not run: {}: {why}", scenario.name)),
            }
        }
        not_run.iter().for_each(|line| print_line(line));
        anyhow::ensure!(!runnable.is_empty(), "no scenario can run here");
        let each = Duration::from_secs(self.seconds).min(time / runnable.len() as u32).max(Duration::from_secs(3));
        let mut good = true;
        let mut reports = Vec::new();
        for (number, scenario) in runnable.iter().cycle().enumerate() {
            if number >= runnable.len() && started.elapsed() >= time {
                break;
            }
            let seed = seed + number as u64;
            print_line(&format!("{}, seed {seed}, {} s", scenario.name, each.as_secs()));
            let logs = Some(self.dir_of(scenario.name, seed));
            let options =
                Options { unumd: self.unumd.clone(), secured: self.secured, logs, ..Options::new(each, seed) };
            match scenario.run(&options).await {
                Ok((report, history)) => {
                    print_line(&format!("  {}", report.verdict));
                    self.keep(&report, &history)?;
                    good &= report.valid;
                    reports.push(report);
                }
                Err(error) => {
                    print_line(&format!("  could not run: {error:#}"));
                    not_run.push(format!("could not run: {}, seed {seed}: {error:#}", scenario.name));
                    good = false;
                }
            }
            std::fs::create_dir_all(&self.out)?;
            std::fs::write(self.out.join(SUMMARY), summary(&reports, &not_run))?;
        }
        print_stdout(summary(&reports, &not_run).trim_end())?;
        Ok(good)
    }

    fn dir_of(&self, scenario: &str, seed: u64) -> PathBuf {
        self.out.join(format!("{scenario}-{seed}"))
    }

    fn keep(&self, report: &Report, history: &[Operation]) -> anyhow::Result<()> {
        let dir = self.dir_of(&report.scenario, report.seed);
        std::fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
        if !report.valid || !self.keep_bad_only {
            op_log::save(&dir.join(HISTORY), history)?;
        } else if dir.join(HISTORY).exists() {
            // Remove the history of an earlier run with the same name.
            std::fs::remove_file(dir.join(HISTORY))?;
        }
        std::fs::write(dir.join(REPORT), serde_json::to_string_pretty(report)?)?;
        Ok(())
    }
}

fn summary(reports: &[Report], not_run: &[String]) -> String {
    not_run.iter().fold(run_report::markdown(reports), |text, line| text + "\n" + line + "\n")
}

fn print_stdout(line: &str) -> std::io::Result<()> {
    writeln!(std::io::stdout(), "{line}")
}

fn check_again(dir: &Path) -> anyhow::Result<bool> {
    let mut dirs = std::fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    dirs.sort();
    let mut good = true;
    let mut reports: Vec<Report> = Vec::new();
    for dir in dirs.iter().filter(|dir| dir.join(REPORT).is_file()) {
        let report: Report = serde_json::from_slice(&std::fs::read(dir.join(REPORT))?)?;
        // The report also covers failures that the history cannot show, such as diverged or unrecovered replicas.
        good &= report.valid;
        reports.push(report);
        if dir.join(HISTORY).is_file() {
            let verdict = checker::check(&op_log::load(&dir.join(HISTORY))?);
            print_stdout(&format!("{}: {verdict}", dir.file_name().unwrap_or_default().to_string_lossy()))?;
            good &= verdict == Verdict::Valid;
        }
    }
    anyhow::ensure!(!reports.is_empty(), "{} has no reports; `run --out` writes some", dir.display());
    print_stdout(run_report::markdown(&reports).trim_end())?;
    Ok(good)
}
