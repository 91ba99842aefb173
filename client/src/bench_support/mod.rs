//! A Flight SQL client and a stub gRPC server for `unum bench`.

mod flight_client;
mod stub_server;

pub use flight_client::FlightClient;
pub use stub_server::{serve_stub, serve_stub as serve_stand_in};
