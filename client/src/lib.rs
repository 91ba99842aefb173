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

#[cfg(feature = "cli")]
mod bench_support;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub use bench_support::{FlightClient, serve_stand_in, serve_stub};
#[cfg(feature = "agent")]
pub use unum_agent::{parsers as rows, sources};
#[cfg(feature = "host")]
pub use unum_host::{
    Contents, Program, SharedFile, Stamp, collect, log_writer as logs, signal, terminal, this_program, user_path,
};
#[cfg(feature = "repl")]
pub use unum_repl as repl;
pub use unum_sdk::certs::private_files as own_files;
pub use unum_sdk::*;

/// Publishing a node's configuration and applying `SET CONFIG`.
pub mod config {
    #[cfg(feature = "agent")]
    pub use unum_agent::config::*;
    pub use unum_sdk::config::*;
}
