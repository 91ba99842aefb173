//! The Rust and Python SDKs, and the publisher protocol.

mod client;
mod fleet;
mod follow;
mod go_example;
mod integrations;
mod one_address;
mod presence;
mod publishing;
mod python_node;
mod scenarios;
mod sdk_node;
mod watch;
