//! What engines share to read a server: logs, redaction, statements, samples, the cost budget, HTTP and TLS.

pub(crate) mod budget;
pub(crate) mod collector;
pub(crate) mod context;
pub(crate) mod definitions;
pub(crate) mod digest;
pub(crate) mod evidence;
pub(crate) mod http;
pub(crate) mod identity;
pub(crate) mod kill;
pub(crate) mod lock_chains;
pub(crate) mod logs;
pub(crate) mod memory;
pub(crate) mod metrics;
mod reading;
pub(crate) mod records;
pub(crate) mod redact;
pub(crate) mod retries;
pub(crate) mod rows;
pub(crate) mod samples;
pub(crate) mod settings;
pub(crate) mod statements;
pub(crate) mod status;
pub(crate) mod system_user;
pub(crate) mod tls;
pub(crate) mod units;
