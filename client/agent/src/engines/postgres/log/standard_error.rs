//! Finds where the standard error of a local server goes. Without the logging collector, that is its log.

use std::path::{Path, PathBuf};

use super::STDERR;
use crate::engines::postgres::PROGRAMS;
use crate::readers::logs::Location;
use crate::readers::units;

/// `pid` is a process of the server. Blocks on the file system.
pub(super) fn find(pid: u32, config_file: &Path) -> Option<Location> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let file = |path: PathBuf| path.is_file().then(|| Location::of(path, &STDERR));
    let (is_server, unit) = (units::runs(pid, &PROGRAMS), units::of_process(pid, &PROGRAMS));
    // Only the server's user and root can read the link.
    match std::fs::read_link(process.join("fd/2")).ok().filter(|_| is_server) {
        Some(target) if target.is_absolute() => file(target),
        Some(target) => unit.filter(|_| target.to_string_lossy().starts_with("socket:")).map(Location::Journal),
        None => match unit.filter(|unit| !unit.starts_with("postgresql@")) {
            Some(unit) => Some(Location::Journal(unit)),
            None => file(debian_log(config_file)?),
        },
    }
}

/// The file to which Debian's `pg_ctlcluster` redirects the server that has this configuration file.
fn debian_log(config_file: &Path) -> Option<PathBuf> {
    let directory = config_file.parent()?;
    let (version, cluster) = directory.to_str()?.strip_prefix("/etc/postgresql/")?.split_once('/')?;
    let by_default = || PathBuf::from(format!("/var/log/postgresql/postgresql-{version}-{cluster}.log"));
    Some(std::fs::canonicalize(directory.join("log")).unwrap_or_else(|_| by_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_debian_cluster_has_a_conventional_log_and_another_program_has_none() {
        let log = debian_log(Path::new("/etc/postgresql/9.9/shop/postgresql.conf"));
        assert_eq!(log, Some(PathBuf::from("/var/log/postgresql/postgresql-9.9-shop.log")));
        assert_eq!(find(std::process::id(), Path::new("/srv/data/postgresql.conf")), None);
    }
}
