//! The `systeminfo` table: kernel parameters and operating system information, using TiDB's names.
//!
//! The table is pushed on change, so parameters that are measurements rather than settings are excluded. Secrets are
//! excluded too.

use std::path::{Path, PathBuf};

use sysinfo::System;
use unum_proto::model::{DataType, Row};

use super::{Bounds, Items, PublishedTable};
use crate::collect::files;

pub(in crate::collect) const TABLE: PublishedTable = PublishedTable {
    name: "systeminfo",
    comment: "Host system settings: kernel parameters, operating system and time zone",
    key: Some(unum_proto::schemas::SYSTEM_KEY),
    counters: None,
    columns: &[
        ("system_type", DataType::Text, "Always the value system"),
        ("system_name", DataType::Text, "Category: sysctl, kernel or os"),
        ("name", DataType::Text, "Parameter name; sysctl names use dotted notation"),
        ("value", DataType::Text, "Parameter value"),
    ],
};

/// Maximum number of published kernel parameters. A host has about 1,300, plus 80 per network device, which sort last.
const SYSCTLS_MAX: usize = 4000;

/// Total size limit for parameter names and values, so that the table fits in one push.
const SYSCTL_BYTES_MAX: usize = 256 * 1024;

/// The maximum length of a sysctl value. Longer values are reports rather than settings, and are skipped.
const SYSCTL_VALUE_BYTES_MAX: usize = 512;

/// Maximum files listed in `/proc/sys`; enough for the network devices of a thousand containers.
const SYSCTL_FILES_MAX: usize = 100_000;

/// Prefixes of parameters that are not published. A directory ends with a dot.
const SKIPPED: [&str; 15] = [
    // Counters and gauges, which change constantly.
    "fs.aio-nr",
    "fs.dentry-state",
    "fs.file-nr",
    "fs.inode-nr",
    "fs.inode-state",
    "fs.quota.",
    "kernel.hung_task_detect_count",
    "kernel.ns_last_pid",
    "kernel.pty.nr",
    // Different on every read.
    "kernel.random.",
    // Reading these makes the kernel do work or mount a file system.
    "vm.stat_refresh",
    "fs.binfmt_misc.",
    // Secrets that would allow forging cookies, flooding a hash table or predicting the host's next address.
    "net.ipv4.tcp_fastopen_key",
    "net.ipv6.tcp_fastopen_key",
    "net.core.netdev_rss_key",
];

/// Suffixes of parameters that are not published, for names that repeat per network device.
const SKIPPED_ENDS: [&str; 2] = ["nf_conntrack_count", ".stable_secret"];

/// Prefixes under which each network device has the same set of parameters.
const PER_DEVICE: [&str; 4] = ["net.ipv4.conf.", "net.ipv4.neigh.", "net.ipv6.conf.", "net.ipv6.neigh."];

#[derive(Debug, Default)]
pub(in crate::collect) struct Reader {
    pub(in crate::collect) bounds: Bounds,
}

impl Reader {
    pub(in crate::collect) fn read(&mut self) -> Vec<Row> {
        let mut items = Items(Vec::new());
        for (name, value) in [
            ("name", System::name().ok()),
            ("version", System::os_version().ok()),
            ("kernel", System::kernel_version().ok()),
            ("hostname", System::host_name().ok()),
            ("arch", Some(System::cpu_arch())),
            ("timezone", timezone()),
            ("machine-id", files::trimmed("/etc/machine-id")),
        ] {
            items.add("system", "os", name, value);
        }
        // Lists all choices with the active one in brackets, as TiDB does.
        let huge_pages = files::trimmed("/sys/kernel/mm/transparent_hugepage/enabled");
        items.add("system", "kernel", "transparent_hugepage_enabled", huge_pages);
        for (key, value) in self.sysctls() {
            items.add("system", "sysctl", &key, value);
        }
        items.0
    }

    /// The kernel parameters that can be read and fit the bounds.
    fn sysctls(&mut self) -> Vec<(String, String)> {
        let mut paths = sysctl_paths(Path::new("/proc/sys"));
        self.bounds.hold("kernel parameters", &mut paths, SYSCTLS_MAX);
        let mut sysctls: Vec<_> = paths.into_iter().filter_map(|(key, path)| Some((key, sysctl(&path)?))).collect();
        let fitting = fitting(&sysctls);
        self.bounds.hold("bytes of kernel parameters", &mut sysctls, fitting);
        sysctls
    }
}

/// Sorted parameter names and paths. Per-device parameters come last so that they are truncated first.
fn sysctl_paths(root: &Path) -> Vec<(String, PathBuf)> {
    let mut found = Vec::new();
    let mut dirs = vec![(String::new(), root.to_owned())];
    while let Some((prefix, dir)) = dirs.pop() {
        for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
            let (Ok(name), Ok(kind)) = (entry.file_name().into_string(), entry.file_type()) else { continue };
            // Like sysctl, write a dot in a device name as a slash.
            let key = format!("{prefix}{}", name.replace('.', "/"));
            if kind.is_dir() && !is_skipped(&format!("{key}.")) {
                dirs.push((format!("{key}."), entry.path()));
            } else if kind.is_file() && !is_skipped(&key) && found.len() < SYSCTL_FILES_MAX {
                found.push((key, entry.path()));
            }
        }
    }
    found.sort_by_cached_key(|(key, _)| (is_per_device(key), key.clone()));
    found
}

fn is_skipped(key: &str) -> bool {
    SKIPPED.iter().any(|start| key.starts_with(start)) || SKIPPED_ENDS.iter().any(|end| key.ends_with(end))
}

fn is_per_device(key: &str) -> bool {
    let device = PER_DEVICE.iter().find_map(|start| key.strip_prefix(start));
    device.is_some_and(|device| !device.starts_with("all.") && !device.starts_with("default."))
}

/// Reads a parameter. Tabs between values become spaces, because terminals render tabs inconsistently.
fn sysctl(path: &Path) -> Option<String> {
    let text = files::text(path)?;
    (text.len() <= SYSCTL_VALUE_BYTES_MAX).then(|| text.trim().replace('\t', " "))
}

/// The number of leading parameters that fit in `SYSCTL_BYTES_MAX`.
fn fitting(sysctls: &[(String, String)]) -> usize {
    let sizes = sysctls.iter().map(|(key, value)| key.len() + value.len());
    let mut bytes = 0;
    sizes
        .take_while(|size| {
            bytes += size;
            bytes <= SYSCTL_BYTES_MAX
        })
        .count()
}

/// The host's time zone name, such as `Europe/Berlin`, from the `/etc/localtime` symlink or else `/etc/timezone`.
fn timezone() -> Option<String> {
    let link = std::fs::read_link("/etc/localtime").ok();
    let linked = link.and_then(|path| Some(path.to_str()?.split_once("zoneinfo/")?.1.to_owned()));
    linked.or_else(|| files::trimmed("/etc/timezone"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_and_secrets_are_skipped_and_per_device_keys_sort_last() {
        for (key, skipped, per_device) in [
            ("vm.swappiness", false, false),
            ("kernel.random.uuid", true, false),
            ("fs.file-nr", true, false),
            ("fs.file-max", false, false),
            ("net.netfilter.nf_conntrack_count", true, false),
            ("net.netfilter.nf_conntrack_max", false, false),
            ("net.ipv6.conf.eth0.stable_secret", true, true),
            ("net.ipv4.conf.all.forwarding", false, false),
            ("net.ipv4.conf.eth0/7.forwarding", false, true),
            ("net.ipv4.neigh.default.gc_interval", false, false),
        ] {
            assert_eq!((is_skipped(key), is_per_device(key)), (skipped, per_device), "{key}");
        }
    }

    #[test]
    fn parameters_are_truncated_at_the_byte_limit() {
        let sysctl = (String::from("k"), "x".repeat(SYSCTL_BYTES_MAX / 2 - 1));
        assert_eq!(fitting(&[sysctl.clone(), sysctl.clone(), sysctl.clone()]), 2);
        assert_eq!(fitting(&[]), 0);
    }
}
