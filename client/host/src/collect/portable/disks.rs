//! Mounts from `sysinfo`.

use std::collections::{BTreeMap, HashSet};

use sysinfo::{Disk, DiskRefreshKind, Disks};

use crate::collect::mounts::Mount;

/// Lists the local mounts, without their space.
///
/// Unlike reading `/proc`, this accesses the mount points and can block on a hung one.
pub(in crate::collect) fn mounts() -> Vec<Mount> {
    let disks = Disks::new_with_refreshed_list_specifics(DiskRefreshKind::nothing());
    deduplicate(disks.iter().flatten().map(mount).collect())
}

fn mount(disk: &Disk) -> Mount {
    let source = source(disk);
    Mount {
        path: disk.mount_point().to_owned(),
        name: source.strip_prefix("/dev/").unwrap_or(&source).to_owned(),
        file_system: disk.file_system().to_string_lossy().into_owned(),
        options: if disk.is_read_only() { "ro" } else { "rw" }.to_owned(),
        device: None,
        // This excludes disk images. The system volume of macOS is read-only too, but not removable.
        is_disk: !(disk.is_read_only() && disk.is_removable()),
        pool: None,
    }
}

/// The mounted device. On macOS, `sysinfo` reports the volume's label, which is not unique.
fn source(disk: &Disk) -> String {
    #[cfg(target_os = "macos")]
    if let Ok(stat) = rustix::fs::statfs(disk.mount_point()) {
        let name: Vec<u8> = stat.f_mntfromname.iter().map(|c| c.cast_unsigned()).take_while(|c| *c != 0).collect();
        return String::from_utf8_lossy(&name).into_owned();
    }
    disk.name().to_string_lossy().into_owned()
}

/// Keeps the shortest path of each device, and counts each APFS container once towards the host's total.
fn deduplicate(mut mounts: Vec<Mount>) -> Vec<Mount> {
    mounts.sort_by_key(|mount| (mount.path.as_os_str().len(), mount.path.clone()));
    let mut containers = HashSet::new();
    let mut by_name = BTreeMap::new();
    for mut mount in mounts {
        if let Some(container) = apfs_container(&mount) {
            mount.is_disk = mount.is_disk && containers.insert(container);
        }
        by_name.entry(mount.name.clone()).or_insert(mount);
    }
    by_name.into_values().collect()
}

/// The container of an APFS volume: 3 for `disk3s1s1`. All its volumes report the container's size and free space.
fn apfs_container(mount: &Mount) -> Option<u32> {
    let numbers = mount.name.strip_prefix("disk").filter(|_| mount.file_system == "apfs")?;
    numbers.split('s').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_are_listed_once_and_apfs_containers_are_counted_once() {
        let mount = |(name, path, file_system): (&str, &str, &str)| Mount {
            path: path.into(),
            name: name.into(),
            file_system: file_system.into(),
            options: "rw".into(),
            device: None,
            is_disk: true,
            pool: None,
        };
        let mounts = [
            ("disk3s5", "/System/Volumes/Data", "apfs"),
            ("disk3s1s1", "/", "apfs"),
            ("disk31s1", "/Volumes/Backup", "apfs"),
            ("disk4s1", "/Volumes/A/again", "hfs"),
            ("disk4s1", "/Volumes/A", "hfs"),
            ("disk4s2", "/Volumes/B", "hfs"),
        ];
        let mounts = deduplicate(mounts.map(mount).into());
        let found: Vec<_> = mounts.iter().map(|mount| (mount.path.to_str().unwrap(), mount.is_disk)).collect();
        let expected = [
            ("/Volumes/Backup", true),
            ("/", true),
            ("/System/Volumes/Data", false),
            ("/Volumes/A", true),
            ("/Volumes/B", true),
        ];
        assert_eq!(found, expected);
    }
}
