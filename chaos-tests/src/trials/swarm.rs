//! Trial of many nodes with their own connections. The scenario is in `chaos-tests/bench/swarm_scenarios.py`.

use super::fleet::bench_script;
use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::ports;
use crate::harness::host::missing;

pub(super) const TRIAL: Trial = Trial {
    name: "swarm",
    about: "hundreds of nodes with their own connections, through SET CONFIG, overload and an outage",
    cases: &[case!(Area 300 cluster_recovers_under_hundreds_of_connections)],
};

/// The script gives each of three replicas ten ports.
const PORTS: u16 = 30;

async fn cluster_recovers_under_hundreds_of_connections(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &["python3"]))?;
    bench_script(&["swarm-chaos", "--port", &ports::free_in_a_row(PORTS)?.to_string()]).await
}
