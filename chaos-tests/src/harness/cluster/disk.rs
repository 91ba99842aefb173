//! Per-replica disks: ext4 images on loop devices.

use std::path::{Path, PathBuf};

use anyhow::Context;

use super::process::Process;
use crate::harness::host::{Mount, make_ext4, sh};

/// Seconds after which a watchdog thaws a frozen file system, in case the run hangs.
const WATCHDOG_S: u32 = 15;

/// A mounted image. Dropping it unmounts it.
#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    dir: PathBuf,
    mount: Option<Mount>,
}

impl Disk {
    /// Creates an ext4 image and mounts it at `dir`.
    pub fn make(image: PathBuf, dir: &Path, size_mib: u64) -> anyhow::Result<Self> {
        make_ext4(&image, size_mib)?;
        let mount = Some(Mount::image(&image, dir)?);
        Ok(Self { image, dir: dir.to_owned(), mount })
    }

    /// The mount point.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Copies the device's contents, which exclude writes still in the file system's page cache.
    pub fn copy(&self) -> anyhow::Result<PathBuf> {
        let copy = self.image.with_extension("cut");
        sh("cp", &["--sparse=always", &self.image.to_string_lossy(), &copy.to_string_lossy()])?;
        Ok(copy)
    }

    /// Remounts the disk from `copy`. The disk must not be in use.
    pub fn replace_by(&mut self, copy: PathBuf) -> anyhow::Result<()> {
        self.mount.take().context("the disk is not mounted")?.unmount()?;
        std::fs::rename(copy, &self.image)?;
        self.mount = Some(Mount::image(&self.image, &self.dir)?);
        Ok(())
    }

    /// Freezes the file system until the returned guard is dropped.
    pub fn freeze(&self) -> anyhow::Result<Frozen> {
        let dir = self.dir.to_string_lossy().into_owned();
        let thaw = format!("sleep {WATCHDOG_S}; fsfreeze -u '{dir}'");
        let log = self.image.with_extension("watchdog.log");
        let watchdog = Process::spawn("sh".as_ref(), &["-c".into(), thaw], &log)?;
        sh("fsfreeze", &["-f", &dir])?;
        Ok(Frozen { dir, _watchdog: watchdog })
    }
}

/// A frozen file system. Dropping it thaws it.
#[derive(Debug)]
pub struct Frozen {
    dir: String,
    _watchdog: Process,
}

impl Drop for Frozen {
    fn drop(&mut self) {
        // The watchdog may already have thawed the file system.
        let _ = sh("fsfreeze", &["-u", &self.dir]);
    }
}
