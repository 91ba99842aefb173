//! The publisher protocol, through the SDK and over HTTP.

mod leases;
mod settings;
mod tables;
