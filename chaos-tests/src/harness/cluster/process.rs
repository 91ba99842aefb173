//! Child processes that log to a file and are stopped when the test ends.

use std::fs::File;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use crate::harness::host::ToolFailed;

/// The environment variable for the state directory of `unum`.
const STATE_DIRECTORY: &str = "UNUM_STATE_DIR";

const SIGKILL: i32 = 9;

/// A running child. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a program, appending its output to `log`. The state directory is next to `log`, so a restarted publisher
    /// keeps its instance ID.
    pub fn spawn(program: &Path, args: &[String], log: &Path) -> anyhow::Result<Self> {
        let out = File::options().create(true).append(true).open(log)?;
        let child = Command::new(program)
            .args(args)
            .env(STATE_DIRECTORY, log.with_extension("state"))
            .stdin(Stdio::null())
            .stdout(out.try_clone()?)
            .stderr(out)
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        Ok(Self { child, log: log.to_owned() })
    }

    /// The exit code and log, or `None` if the process is still running. There is no exit code after a fatal signal.
    pub fn ended(&mut self) -> anyhow::Result<Option<(Option<i32>, String)>> {
        Ok(self.child.try_wait()?.map(|status| (status.code(), self.log())))
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The combined stdout and stderr so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_else(|e| format!("no log: {e}"))
    }

    /// Sends the named signal, such as `STOP`, `CONT` or `TERM`.
    pub fn signal(&self, name: &str) -> anyhow::Result<()> {
        signal(self.child.id(), name)
    }

    /// Sends SIGKILL and waits.
    ///
    /// # Errors
    /// Fails if the process had already exited.
    pub fn kill(mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        let status = self.child.wait()?;
        anyhow::ensure!(status.signal() == Some(SIGKILL), "it had ended by itself, {status}:\n{}", self.log());
        Ok(())
    }

    /// Sends SIGTERM and waits for the exit code.
    pub fn terminate(mut self, timeout: Duration) -> anyhow::Result<Option<i32>> {
        self.signal("TERM")?;
        let started = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status.code());
            }
            if started.elapsed() > timeout {
                bail!("the process does not end on SIGTERM:\n{}", self.log());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends a signal by its name: STOP, CONT, TERM. For STOP, returns once the process has stopped.
pub fn signal(process: u32, name: &str) -> anyhow::Result<()> {
    // Use the shell's built-in `kill`, because minimal systems have no `kill` program.
    let sent = Command::new("sh").args(["-c", &format!("kill -{name} {process}")]).stderr(Stdio::null()).status()?;
    anyhow::ensure!(sent.success(), "SIG{name} was not sent");
    if name == "STOP" && cfg!(target_os = "linux") {
        wait_until_stopped(process)?;
    }
    Ok(())
}

/// Waits until all threads of the process have stopped. The kernel delivers SIGSTOP to one thread, and until that
/// thread is scheduled, the other threads can still answer requests.
fn wait_until_stopped(process: u32) -> anyhow::Result<()> {
    const TIMEOUT: Duration = Duration::from_secs(10);
    // A thread that has ended has no status. One in uninterruptible sleep (D) may still be writing to the disk.
    let is_active = |thread: std::fs::DirEntry| {
        let status = std::fs::read_to_string(thread.path().join("status"));
        status.is_ok_and(|status| ["State:\tR", "State:\tS", "State:\tD"].iter().any(|state| status.contains(state)))
    };
    let started = Instant::now();
    while std::fs::read_dir(format!("/proc/{process}/task"))?.flatten().any(is_active) {
        if started.elapsed() > TIMEOUT {
            bail!(ToolFailed(format!("process {process} did not stop within {TIMEOUT:?}")));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// The exit code and output of a finished program.
#[derive(Debug, Clone)]
pub struct Finished {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs a program to completion with `input` on stdin. Each run gets a new publisher instance ID.
pub fn run(program: &Path, args: &[&str], input: &str) -> anyhow::Result<Finished> {
    let state = tempfile::tempdir()?;
    let mut child = Command::new(program)
        .args(args)
        .env(STATE_DIRECTORY, state.path())
        .env_remove("UNUM_ENDPOINTS")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    child.stdin.take().context("a pipe")?.write_all(input.as_bytes())?;
    let output = child.wait_with_output()?;
    Ok(Finished {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout)?,
        stderr: String::from_utf8(output.stderr)?,
    })
}
