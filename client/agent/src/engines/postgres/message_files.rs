//! Finds the files that hold PostgreSQL's message formats. The functions block on the file system.

use std::fs;
use std::path::{Path, PathBuf};

use crate::readers::redact::installation::{program_in, share_of};

/// What a server on this host reports.
pub(super) struct Local {
    pub backend_pid: u32,
    pub locale: String,
}

/// The server's program, or else that of a distribution's package, and its translations.
pub(super) fn find(local: Option<Local>) -> Vec<PathBuf> {
    let reported = local.as_ref().and_then(|local| postgres_program(local.backend_pid));
    let Some(program) = reported.filter(|path| path.is_file()).or_else(packaged) else { return Vec::new() };
    let messages = local.and_then(|local| translation(&share_of(&program), &local.locale));
    std::iter::once(program).chain(messages).collect()
}

fn packaged() -> Option<PathBuf> {
    let usr = Path::new("/usr");
    [last_entry(&usr.join("lib/postgresql"), ""), last_entry(usr, "pgsql-"), Some(usr.into())]
        .into_iter()
        .find_map(|prefix| program_in(&prefix?, &["postgres"]))
}

/// The last path in `directory`, in sorted order, whose name starts with `prefix`.
fn last_entry(directory: &Path, prefix: &str) -> Option<PathBuf> {
    let entries = fs::read_dir(directory).ok()?.flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)).map(|entry| entry.path()).max()
}

/// Only a process's owner may read its `exe` link. Other users can read the postmaster's command line.
fn postgres_program(backend_pid: u32) -> Option<PathBuf> {
    let is_server = |path: &PathBuf| path.is_absolute() && (path.ends_with("postgres") || path.ends_with("postmaster"));
    fs::read_link(format!("/proc/{backend_pid}/exe")).ok().filter(is_server).or_else(|| {
        let status = fs::read_to_string(format!("/proc/{backend_pid}/status")).ok()?;
        let postmaster = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim();
        let command = fs::read_to_string(format!("/proc/{postmaster}/cmdline")).ok()?;
        command.split('\0').next().map(PathBuf::from).filter(is_server)
    })
}

/// PostgreSQL's gettext catalog for a locale such as `pt_BR.UTF-8`.
fn translation(share: &Path, locale: &str) -> Option<PathBuf> {
    let region = locale.split(|c: char| !c.is_ascii_alphabetic() && c != '_').next()?;
    let language = region.split('_').next()?;
    [share, Path::new("/usr/share")].into_iter().find_map(|share| {
        let catalog = |name: &str| last_entry(&share.join("locale").join(name).join("LC_MESSAGES"), "postgres-");
        catalog(region).or_else(|| catalog(language)).filter(|path| path.is_file())
    })
}
