//! A model of a few MySQL and PostgreSQL servers.
//!
//! Each [`Database`] executes a fixed mix of statements. All of its tables derive from those executions and from its
//! sessions, so that they agree with each other as a real server's would.

mod database;
mod evidence;
mod rows;
mod services;
mod settings;
mod status;
mod tables;

use std::collections::BTreeMap;

use unum_common::clock;
use unum_sdk::{NodeDescription, NodeKey, TableSnapshot};

pub(super) use self::database::Database;
use self::services::SERVICES;
use self::tables::Schemas;

/// The time without a push after which a node is stale.
const TTL_MS: u32 = 30_000;

/// The simulated databases.
pub(super) struct Fleet {
    databases: BTreeMap<String, Database>,
    schemas: Schemas,
}

impl Fleet {
    pub(super) fn new() -> anyhow::Result<Self> {
        let mut databases = BTreeMap::new();
        for (service, subnet) in SERVICES.iter().zip(1..) {
            for number in 1..=service.nodes {
                let id = format!("sim_{}_{number}", service.name);
                let role = if number == 1 { "primary" } else { "replica" };
                let labels = [("simulated", "true"), ("service", service.name), ("role", role)];
                let node = NodeDescription {
                    key: NodeKey::parse(service.engine.kind(), &id)?,
                    // This network is reserved for documentation.
                    ip: format!("192.0.2.{subnet}{number}"),
                    version: service.engine.version().to_owned(),
                    labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
                    ttl_ms: TTL_MS,
                };
                databases.insert(id, Database::new(node, service, number, clock::now_us()));
            }
        }
        Ok(Self { databases, schemas: Schemas::new()? })
    }

    pub(super) fn nodes(&self) -> Vec<NodeDescription> {
        self.databases.values().map(|database| database.node.clone()).collect()
    }

    /// # Panics
    /// If no node has this ID.
    pub(super) fn database(&mut self, id: &str) -> &mut Database {
        self.databases.get_mut(id).expect("IDs come from the fleet and the scenario")
    }

    /// Advances a database to the current time and reads its tables.
    pub(super) fn poll(&mut self, id: &str) -> anyhow::Result<Vec<TableSnapshot>> {
        let database = self.database(id);
        database.previous_status = status::counters(database).into_iter().map(|row| (row.name, row.number)).collect();
        database.advance(clock::now_us());
        let database = &self.databases[id];
        let is_peer = |other: &&Database| {
            other.service.name == database.service.name && other.is_primary() != database.is_primary()
        };
        tables::read(&self.schemas, database, &self.databases.values().filter(is_peer).collect::<Vec<_>>())
    }
}
