//! Sources, which read the state of databases and other programs into a common set of tables.
//!
//! Each kind of source has a submodule that documents what it reads and the privileges it needs. [`SourceSpec`] holds
//! the address and options. A read returns a [`Reading`] with:
//!
//! - tables defined in [`tables`], whose column names and units are the same for every kind;
//! - the data that could not be read, with the missing grants;
//! - the resource usage of the database process.
//!
//! Sources wait on external systems, so the caller must apply a timeout. Dropping the future cancels the call. This
//! module does not push.

pub(crate) mod budget;
pub(crate) mod collector;
mod config;
pub(crate) mod context;
mod definitions;
mod digest;
mod error;
pub(crate) mod evidence;
mod file;
pub(crate) mod grants;
mod http;
pub(crate) mod identity;
pub(crate) mod kill;
mod lock_chains;
pub(crate) mod logs;
mod memory;
mod metrics;
mod mysql;
mod pd;
pub(crate) mod postgres;
pub(crate) mod pprof;
mod prometheus;
mod records;
mod redact;
mod redis;
mod retries;
mod rows;
mod samples;
mod source;
mod spec;
mod statements;
mod status;
mod tidb;
mod tikv;
mod tls;
mod unified_log;
mod units;

use unum_host::Program;
pub use unum_host::process::{ProcessFacts, ProcessWatch};
pub use unum_proto::schemas as tables;

pub(crate) use self::config::spelled_like;
use self::context::{Context, Options};
pub(crate) use self::error::Cause;
pub use self::error::SourceError;
use self::grants::Accounts;
pub(crate) use self::metrics::matches as matches_pattern;
pub(crate) use self::mysql::tidb::{MEMBERS_MAX, Member, members};
pub(crate) use self::rows::now_us;
pub(crate) use self::samples::SAMPLE_INTERVAL;
pub use self::source::Updated;
pub use self::source::{Cluster, Missing, Persistence, Reading, SetOutcome, Source, TableSelection};
pub(crate) use self::source::{Facts, URGENT};
pub use self::spec::{Kind, Secret, SourceSpec, Tls, duration};
pub(crate) use self::tidb::labels as tidb_labels;
pub(crate) use self::tls::check_files as check_tls_files;

/// Creates the source for `spec`, without connecting.
pub fn open(spec: &SourceSpec, program: &Program) -> Result<Box<dyn Source>, String> {
    open_with(spec, program, Context::new(spec, Options::default()))
}

pub(crate) fn open_with(spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
    Ok(match spec.kind {
        Kind::Mysql => Box::new(mysql::Mysql::new(spec, program, context)?),
        Kind::Postgres => Box::new(postgres::Postgres::new(spec, program, context)?),
        Kind::Redis => Box::new(redis::Redis::new(spec, program, context)?),
        Kind::Tidb => Box::new(tidb::Tidb::new(spec, context)?),
        Kind::Pd => Box::new(pd::Pd::new(spec, context)?),
        Kind::Tikv => Box::new(tikv::Tikv::new(spec, context)?),
        Kind::Prometheus if context.options().is_pprof => Box::new(pprof::Pprof::new(spec, context)?),
        Kind::Prometheus => Box::new(prometheus::Prometheus::new(spec)?),
        Kind::Command | Kind::File => Box::new(file::TextSource::new(spec, program, context.options().schema.clone())?),
    })
}

pub(crate) fn accounts(spec: &SourceSpec, options: &Options, program: &Program) -> Result<Box<dyn Accounts>, String> {
    let context = Context::new(spec, options.clone());
    match spec.kind {
        Kind::Mysql => Ok(Box::new(mysql::MysqlAccounts { spec: spec.clone(), options: options.clone() })),
        Kind::Postgres => Ok(Box::new(postgres::Postgres::new(spec, program, context)?)),
        Kind::Redis => Ok(Box::new(redis::Redis::new(spec, program, context)?)),
        kind => Err(format!("a {kind} source has no accounts")),
    }
}

// Names of earlier releases.
#[doc(hidden)]
pub use self::{Persistence as Lasting, SetOutcome as Settled, TableSelection as Wanted};
