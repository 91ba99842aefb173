//! The service layer: application logic that combines Raft and the SQL engine, independent of gRPC.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! - [`query`]: waits for the read barrier, then runs SQL on a snapshot of the state.
//! - [`query_registry`]: query admission control, running queries and query history.
//! - [`ingest`]: push batching, quotas, rate limits and publisher registration.
//! - `pace`: slowing the nodes down under overload.
//! - [`builtin_tables`]: schemas of the tables that Unum itself publishes.
//! - [`mutation`]: statements that change replicated state.
//! - [`node_config`]: delivery of configuration changes and kill requests to nodes.
//! - [`auth`]: authentication and certificate enrollment.
//! - [`audit`]: the audit log.
//! - [`history`]: taking, writing, copying and expiring samples.
//! - [`rules`]: evaluating rules.
//! - `rollout`: the guard that advances or rolls back staged changes.
//! - `alerts`: delivery of findings and alarms to Alertmanager and webhooks.
//! - [`live`]: streaming the changes of a query's result to followers and watches.
//! - [`cluster`]: bootstrap, membership changes, backup and upgrades.
//! - [`maintenance`]: health checks, failure detection, garbage collection and defragmentation.

pub mod alerts;
pub mod audit;
pub mod auth;
pub mod builtin_tables;
pub mod cluster;
mod cpu_time;
mod diagnostic;
mod error;
pub mod history;
pub mod ingest;
pub mod live;
pub mod maintenance;
pub mod mutation;
pub mod node_config;
pub mod pace;
pub mod presence;
mod proposal;
pub mod query;
pub mod query_registry;
pub mod rollout;
pub mod rules;
pub mod turns;
