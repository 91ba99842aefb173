//! One module for each kind of source. Each documents what it reads and the privileges that it needs.

pub(crate) mod address;
pub(crate) mod detect;
pub(crate) mod log_check;
pub(crate) mod mysql;
mod pd;
pub(crate) mod postgres;
pub(crate) mod pprof;
mod prometheus;
pub(crate) mod redis;
pub(crate) mod remedies;
mod text;
mod tidb;
mod tikv;
pub(crate) mod unified_log;

use unum_host::Program;

pub(crate) use self::mysql::tidb::{MEMBERS_MAX, Member, members};
pub(crate) use self::tidb::labels as tidb_labels;
use crate::readers::context::{Context, Options};
use crate::source::grants::Accounts;
use crate::source::{Kind, Source, SourceSpec};

/// Creates the source for `spec`, without connecting.
pub(crate) fn open(spec: &SourceSpec, program: &Program) -> Result<Box<dyn Source>, String> {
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
        Kind::Command | Kind::File => Box::new(text::TextSource::new(spec, program, context.options().schema.clone())?),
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
