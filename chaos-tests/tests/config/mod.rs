//! SET CONFIG and rollouts.

mod config_files;
mod fleet_config;
mod rollouts;
mod rollouts_guard;
mod services;
mod teams;
