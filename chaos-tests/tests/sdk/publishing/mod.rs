//! The publisher protocol, through the SDK and over HTTP.

mod curl;
mod http;
mod leases;
mod settings;
mod tables;
mod transactions;
