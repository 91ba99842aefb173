//! `processes`: the busiest processes of the host, by CPU time and then by memory.

use std::collections::HashMap;

use sysinfo::{Pid, Process, ProcessesToUpdate, System, UpdateKind};
use unum_proto::model::Row;
use unum_proto::model::secrets::redacted;
use unum_proto::schemas::PublishedTable;
use unum_proto::typed_rows;

use super::clipped;
use super::ranking::{self, Ranking};
use crate::collect::{files, proc};

typed_rows! {
    const COLUMNS;
    fn row(process: &Process, cpu: f64, users: &HashMap<String, String>, has_command: bool) {
        let pid = process.pid().as_u32();
        let user = process.user_id().map(|id| id.to_string());
        let threads = files::text(format!("/proc/{pid}/status")).and_then(|status| proc::parse_threads(&status));
        let words: Vec<_> = process.cmd().iter().filter(|_| has_command).map(|word| word.to_string_lossy()).collect();
        let command = (!words.is_empty()).then(|| clipped(redacted(&words.join(" "), [])));
    }
    "pid": UInt64, "Process ID" => pid;
    "ppid": UInt64, "Parent process ID" => process.parent().map(Pid::as_u32);
    "user": Text, "Owner's user name, or user ID if there is no name" => user.map(|id| users.get(&id).cloned().unwrap_or(id));
    "name": Text, "Process name" => clipped(process.name().to_string_lossy().trim().to_owned());
    "state": Text, "Process state, such as running, sleeping or zombie" => process.status().to_string().to_lowercase();
    "cpu": Float64, "CPU usage since the last push, in percent of one core" => (cpu * 100.0).round() / 100.0;
    "memory": UInt64, "Resident memory in bytes" => process.memory();
    "threads": UInt64, "Number of threads (Linux only)" => threads;
    "started_at": Timestamp, "Process start time" => i64::try_from(process.start_time().saturating_mul(1_000_000)).unwrap_or(i64::MAX);
    "command": Text, "Command line with likely secrets masked; NULL for kernel threads or if the agent runs without --command-lines" => command;
}

pub(in crate::collect) const TABLE: PublishedTable = PublishedTable {
    name: "processes",
    comment: "Top processes on the host, ranked by CPU time, then memory",
    key: None,
    counters: None,
    columns: COLUMNS,
};

/// Reads the `processes` rows, keeping the previous CPU times to compute usage.
#[derive(Debug)]
pub(in crate::collect) struct Reader {
    ranking: Ranking,
    rows_max: usize,
    command_lines: bool,
}

impl Reader {
    /// Takes the CPU baseline. Command lines are opt-in because they may hold secrets that masking misses.
    pub(in crate::collect) fn new(rows_max: usize, command_lines: bool) -> Self {
        let mut reader = Self { ranking: Ranking::default(), rows_max, command_lines };
        reader.ranking.busiest(0);
        reader
    }

    /// Returns a row per process, busiest first. Calls must be at least 200 ms apart to measure CPU usage.
    pub(in crate::collect) fn read(&mut self) -> Vec<Row> {
        let busiest = self.ranking.busiest(self.rows_max);
        // An earlier `System` would keep the name that a process had before `exec`.
        let Ok(mut system) = System::new() else { return Vec::new() };
        let pids: Vec<Pid> = busiest.iter().map(|usage| Pid::from_u32(usage.pid)).collect();
        let command = if self.command_lines { UpdateKind::Always } else { UpdateKind::Never };
        let details = ranking::memory().with_cmd(command).with_user(UpdateKind::Always);
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&pids), false, details);
        let users = proc::parse_passwd(&files::text("/etc/passwd").unwrap_or_default());
        let processes = pids.iter().zip(busiest).filter_map(|(pid, usage)| Some((system.process(*pid)?, usage.cpu)));
        processes.map(|(process, cpu)| row(process, cpu, &users, self.command_lines)).collect()
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn process_name_is_updated_after_exec() {
        let mut shell = Command::new("sh");
        let mut child =
            shell.args(["-c", "read a; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut reader = Reader::new(usize::MAX, false);
        child.stdin.as_mut().unwrap().write_all(b"go\nx").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let row = reader.read().into_iter().find(|row| row[0] == u64::from(child.id()).into());
        child.wait().unwrap();
        assert_eq!(row.unwrap()[3], "cat".into());
    }
}
