//! Reads a database process in a helper subprocess, because it may have mapped files on a hung mount.

use std::time::{Duration, Instant};

use super::{CpuMeter, ProcessFacts, ProcessSelector, linux};
use crate::subprocess::{Helper, Kind, Program};

/// Tracks the resource usage and CPU utilization of one node's process.
#[derive(Debug)]
pub struct ProcessWatch {
    helper: Helper<ProcessInspector>,
    cpu: CpuMeter,
}

/// Timeout for the helper process.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

impl ProcessWatch {
    /// Creates a watch without a CPU baseline.
    pub fn new(program: &Program) -> Self {
        Self { helper: Helper::new(program), cpu: CpuMeter::default() }
    }

    /// Completes `said` with local data if the process runs on this host. Also returns its CPU usage since the last
    /// call, as a percentage of one core.
    pub async fn look(&mut self, said: ProcessFacts) -> (ProcessFacts, Option<f64>) {
        let facts = match &said.found_by {
            // If the helper does not respond, the values stay unknown.
            Some(by) => said.clone().or(self.helper.ask(by, RESPONSE_TIMEOUT).await.ok().flatten().unwrap_or_default()),
            None => said,
        };
        let used = self.cpu.measure(facts.cpu_s, Instant::now());
        (facts, used)
    }
}

/// The helper process that reads a local process and its descendants.
#[derive(Debug)]
pub(crate) struct ProcessInspector(linux::Reader);

impl Kind for ProcessInspector {
    const NAME: &'static str = "process";
    type Question = ProcessSelector;
    type Answer = Option<ProcessFacts>;

    fn start() -> Self {
        Self(linux::Reader::default())
    }

    fn answer(&mut self, question: ProcessSelector) -> Option<ProcessFacts> {
        self.0.read(question)
    }
}

#[cfg(test)]
mod tests {
    #[cfg(target_os = "linux")]
    #[test]
    fn process_is_found_by_pid_child_and_port() {
        use super::*;

        let own = std::process::id();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let name = |pid: u32| std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap().trim().to_owned();
        let by_port = ProcessSelector::PidFile("/no/such/file".into(), None, port);
        let found: Vec<_> =
            [ProcessSelector::Pid(own, name(own)), ProcessSelector::Child(child.id(), name(own)), by_port]
                .into_iter()
                .map(|by| ProcessInspector::start().answer(by).expect("the process is running"))
                .collect();
        child.kill().unwrap();
        child.wait().unwrap();
        for facts in &found {
            assert_eq!(facts.started_at_us, found[0].started_at_us);
            assert!(
                facts.memory > Some(1 << 20) && facts.threads >= Some(2) && facts.open_files > Some(3),
                "{facts:?}"
            );
        }
        assert_eq!(ProcessInspector::start().answer(ProcessSelector::Pid(u32::MAX, String::new())), None);
        assert_eq!(ProcessInspector::start().answer(ProcessSelector::Pid(own, "another".into())), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn restarted_server_is_found_by_its_port_without_delay() {
        use super::*;

        let (mut inspector, mut port) = (ProcessInspector::start(), 0);
        for _ in 0..2 {
            let listener = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
            port = listener.local_addr().unwrap().port();
            let socket = std::os::fd::OwnedFd::from(listener);
            let mut server = std::process::Command::new("sleep").arg("60").stdin(socket).spawn().unwrap();
            let mut threads =
                || inspector.answer(ProcessSelector::PidFile("/no/such/file".into(), None, port))?.threads;
            let running = threads();
            server.kill().unwrap();
            server.wait().unwrap();
            assert_eq!((running, threads()), (Some(1), None));
        }
    }
}
