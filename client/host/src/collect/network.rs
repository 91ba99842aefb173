//! Host network byte counters.
//!
//! Container traffic crosses a virtual device, a bridge and the network card. Only the card is counted, so each byte
//! counts once.

use std::collections::{BTreeMap, HashMap};

use super::proc::{self, NetDevice};
use super::{files, platform};

/// The directory with one subdirectory per network device.
const DEVICES: &str = "/sys/class/net";

/// Virtual device types whose traffic also passes through another device.
const CARRIED: [&str; 13] = [
    "bareudp",
    "bond",
    "bridge",
    "geneve",
    "gre",
    "gretap",
    "hsr",
    "ipvlan",
    "macvlan",
    "vlan",
    "vxlan",
    "wireguard",
    "wwan",
];

/// Cumulative byte counters by device name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Traffic(BTreeMap<String, Bytes>);

/// One device's byte counters, or the increase over an interval.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Bytes {
    pub(super) received: u64,
    pub(super) sent: u64,
}

/// The classification of a network device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct DeviceClass {
    is_loopback: bool,
    /// A physical NIC or a virtual machine's NIC.
    is_hardware: bool,
    /// The device's traffic also passes through another device.
    is_carried: bool,
}

/// The classes of the devices seen so far, by name. Classifying one device reads six files.
#[derive(Debug, Default)]
pub(super) struct DeviceClasses(HashMap<String, DeviceClass>);

/// Reads the counters of the devices that make up the host's traffic. Returns `None` if they are unreadable.
pub(super) fn read(known: &mut DeviceClasses) -> Option<Traffic> {
    let devices = platform::net_devices();
    let classify = if files::has_procfs() { device_class } else { device_class_by_name };
    let device_class = |name: &str| *known.0.entry(name.to_owned()).or_insert_with(|| classify(name));
    (!devices.is_empty()).then(|| Traffic(counted(devices, device_class)))
}

impl Traffic {
    /// Bytes transferred since `before`. New devices and reset counters contribute nothing.
    pub(super) fn since(&self, before: &Self) -> Bytes {
        let both = self.0.iter().filter_map(|(name, now)| Some((now, before.0.get(name)?)));
        both.fold(Bytes::default(), |all, (now, before)| Bytes {
            received: all.received.saturating_add(now.received.saturating_sub(before.received)),
            sent: all.sent.saturating_add(now.sent.saturating_sub(before.sent)),
        })
    }
}

/// Selects the physical interfaces. If there are none, as in a container, selects the non-loopback devices whose
/// traffic is not already counted on another device.
fn counted(devices: Vec<NetDevice>, mut device_class: impl FnMut(&str) -> DeviceClass) -> BTreeMap<String, Bytes> {
    let devices: Vec<_> = devices.into_iter().map(|device| (device_class(&device.name), device)).collect();
    let has_hardware = devices.iter().any(|(device_class, _)| device_class.is_hardware);
    let counts = |device_class: &DeviceClass| match has_hardware {
        true => device_class.is_hardware,
        false => !device_class.is_loopback && !device_class.is_carried,
    };
    let devices = devices.into_iter().filter(|(device_class, _)| counts(device_class));
    devices
        .map(|(_, device)| (device.name.clone(), Bytes { received: device.received(), sent: device.sent() }))
        .collect()
}

fn device_class(name: &str) -> DeviceClass {
    let dir = format!("{DEVICES}/{name}");
    let has = |entry: &str| std::fs::symlink_metadata(format!("{dir}/{entry}")).is_ok();
    let kind = files::text(format!("{dir}/uevent")).unwrap_or_default();
    let kind = kind.lines().find_map(|line| line.strip_prefix("DEVTYPE="));
    let flags = files::text(format!("{dir}/flags"));
    let is_loopback = flags.as_deref().and_then(proc::parse_net_flags).map_or(name == "lo", |flags| flags[3].1);
    DeviceClass {
        is_loopback,
        is_hardware: has("device"),
        is_carried: has("bridge")
            || has("master")
            || has("tun_flags")
            || kind.is_some_and(|kind| CARRIED.contains(&kind)),
    }
}

/// Classifies an interface where there is no `/sys`. macOS names its wired and wireless cards `en0`, `en1` and so on.
fn device_class_by_name(name: &str) -> DeviceClass {
    let kind = name.trim_end_matches(|c: char| c.is_ascii_digit());
    DeviceClass {
        is_loopback: kind == "lo",
        is_hardware: ["en", "eth"].contains(&kind),
        is_carried: ["bond", "bridge", "gif", "stf", "utun", "vlan"].contains(&kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn devices() -> Vec<NetDevice> {
        let line = |(at, name): (usize, &str)| {
            let (received, sent) = (10usize.pow(at as u32), 2 * 10usize.pow(at as u32));
            format!("{name}: {received} 0 0 0 0 0 0 0 {sent} 0 0 0 0 0 0 0\n")
        };
        let text: String = ["lo", "eth0", "docker0", "veth1", "eth1"].into_iter().enumerate().map(line).collect();
        proc::parse_net_dev(&text)
    }

    fn sum(traffic: &BTreeMap<String, Bytes>) -> (u64, u64) {
        traffic.values().fold((0, 0), |(received, sent), bytes| (received + bytes.received, sent + bytes.sent))
    }

    #[test]
    fn traffic_is_not_double_counted() {
        let device_class = |hardware: &'static [&'static str]| {
            move |name: &str| DeviceClass {
                is_loopback: name == "lo",
                is_hardware: hardware.contains(&name),
                is_carried: ["docker0", "veth1"].contains(&name),
            }
        };
        // A host with one NIC, a host with two, and a container with none.
        assert_eq!(sum(&counted(devices(), device_class(&["eth0"]))), (10, 20));
        assert_eq!(sum(&counted(devices(), device_class(&["eth0", "eth1"]))), (10_010, 20_020));
        assert_eq!(sum(&counted(devices(), device_class(&[]))), (10_010, 20_020));
    }

    #[test]
    fn without_sysfs_network_cards_are_recognized_by_name() {
        for (names, expected) in [
            (&["lo0", "en0", "en10", "utun3", "bridge100", "awdl0", "vmenet0"][..], &["en0", "en10"][..]),
            (&["lo0", "ppp0", "utun3"], &["ppp0"]),
        ] {
            let device = |name: &&str| NetDevice { name: (*name).to_owned(), ..devices().remove(0) };
            let counted = counted(names.iter().map(device).collect(), device_class_by_name);
            assert_eq!(counted.into_keys().collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn new_devices_and_reset_counters_add_no_traffic() {
        let traffic = |bytes: &[(&str, u64)]| {
            let bytes =
                bytes.iter().map(|(name, count)| ((*name).to_owned(), Bytes { received: *count, sent: *count }));
            Traffic(bytes.collect())
        };
        let before = traffic(&[("a", 100), ("b", 50)]);
        let now = traffic(&[("a", 130), ("b", 5), ("c", 1000)]);
        assert_eq!(now.since(&before), Bytes { received: 30, sent: 30 });
    }
}
