//! Per-port connection limits, derived from the open file limit. They leave descriptors for the replica itself.

use unum_common::process;

use super::connections::{Bounds, MEMBER_SLOTS};

/// The HTTP port's own slots. Further connections, and streams of settings, use those of the gRPC port.
pub(super) const HTTP_CONNECTIONS_MAX: usize = 256;

/// The replica keeps `1 / OWN_DIVISOR` of the descriptors, within these bounds, for the store, history files,
/// connections to peers and connections that are being closed.
const OWN_DIVISOR: usize = 16;
const OWN_FILES_MIN: usize = 128;
const OWN_FILES_MAX: usize = 1024;

/// The peer port gets `1 / PEER_DIVISOR` of the descriptors, plus the slots reserved for members.
const PEER_DIVISOR: usize = 16;
const PEER_CONNECTIONS_MAX: usize = 256;

/// The divisor for the MySQL port's share. MySQL clients need at least one connection each, and often many.
const MYSQL_DIVISOR: usize = 4;

/// The divisor for the part of that share that gRPC clients cannot use.
const MYSQL_RESERVE_DIVISOR: usize = 16;

/// The most slots of the gRPC port that one address must leave to others. A fleet behind a proxy has a single address.
const OTHER_ADDRESSES_SLOTS_MAX: usize = 1024;

fn files() -> usize {
    usize::try_from(process::open_files_max()).unwrap_or(usize::MAX)
}

fn peers(files: usize) -> usize {
    PEER_CONNECTIONS_MAX.min(files / PEER_DIVISOR)
}

/// The limit on gRPC and MySQL connections together. Under a very low file limit, gRPC clients still get half of it.
fn clients(files: usize) -> usize {
    let own = (files / OWN_DIVISOR).clamp(OWN_FILES_MIN, OWN_FILES_MAX);
    let others = own + HTTP_CONNECTIONS_MAX + peers(files) + MEMBER_SLOTS;
    files.saturating_sub(others).max(files / 2 + files / MYSQL_RESERVE_DIVISOR)
}

/// Limits for the peer port.
pub(super) fn of_peers() -> Bounds {
    Bounds::of(peers(files()))
}

/// Limits for the client gRPC port.
pub(super) fn of_clients() -> Bounds {
    grpc_bounds(files())
}

fn grpc_bounds(files: usize) -> Bounds {
    let mut bounds = Bounds::of(clients(files) - files / MYSQL_RESERVE_DIVISOR).sharing(clients(files));
    bounds.of_address = bounds.of_address.max(bounds.all.saturating_sub(OTHER_ADDRESSES_SLOTS_MAX));
    bounds
}

/// Limits for the MySQL port.
pub(super) fn of_mysql() -> Bounds {
    Bounds::of(files() / MYSQL_DIVISOR).sharing(clients(files()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_of_20000_files_admits_15000_nodes_from_one_address_and_leaves_1024_files() {
        assert!(grpc_bounds(20_000).of_address > 15_000);
        assert_eq!(20_000 - clients(20_000) - HTTP_CONNECTIONS_MAX - peers(20_000) - MEMBER_SLOTS, 1024);
    }

    #[test]
    fn grpc_port_admits_at_least_as_many_connections_as_version_0_3() {
        for (files, released) in [(300, 150), (1024, 512), (4096, 2496), (20_000, 14_424), (65_536, 48_576)] {
            assert!(grpc_bounds(files).all >= released, "{files} files");
        }
    }
}
