//! The agent, host tables, and adding databases.

pub(crate) mod add_database;
mod agents;
mod hosts;
mod sources;
mod status_ports;
mod tidb;
