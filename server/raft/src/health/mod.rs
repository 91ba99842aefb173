//! Cluster health: alarms, replication progress, divergence detection and capacity.

pub(crate) mod alarm;
pub(crate) mod capacity;
pub(crate) mod event_log;
pub(crate) mod gossip;
pub(crate) mod progress;
pub(crate) mod status;
