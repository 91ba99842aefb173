//! The Rust, Python and Go SDKs, and the publisher protocol.

mod client;
mod fleet;
mod follow;
mod go;
mod integrations;
mod one_address;
mod presence;
mod publishing;
mod python_node;
mod scenarios;
mod sdk_node;
mod watch;
