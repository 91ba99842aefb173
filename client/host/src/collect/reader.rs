//! Helper subprocesses for host collection: one for the process list and one for everything else.
//!
//! Each holds the previous sample for computing rates, so rates restart when a helper is replaced.

use serde::{Deserialize, Serialize};
use unum_proto::model::{NodeDescription, Row};

use super::disk_space::MountSpace;
use super::host::HostCollector;
use super::mounts::Mount;
use super::platform;
use super::tables::{Bounds, hardware, load, processes, systeminfo};
use crate::subprocess::Kind;

/// The helper process that reads every host table except `processes`.
#[derive(Debug)]
pub(crate) struct HostReader {
    host: HostCollector,
    load: load::Reader,
    hardware: hardware::Reader,
    systeminfo: systeminfo::Reader,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum HostRequest {
    /// List the mounts with storage capacity.
    Mounts,
    /// Read the host tables.
    Tables {
        node: NodeDescription,
        started_at_us: i64,
        /// Report on the whole host, ignoring this process's cgroup limits.
        whole: bool,
        spaces: Vec<MountSpace>,
        wanted: Wanted,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Wanted {
    /// `node_info`.
    Info,
    /// `node_info` and `load`.
    Moving,
    /// `node_info`, `load`, `hardware` and `systeminfo`.
    All,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum HostResponse {
    Mounts(Vec<Mount>),
    Tables(Tables),
}

/// Rows per table. `None` for tables that were not requested.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Tables {
    pub(super) info: Row,
    pub(super) load: Option<Vec<Row>>,
    pub(super) hardware: Option<Vec<Row>>,
    pub(super) systeminfo: Option<Vec<Row>>,
    /// Messages about lists that were truncated.
    pub(super) cut: Vec<String>,
}

impl Kind for HostReader {
    const NAME: &'static str = "host";
    type Question = HostRequest;
    type Answer = HostResponse;

    fn start() -> Self {
        Self {
            host: HostCollector::new(),
            load: load::Reader::new(),
            hardware: hardware::Reader::new(),
            systeminfo: systeminfo::Reader::default(),
        }
    }

    fn answer(&mut self, question: HostRequest) -> HostResponse {
        match question {
            HostRequest::Mounts => HostResponse::Mounts(platform::mounts()),
            HostRequest::Tables { node, started_at_us, whole, spaces, wanted } => {
                let info = self.host.read(&node, started_at_us, whole, &spaces);
                let moving = wanted != Wanted::Info;
                let all = wanted == Wanted::All;
                let load = moving.then(|| self.load.read(&self.host, &spaces));
                let hardware = all.then(|| self.hardware.read(&self.host, &spaces));
                let systeminfo = all.then(|| self.systeminfo.read());
                let bounds = [&self.load.bounds, &self.hardware.bounds, &self.systeminfo.bounds];
                let cut = bounds.into_iter().flat_map(Bounds::truncation_messages).collect();
                HostResponse::Tables(Tables { info, load, hardware, systeminfo, cut })
            }
        }
    }
}

/// The helper process that reads `processes`. Reading a command line can block if the process maps a file on a hung
/// mount.
#[derive(Debug)]
pub(crate) struct ProcessReader(Option<processes::Reader>);

/// A request for the busiest processes.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Busiest {
    /// Maximum number of processes.
    pub(super) most: usize,
    /// Whether to include command lines.
    pub(super) command_lines: bool,
}

impl Kind for ProcessReader {
    const NAME: &'static str = "processes";
    type Question = Busiest;
    type Answer = Vec<Row>;

    fn start() -> Self {
        Self(None)
    }

    fn answer(&mut self, Busiest { most, command_lines }: Busiest) -> Vec<Row> {
        let reader = self.0.get_or_insert_with(|| {
            let reader = processes::Reader::new(most, command_lines);
            // CPU utilization over a shorter interval is noise.
            std::thread::sleep(sysinfo::MINIMUM_CPU_UPDATE_INTERVAL);
            reader
        });
        reader.read()
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::NodeKey;

    use super::*;

    #[test]
    fn static_tables_are_identical_across_reads() {
        let mut reader = HostReader::start();
        let node = NodeDescription::new(NodeKey::parse("tikv", "tikv_1").unwrap());
        let mut read = || {
            let (node, spaces) = (node.clone(), Vec::new());
            let question = HostRequest::Tables { node, started_at_us: 0, whole: false, spaces, wanted: Wanted::All };
            let HostResponse::Tables(tables) = reader.answer(question) else { panic!("expected tables") };
            (tables.hardware.unwrap(), tables.systeminfo.unwrap())
        };
        // Retry, because a setting may change between two reads. A counter would differ on every attempt.
        let mut first = read();
        let alike = (0..5).any(|_| {
            let second = read();
            std::mem::replace(&mut first, second.clone()) == second
        });
        assert!(alike, "a value changed between reads: {first:?}");
        // Both tables have rows on every platform.
        assert!(!first.0.is_empty() && !first.1.is_empty());
    }
}
