//! Access to a file that has concurrent writers and may be on a hung mount.
//!
//! To avoid reading a partial write, the file must be unchanged across two checks separated by a pause. It is replaced
//! atomically, and only if it has not changed since it was read. Mode, owner, extended attributes and ACLs are
//! preserved. So is the group, unless that is not permitted and has no effect on access.
//! All I/O runs in a helper subprocess.

use std::fs::Metadata;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use unum_proto::io_error;

use crate::subprocess::{Helper, Kind, Program, as_bytes};

/// The pause between two consecutive reads of a file, which must match to show that it is not being written.
const STILL_PAUSE: Duration = Duration::from_millis(50);

/// Read attempts before reporting that a file keeps changing.
const READ_ATTEMPTS_MAX: u32 = 10;

/// Base timeout for the helper process.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The assumed speed of a slow disk, used to extend the timeout by the file's size limit.
const SLOW_DISK_BYTES_PER_S: u64 = 32 * 1024 * 1024;

/// Buffer size for copying extended attributes.
const ATTRIBUTES_BYTES_MAX: usize = 64 * 1024;

/// The most files in a listing.
const LISTED_MAX: usize = 1000;

const UNEXPECTED_REPLY: &str = "internal error: unexpected reply from the file helper process";

/// A file that other programs may also write, accessed through a helper process.
#[derive(Debug)]
pub struct SharedFile {
    path: PathBuf,
    bytes_max: u64,
    helper: Helper<FileHelper>,
}

/// A file's state at the time it was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The complete contents.
    #[serde(with = "as_bytes")]
    pub bytes: Vec<u8>,
    /// Used to detect later changes.
    pub stamp: Stamp,
}

/// Metadata that changes when a file is modified or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    file: (u64, u64),
    size: u64,
    modified: Option<SystemTime>,
    changed: (i64, i64),
}

impl SharedFile {
    /// Creates a handle with a size limit, without opening the file.
    pub fn new(program: &Program, path: impl Into<PathBuf>, bytes_max: u64) -> Self {
        Self { path: path.into(), bytes_max, helper: Helper::new(program) }
    }

    /// The path given to the constructor.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file, or returns `None` if its stamp still equals `known`.
    ///
    /// # Errors
    /// Fails if the file is missing, too large, being written or unresponsive. The message starts with the path.
    pub async fn read(&mut self, known: Option<Stamp>) -> Result<Option<Contents>, String> {
        self.read_at(&self.path.clone(), known).await
    }

    /// Like [`Self::read`], for another file. It shares this one's helper process and size limit.
    #[doc(hidden)]
    pub async fn read_at(&mut self, path: &Path, known: Option<Stamp>) -> Result<Option<Contents>, String> {
        let question = FileRequest::Read { path: path.to_owned(), known, bytes_max: self.bytes_max };
        match self.ask(path, question).await? {
            FileResponse::Same => Ok(None),
            FileResponse::Read(contents) => Ok(Some(contents)),
            _ => Err(path_error(path, UNEXPECTED_REPLY)),
        }
    }

    /// Lists the files with this extension that are not hidden. A directory that does not exist has none.
    #[doc(hidden)]
    pub async fn list(&mut self, directory: &Path, extension: &str) -> Result<Vec<PathBuf>, String> {
        let question = FileRequest::List { directory: directory.to_owned(), extension: extension.to_owned() };
        match self.ask(directory, question).await? {
            FileResponse::Listed(paths) => Ok(paths),
            _ => Err(path_error(directory, UNEXPECTED_REPLY)),
        }
    }

    /// Replaces the contents and returns the new stamp.
    ///
    /// # Errors
    /// Fails if the file changed since `read` or cannot be written. The message starts with the path. After a timeout,
    /// the file may still have been replaced.
    pub async fn replace(&mut self, read: &Contents, bytes: Vec<u8>) -> Result<Stamp, String> {
        let question = FileRequest::Replace { path: self.path.clone(), before: read.clone(), bytes };
        match self.ask(&self.path.clone(), question).await? {
            FileResponse::Replaced(stamp) => Ok(stamp),
            _ => Err(path_error(&self.path, UNEXPECTED_REPLY)),
        }
    }

    /// Whether the file system is unresponsive, so that opening the file would block.
    pub async fn hangs(&mut self) -> bool {
        // Any response will do, even "no such file".
        let _ = self.read(None).await;
        self.helper.hangs().is_some()
    }

    async fn ask(&mut self, path: &Path, question: FileRequest) -> Result<FileResponse, String> {
        let answer = self
            .helper
            .ask(&question, RESPONSE_TIMEOUT + Duration::from_secs(self.bytes_max / SLOW_DISK_BYTES_PER_S))
            .await;
        answer.map_err(|silence| path_error(path, silence))?.map_err(|why| path_error(path, why))
    }
}

fn path_error(path: &Path, why: impl std::fmt::Display) -> String {
    format!("{}: {why}", path.display())
}

/// The helper process that reads and replaces files.
#[derive(Debug)]
pub(crate) struct FileHelper;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FileRequest {
    Read {
        path: PathBuf,
        known: Option<Stamp>,
        bytes_max: u64,
    },
    Replace {
        path: PathBuf,
        before: Contents,
        #[serde(with = "as_bytes")]
        bytes: Vec<u8>,
    },
    List {
        directory: PathBuf,
        extension: String,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FileResponse {
    Same,
    Read(Contents),
    Replaced(Stamp),
    Listed(Vec<PathBuf>),
}

impl Kind for FileHelper {
    const NAME: &'static str = "file";
    type Question = FileRequest;
    type Answer = Result<FileResponse, String>;

    fn start() -> Self {
        Self
    }

    fn answer(&mut self, question: FileRequest) -> Self::Answer {
        match question {
            FileRequest::Read { path, known, bytes_max } => {
                if known.is_some_and(|known| stamp(&path).is_ok_and(|now| now == known)) {
                    return Ok(FileResponse::Same);
                }
                read_until_stable(|| look(&path, bytes_max)).map(FileResponse::Read)
            }
            FileRequest::Replace { path, before, bytes } => replace(&path, &before, &bytes).map(FileResponse::Replaced),
            FileRequest::List { directory, extension } => list(&directory, &extension)
                .map(FileResponse::Listed)
                .map_err(|error| format!("the directory cannot be read: {}", io_error::explain_at(&directory, &error))),
        }
    }
}

fn list(directory: &Path, extension: &str) -> std::io::Result<Vec<PathBuf>> {
    let entries = match directory.read_dir() {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };

    let mut paths = Vec::new();
    for entry in entries {
        let entry = entry?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if is_hidden || entry.path().extension().is_none_or(|found| found != extension) {
            continue;
        }
        if paths.len() == LISTED_MAX {
            return Err(std::io::Error::other(format!("it has more than {LISTED_MAX} .{extension} files")));
        }
        paths.push(entry.path());
    }
    Ok(paths)
}

fn unreadable(path: &Path, error: &std::io::Error) -> String {
    format!("the file cannot be read: {}", io_error::explain_at(path, error))
}

fn stamp(path: &Path) -> std::io::Result<Stamp> {
    Ok(stamp_of(&std::fs::metadata(path)?))
}

#[cfg(unix)]
fn stamp_of(metadata: &Metadata) -> Stamp {
    use std::os::unix::fs::MetadataExt;
    Stamp {
        file: (metadata.dev(), metadata.ino()),
        size: metadata.len(),
        modified: metadata.modified().ok(),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    }
}

#[cfg(not(unix))]
fn stamp_of(metadata: &Metadata) -> Stamp {
    Stamp { file: (0, 0), size: metadata.len(), modified: metadata.modified().ok(), changed: (0, 0) }
}

/// Rereads the file until two consecutive reads match.
fn read_until_stable(mut look: impl FnMut() -> Result<Contents, String>) -> Result<Contents, String> {
    let mut before = look()?;
    for _ in 0..READ_ATTEMPTS_MAX {
        std::thread::sleep(STILL_PAUSE);
        let now = look()?;
        if now == before {
            return Ok(before);
        }
        before = now;
    }
    Err("the file keeps changing and cannot be read consistently; retry when writes have stopped".into())
}

/// Reads the file once, without waiting for it to stop changing.
pub fn look(path: &Path, bytes_max: u64) -> Result<Contents, String> {
    let read = || {
        // Reading a pipe or a device could block forever.
        let metadata = std::fs::metadata(path)?;
        if !metadata.is_file() {
            return Err(std::io::Error::other("not a regular file; specify one file, not a directory, pipe or device"));
        }
        let file = std::fs::File::open(path)?;
        let stamp = stamp_of(&file.metadata()?);
        let mut bytes = Vec::new();
        file.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)?;
        Ok(Contents { bytes, stamp })
    };
    let contents = read().map_err(|e| unreadable(path, &e))?;
    if contents.bytes.len() as u64 > bytes_max {
        return Err(format!("the file has {} bytes; the limit is {bytes_max}", contents.stamp.size));
    }
    Ok(contents)
}

/// Replaces the file atomically and durably, unless it differs from `before`.
pub fn replace(path: &Path, before: &Contents, bytes: &[u8]) -> Result<Stamp, String> {
    // Replace a symlink's target, not the link.
    let path = path.canonicalize().map_err(|e| unreadable(path, &e))?;
    let is_same = || -> Result<(), String> {
        let now = look(&path, before.bytes.len() as u64).map_err(|_| changed())?;
        if now == *before { Ok(()) } else { Err(changed()) }
    };
    is_same()?;
    std::thread::sleep(STILL_PAUSE);
    let directory = path.parent().unwrap_or(Path::new("/"));
    let new = replacement(&path, bytes).map_err(unwritable)?;
    // Check again just before the rename, to avoid overwriting a concurrent edit.
    is_same()?;
    let file = new.persist(&path).map_err(|e| unwritable(e.error))?;
    std::fs::File::open(directory).and_then(|directory| directory.sync_all()).map_err(unwritable)?;
    file.metadata().map(|metadata| stamp_of(&metadata)).map_err(|e| unreadable(&path, &e))
}

/// Fails if [`replace`] could not create the file's replacement. Leaves the file unchanged.
pub fn check_replaceable(path: &Path) -> Result<(), String> {
    path.canonicalize().and_then(|path| replacement(&path, &[])).map(drop).map_err(unwritable)
}

fn replacement(path: &Path, bytes: &[u8]) -> std::io::Result<tempfile::NamedTempFile> {
    let new = tempfile::Builder::new().prefix(".unum-").tempfile_in(path.parent().unwrap_or(Path::new("/")))?;
    new.as_file().write_all(bytes)?;
    copy_metadata(&new, path, &std::fs::metadata(path)?)?;
    new.as_file().sync_all()?;
    Ok(new)
}

fn unwritable(error: std::io::Error) -> String {
    let is_denied = error.kind() == std::io::ErrorKind::PermissionDenied;
    let scope = if is_denied { ". Replacing it needs write access to its directory" } else { "" };
    format!("the file cannot be written: {}{scope}", io_error::explain(&error))
}

fn changed() -> String {
    "the file was modified by another process and was not overwritten; retry the change".into()
}

/// Copies the old file's mode, owner and extended attributes, including ACLs and security labels.
#[cfg(unix)]
pub(crate) fn copy_metadata(new: &tempfile::NamedTempFile, old: &Path, metadata: &Metadata) -> std::io::Result<()> {
    use std::os::unix::fs::MetadataExt;
    if metadata.nlink() > 1 {
        let names = metadata.nlink();
        return Err(std::io::Error::other(format!(
            "it has {names} hard links, and replacing it would leave the other links with the old contents; \
             use symbolic links instead, or edit the file manually"
        )));
    }
    let own = new.as_file().metadata()?;
    let (uid, gid) = (metadata.uid(), metadata.gid());
    if (own.uid(), own.gid()) != (uid, gid)
        && let Err(error) = std::os::unix::fs::fchown(new.as_file(), Some(uid), Some(gid))
    {
        if own.uid() != uid {
            return Err(std::io::Error::other(format!(
                "cannot preserve its owner, user {uid}: {error}; make the change as that user"
            )));
        }
        if group_affects_access(old, metadata.mode()) {
            return Err(std::io::Error::other(format!(
                "cannot preserve its group {gid}: {error}; edit the file manually, or if only its owner needs access, \
                 run `chmod go= FILE && chgrp {} FILE` and retry",
                own.gid()
            )));
        }
    }
    attributes(new, old)?;
    new.as_file().set_permissions(metadata.permissions())
}

/// Whether giving the file another group could change any user's access to it.
#[cfg(target_os = "linux")]
fn group_affects_access(path: &Path, mode: u32) -> bool {
    use rustix::io::Errno;
    let lacks = |acl| matches!(rustix::fs::getxattr(path, acl, &mut [0_u8; 0][..]), Err(Errno::NODATA | Errno::NOTSUP));
    let is_setgid = mode & 0o2000 != 0;
    (mode >> 3) & 0o7 != mode & 0o7 || is_setgid || !lacks("system.posix_acl_access") || !lacks("system.nfs4_acl")
}

#[cfg(all(unix, not(target_os = "linux")))]
fn group_affects_access(_path: &Path, _mode: u32) -> bool {
    true
}

#[cfg(not(unix))]
pub(crate) fn copy_metadata(new: &tempfile::NamedTempFile, _old: &Path, metadata: &Metadata) -> std::io::Result<()> {
    new.as_file().set_permissions(metadata.permissions())
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
fn attributes(new: &tempfile::NamedTempFile, old: &Path) -> std::io::Result<()> {
    use rustix::fs::{XattrFlags, fsetxattr, getxattr, listxattr};
    use rustix::io::Errno;

    const SYSTEM_ATTRIBUTES: &[u8] = if cfg!(target_os = "macos") { b"com.apple." } else { b"security." };

    // On macOS, the access control list is not among the extended attributes.
    #[cfg(target_os = "macos")]
    if access_list(old)? != access_list(new.path())? {
        return Err(std::io::Error::other(ACL_NOT_PRESERVED));
    }
    let mut names = vec![0; ATTRIBUTES_BYTES_MAX];
    let length = match listxattr(old, &mut names[..]) {
        Ok(length) => length,
        Err(Errno::NOTSUP) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    // Remove attributes inherited from the directory that the old file did not have.
    let mut own_names = vec![0; ATTRIBUTES_BYTES_MAX];
    let own_length = rustix::fs::flistxattr(new, &mut own_names[..])?;
    let kept: Vec<&[u8]> = names[..length].split(|byte| *byte == 0).collect();
    for name in own_names[..own_length].split(|byte| *byte == 0).filter(|name| !name.is_empty() && !kept.contains(name))
    {
        match rustix::fs::fremovexattr(new, name) {
            Ok(()) => {}
            // The system may forbid removing its own labels.
            Err(_) if name.starts_with(SYSTEM_ATTRIBUTES) => {}
            Err(error) => return Err(error.into()),
        }
    }
    for name in names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let mut value = vec![0; ATTRIBUTES_BYTES_MAX];
        let length = getxattr(old, name, &mut value[..])?;
        let mut own = vec![0; ATTRIBUTES_BYTES_MAX];
        let has =
            rustix::fs::fgetxattr(new, name, &mut own[..]).is_ok_and(|own_length| own[..own_length] == value[..length]);
        if !has {
            fsetxattr(new, name, &value[..length], XattrFlags::empty())?;
        }
    }
    Ok(())
}

#[cfg(all(unix, not(target_os = "linux")))]
const ACL_NOT_PRESERVED: &str = "its access control list cannot be preserved on this platform; edit the file manually";

/// The entries of a file's access control list, which `ls -e` prints after the line for the file.
#[cfg(target_os = "macos")]
fn access_list(path: &Path) -> std::io::Result<Vec<String>> {
    let output = std::process::Command::new("/bin/ls").args(["-ldeq", "--"]).arg(path).output()?;
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        return Err(std::io::Error::other(format!("cannot read its access control list: {}", error.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().skip(1).map(str::to_owned).collect())
}

#[cfg(all(unix, not(any(target_os = "linux", target_os = "macos"))))]
fn attributes(_new: &tempfile::NamedTempFile, _old: &Path) -> std::io::Result<()> {
    Err(std::io::Error::other(ACL_NOT_PRESERVED))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.conf");
        std::fs::write(&path, text).unwrap();
        (dir, path)
    }

    #[test]
    fn replace_succeeds_unless_the_file_changed_since_the_read() {
        let (dir, path) = file("old");
        let read = read_until_stable(|| look(&path, 10)).unwrap();
        let stamp = replace(&path, &read, b"new").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        let now = look(&path, 10).unwrap();
        assert_eq!((now.stamp, now.bytes.as_slice()), (stamp, &b"new"[..]));
        // Another writer stores identical contents.
        std::fs::write(&path, "new").unwrap();
        let why = replace(&path, &now, b"mine").unwrap_err();
        assert!(why.contains("modified by another process"), "{why}");
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file remains");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn group_may_change_only_if_it_has_the_same_access_as_others() {
        let (_dir, path) = file("");
        for (mode, expected) in [(0o600, false), (0o644, false), (0o640, true), (0o664, true), (0o604, true)] {
            assert_eq!(group_affects_access(&path, mode), expected, "{mode:o}");
        }
    }

    #[test]
    fn read_waits_until_the_file_stops_changing() {
        let (_dir, path) = file("a");
        let grows = |times: u32| {
            let mut looks = 0;
            read_until_stable(|| {
                looks += 1;
                if looks <= times {
                    std::fs::write(&path, "b".repeat(looks as usize)).unwrap();
                }
                look(&path, 100)
            })
        };
        assert_eq!(grows(3).unwrap().bytes, b"bbb");
        assert!(grows(READ_ATTEMPTS_MAX + 1).unwrap_err().contains("the file keeps changing"));
    }

    #[test]
    fn oversized_missing_and_non_regular_files_are_rejected() {
        let (dir, path) = file("12345");
        assert_eq!(read_until_stable(|| look(&path, 4)).unwrap_err(), "the file has 5 bytes; the limit is 4");
        assert!(read_until_stable(|| look(dir.path(), 4)).unwrap_err().contains("not a regular file"));
        assert!(read_until_stable(|| look(&dir.path().join("no"), 4)).unwrap_err().contains("the file cannot be read"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn replace_preserves_metadata_and_links() {
        use std::os::unix::fs::{PermissionsExt, symlink};
        let (dir, path) = file("old");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
        let tells = rustix::fs::setxattr(&path, "user.note", b"kept", rustix::fs::XattrFlags::empty()).is_ok();
        let link = dir.path().join("link");
        symlink(&path, &link).unwrap();
        replace(&link, &read_until_stable(|| look(&link, 10)).unwrap(), b"new").unwrap();
        assert!(std::fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o640);
        if tells {
            let mut note = [0; 10];
            let length = rustix::fs::getxattr(&path, "user.note", &mut note[..]).unwrap();
            assert_eq!(&note[..length], b"kept");
        }
        // Replacing a hard-linked file would break the link.
        std::fs::hard_link(&path, dir.path().join("second")).unwrap();
        let why = replace(&path, &read_until_stable(|| look(&path, 10)).unwrap(), b"x").unwrap_err();
        assert!(why.contains("2 hard links"), "{why}");
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
    }
}
