//! A sandbox of network, mount and PID namespaces that the kernel removes however the run ends.
//!
//! Network and disk faults need root. The sandbox isolates their rules, mounts and processes from the host. A killed
//! run leaves only its temporary directory and, if a disk was frozen at the time, the replica blocked on that disk.

use std::process::{Command, ExitCode};

use anyhow::Context;

use crate::harness::host::{is_installed, is_root, sh};

/// The environment variable that marks a process inside the sandbox.
const INSIDE: &str = "UNUM_CHAOS_SANDBOX";

/// The programs needed to create the sandbox.
const TOOLS: [&str; 6] = ["setpriv", "unshare", "nsenter", "mount", "ip", "nft"];

/// Names the missing prerequisite, if any.
pub fn unavailable() -> Option<String> {
    if !is_root() {
        return Some("requires root".into());
    }
    let missing = TOOLS.iter().find(|tool| !is_installed(tool))?;
    Some(format!("{missing} is not installed"))
}

/// Whether this process runs inside the sandbox.
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Runs this program again with the same arguments inside a new sandbox; returns its exit code.
pub fn run_inside() -> anyhow::Result<ExitCode> {
    let program = std::env::current_exe()?;
    // Have SIGKILL sent to `unshare` and to the namespace's PID 1 when this process exits for any reason. SIGTERM would
    // not work, because `unshare` blocks it and PID 1 ignores it. The kernel then kills the rest of the namespace.
    let status = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .arg(program)
        .args(std::env::args_os().skip(1))
        .env(INSIDE, "1")
        .status()
        .context("cannot start unshare")?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Brings up loopback and mounts a private `/run/netns`.
pub fn prepare() -> anyhow::Result<()> {
    sh("ip", &["link", "set", "lo", "up"])?;
    std::fs::create_dir_all("/run/netns")?;
    sh("mount", &["-t", "tmpfs", "tmpfs", "/run/netns"])
}
