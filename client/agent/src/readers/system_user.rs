//! Lets root act as another system user, for a login over a Unix socket or an edit of that user's file.

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use crate::source::{SourceError, within};

#[derive(Debug, Clone, Copy)]
pub(crate) struct SystemUser {
    pub uid: u32,
    gid: u32,
}

/// The value of a line of `/proc/PID/status`.
pub(crate) fn process_status(pid: u32, name: &str) -> Result<String, String> {
    let path = format!("/proc/{pid}/status");
    let status = std::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.map(|value| value.trim().to_owned()).ok_or_else(|| format!("{path} has no {name}"))
}

impl SystemUser {
    pub(crate) const ROOT: Self = Self { uid: 0, gid: 0 };

    pub(crate) fn owning(file: &Metadata) -> Self {
        Self { uid: file.uid(), gid: file.gid() }
    }

    pub(crate) fn running(pid: u32) -> Option<Self> {
        let id = |name: &str| process_status(pid, name).ok()?.split_whitespace().next()?.parse::<u32>().ok();
        Some(Self { uid: id("Uid")?, gid: id("Gid")? })
    }

    /// Runs `work` as this user, on a thread of its own. Blocks the caller, so it is only for commands.
    pub(crate) fn run<T: Send>(self, work: impl FnOnce() -> T + Send) -> Result<T, String> {
        let joined = std::thread::scope(|scope| scope.spawn(move || self.assume().map(|()| work())).join());
        let result = joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        result.map_err(|error| format!("cannot act as user {}: {error}; run the command as root", self.uid))
    }

    /// Like [`Self::run`], for a call that opens and closes its own connections.
    pub(crate) fn call<T: Send>(
        self,
        limit: Duration,
        call: impl Future<Output = Result<T, SourceError>> + Send,
    ) -> Result<T, SourceError> {
        self.run(move || -> Result<T, SourceError> {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(|error| error.to_string())?.block_on(within(limit, call))
        })?
    }

    /// Changes only the thread's groups and effective IDs. The user therefore cannot inspect or signal this process.
    #[cfg(target_os = "linux")]
    fn assume(self) -> io::Result<()> {
        use rustix::thread::{Gid, Uid, set_thread_groups, set_thread_res_gid, set_thread_res_uid};
        if self.uid != 0 && rustix::process::geteuid().is_root() {
            set_thread_groups(&[])?;
        }
        set_thread_res_gid(None::<Gid>, Gid::from_raw(self.gid), None::<Gid>)?;
        set_thread_res_uid(None::<Uid>, Uid::from_raw(self.uid), None::<Uid>)?;
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    fn assume(self) -> io::Result<()> {
        Err(io::Error::other(format!("only Linux can give a thread the IDs {}:{}", self.uid, self.gid)))
    }
}
