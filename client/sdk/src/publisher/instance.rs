//! Publisher instance identity: an ID and details of the host.
//!
//! An ID stored in a file survives restarts, so that the cluster recognizes a restarted publisher. By default, all
//! publishers in a process share one random ID.

use std::fs::{File, TryLockError};
use std::io::{ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rand::Rng;
use unum_proto::io_error;
use unum_proto::model::limits::{DESCRIPTION_CHARS_MAX, INSTANCE_ID_CHARS_MAX};
use unum_proto::model::{Evidence, Instance};
use unum_proto::owner_only;

use crate::Error;

/// The identity under which a publisher holds its lease. A file-backed instance locks its file until it is dropped.
#[derive(Debug)]
pub struct OwnInstance {
    pub(super) instance: Instance,
    /// Kept open to hold the file lock.
    _file: Option<File>,
}

impl OwnInstance {
    /// Returns the process-wide instance. Its ID is random and changes on restart.
    pub fn of_process() -> Self {
        static INSTANCE: OnceLock<Instance> = OnceLock::new();
        let new = || Instance::new(new_id(), evidence()).expect("a legal id and short evidence");
        Self { instance: INSTANCE.get_or_init(new).clone(), _file: None }
    }

    /// Creates an instance from an ID that the caller persists across restarts.
    ///
    /// # Errors
    /// [`Error::Refused`] unless `id` has 1 to 128 printable ASCII characters and no spaces.
    pub fn of_id(id: &str) -> Result<Self, Error> {
        Ok(Self { instance: Instance::new(id, evidence())?, _file: None })
    }

    /// Locks the file at `path` and loads the instance ID from it. Creates the file and its directory if necessary.
    ///
    /// # Errors
    /// [`Error::Refused`] if the file is already locked, cannot be read or written, or contains an invalid ID.
    /// Always on Windows, where the file cannot be made private; use [`OwnInstance::of_id`] there.
    pub fn kept_in(path: &Path) -> Result<Self, Error> {
        let refused = |why: String| Error::Refused(format!("instance ID file {}: {why}", path.display()));
        let open = || {
            if let Some(directory) = path.parent() {
                owner_only::create_dir_all(directory)?;
            }
            // Keep the file private, because the ID lets its holder take over the lease.
            owner_only::open_options()?.read(true).write(true).create(true).truncate(false).open(path)
        };
        let mut file = open().map_err(|e| refused(io_error::explain(&e)))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(refused("locked by another process; stop that process or use a different node ID".into()));
            }
            Err(TryLockError::Error(e)) => return Err(refused(io_error::explain(&e))),
        }
        let mut text = String::new();
        let most = INSTANCE_ID_CHARS_MAX as u64 + 2;
        Read::by_ref(&mut file).take(most).read_to_string(&mut text).map_err(|e| match e.kind() {
            ErrorKind::InvalidData => refused("not valid UTF-8; remove the file".into()),
            _ => refused(io_error::explain(&e)),
        })?;
        // Without a final newline, the file is new or was partially written, and its ID was never used.
        let id = match text.strip_suffix('\n') {
            Some(id) => id.to_owned(),
            None => {
                let id = new_id();
                write(&mut file, &format!("{id}\n")).map_err(|e| refused(io_error::explain(&e)))?;
                id
            }
        };
        let instance = Instance::new(id, evidence()).map_err(|e| refused(format!("{e}; remove the file")))?;
        Ok(Self { instance, _file: Some(file) })
    }
}

fn write(file: &mut File, text: &str) -> std::io::Result<()> {
    file.rewind()?;
    file.set_len(0)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn new_id() -> String {
    format!("{:032x}", rand::rng().random::<u128>())
}

/// Reads the host name, boot ID and machine ID. Unavailable values are left empty.
fn evidence() -> Evidence {
    let line = |path: &str| {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        text.trim().chars().filter(|c| !c.is_control()).take(DESCRIPTION_CHARS_MAX).collect::<String>()
    };
    Evidence {
        host: line("/proc/sys/kernel/hostname"),
        ip: String::new(),
        boot_id: line("/proc/sys/kernel/random/boot_id"),
        machine_id: line("/etc/machine-id"),
    }
}

/// Returns the default directory for persistent state.
///
/// This is `$XDG_STATE_HOME/unum` if that variable is an absolute path, and otherwise `~/.local/state/unum`. If `HOME`
/// is `/root`, `/`, relative or unset, the fallback is `/var/lib/unum-agent` instead.
pub fn state_directory() -> PathBuf {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(state) = variable("XDG_STATE_HOME").filter(|path| path.is_absolute()) {
        return state.join("unum");
    }
    match variable("HOME").filter(|home| home.is_absolute()) {
        Some(home) if home != Path::new("/root") && home != Path::new("/") => home.join(".local/state/unum"),
        _ => PathBuf::from("/var/lib/unum-agent"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_file_is_locked_and_its_id_survives_restarts() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state/agent-tikv-one.instance");
        let first = OwnInstance::kept_in(&path).unwrap();
        let error = OwnInstance::kept_in(&path).unwrap_err().to_string();
        assert!(error.contains("locked by another process"), "{error}");
        let id = first.instance.id().to_owned();
        drop(first);
        assert_eq!(OwnInstance::kept_in(&path).unwrap().instance.id(), id);
        // Simulate a partial write.
        std::fs::write(&path, &id[..7]).unwrap();
        let other = OwnInstance::kept_in(&path).unwrap();
        assert_ne!(other.instance.id(), id);
        drop(other);
        for (text, part) in
            [(&b"a b\n"[..], "is not a valid instance id"), (b"\xff\n", "not valid UTF-8; remove the file")]
        {
            std::fs::write(&path, text).unwrap();
            let error = OwnInstance::kept_in(&path).unwrap_err().to_string();
            assert!(error.contains(part) && error.contains("remove the file"), "{error}");
        }
    }
}
