//! Per-port connection limits, derived from the process's open file limit.

use unum_common::process;

use super::connections::{Bounds, OF_MEMBERS};

/// Files that a replica has open besides connections: those of its store, its peers, its probes.
const OTHERS: usize = 256;

/// Of all, so many are for connections to the port of the other replicas, which have places of their own besides.
const SHARE_OF_PEERS: usize = 16;
const OF_PEERS_MAX: usize = 256;

/// Clients of MySQL have one connection each, and often many.
const SHARE_OF_MYSQL: usize = 4;

fn files() -> usize {
    usize::try_from(process::open_files_max()).unwrap_or(usize::MAX)
}

fn peers() -> usize {
    OF_PEERS_MAX.min(files() / SHARE_OF_PEERS)
}

/// Of the other replicas.
pub(super) fn of_peers() -> Bounds {
    Bounds::of(peers())
}

/// Of clients over gRPC.
pub(super) fn of_clients() -> Bounds {
    let others = OTHERS + peers() + OF_MEMBERS + files() / SHARE_OF_MYSQL;
    Bounds::of(files().saturating_sub(others).max(files() / 2))
}

/// Of MySQL's clients.
pub(super) fn of_mysql() -> Bounds {
    Bounds::of(files() / SHARE_OF_MYSQL)
}
