//! Black-box tests of real `unumd` and `unum` processes.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod agents;
mod analysis;
mod backup;
mod bad_input;
mod bench;
mod bootstrap;
mod certificates;
mod checker;
mod cluster;
mod console_api;
mod corruption;
mod deltas;
mod demo;
mod disk_use;
mod dns;
mod doctor;
mod enrollment;
mod events;
mod external_ca;
mod fleet_config;
mod grants;
mod history;
mod history_retention;
mod hosts;
mod input_output;
mod large_tables;
mod manual;
mod membership;
mod mysql_warnings;
mod nodes;
mod operations;
mod operator_errors;
mod packages;
mod prompt;
mod publishing;
mod push_memory;
mod queries;
mod query_memory;
mod revocation;
mod robustness;
mod rollback;
mod rollouts;
mod rules;
mod sdk;
mod service;
mod setup;
mod shared_pushes;
mod slow_link;
mod slt;
mod statements;
mod status_ports;
mod watch;
mod webhooks;
