//! A hung mount in a private mount namespace: its server accepts requests and never responds.
//!
//! A process that accesses it blocks in the kernel and survives even SIGKILL until the fixture is dropped. This
//! simulates an unreachable NFS server or a stalled FUSE daemon.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use anyhow::ensure;

use crate::harness::namespace::Namespace;

/// The `FUSE_INIT` opcode. It must be answered before the kernel sends other requests.
const INIT: u32 = 26;

/// The size of a FUSE request header.
const HEAD_BYTES: usize = 40;

/// The size of the buffer for FUSE requests. It exceeds the minimum that the kernel requires.
const REQUEST_BYTES_MAX: usize = 1024 * 1024;

/// The mount options. `fd=0` passes the FUSE device as the standard input of `mount`.
const OPTIONS: &str = "fd=0,rootmode=40000,user_id=0,group_id=0,allow_other";

/// Names the missing prerequisite, if any.
pub fn unavailable() -> Option<String> {
    let lacks = || (!Path::new("/dev/fuse").exists()).then(|| "/dev/fuse does not exist".to_owned());
    Namespace::unavailable().or_else(lacks)
}

/// A FUSE mount that never responds. Dropping it unblocks the waiting processes.
#[derive(Debug)]
pub struct HungMount {
    namespace: Namespace,
    path: PathBuf,
}

impl HungMount {
    /// Creates `path` and mounts the file system there.
    pub fn make(path: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir_all(path)?;
        let device = File::options().read(true).write(true).open("/dev/fuse")?;
        let mount = Self { namespace: Namespace::new(&["mount"])?, path: path.to_owned() };
        let mut command = mount.namespace.command("mount");
        let command = command.args(["-i", "-t", "fuse", "-o", OPTIONS, "hung"]).arg(path).stdin(device.try_clone()?);
        let status = command.status()?;
        ensure!(status.success(), "mount exited with {status}");
        answer_init(&device)?;
        // The thread exits on unmount.
        std::thread::spawn(move || ignore_requests(device));
        Ok(mount)
    }

    /// The mount point, visible only in the mount's namespace.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The command prefix that enters the mount's namespace.
    pub fn enter(&self) -> Vec<String> {
        self.namespace.enter()
    }
}

impl Drop for HungMount {
    fn drop(&mut self) {
        let path = self.path.to_string_lossy();
        // A forced unmount fails the pending requests. Their callers keep the mount busy briefly, so detach it lazily
        // too.
        let _ = self.namespace.sh(&["umount", "-f", &path]);
        let _ = self.namespace.sh(&["umount", "-l", &path]);
    }
}

/// Sends the minimal `FUSE_INIT` reply of protocol version 7.12.
fn answer_init(mut device: &File) -> anyhow::Result<()> {
    let mut request = vec![0; REQUEST_BYTES_MAX];
    let length = device.read(&mut request)?;
    let word = |at: usize| u32::from_le_bytes([request[at], request[at + 1], request[at + 2], request[at + 3]]);
    ensure!(length >= HEAD_BYTES && word(4) == INIT, "the first request is not INIT");
    let mut body = Vec::new();
    for number in [7u32, 12, 0, 0] {
        body.extend(number.to_le_bytes());
    }
    body.extend([0; 8]);
    let mut reply = Vec::new();
    reply.extend(u32::try_from(16 + body.len())?.to_le_bytes());
    reply.extend(0u32.to_le_bytes());
    reply.extend(&request[8..16]);
    reply.extend(body);
    device.write_all(&reply)?;
    Ok(())
}

fn ignore_requests(mut device: File) {
    let mut request = vec![0; REQUEST_BYTES_MAX];
    while device.read(&mut request).is_ok_and(|length| length > 0) {}
}
