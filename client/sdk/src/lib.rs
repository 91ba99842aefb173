//! Unum's Rust SDK: query a cluster in SQL, publish a node's tables and administer the cluster.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` instead.
//!
//! - [`Client`] runs queries and administrative requests, with failover between endpoints within its timeout.
//! - [`Follower`] keeps a query's current result, and [`Watch`] streams its changes.
//! - [`Publisher`] pushes a node's [`Table`]s exactly once while it holds the lease on the node's name.
//! - [`config`] publishes a node's configuration and applies `SET CONFIG` changes.
//! - [`kill`] handles `KILL … ON NODE` requests.
//! - [`Enrollee`], [`keep_renewed`] and [`keep_up`] obtain, renew and reload certificates.
//! - [`backup`] reads and writes backup files.
//!
//! The SDK requires a Tokio runtime. The `unum_client` crate re-exports it and has a usage example.
//!
//! Without the default feature `full`, it has only what `unum-node` needs to publish, follow and receive settings.

#![warn(missing_docs)]

mod attempt;
mod backoff;
#[cfg(feature = "full")]
pub mod backup;
mod builder;
pub mod certs;
mod client;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod compression;
pub mod config;
mod error;
mod error_code;
#[cfg(feature = "full")]
pub mod export;
pub mod kill;
#[doc(hidden)]
pub mod link;
#[doc(hidden)]
pub mod live;
mod mapping;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod multiset;
mod node_messages;
mod publisher;
mod reconnect;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod result;
mod retry;
#[doc(hidden)]
pub mod schedule;
mod session;
mod table;
mod transport;
#[cfg(feature = "full")]
mod watch;

pub use builder::ClientBuilder;
pub use certs::reload::keep_up;
#[cfg(feature = "full")]
pub use certs::store::{Enrollee, keep_renewed};
#[cfg(feature = "full")]
pub use client::BackupOptions;
pub use client::Client;
pub use error::Error;
pub use error_code::ErrorCode;
pub use live::{Follower, LiveResult, PendingResult};
#[doc(hidden)]
pub use mapping::column_value;
pub use mapping::to_value;
pub use publisher::{Ack, ColumnTypes, OwnInstance, Publisher, state_directory};
#[doc(hidden)]
pub use publisher::{split_rows, split_table};
#[cfg(feature = "full")]
pub use result::{Found, FromValue, QueryResult, Row};
pub use table::Table;
#[doc(hidden)]
pub use transport::OptionNames;
pub use unum_proto::model::{
    Address, Build, Change, ChangeId, ClusterId, Column, ColumnName, Consistency, DataType, Diagnostic, DiagnosticCode,
    DiagnosticLevel, FeatureLevel, Invalid, Kept, MemberStatus, MemberVersion, NodeDescription, NodeKey, NodeName,
    Part, ReplicaId, ReplicaStatus, TableName, TableRefusal, TableSchema, TableSnapshot, UpgradeStatus, Value,
    ValueRef,
};
#[cfg(feature = "full")]
pub use unum_proto::pki::enrollment::{CertificateRequest, EnrollmentScope, EnrolmentToken, IssuedCertificate};
pub use unum_proto::pki::tls::Certificates;
#[cfg(feature = "full")]
pub use watch::{Watch, WatchBatch};
