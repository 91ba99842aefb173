//! Durability, corruption and backups.

mod backup;
mod corruption;
mod defaults;
mod disk_use;
