//! A temporary directory in which a server's program runs without privileges, and with limits on memory and files.

use std::path::PathBuf;

use tempfile::TempDir;
use tokio::process::Command;

use super::{Installation, LIMIT};
use crate::config::command::run_alone;
use crate::readers::context::Context;

/// The user and group `nobody`, for an agent that runs as root.
const NOBODY: u32 = 65_534;

/// The live server may be on the same file system.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// The largest file, in blocks of 512 bytes.
const FILE_BLOCKS_MAX: u64 = 512 * 1024;

const OUTPUT_BYTES_MAX: usize = 1024 * 1024;

/// What a program has printed, and whether it has succeeded.
pub(in crate::engines) struct Output {
    pub is_success: bool,
    pub text: String,
}

pub(in crate::engines) struct Sandbox {
    directory: TempDir,
    program: PathBuf,
    /// Half of the available memory.
    memory_kib: u64,
}

impl Sandbox {
    /// The error says why no test is possible.
    pub(in crate::engines) async fn new(context: &Context, installation: Installation) -> Result<Self, String> {
        let (name, series) = (installation.names[0], installation.series.clone());
        let prepared = context.read_files(move || (installation.candidates(), temporary_directory(), memory_kib()));
        let (programs, directory, memory_kib) = prepared.await.ok_or("the host's file systems do not answer")?;
        let directory = directory.map_err(|error| format!("the agent cannot use its temporary directory ({error})"))?;
        let memory_kib = memory_kib.map_err(|error| format!("the available memory is unknown ({error})"))?;
        let mut sandbox = Self { directory, program: PathBuf::new(), memory_kib };
        for program in programs {
            sandbox.program = program;
            if sandbox.run(r#"exec "$PROGRAM" --version"#, "").await?.text.contains(&series) {
                return Ok(sandbox);
            }
        }
        Err(format!("the agent finds no {name} of the server's version; add its directory to the agent's PATH"))
    }

    /// Runs a shell script, which finds the program in `$PROGRAM` and its limit on memory in `$MEMORY_KIB`.
    pub(in crate::engines) async fn run(&self, script: &str, input: &str) -> Result<Output, String> {
        // If memory runs out all the same, the kernel must not choose the live server.
        let limited = format!(
            "exec 2>&1; ulimit -c 0; ulimit -f {FILE_BLOCKS_MAX}; ulimit -d $MEMORY_KIB; \
             echo 1000 > /proc/self/oom_score_adj; {script}"
        );
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(limited).current_dir(self.directory.path()).env_clear();
        shell.env("PATH", "/usr/bin:/bin").env("PROGRAM", &self.program).env("MEMORY_KIB", self.memory_kib.to_string());
        if rustix::process::geteuid().is_root() {
            shell.uid(NOBODY).gid(NOBODY);
        }
        let ended = run_alone(shell, input.into(), OUTPUT_BYTES_MAX, LIMIT).await?;
        if ended.status.code().is_none() {
            return Err(format!("a test ended with {}", ended.status));
        }
        // The directory's name would only confuse the reader of a message.
        let directory = format!("{}/", self.directory.path().display());
        let text = String::from_utf8_lossy(&ended.output).replace(&directory, "");
        Ok(Output { is_success: ended.status.success(), text })
    }
}

fn temporary_directory() -> std::io::Result<TempDir> {
    let directory = tempfile::Builder::new().prefix("unum-start-").tempdir()?;
    let space = rustix::fs::statvfs(directory.path())?;
    if space.f_bavail.saturating_mul(space.f_frsize) < FREE_BYTES_MIN {
        return Err(std::io::Error::other("less than 1 GiB is free"));
    }
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(directory.path(), Some(NOBODY), Some(NOBODY))?;
    }
    Ok(directory)
}

fn memory_kib() -> Result<u64, sysinfo::Error> {
    let mut system = sysinfo::System::new()?;
    system.refresh_memory();
    let in_cgroup = system.cgroup_limits().map_or(u64::MAX, |limits| limits.total_memory.saturating_sub(limits.rss));
    Ok(system.available_memory().min(in_cgroup) / 2 / 1024)
}
