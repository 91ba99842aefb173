//! Reading of kernel pseudo-files as text. A missing file, as on any non-Linux platform, yields no text.

use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Read limit per file. The largest files, `/proc/net/dev` and `/proc/mounts` on a busy container host, have tens of
/// kilobytes.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

const BUFFER_BYTES: usize = 4096;

#[cfg(test)]
thread_local! {
    /// Set by tests to make this thread collect as on a platform without `/proc` and `/sys`.
    pub(super) static HIDE_PROCFS: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Whether the platform has Linux's `/proc` and `/sys`.
pub(super) fn has_procfs() -> bool {
    #[cfg(test)]
    if HIDE_PROCFS.get() {
        return false;
    }
    cfg!(target_os = "linux")
}

fn available(path: &Path) -> Option<&Path> {
    (has_procfs() || !(path.starts_with("/proc") || path.starts_with("/sys"))).then_some(path)
}

/// Reads a file, truncated to `FILE_BYTES_MAX`. Returns `None` on any error.
pub(super) fn bytes(path: impl AsRef<Path>) -> Option<Vec<u8>> {
    // These files report no size. An empty buffer would grow through several small reads.
    let mut bytes = Vec::with_capacity(BUFFER_BYTES);
    File::open(available(path.as_ref())?).ok()?.take(FILE_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// Reads a file as lossy UTF-8, so that one invalid device or user name does not lose the whole file.
pub(crate) fn text(path: impl AsRef<Path>) -> Option<String> {
    bytes(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// Reads and trims a file. Returns `None` if it is unreadable or blank.
pub(super) fn trimmed(path: impl AsRef<Path>) -> Option<String> {
    text(path).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// The sorted entry names of a directory, or an empty list if it is unreadable.
#[cfg(feature = "full")]
pub(crate) fn names(dir: impl AsRef<Path>) -> Vec<String> {
    let entries = available(dir.as_ref()).and_then(|dir| std::fs::read_dir(dir).ok()).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}
