//! The gRPC transport to replicas.
//!
//! Calls accept and return model types. Each makes one attempt at one endpoint; retries belong in `retry`.

mod access;
mod admin;
mod arrow_checks;
mod arrow_result;
mod channel;
mod config;
mod dialer;
mod download;
mod endpoints;
mod export;
mod kill;
mod login;
mod lookups;
mod publish;
mod query;
mod raw_result;
mod replies;
mod shared_pushes;
mod status;
mod unplanned;
mod watch;
mod wrong_port;

pub(crate) use access::{SigningRequest, certificate, token, token_request};
pub(crate) use admin::{backup, change, finalize_upgrade, init, member_endpoints, status, upgrade_status};
pub(crate) use config::{ConfigWatch, report_config};
pub(crate) use dialer::Dialer;
pub(crate) use endpoints::{Endpoint, Endpoints};
pub(crate) use export::{ExportStream, export_block, list_blocks};
pub(crate) use kill::{KillWatch, report_kill};
pub(crate) use login::LogIn;
pub(crate) use publish::{PublishStream, register, release};
pub(crate) use query::execute;
pub(crate) use raw_result::{RawResult, Rows};
pub(crate) use status::no_answer;
pub(crate) use watch::{RawBatch, Update, WatchStream};
pub(crate) use wrong_port::explain_wrong_port;
