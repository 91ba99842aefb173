//! Unum's client SDK: ask the whole cluster in SQL, and publish what a node knows of itself.
//!
//! ```no_run
//! use unum_client::{Client, DataType, NodeDescription, NodeKey, Table};
//!
//! # async fn example() -> Result<(), unum_client::Error> {
//! let client = Client::connect(["127.0.0.1:7400", "127.0.0.1:7410"]).await?;
//!
//! // Publish a table of any schema under this node's name.
//! let node = NodeDescription::new(NodeKey::parse("tikv", "tikv_1")?);
//! let mut publisher = client.publisher(node);
//! let table = Table::new("backlog", &[("depth", DataType::Float64, "requests that wait")])?.row([0.25.into()]);
//! let revision = publisher.push(vec![table.snapshot()]).await?.revision;
//!
//! // Every linearizable answer from now on, by any replica, has it.
//! let result = client.query("SELECT node_id, depth FROM cluster_backlog").await?;
//! assert!(result.revision >= revision);
//! for row in result.rows() {
//!     println!("{} {:?}", row.get::<String>("node_id")?, row.get::<Option<f64>>("depth")?);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! - [`Client`] fails over between endpoints inside the caller's deadline; `retry` is the only place that tries again.
//! - [`Publisher`] pushes exactly once: a retry repeats the sequence. The name is its own while it is live.
//! - [`config`]: a publisher sets what SQL wants of its node, and says what came of it.
//! - [`sources`]: databases and others, read as tables that are the same for all kinds.
//! - [`collect`] reads this host's facts, and [`rows`] reads CSV, TSV and NDJSON; [`repl`] is the SQL prompt of the `unum`
//!   command.

pub mod backup;
mod builder;
mod certificates;
mod client;
pub mod collect;
mod compression;
pub mod config;
mod deprecated;
mod enrolled;
mod enrolment;
mod error;
mod helper;
pub mod logs;
pub mod own_files;
mod process;
mod publisher;
pub mod repl;
mod result;
mod retry;
pub mod rows;
mod session;
mod shared_file;
pub mod signal;
pub mod sources;
mod table;
pub mod terminal;
mod this_program;
mod transport;
mod user_path;

pub use builder::ClientBuilder;
pub use certificates::keep_up;
pub use client::Client;
#[doc(hidden)]
#[allow(deprecated)]
pub use deprecated::serve_stand_in;
pub use enrolled::{Newcomer, keep_renewed};
pub use error::Error;
pub use helper::Program;
pub use publisher::{Ack, OwnInstance, Publisher, state_directory};
pub use result::{Found, FromValue, QueryResult, Row};
pub use shared_file::{Contents, SharedFile, Stamp};
pub use table::Table;
pub use this_program::this_program;
#[doc(hidden)]
pub use transport::{FlightClient, serve_stub};
pub use unum_proto::enrolment::{CertificateRequest, EnrolmentToken, MadeCertificate, Newcomers};
pub use unum_proto::model::{
    Address, Build, Change, ChangeId, ClusterId, Column, ColumnName, Consistency, DataType, FeatureLevel, Invalid,
    Kept, MemberStatus, MemberVersion, NodeDescription, NodeKey, NodeName, Part, ReplicaId, ReplicaStatus, TableName,
    TableRefusal, TableSchema, TableSnapshot, UpgradeStatus, Value, ValueRef,
};
pub use unum_proto::tls::Certificates;
pub use user_path::user_path;
