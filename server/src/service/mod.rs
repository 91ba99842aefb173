//! The service layer: application logic that combines Raft and the SQL engine, independent of gRPC.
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
//! - [`watch`]: rerunning a SELECT and streaming the changes of its result.
//! - [`cluster`]: bootstrap, membership changes, backup and upgrades.
//! - [`maintenance`]: health checks, failure detection, garbage collection and defragmentation.

pub(crate) mod alerts;
pub(crate) mod analysis;
pub(crate) mod audit;
pub(crate) mod auth;
pub(crate) mod builtin_tables;
pub(crate) mod cluster;
pub(crate) mod cpu_time;
mod diagnostic;
pub(crate) mod error;
pub(crate) mod history;
pub(crate) mod ingest;
pub(crate) mod maintenance;
pub(crate) mod mutation;
pub(crate) mod node_config;
pub(crate) mod pace;
mod proposal;
pub(crate) mod query;
pub(crate) mod query_registry;
pub(crate) mod rollout;
pub(crate) mod rules;
pub(crate) mod turns;
pub(crate) mod watch;
