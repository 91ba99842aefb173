//! Installation, the demo, monitoring of Unum and the manual.

mod bench;
mod demo;
mod doctor;
mod getting_started;
mod kubernetes;
mod manual;
mod monitoring;
mod operator_errors;
mod packages;
mod service;
mod setup;
