//! The worker processes of a program, such as nginx, that reloads by replacing them.
//!
//! Its reload command only sends a signal. A new worker shows that the reload has worked, and the old file is in use
//! until the old workers have exited.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};
use unum_proto::io_error::explain_at;

pub(super) type Workers = BTreeSet<Pid>;

/// The children of the process in `pid_file`. A program that does not run has none.
pub(super) fn list(pid_file: &Path) -> Result<Workers, String> {
    let text = match std::fs::read_to_string(pid_file) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => {
            read.map_err(|error| format!("cannot read {}: {}", pid_file.display(), explain_at(pid_file, &error)))?
        }
    };
    // A program empties the file before it writes it.
    if text.trim().is_empty() {
        return Ok(Workers::new());
    }

    let not_a_pid = |_| format!("{} does not hold one process ID; pass the master process's file", pid_file.display());
    let master: Pid = text.trim().parse().map_err(not_a_pid)?;
    running(ProcessesToUpdate::All, |process| process.parent() == Some(master))
}

/// Those of the workers that have not exited.
pub(super) fn still_running(workers: &Workers) -> Result<Workers, String> {
    running(ProcessesToUpdate::Some(&Vec::from_iter(workers.iter().copied())), |_| true)
}

fn running(among: ProcessesToUpdate<'_>, is_wanted: impl Fn(&Process) -> bool) -> Result<Workers, String> {
    let mut system = System::new().map_err(|error| format!("cannot list processes: {error}"))?;
    system.refresh_processes_specifics(among, true, ProcessRefreshKind::nothing().without_tasks());
    let alive = system.processes().values().filter(|process| process.status() != ProcessStatus::Zombie);
    Ok(alive.filter(|process| is_wanted(process)).map(Process::pid).collect())
}
