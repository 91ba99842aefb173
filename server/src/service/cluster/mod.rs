//! Cluster administration: bootstrap, membership changes, backup, rolling upgrades and peer monitoring.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod floor;
pub(crate) mod init;
pub(crate) mod peer_monitor;
pub(crate) mod remote_clock;
pub(crate) mod upgrade;
