//! Per-port connection limits, derived from the process's open file limit.

use unum_common::process;

use super::connections::{Bounds, OF_MEMBERS};

/// File descriptors reserved for the store, peers and probes.
const OTHERS: usize = 256;

/// The peer port gets `1 / SHARE_OF_PEERS` of the descriptors, plus the slots reserved for members.
const SHARE_OF_PEERS: usize = 16;
const OF_PEERS_MAX: usize = 256;

/// The divisor for the MySQL port's share. MySQL clients need at least one connection each, and often many.
const SHARE_OF_MYSQL: usize = 4;

fn files() -> usize {
    usize::try_from(process::open_files_max()).unwrap_or(usize::MAX)
}

fn peers() -> usize {
    OF_PEERS_MAX.min(files() / SHARE_OF_PEERS)
}

/// Limits for the peer port.
pub(super) fn of_peers() -> Bounds {
    Bounds::of(peers())
}

/// Limits for the client gRPC port.
pub(super) fn of_clients() -> Bounds {
    let others = OTHERS + peers() + OF_MEMBERS + files() / SHARE_OF_MYSQL;
    Bounds::of(files().saturating_sub(others).max(files() / 2))
}

/// Limits for the MySQL port.
pub(super) fn of_mysql() -> Bounds {
    Bounds::of(files() / SHARE_OF_MYSQL)
}
