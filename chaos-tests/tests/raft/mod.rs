//! Replication, elections and membership, and the chaos harness.

mod bootstrap;
mod checker;
mod cluster;
mod dns;
mod forged_messages;
mod membership;
mod outages;
mod rollback;
mod slow_link;
