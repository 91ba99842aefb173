//! A minimal init process for an agent that runs as PID 1 in a container.
//!
//! PID 1 inherits all orphaned processes, notably those left by hooks. Unless reaped, they remain zombies and
//! eventually exhaust the container's PIDs. This module runs the agent as a child, forwards signals to it and reaps
//! every process that exits.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};
use tokio::signal::unix::{SignalKind, signal};

/// As in shells, the exit code after a fatal signal is this plus the signal number.
const SIGNALED: i32 = 128;

/// Whether this process is PID 1.
pub(crate) fn is_first() -> bool {
    std::process::id() == 1
}

/// Runs the agent as a child process until it exits.
pub(crate) async fn run() -> std::io::Result<ExitCode> {
    // Install the handlers first, because the child may exit immediately.
    let mut ended = signal(SignalKind::child())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let child = Command::new("/proc/self/exe").arg0(name).args(args).spawn()?;
    let child = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    let pass = |signal| {
        if let Some(child) = child {
            // The child may have just exited. SIGCHLD will report that.
            let _ = kill_process(child, signal);
        }
    };
    loop {
        if let Some(code) = reap(child) {
            return Ok(code);
        }
        tokio::select! {
            _ = ended.recv() => {}
            _ = terminate.recv() => pass(Signal::TERM),
            _ = interrupt.recv() => pass(Signal::INT),
            _ = hangup.recv() => pass(Signal::HUP),
        }
    }
}

/// Reaps exited children. Returns the agent's exit code if it is among them.
fn reap(agent: Option<Pid>) -> Option<ExitCode> {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if Some(pid) == agent => {
                let code = status.exit_status().or_else(|| status.terminating_signal().map(|signal| SIGNALED + signal));
                return Some(ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)));
            }
            Ok(Some(_)) => {}
            // No child has exited, or none remain.
            Ok(None) | Err(_) => return None,
        }
    }
}
