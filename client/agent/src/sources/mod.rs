//! Databases and other programs as sources: what they know of themselves, as tables that are the same for all kinds.
//!
//! A kind is a folder or a file here: what it reads, and what it needs to be allowed to. It gives a [`Reading`]: tables of
//! [`tables`], whose columns have one name and one unit whoever fills them; what it could not read, with the grant that is missing;
//! and what the database's process takes of its host. [`SourceSpec`] says where a source is, and how it is read.
//!
//! A source waits for others, and so each call of it is given a time by whoever calls: dropping the call ends it. Nothing here pushes.

mod config;
mod file;
mod http;
mod metrics;
mod mysql;
mod pd;
mod postgres;
mod prometheus;
mod redact;
mod redis;
mod rows;
mod source;
mod spec;
mod status;
mod tidb;
mod tikv;
mod tls;

use unum_host::Program;
pub use unum_host::process::{ProcessFacts, ProcessWatch};
pub use unum_proto::schemas as tables;

pub use self::source::{Cluster, Lasting, Missing, Reading, Settled, Source, Wanted};
pub use self::spec::{Kind, Secret, SourceSpec, Tls, duration};

/// The source that is described. Nothing is connected yet.
///
/// # Errors
/// When the description is of nothing that there can be.
pub fn open(spec: &SourceSpec, program: &Program) -> Result<Box<dyn Source>, String> {
    Ok(match spec.kind {
        Kind::Mysql => Box::new(mysql::Mysql::new(spec, program)?),
        Kind::Postgres => Box::new(postgres::Postgres::new(spec, program)?),
        Kind::Redis => Box::new(redis::Redis::new(spec, program)?),
        Kind::Tidb => Box::new(tidb::Tidb::new(spec)?),
        Kind::Pd => Box::new(pd::Pd::new(spec)?),
        Kind::Tikv => Box::new(tikv::Tikv::new(spec)?),
        Kind::Prometheus => Box::new(prometheus::Prometheus::new(spec)?),
        Kind::Command | Kind::File => Box::new(file::Printed::new(spec, program)?),
    })
}
