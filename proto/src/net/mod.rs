//! Networking for gRPC on clients and replicas: outbound connections, DNS resolution and write coalescing.

pub mod connector;
pub mod diagnostic;
pub mod error_number;
pub mod resolver;

pub mod write_coalescing;
