//! The gRPC transport to replicas.
//!
//! Calls accept and return model types. Each makes one attempt at one endpoint; retries belong in `retry`.

#[cfg(feature = "full")]
mod access;
mod admin;
#[cfg(feature = "full")]
mod arrow_checks;
#[cfg(feature = "full")]
mod arrow_result;
mod channel;
mod config;
mod dialer;
#[cfg(feature = "full")]
mod download;
mod endpoints;
#[cfg(feature = "full")]
mod export;
mod kill;
mod live;
mod login;
#[cfg(feature = "full")]
mod lookups;
#[cfg(feature = "full")]
mod maintenance;
mod node_stream;
mod option_names;
mod presence;
mod publish;
#[cfg(feature = "full")]
mod query;
#[cfg(feature = "full")]
mod raw_result;
#[cfg(feature = "full")]
mod replies;
mod request_size;
mod shared_pushes;
mod status;
mod tables;
#[cfg(feature = "full")]
mod unplanned;
#[cfg(feature = "full")]
mod watch;
mod wrong_port;

#[cfg(feature = "full")]
pub(crate) use access::{SigningRequest, certificate, token, token_request};
pub(crate) use admin::{change, member_endpoints, status};
pub(crate) use config::{ConfigContext, ConfigWatch, read_settings, report_config};
pub(crate) use dialer::Dialer;
pub(crate) use endpoints::{Connection, Endpoint, Endpoints};
#[cfg(feature = "full")]
pub(crate) use export::{ExportStream, export_block, list_blocks};
pub(crate) use kill::report_kill;
pub(crate) use live::LiveStream;
pub(crate) use login::LogIn;
#[cfg(feature = "full")]
pub(crate) use maintenance::{backup, finalize_upgrade, init, upgrade_status};
pub(crate) use node_stream::{NodeMessage, NodeStream};
pub use option_names::OptionNames;
pub(crate) use presence::{PresenceEnd, PresenceStream};
pub(crate) use publish::{LeaseEnd, PublishStream, register, release};
#[cfg(feature = "full")]
pub(crate) use query::execute;
#[cfg(feature = "full")]
pub(crate) use raw_result::{RawResult, Rows};
pub(crate) use request_size::check_size;
pub(crate) use status::no_answer;
pub(crate) use tables::{describe, text_columns};
#[cfg(feature = "full")]
pub(crate) use watch::{RawBatch, Update, WatchStream};
pub(crate) use wrong_port::explain_wrong_port;
