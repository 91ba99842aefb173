//! Resource usage of a process and its children, from `/proc`.

use std::path::Path;
use std::time::{Duration, Instant};

use procfs::process::{FDTarget, Process, Status};
use procfs::{CurrentSI, KernelStats};

use super::facts::{ProcessFacts, ProcessSelector};

/// How long the result of a search by port is reused. The search reads every socket and open file on the host.
const SEARCH_INTERVAL: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Reader {
    listener: Option<Listener>,
}

#[derive(Debug)]
struct Listener {
    port: u16,
    /// `None` if the agent may not inspect the process. The handle fails after an exit, even if the PID is reused.
    process: Option<Process>,
    found_at: Instant,
}

impl Reader {
    pub(super) fn read(&mut self, found_by: ProcessSelector) -> Option<ProcessFacts> {
        let pid = match found_by {
            ProcessSelector::Pid(pid, name) => named(i32::try_from(pid).ok()?, &name)?,
            ProcessSelector::Child(pid, name) => {
                named(Process::new(i32::try_from(pid).ok()?).ok()?.stat().ok()?.ppid, &name)?
            }
            ProcessSelector::PidFile(path, port) => in_file(&path).or_else(|| self.listening(port))?,
        };
        facts(pid)
    }

    fn listening(&mut self, port: u16) -> Option<i32> {
        let is_current = |known: &Listener| {
            known.port == port
                && known.found_at.elapsed() < SEARCH_INTERVAL
                && known.process.as_ref().is_none_or(Process::is_alive)
        };
        self.listener = self.listener.take().filter(is_current).or_else(|| find_listener(port));
        Some(self.listener.as_ref()?.process.as_ref()?.pid)
    }
}

fn named(pid: i32, name: &str) -> Option<i32> {
    Process::new(pid).ok()?.stat().ok()?.comm.starts_with(name).then_some(pid)
}

fn in_file(path: &Path) -> Option<i32> {
    std::fs::read_to_string(path).ok()?.lines().next()?.trim().parse().ok()
}

/// Returns `None` if nothing listens on `port`.
fn find_listener(port: u16) -> Option<Listener> {
    let four = procfs::net::tcp().ok()?.into_iter();
    let all = four.chain(procfs::net::tcp6().into_iter().flatten());
    let is_it = |socket: &procfs::net::TcpNetEntry| {
        socket.state == procfs::net::TcpState::Listen && socket.local_address.port() == port
    };
    let inodes: Vec<u64> = all.filter(is_it).map(|socket| socket.inode).collect();
    if inodes.is_empty() {
        return None;
    }
    let has = |process: &Process| {
        let mut files = process.fd().into_iter().flatten().flatten();
        files.any(|file| matches!(file.target, FDTarget::Socket(inode) if inodes.contains(&inode)))
    };
    let found = procfs::process::all_processes().ok()?.flatten().find(has);
    // docker-proxy only forwards to the real server in a container.
    let process = found.filter(|found| found.stat().is_ok_and(|stat| stat.comm != "docker-proxy"));
    Some(Listener { port, process, found_at: Instant::now() })
}

/// Converts seconds since boot to a Unix timestamp.
fn started_at_us(seconds: f64) -> Option<i64> {
    let booted = KernelStats::current().ok()?.btime;
    Some(i64::try_from(booted).ok()? * 1_000_000 + (seconds * 1e6) as i64)
}

fn facts(pid: i32) -> Option<ProcessFacts> {
    let main = Process::new(pid).ok()?;
    let stat = main.stat().ok()?;
    let ticks = procfs::ticks_per_second() as f64;
    let mut all = vec![main];
    let mut looked = 0;
    // Include descendants: PostgreSQL backends are children of the listener.
    while let Some(process) = all.get(looked) {
        looked += 1;
        let children = process.tasks().into_iter().flatten().flatten().filter_map(|task| task.children().ok());
        let children: Vec<u32> = children.flatten().collect();
        all.extend(children.into_iter().filter_map(|child| Process::new(i32::try_from(child).ok()?).ok()));
    }
    // The CPU time of reaped children is accounted to their parent.
    let of_ended = (stat.cutime + stat.cstime).max(0) as f64;
    let cpu = all.iter().filter_map(|process| process.stat().ok()).map(|stat| (stat.utime + stat.stime) as f64);
    let states: Vec<Status> = all.iter().filter_map(|process| process.status().ok()).collect();
    let own: u64 = states.iter().filter_map(|status| status.rssanon).sum();
    // Count shared memory once, using the largest value among the processes.
    let shared = |status: &Status| Some(status.rssshmem? + status.rssfile?);
    let files: Vec<usize> = all.iter().filter_map(|process| process.fd_count().ok()).collect();
    Some(ProcessFacts {
        cpu_s: Some((cpu.sum::<f64>() + of_ended) / ticks),
        memory: Some((own + states.iter().filter_map(shared).max().unwrap_or(0)) * 1024),
        heap: None,
        open_files: (files.len() == all.len()).then(|| files.iter().sum::<usize>() as u64),
        threads: Some(states.iter().map(|status| status.threads).sum()),
        started_at_us: started_at_us(stat.starttime as f64 / ticks),
        found_by: None,
    })
}
