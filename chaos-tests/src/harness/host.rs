//! Detection of host capabilities (root, mounts, strace). A test that cannot run reports the reason.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Names the first missing prerequisite: one of `programs`, or root privileges.
pub fn missing(root: bool, programs: &[&str]) -> Option<String> {
    match programs.iter().find(|program| !is_installed(program)) {
        Some(program) => Some(format!("{program} is not installed")),
        None => (root && !is_root()).then(|| "requires root".to_owned()),
    }
}

/// Writes directly to stderr, because the test harness captures `eprintln!`.
pub fn print_line(line: &str) {
    // A failed write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// The environment variable that turns a missing prerequisite into a failure. CI sets it.
const FORBID_SKIPS: &str = "UNUM_FORBID_SKIPS";

/// The reasons for which CI may skip something.
pub(crate) const ALLOWED_SKIPS: [&str; 1] = [
    // The package has binary wheels for only some platforms. Its pure Python driver is always tested.
    "MySQL Connector/Python C Extension not available",
];

/// Whether a test or trial may be skipped for this reason.
pub fn may_skip(why: &str) -> bool {
    std::env::var_os(FORBID_SKIPS).is_none() || ALLOWED_SKIPS.iter().any(|allowed| why.contains(allowed))
}

/// Reports that the current test, or a part of it, is skipped. The line is visible even when the test passes.
///
/// # Panics
/// In CI, unless the reason is on the allowlist.
pub fn skip(why: &str) {
    print_line(&format!("not run: {}: {why}", std::thread::current().name().unwrap_or("a test")));
    assert!(may_skip(why), "a prerequisite is missing and {FORBID_SKIPS} is set: {why}");
}

/// Runs a command that probes for a test's prerequisites, and reports a skip if it is missing or fails.
pub fn skip_unless(probe: &[impl AsRef<str>]) -> bool {
    let words: Vec<&str> = probe.iter().map(AsRef::as_ref).collect();
    let is_skipped = sh(words[0], &words[1..]).is_err();
    if is_skipped {
        skip(&format!("`{}` fails; .ci/run installs the prerequisites", words.join(" ")));
    }
    is_skipped
}

/// The path of libfaketime, which shifts the wall clock of a program that preloads the library.
pub(crate) const LIBFAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";

/// The arguments of `env` that shift a program's wall clock by an offset such as `+2d`. Reports a skip and returns
/// `None` if libfaketime is missing.
///
/// The `faketime` command is avoided, because it fails if a killed process with the same ID left its semaphore behind.
pub fn shifted_clock(offset: &str) -> Option<[String; 3]> {
    (!skip_unless(&["test", "-f", LIBFAKETIME])).then(|| {
        [format!("LD_PRELOAD={LIBFAKETIME}"), "DONT_FAKE_MONOTONIC=1".to_owned(), format!("FAKETIME={offset}")]
    })
}

/// Whether a program is installed.
pub fn is_installed(program: &str) -> bool {
    let found = Command::new("sh").args(["-c", &format!("command -v {program}")]).output();
    found.is_ok_and(|output| output.status.success())
}

/// Whether this process runs as root.
pub fn is_root() -> bool {
    let id = Command::new("id").arg("-u").output();
    id.is_ok_and(|output| output.stdout.trim_ascii() == b"0")
}

/// Raises the open file limit to its maximum, and returns a message if that is below `files`.
pub fn too_few_files(files: u64) -> Option<String> {
    let limit = getrlimit(Resource::Nofile);
    // On failure, the old limit is checked instead.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
    let most = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (most < files).then(|| format!("the open file limit is {most}, but {files} are needed (ulimit -n)"))
}

/// Runs a program to completion. A nonzero exit becomes a `ToolFailed` error.
pub fn sh(program: &str, args: &[&str]) -> anyhow::Result<()> {
    let output = Command::new(program).args(args).output().with_context(|| format!("cannot start {program}"))?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        bail!(ToolFailed(format!("{program} {}: {why}", args.join(" "))));
    }
    Ok(())
}

/// An external tool failed, which says nothing about the system under test.
#[derive(Debug)]
pub struct ToolFailed(pub String);

impl std::fmt::Display for ToolFailed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ToolFailed {}

/// A mounted file system. Dropping it unmounts it.
#[derive(Debug)]
pub struct Mount(PathBuf);

impl Mount {
    /// Mounts a tmpfs at `dir`.
    pub fn tmpfs(dir: &Path, size_mib: u64) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        sh("mount", &["-t", "tmpfs", "-o", &format!("size={size_mib}m"), "tmpfs", &dir.to_string_lossy()])?;
        Ok(Self(dir.to_owned()))
    }

    /// Mounts an ext4 image through a loop device.
    pub fn image(image: &Path, dir: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        sh("mount", &["-o", "loop", &image.to_string_lossy(), &dir.to_string_lossy()])?;
        Ok(Self(dir.to_owned()))
    }

    pub fn unmount(self) -> anyhow::Result<()> {
        let result = sh("umount", &[&self.0.to_string_lossy()]);
        if result.is_ok() {
            std::mem::forget(self);
        }
        result
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Unmount lazily, because a dying process may still use the mount.
        let _ = sh("umount", &["-l", &self.0.to_string_lossy()]);
    }
}

/// Creates an ext4 image file.
pub fn make_ext4(image: &Path, size_mib: u64) -> anyhow::Result<()> {
    std::fs::File::create(image)?.set_len(size_mib * 1024 * 1024)?;
    sh("mkfs.ext4", &["-q", "-F", &image.to_string_lossy()])
}
