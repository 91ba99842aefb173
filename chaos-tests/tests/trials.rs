//! Presents each trial case of the gate and area tiers as an ignored test.

use std::io::Write;
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Failed, Trial};
use unum_chaos_tests::harness::cluster::binary;
use unum_chaos_tests::trials::ALL;

const LEFT_TO_CI: &str = "note: `.ci/run all` also runs the ignored tests; see CONTRIBUTING.md.";

fn run(trial: &str, case: &str) -> Result<(), Failed> {
    let status = Command::new(binary("unum-trial")?).args(["run", trial, "--case", case]).status()?;
    if status.success() { Ok(()) } else { Err(format!("unum-trial run {trial} --case {case}: {status}").into()) }
}

fn main() -> std::io::Result<ExitCode> {
    let mut arguments = Arguments::from_args();
    // Default to one thread, because trials depend on timing. They run concurrently only under nextest's scheduling
    // rules.
    arguments.test_threads.get_or_insert(1);
    let cases = ALL.iter().flat_map(|trial| trial.cases.iter().map(move |case| (trial.name, case)));
    let tests = cases.filter(|(_, case)| case.in_slice()).map(|(trial, case)| {
        Trial::test(format!("{trial}::{}", case.name), move || run(trial, case.name)).with_ignored_flag(true)
    });
    let conclusion = libtest_mimic::run(&arguments, tests.collect());
    if conclusion.num_ignored > 0 {
        let by_command = ALL.iter().filter(|trial| !trial.cases.iter().any(|case| case.in_slice()));
        let by_command = by_command.map(|trial| trial.name).collect::<Vec<_>>().join(", ");
        writeln!(
            std::io::stderr(),
            "{LEFT_TO_CI}\nnote: these trials have no slice, and run only by command: {by_command}"
        )?;
    }
    Ok(conclusion.exit_code())
}
