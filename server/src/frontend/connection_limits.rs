//! Per-port connection limits, derived from the process's open file limit.

use unum_common::process;

use super::connections::{Bounds, MEMBER_SLOTS};

/// File descriptors reserved for the store, peers and probes.
const OTHERS: usize = 256;

/// The peer port gets `1 / PEER_DIVISOR` of the descriptors, plus the slots reserved for members.
const PEER_DIVISOR: usize = 16;
const PEER_CONNECTIONS_MAX: usize = 256;

/// The divisor for the MySQL port's share. MySQL clients need at least one connection each, and often many.
const MYSQL_DIVISOR: usize = 4;

fn files() -> usize {
    usize::try_from(process::open_files_max()).unwrap_or(usize::MAX)
}

fn peers() -> usize {
    PEER_CONNECTIONS_MAX.min(files() / PEER_DIVISOR)
}

/// Limits for the peer port.
pub(super) fn of_peers() -> Bounds {
    Bounds::of(peers())
}

/// Limits for the client gRPC port.
pub(super) fn of_clients() -> Bounds {
    let others = OTHERS + peers() + MEMBER_SLOTS + files() / MYSQL_DIVISOR;
    Bounds::of(files().saturating_sub(others).max(files() / 2))
}

/// Limits for the MySQL port.
pub(super) fn of_mysql() -> Bounds {
    Bounds::of(files() / MYSQL_DIVISOR)
}
