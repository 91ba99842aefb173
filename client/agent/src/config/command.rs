//! Shell command execution with a timeout and a limit on captured output.
//!
//! A command is complete when it exits, even if background processes still hold its output open. On timeout, it and its
//! descendants are killed and awaited before any retry. Processes in uninterruptible sleep cannot be killed and are
//! abandoned.

use std::collections::HashMap;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

/// How much of the end of stderr is kept.
const ERROR_BYTES_MAX: usize = 512;

/// How long to wait for EOF after a command exits. Its output is already in the pipes, but a background process may
/// hold them open indefinitely.
const PIPES_PAUSE: Duration = Duration::from_millis(100);

/// How long to wait for killed processes to exit.
const END_PAUSE: Duration = Duration::from_secs(1);

/// The poll interval while waiting for killed processes to exit.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs shell commands, at most one instance of each at a time. Clones share this limit.
#[derive(Debug, Clone, Default)]
pub struct Commands(Arc<Mutex<HashMap<String, Slot>>>);

/// Locked while the command runs. Holds a process group that was killed but has not exited.
type Slot = Arc<Mutex<Option<(Group, SystemTime)>>>;

/// The result of a command that has exited.
#[derive(Debug)]
pub struct Ended {
    /// The exit status.
    pub status: ExitStatus,
    /// The start of stdout. It exceeds the requested limit by one byte if it was truncated.
    pub output: Vec<u8>,
    /// The end of stderr, trimmed.
    pub error: String,
}

impl Ended {
    /// Returns stdout if the command succeeded.
    ///
    /// # Errors
    /// The message contains the exit status and stderr.
    pub fn output_of_success(self) -> Result<Vec<u8>, String> {
        if self.status.success() {
            return Ok(self.output);
        }
        let error = if self.error.is_empty() { "no error output" } else { &self.error };
        Err(format!("command failed with {}: {error}; test the command in /bin/sh as the agent's user", self.status))
    }
}

impl Commands {
    /// Runs `command` in a shell with extra environment `variables` and `input` on stdin. Waits for any running
    /// instance first.
    ///
    /// # Errors
    /// Fails if the command cannot start, times out, or has a killed instance that has not exited. The message omits
    /// the command, which may contain a password.
    pub async fn run(
        &self,
        command: &str,
        variables: &[(&str, &str)],
        input: Vec<u8>,
        output_max: usize,
        timeout: Duration,
    ) -> Result<Ended, String> {
        let slot = Arc::clone(self.0.lock().await.entry(command.to_owned()).or_default());
        let mut left = slot.lock().await;
        if let Some((group, since)) = left.as_mut() {
            if !group.has_ended() {
                let since = humantime::format_rfc3339_seconds(*since);
                return Err(format!(
                    "command was killed at {since} but has not exited; it will not run again until it exits"
                ));
            }
            *left = None;
        }
        let mut group = Group::new(started(command, variables)?);
        match ended(&mut group, input, output_max, timeout).await? {
            Some(ended) => Ok(ended),
            None => {
                if !group.end_within(END_PAUSE).await {
                    *left = Some((group, SystemTime::now()));
                }
                let time = humantime::format_duration(timeout);
                Err(format!("command timed out after {time} and was killed; make it exit sooner, or raise its timeout"))
            }
        }
    }
}

fn started(command: &str, variables: &[(&str, &str)]) -> Result<Child, String> {
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(command).envs(variables.iter().copied());
    spawned(shell)
}

fn spawned(mut command: Command) -> Result<Child, String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.process_group(0).spawn().map_err(|e| format!("cannot start the command: {e}"))
}

/// Runs a prepared command, and then kills whatever remains of its process group.
pub(crate) async fn run_alone(
    command: Command,
    input: Vec<u8>,
    output_max: usize,
    timeout: Duration,
) -> Result<Ended, String> {
    let mut group = Group::new(spawned(command)?);
    let ended = ended(&mut group, input, output_max, timeout).await;
    group.end_within(END_PAUSE).await;
    ended?.ok_or_else(|| format!("command timed out after {}", humantime::format_duration(timeout)))
}

/// Waits for the command's result. Returns `None` on timeout.
async fn ended(
    group: &mut Group,
    input: Vec<u8>,
    output_max: usize,
    timeout: Duration,
) -> Result<Option<Ended>, String> {
    let pipes = (group.child.stdin.take(), group.child.stdout.take(), group.child.stderr.take());
    let (Some(mut stdin), Some(stdout), Some(stderr)) = pipes else {
        return Err("cannot open pipes to the command".to_owned());
    };
    // The command need not read its input.
    let written = tokio::spawn(async move {
        let _ = stdin.write_all(&input).await;
    });
    let (mut output, mut error) = (Vec::new(), Vec::new());
    let mut read = Box::pin(async {
        tokio::join!(first(stdout, output_max + 1, &mut output), last(stderr, ERROR_BYTES_MAX, &mut error));
    });
    let ended = async {
        tokio::select! {
            status = group.child.wait() => {
                let _ = tokio::time::timeout(PIPES_PAUSE, &mut read).await;
                status
            }
            // The command closed its pipes before exiting.
            () = &mut read => group.child.wait().await,
        }
    };
    let ended = tokio::time::timeout(timeout, ended).await;
    written.abort();
    drop(read);
    match ended {
        Ok(Ok(status)) => {
            let error = String::from_utf8_lossy(&error).trim().to_owned();
            Ok(Some(Ended { status, output, error }))
        }
        Ok(Err(error)) => Err(format!("cannot get the command's exit status: {error}")),
        Err(_) => Ok(None),
    }
}

/// A child's process group. Dropping it while the child runs kills the whole group.
#[derive(Debug)]
struct Group {
    child: Child,
    /// The process group ID, which is not reused while any member exists.
    id: Option<Pid>,
}

impl Group {
    fn new(child: Child) -> Self {
        let id = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        Self { child, id }
    }

    /// Kills the group and returns whether all members exited within `time`.
    async fn end_within(&mut self, time: Duration) -> bool {
        let deadline = Instant::now() + time;
        while !self.has_ended() {
            if Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
        }
        true
    }

    /// Kills the group and returns whether all members have exited.
    fn has_ended(&mut self) -> bool {
        self.kill();
        let has_child_ended = matches!(self.child.try_wait(), Ok(Some(_)));
        has_child_ended && self.id.is_none_or(|id| test_kill_process_group(id).is_err() || !is_alive(id))
    }

    fn kill(&self) {
        if let Some(id) = self.id {
            // An error means that the group no longer exists.
            let _ = kill_process_group(id, Signal::KILL);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // If the command has exited, leave its background processes running.
        if self.child.id().is_some() {
            self.kill();
        }
    }
}

/// Whether the group has any process other than zombies.
#[cfg(target_os = "linux")]
fn is_alive(group: Pid) -> bool {
    let group = group.as_raw_nonzero().to_string();
    let is_of_it = |stat: String| {
        // In `/proc/PID/stat`, the parenthesized process name may contain any character. The state, the parent's PID
        // and the process group ID follow it.
        let mut fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let state = fields.next();
        fields.nth(1) == Some(group.as_str()) && state != Some("Z")
    };
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.filter_map(|process| std::fs::read_to_string(process.path().join("stat")).ok()).any(is_of_it)
}

#[cfg(not(target_os = "linux"))]
fn is_alive(_group: Pid) -> bool {
    true
}

/// Keeps the first `most` bytes. Drains the rest, so that the writer neither blocks nor gets SIGPIPE.
async fn first(mut from: impl AsyncRead + Unpin, most: usize, kept: &mut Vec<u8>) {
    let mut part = [0; 4096];
    loop {
        match from.read(&mut part).await {
            Ok(0) | Err(_) => return,
            Ok(read) => kept.extend_from_slice(&part[..read.min(most - kept.len())]),
        }
    }
}

/// Reads to EOF, keeping the last `most` bytes.
async fn last(mut from: impl AsyncRead + Unpin, most: usize, kept: &mut Vec<u8>) {
    let mut part = [0; 4096];
    loop {
        match from.read(&mut part).await {
            Ok(0) | Err(_) => return,
            Ok(read) => kept.extend_from_slice(&part[..read]),
        }
        let over = kept.len().saturating_sub(most);
        kept.drain(..over);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    async fn ended(command: &str, timeout: Duration) -> Result<Ended, String> {
        Commands::default().run(command, &[("UNUM_TEST", "x y")], b"in\n".to_vec(), 1000, timeout).await
    }

    #[tokio::test]
    async fn command_output_is_captured_up_to_the_limits() {
        let ran = ended("read a; echo \"$a $UNUM_TEST\"; echo no >&2; exit 3", LONG).await.unwrap();
        assert_eq!((ran.status.code(), ran.output.as_slice(), ran.error.as_str()), (Some(3), &b"in x y\n"[..], "no"));
        // Truncation keeps the start of stdout and the end of stderr.
        let ran = ended("yes | head -c 1000000", LONG).await.unwrap();
        assert_eq!((ran.status.code(), ran.output.len()), (Some(0), 1001));
        let ran = ended("i=0; while [ $i -lt 2000 ]; do echo $i >&2; i=$((i+1)); done", LONG).await.unwrap();
        assert!(ran.error.ends_with("1999") && ran.error.len() <= ERROR_BYTES_MAX, "{}", ran.error);
    }

    /// For example, a hook that runs `systemctl reload` or starts a daemon.
    #[tokio::test]
    async fn run_does_not_wait_for_background_processes_holding_the_pipes() {
        let began = Instant::now();
        let ran = ended("sleep 600 & echo \"$!\"; echo said >&2", LONG).await.unwrap();
        assert!(began.elapsed() < LONG, "the background process must not be awaited");
        assert_eq!((ran.status.code(), ran.error.as_str()), (Some(0), "said"));
        let left: i32 = String::from_utf8(ran.output).unwrap().trim().parse().unwrap();
        let alive = rustix::process::test_kill_process(Pid::from_raw(left).unwrap());
        assert!(alive.is_ok(), "the background process must keep running");
        let _ = rustix::process::kill_process(Pid::from_raw(left).unwrap(), Signal::KILL);
    }

    #[tokio::test]
    async fn timeout_kills_the_whole_process_group() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let command = format!("sleep 600 & echo $! > {}; sleep 600", file.path().display());
        let told = ended(&command, Duration::from_millis(500)).await.unwrap_err();
        assert!(told.contains("timed out after 500ms and was killed"), "{told}");
        let left: i32 = std::fs::read_to_string(file.path()).unwrap().trim().parse().unwrap();
        let is_gone = || {
            let state = std::fs::read_to_string(format!("/proc/{left}/stat")).unwrap_or_default();
            state.is_empty() || state.contains(") Z ")
        };
        let began = Instant::now();
        while !is_gone() {
            assert!(began.elapsed() < LONG, "process {left} is still running");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
