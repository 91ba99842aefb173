//! Resource usage of a process and its children, from `/proc`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use procfs::process::{FDTarget, Process, Stat};
use procfs::{CurrentSI, KernelStats};

use super::facts::{ProcessFacts, ProcessSelector};
use super::scan_pause;
use crate::collect::{files, proc};

/// How long the result of a search by port is reused. The search reads every socket and open file on the host.
const SEARCH_INTERVAL: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Reader {
    listener: Option<Listener>,
    family: Option<Family>,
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
            ProcessSelector::PidFile(path, thread, port) => {
                in_file(&path).or_else(|| mariadb_of(thread?)).or_else(|| self.listening(port))?
            }
        };
        self.facts(pid)
    }

    fn facts(&mut self, pid: i32) -> Option<ProcessFacts> {
        let stat = Process::new(pid).ok()?.stat().ok()?;
        self.family.take_if(|family| !family.is_current(&stat));
        let family = self.family.get_or_insert_with(|| Family::read(&stat));
        let ticks = procfs::ticks_per_second() as f64;
        // The CPU time of reaped children is accounted to their parent.
        let of_ended = (stat.cutime + stat.cstime).max(0) as f64;
        let of_living = (stat.utime + stat.stime + family.descendants_ticks()) as f64;
        Some(ProcessFacts {
            cpu_s: Some((of_living + of_ended) / ticks),
            memory: Some(family.memory),
            heap: None,
            open_files: family.open_files,
            threads: Some(family.threads),
            started_at_us: started_at_us(stat.starttime as f64 / ticks),
            found_by: None,
        })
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

/// The MariaDB server that has this thread. With socket activation, its port belongs to root and does not identify it.
fn mariadb_of(thread: i32) -> Option<i32> {
    let pid = Process::new(thread).ok()?.status().ok()?.tgid;
    named(pid, "mariadbd").or_else(|| named(pid, "mysqld"))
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
    let (inodes, owners): (Vec<u64>, Vec<u32>) = all.filter(is_it).map(|socket| (socket.inode, socket.uid)).unzip();
    let owner = *owners.first()?;
    let has = |process: &Process| {
        let mut open = process.fd().into_iter().flatten().flatten();
        open.any(|file| matches!(file.target, FDTarget::Socket(inode) if inodes.contains(&inode)))
    };
    let found = procfs::process::all_processes().ok()?.flatten().find(has).or_else(|| only_process_of(owner));
    // docker-proxy only forwards to the real server in a container.
    let process = found.filter(|found| found.stat().is_ok_and(|stat| stat.comm != "docker-proxy"));
    Some(Listener { port, process, found_at: Instant::now() })
}

/// The process of a user who runs exactly one. Only that user and root can see which process has a socket.
fn only_process_of(uid: u32) -> Option<Process> {
    let all = procfs::process::all_processes().ok()?.flatten();
    // The directory of a process that has changed its user belongs to root.
    let mut own = all.filter(|process| process.status().is_ok_and(|status| status.euid == uid));
    own.next().filter(|_| own.next().is_none())
}

/// Converts seconds since boot to a Unix timestamp.
fn started_at_us(seconds: f64) -> Option<i64> {
    let booted = KernelStats::current().ok()?.btime;
    Some(i64::try_from(booted).ok()? * 1_000_000 + (seconds * 1e6) as i64)
}

/// The children that one thread of a process has started.
fn children(pid: i32, thread: &str) -> Vec<i32> {
    let list = files::text(format!("/proc/{pid}/task/{thread}/children")).unwrap_or_default();
    list.split_whitespace().filter_map(|child| child.parse().ok()).collect()
}

/// What only a walk over all threads and descendants of a process reveals. PostgreSQL has a child for each connection,
/// and MySQL a thread. Their files are read directly, because `procfs` parses every field and opens each directory.
#[derive(Debug)]
struct Family {
    /// The main process's ID and start time.
    main: (i32, u64),
    /// Includes the main process.
    members: BTreeSet<i32>,
    memory: u64,
    open_files: Option<u64>,
    threads: u64,
    read_at: Instant,
}

impl Family {
    fn read(main: &Stat) -> Self {
        let (mut members, mut unvisited) = (BTreeSet::new(), vec![main.pid]);
        let (mut own_kib, mut shared_kib, mut threads, mut open_files) = (0u64, 0u64, 0u64, Some(0u64));
        while let Some(pid) = unvisited.pop() {
            let Some(status) = files::text(format!("/proc/{pid}/status")) else { continue };
            let Ok(process) = Process::new(pid) else { continue };
            if !members.insert(pid) {
                continue;
            }
            let number = |name: &str| proc::parse_status_number(&status, name).unwrap_or(0);
            let own_threads = number("Threads");
            let ids = if own_threads == 1 { vec![pid.to_string()] } else { files::names(format!("/proc/{pid}/task")) };
            unvisited.extend(ids.iter().flat_map(|thread| children(pid, thread)));
            own_kib += number("RssAnon");
            // Count shared memory once, using the largest value among the processes.
            shared_kib = shared_kib.max(number("RssShmem") + number("RssFile"));
            threads += own_threads;
            open_files = open_files.zip(process.fd_count().ok()).map(|(sum, count)| sum + count as u64);
        }
        let memory = (own_kib + shared_kib) * 1024;
        Self { main: (main.pid, main.starttime), members, memory, open_files, threads, read_at: Instant::now() }
    }

    fn is_current(&self, main: &Stat) -> bool {
        // The walk reads four files for each process, and the host's process list only one.
        self.main == (main.pid, main.starttime) && self.read_at.elapsed() < scan_pause(self.threads) * 4
    }

    /// The CPU time of the main process's living descendants, in ticks. Includes connections opened since the walk.
    fn descendants_ticks(&self) -> u64 {
        let (main, mut pids) = (self.main.0, self.members.clone());
        pids.extend(children(main, &main.to_string()));
        pids.remove(&main);
        let ticks = |pid: i32| {
            let stat = files::text(format!("/proc/{pid}/stat"))?;
            // An unrelated process may have reused a member's ID.
            let is_member = self.members.contains(&proc::parse_parent(&stat)?);
            proc::parse_process_times(&stat).filter(|_| is_member).map(|(ticks, _)| ticks)
        };
        pids.into_iter().filter_map(ticks).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Command, Stdio};
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn usage_includes_the_descendants() {
        // The inner shell works, reports that, and waits until its input closes.
        let script = "sh -c 'i=0; while [ $i -lt 100000 ]; do i=$((i + 1)); done; echo; read line'; true";
        let mut shell =
            Command::new("sh").args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        shell.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let family = Family::read(&Process::new(i32::try_from(shell.id()).unwrap()).unwrap().stat().unwrap());
        let child = Process::new(*family.members.iter().find(|pid| **pid != family.main.0).unwrap()).unwrap();
        let ticks_of_child = || child.stat().map(|stat| stat.utime + stat.stime).unwrap();
        let (before, ticks, after) = (ticks_of_child(), family.descendants_ticks(), ticks_of_child());
        shell.wait().unwrap();
        assert!(before > 0 && (before..=after).contains(&ticks), "{before} {ticks} {after}");
        assert!(family.threads == 2 && family.memory > 0, "{family:?}");
    }

    #[test]
    fn server_with_many_threads_is_not_walked_at_every_read() {
        let (mut reader, pid, end) = (Reader::default(), i32::try_from(std::process::id()).unwrap(), Barrier::new(501));
        let first = std::thread::scope(|scope| {
            for _ in 0..500 {
                scope.spawn(|| end.wait());
            }
            let first = reader.facts(pid);
            end.wait();
            first
        });
        let (first, second) = (first.unwrap(), reader.facts(pid).unwrap());
        assert!(first.threads > Some(500) && second.threads == first.threads, "{first:?} {second:?}");
    }
}
