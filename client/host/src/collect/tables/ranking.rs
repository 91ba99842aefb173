//! Ranks all processes of the host by CPU usage, and then by memory.
//!
//! `sysinfo` opens four files for each process. On Linux, one is enough.

use std::collections::HashMap;
use std::time::Instant;

use sysinfo::{Process, ProcessRefreshKind, ProcessesToUpdate, System};

use crate::collect::{files, proc};

/// The unit of CPU times in `/proc`, which is the same on all current architectures.
const TICKS_PER_SECOND: f64 = 100.0;

#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    pub pid: u32,
    /// In percent of one core.
    pub cpu: f64,
    /// In a unit of the platform.
    memory: u64,
}

/// Keeps the previous CPU times.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    /// By process ID and start time, because IDs are reused.
    ticks: HashMap<(u32, u64), u64>,
    read_at: Option<Instant>,
    portable: Option<System>,
}

impl Ranking {
    /// The usage since the previous call, of at most `most` processes.
    pub(super) fn busiest(&mut self, most: usize) -> Vec<Usage> {
        let mut all = if files::has_procfs() { self.read_procfs() } else { self.read_portable() };
        all.sort_by(|a, b| b.cpu.total_cmp(&a.cpu).then(b.memory.cmp(&a.memory)).then(a.pid.cmp(&b.pid)));
        all.truncate(most);
        all
    }

    fn read_procfs(&mut self) -> Vec<Usage> {
        let (before, now) = (std::mem::take(&mut self.ticks), Instant::now());
        let seconds = self.read_at.replace(now).map(|at| (now - at).as_secs_f64()).filter(|seconds| *seconds > 0.0);
        let usage = |name: String| {
            let pid: u32 = name.parse().ok()?;
            let stat = files::text(format!("/proc/{pid}/stat"))?;
            let (ticks, started) = proc::parse_process_times(&stat)?;
            self.ticks.insert((pid, started), ticks);
            // A process without a baseline may be old, if its file could not be read.
            let used = before.get(&(pid, started)).map_or(0, |before| ticks.saturating_sub(*before));
            let cpu = seconds.map_or(0.0, |seconds| 100.0 * used as f64 / TICKS_PER_SECOND / seconds);
            Some(Usage { pid, cpu, memory: proc::parse_resident_pages(&stat)? })
        };
        files::names("/proc").into_iter().filter_map(usage).collect()
    }

    fn read_portable(&mut self) -> Vec<Usage> {
        self.portable = self.portable.take().or_else(|| System::new().ok());
        let Some(system) = &mut self.portable else { return Vec::new() };
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, memory().with_cpu());
        let usage = |process: &Process| Usage {
            pid: process.pid().as_u32(),
            cpu: process.cpu_usage().into(),
            memory: process.memory(),
        };
        system.processes().values().map(usage).collect()
    }
}

/// Even `ProcessRefreshKind::nothing()` lists threads as processes unless they are excluded.
pub(super) fn memory() -> ProcessRefreshKind {
    ProcessRefreshKind::nothing().without_tasks().with_memory()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use super::*;

    #[test]
    fn cpu_usage_from_procfs_matches_sysinfo() {
        let mut busy = Command::new("sh").args(["-c", "while :; do :; done"]).spawn().unwrap();
        let mut ranking = Ranking::default();
        let mut read = || {
            let cpu = |all: Vec<Usage>| all.iter().find(|usage| usage.pid == busy.id()).map(|usage| usage.cpu);
            cpu(ranking.read_procfs()).zip(cpu(ranking.read_portable()))
        };
        // sysinfo reports no usage for a process that had used no CPU time at the previous reading.
        let readings = [0, 500, 2000].map(|pause_ms| {
            std::thread::sleep(Duration::from_millis(pause_ms));
            read()
        });
        busy.kill().unwrap();
        busy.wait().unwrap();
        let (own, portable) = readings[2].unwrap();
        assert!((0.5..2.0).contains(&(own / portable)), "{readings:?}");
    }
}
