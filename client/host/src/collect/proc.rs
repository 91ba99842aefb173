//! Parsers for `/proc` files. They perform no I/O, skip malformed lines and never panic.

use std::collections::HashMap;

/// Clock ticks per CPU state since boot, summed over all CPUs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct CpuTimes(pub [u64; CPU_STATES.len()]);

/// The CPU states in `/proc/stat` order. Guest time is also included in `user` and `nice`.
pub(super) const CPU_STATES: [&str; 10] =
    ["user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal", "guest", "guest_nice"];

/// The number of leading states that add up to the total time.
const CPU_STATES_DISJOINT: usize = 8;

impl CpuTimes {
    /// The fraction of time spent in each state since `before`. `None` if no time has passed.
    pub(super) fn shares_since(&self, before: &Self) -> Option<[f64; CPU_STATES.len()]> {
        // The kernel's iowait counter can decrease.
        let spent: [u64; CPU_STATES.len()] = std::array::from_fn(|i| self.0[i].saturating_sub(before.0[i]));
        let total: u64 = spent[..CPU_STATES_DISJOINT].iter().sum();
        (total > 0).then(|| spent.map(|ticks| ticks as f64 / total as f64))
    }
}

/// Parses the `cpu` line of `/proc/stat`. States that an old kernel does not report are 0.
pub(super) fn parse_stat(text: &str) -> Option<CpuTimes> {
    let mut words = text.lines().find(|line| line.starts_with("cpu "))?.split_whitespace().skip(1);
    let mut times = CpuTimes::default();
    for ticks in &mut times.0 {
        let Some(word) = words.next() else { break };
        *ticks = word.parse().ok()?;
    }
    Some(times)
}

/// A network device's cumulative counters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NetDevice {
    pub name: String,
    /// Each counter by its name in TiDB, starting with bytes sent and bytes received.
    pub counters: Vec<(&'static str, u64)>,
}

impl NetDevice {
    /// Bytes received.
    pub(super) fn received(&self) -> u64 {
        self.counters[1].1
    }

    /// Bytes sent.
    pub(super) fn sent(&self) -> u64 {
        self.counters[0].1
    }
}

/// Parses `/proc/net/dev`: two header lines, then for each device `name: ` followed by eight receive and eight transmit
/// counters.
pub(super) fn parse_net_dev(text: &str) -> Vec<NetDevice> {
    let device = |line: &str| {
        // Split at the last colon, because alias names contain one.
        let (name, counters) = line.rsplit_once(':')?;
        let counters: Vec<u64> = counters.split_whitespace().map(str::parse).collect::<Result<_, _>>().ok()?;
        let &[
            bytes_in,
            packets_in,
            err_in,
            drop_in,
            fifo_in,
            _,
            _,
            _,
            bytes_out,
            packets_out,
            err_out,
            drop_out,
            fifo_out,
            ..,
        ] = counters.as_slice()
        else {
            return None;
        };
        let counters = vec![
            ("bytes-sent", bytes_out),
            ("bytes-recv", bytes_in),
            ("packets-sent", packets_out),
            ("packets-recv", packets_in),
            ("errin", err_in),
            ("errout", err_out),
            ("dropin", drop_in),
            ("dropout", drop_out),
            ("fifoin", fifo_in),
            ("fifoout", fifo_out),
        ];
        Some(NetDevice { name: name.trim().to_owned(), counters })
    };
    text.lines().filter_map(device).collect()
}

/// The counters of a block device or partition since boot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DiskDevice {
    pub name: String,
    pub counters: DiskCounters,
}

/// Counters in the order of [`DISK_RATES`].
pub(super) type DiskCounters = [u64; DISK_RATES.len()];

/// The names of the rates derived from the disk counters.
pub(super) const DISK_RATES: [&str; 8] = [
    "read_count/s",
    "merged_read_count/s",
    "write_count/s",
    "merged_write_count/s",
    "read_bytes/s",
    "write_bytes/s",
    "read_ms/s",
    "write_ms/s",
];

/// The kernel's unit in `/proc/diskstats` and `/sys/block/*/size`, whatever the device's own sectors are.
pub(super) const SECTOR_BYTES: u64 = 512;

/// `/proc/diskstats`: major, minor, name, then reads, merged, sectors, ms and the same for writes.
pub(super) fn parse_diskstats(text: &str) -> Vec<DiskDevice> {
    let device = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let count = |position: usize| words.get(position)?.parse::<u64>().ok();
        let bytes = |position: usize| Some(count(position)?.saturating_mul(SECTOR_BYTES));
        let counters = [count(3)?, count(4)?, count(7)?, count(8)?, bytes(5)?, bytes(9)?, count(6)?, count(10)?];
        Some(DiskDevice { name: (*words.get(2)?).to_owned(), counters })
    };
    text.lines().filter_map(device).collect()
}

/// Parses a `/proc/pressure/*` file into names and percentages: `some avg10=1.42 …` becomes `some-avg10` and `1.42`.
/// The running totals are omitted.
pub(super) fn parse_pressure(text: &str) -> Vec<(String, String)> {
    let averages = |line: &str| {
        let mut words = line.split_whitespace();
        let share = words.next().unwrap_or_default().to_owned();
        let averages = words.filter_map(|word| word.split_once('=')).filter(|(name, _)| name.starts_with("avg"));
        averages.map(|(name, percent)| (format!("{share}-{name}"), percent.to_owned())).collect::<Vec<_>>()
    };
    text.lines().flat_map(averages).collect()
}

/// Maps user IDs to names from `/etc/passwd`. The first entry for an ID wins.
pub(super) fn parse_passwd(text: &str) -> HashMap<String, String> {
    let user = |line: &str| {
        let mut fields = line.split(':');
        let name = fields.next()?.to_owned();
        Some((fields.nth(1)?.to_owned(), name))
    };
    // Reverse, so that the first entry overwrites later ones.
    text.lines().rev().filter_map(user).collect()
}

/// `/proc/PID/status`: the number in the line `name`. Sizes are in KiB.
pub(crate) fn parse_status_number(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    value.split_whitespace().next()?.parse().ok()
}

/// `/proc/PID/status`: how many threads the process has.
pub(super) fn parse_threads(text: &str) -> Option<u64> {
    parse_status_number(text, "Threads")
}

/// `/proc/PID/status`: the process's resident memory in bytes.
pub(super) fn parse_resident_bytes(text: &str) -> Option<u64> {
    parse_status_number(text, "VmRSS")?.checked_mul(1024)
}

/// `/proc/PID/stat`: a field after the second, numbered as in proc(5).
fn stat_field(text: &str, number: usize) -> Option<u64> {
    // The second field is the name in parentheses, which can contain any character.
    text.rsplit_once(')')?.1.split_ascii_whitespace().nth(number - 3)?.parse().ok()
}

/// `/proc/PID/stat`: the process's CPU time and its start time since boot, both in clock ticks.
pub(crate) fn parse_process_times(text: &str) -> Option<(u64, u64)> {
    Some((stat_field(text, 14)?.saturating_add(stat_field(text, 15)?), stat_field(text, 22)?))
}

/// `/proc/PID/stat`: the number of the process's resident pages.
pub(super) fn parse_resident_pages(text: &str) -> Option<u64> {
    stat_field(text, 24)
}

/// `/proc/PID/stat`: the ID of the process's parent.
#[cfg(any(test, target_os = "linux"))]
pub(crate) fn parse_parent(text: &str) -> Option<i32> {
    stat_field(text, 4)?.try_into().ok()
}

/// `/sys/class/net/*/flags`: each flag by its name in TiDB, from the bits of `SIOCGIFFLAGS`.
pub(super) fn parse_net_flags(text: &str) -> Option<[(&'static str, bool); 5]> {
    let bits = u32::from_str_radix(text.trim().strip_prefix("0x")?, 16).ok()?;
    let flags = [
        ("is-up", 0x1),
        ("is-broadcast", 0x2),
        ("is-multicast", 0x1000),
        ("is-loopback", 0x8),
        ("is-point-to-point", 0x10),
    ];
    Some(flags.map(|(name, bit)| (name, bits & bit != 0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_shares_are_fractions_of_the_interval() {
        let before = parse_stat("cpu  100 0 50 800 50 0 0 0 0 0\ncpu0 1 2 3\n").unwrap();
        let after = parse_stat("cpu  150 0 75 825 40 0 0 0 30 0\nintr 7\n").unwrap();
        let shares = after.shares_since(&before).unwrap();
        assert_eq!(shares, [0.5, 0.0, 0.25, 0.25, 0.0, 0.0, 0.0, 0.0, 0.3, 0.0]);
        assert_eq!(before.shares_since(&before), None);
        assert_eq!(parse_stat("cpu  1 2 3 4\n").unwrap().0[..5], [1, 2, 3, 4, 0]);
        for odd in ["", "cpu0 1 2\n", "cpu  1 x\n"] {
            assert_eq!(parse_stat(odd), None, "{odd:?}");
        }
    }

    #[test]
    fn network_devices_are_read_past_the_header() {
        let devices = parse_net_dev(
            "Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo: 3445844710 9350469    0    0    0     0          0         0 3445844710 9350469    0    0    0     0       0          0
eth0:1:186560278    9922    1    2    3     0          0         0   701038    6017    4    5    6     0       0          0
  odd: 1 2 x
  few: 1 2\n",
        );
        let names: Vec<_> = devices.iter().map(|device| device.name.as_str()).collect();
        assert_eq!(names, ["lo", "eth0:1"]);
        let counts: Vec<_> = devices[1].counters.iter().map(|(_, count)| *count).collect();
        assert_eq!(counts, [701_038, 186_560_278, 6017, 9922, 1, 4, 2, 5, 3, 6]);
    }

    #[test]
    fn disk_counters_are_in_bytes() {
        let devices = parse_diskstats(
            " 254       0 vda 39587 1913 2067834 18449 75734 8073 3979078 34466 0 35688 73408 0 0 0 0 17625 20492
   7       3 loop3 0 0
   8       1 sda1 1 2 99999999999999999999 0 1 1 1 1\n",
        );
        let expected = [39_587, 1913, 75_734, 8073, 2_067_834 * 512, 3_979_078 * 512, 18_449, 34_466];
        assert_eq!(devices, [DiskDevice { name: "vda".to_owned(), counters: expected }]);
    }

    #[test]
    fn pressure_stall_averages_are_named_by_line_kind_and_time_window() {
        let text = "some avg10=1.42 avg60=5.29 avg300=3.58 total=2308132974\nfull avg10=0.00 odd avg60\n";
        let expected =
            [("some-avg10", "1.42"), ("some-avg60", "5.29"), ("some-avg300", "3.58"), ("full-avg10", "0.00")];
        assert_eq!(parse_pressure(text), expected.map(|(name, percent)| (name.to_owned(), percent.to_owned())));
        assert_eq!(parse_pressure("\n"), []);
    }

    #[test]
    fn process_times_are_read_past_a_name_with_spaces_and_parentheses() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194304 102 0 0 0 250 31 8 9 20 0 4 0 1525086 3133440 413\n";
        assert_eq!(parse_process_times(stat), Some((281, 1_525_086)));
        assert_eq!((parse_parent(stat), parse_resident_pages(stat)), (Some(1), Some(413)));
        assert_eq!(parse_process_times("7 (a) S 1 7"), None);
        assert_eq!(parse_resident_bytes("VmHWM:\t    9000 kB\nVmRSS:\t    1652 kB\n"), Some(1_691_648));
    }

    #[test]
    fn parses_users_thread_counts_and_interface_flags() {
        let users =
            parse_passwd("root:x:0:0:root:/root:/bin/sh\ntoor:x:0:0::/:/bin/sh\n+\nme:x:1000:1000::/:/bin/sh\n");
        assert_eq!((users["0"].as_str(), users["1000"].as_str(), users.len()), ("root", "me", 2));
        assert_eq!(parse_threads("Name:\ttikv\nThreads:\t87\nSigQ:\t0/96365\n"), Some(87));
        assert_eq!(parse_threads("Threads:\tmany\n"), None);
        let set = |text| parse_net_flags(text).map(|flags| flags.map(|(_, set)| set));
        assert_eq!(set("0x1003\n"), Some([true, true, true, false, false]));
        assert_eq!(set("0x9"), Some([true, false, false, true, false]));
        assert_eq!(set("up"), None);
    }
}
