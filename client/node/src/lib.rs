//! Publishes a program's tables to a Unum cluster and receives its settings.
//!
//! ```no_run
//! use unum_node::{Node, Setting};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Queue {
//!     name: String,
//!     depth: u64,
//! }
//!
//! let level = Setting::one_of("info", ["debug", "info", "warn"]);
//! let _node = Node::builder(["127.0.0.1:7400"], "web", "web_1")
//!     .table("queues", || vec![Queue { name: "mail".into(), depth: 12 }])
//!     .setting("log.level", level.clone())
//!     .start()?;
//! println!("{}", level.get());
//! # Ok::<(), unum_node::Error>(())
//! ```
//!
//! A [`Node`] has its own threads, so it works with any async runtime, or none. It logs through `tracing`. The guide is
//! `docs/reference/SDK.md`.
//!
//! This crate has a stable API and builds without Arrow. [`Node::follow`] and [`Node::query`] read the cluster.
//! For other statements and large results, use `unum-client`.
//!
//! # Features
//!
//! TLS needs a rustls crypto provider, and this crate enables none by itself.
//!
//! - `ring`: use ring.
//! - `aws-lc-rs`: use aws-lc-rs, which is rustls's default. It overrides `ring`.
//!
//! Select the provider that the rest of the program uses: with both compiled in, rustls's `ClientConfig::builder`
//! panics unless a default is installed. With neither feature, [`NodeBuilder::certs`] uses the default that the program
//! has installed, and [`NodeBuilder::start`] fails if there is none. This crate never installs one.

#![warn(missing_docs)]

mod builder;
mod histogram;
mod node;
mod panics;
mod pending_push;
mod runner;
mod settings;
mod shared;
mod status;
mod tables;

pub use builder::NodeBuilder;
pub use histogram::Histogram;
pub use node::Node;
pub use pending_push::PendingPush;
pub use settings::{Setting, SettingValue, SettingsOrigin};
pub use status::NodeStatus;
pub use tables::TableOptions;
pub use unum_sdk::{
    DataType, Diagnostic, DiagnosticCode, Error, ErrorCode, Follower, LiveResult, PendingResult, Value, to_value,
};
