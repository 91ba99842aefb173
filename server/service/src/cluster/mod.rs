//! Cluster administration: bootstrap, membership changes, backup, rolling upgrades and peer monitoring.

pub mod admin;
pub mod backup;
pub mod floor;
pub mod init;
pub mod peer_monitor;
pub(crate) mod remote_clock;
pub mod upgrade;
