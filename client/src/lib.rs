//! Unum's client library: query a cluster in SQL and publish a node's tables.
//!
//! This facade is the stable API. It re-exports parts of the SDK, host, agent and SQL shell crates, which are internal.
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
//! - [`Node`] publishes a program's structs and [`Setting`]s in the background. A program that needs nothing else can
//!   depend on the lighter `unum-node`.
//! - [`Client`] runs queries, with failover between endpoints within its timeout.
//! - [`Watch`] streams the changes of a query's result.
//! - [`Publisher`] pushes exactly once while it holds the lease on the node's name.
//! - [`config`] publishes a node's configuration and applies `SET CONFIG` changes.
//!
//! # Features
//!
//! With `default-features = false`, this crate contains only the SDK.
//!
//! - `host`: host metrics (`collect`) and process utilities, such as `logs`, `signal` and `terminal`.
//! - `agent`: database and other data sources (`sources`), input parsers (`rows`) and the agent's configuration
//!   handlers in `config`. Enables `host`.
//! - `repl`: the interactive SQL shell (`repl`). Enables `host`.
//! - `cli` (default): the `unum` binary. Enables `agent` and `repl`.

#![warn(missing_docs)]

#[cfg(feature = "cli")]
mod bench_support;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub use bench_support::{FlightClient, serve_stand_in, serve_stub};
#[cfg(feature = "agent")]
pub use unum_agent::parsers as rows;
#[cfg(feature = "host")]
pub use unum_host::{
    Contents, Program, SharedFile, Stamp, collect, log_writer as logs, signal, terminal, this_program, user_path,
};
pub use unum_node::{
    Histogram, Node, NodeBuilder, NodeStatus, PendingPush, Setting, SettingValue, SettingsOrigin, TableOptions,
};
pub use unum_sdk::{
    Ack, Address, BackupOptions, Build, CertificateRequest, Certificates, Change, ChangeId, Client, ClientBuilder,
    ClusterId, Column, ColumnName, ColumnTypes, Consistency, DataType, Diagnostic, DiagnosticCode, DiagnosticLevel,
    Enrollee, EnrollmentScope, EnrolmentToken, Error, ErrorCode, FeatureLevel, Follower, Found, FromValue, Invalid,
    IssuedCertificate, Kept, LiveResult, MemberStatus, MemberVersion, NodeDescription, NodeKey, NodeName, OwnInstance,
    Part, PendingResult, Publisher, QueryResult, ReplicaId, ReplicaStatus, Row, Table, TableName, TableRefusal,
    TableSchema, TableSnapshot, UpgradeStatus, Value, ValueRef, Watch, WatchBatch, backup, certs, export, keep_renewed,
    keep_up, kill, state_directory, to_value,
};
#[doc(hidden)]
pub use unum_sdk::{compression, multiset, result};

/// Publishing a node's configuration and applying `SET CONFIG`.
pub mod config {
    #[cfg(feature = "agent")]
    pub use unum_agent::config::{SettableKeys, command, file, hook};
    pub use unum_sdk::config::{
        CONFIG_COLUMNS, CONFIG_TABLE, ConfigEntry, ConfigOutcome, ConfigRequest, ConfigTransactions, ConfigType,
        ConfigUpdate, InitialSettings, MASK, PushRequest, PushRequester, PushRequests, ReportDetails, SettingFacts,
        Subscription, UnconfirmedChange, config_table, config_table_with_facts, push_requests,
    };
}

/// Sources, which read the state of databases and other programs into a common set of tables.
///
/// They wait on external systems, so the caller must apply a timeout. Dropping the future cancels the call.
#[cfg(feature = "agent")]
pub mod sources {
    pub use unum_agent::open;
    pub use unum_agent::source::{
        Cluster, Kind, Missing, Persistence, Reading, Secret, SetOutcome, Source, SourceSpec, TableSelection, Tls,
        Updated, duration,
    };
    pub use unum_host::process::{ProcessFacts, ProcessWatch};
    pub use unum_proto::schemas as tables;
}

/// The interactive SQL shell, and execution of SQL scripts.
#[cfg(feature = "repl")]
pub mod repl {
    #[doc(hidden)]
    pub use unum_repl::output;
    pub use unum_repl::{Format, Script, Verdict, run_interactive, run_script, show};
}
