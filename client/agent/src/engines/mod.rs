//! One module for each kind of source, and the table that lists them. Each module documents what it reads and the
//! privileges that it needs. The other layers see only [`Engine`] and [`Database`].

pub(crate) mod address;
mod check;
mod database;
pub(crate) mod detect;
mod engine;
mod log_check;
mod mysql;
mod pd;
mod postgres;
mod pprof;
mod prometheus;
mod redis;
mod rehearsal;
pub(crate) mod remedies;
mod text;
mod tidb;
mod tikv;
mod unified_log;

use unum_host::Program;

pub(crate) use self::database::{Conventions, Database};
pub(crate) use self::engine::Engine;
pub use self::log_check::{check_logs, log_examples};
pub(crate) use self::mysql::tidb::{MEMBERS_MAX, Member, members};
pub use self::postgres::login::password_file::{check_password_file, password_file_examples};
pub use self::pprof::check::{check_heap_profile, heap_profile_examples};
pub(crate) use self::tidb::labels as tidb_labels;
use crate::readers::context::Context;
use crate::source::{Kind, Source, SourceSpec};

/// All engines, in the order in which messages list them.
pub(crate) static ALL: &[&dyn Engine] = &[
    &mysql::MysqlEngine,
    &postgres::PostgresEngine,
    &redis::RedisEngine,
    &tidb::TidbEngine,
    &pd::PdEngine,
    &tikv::TikvEngine,
    &prometheus::PrometheusEngine,
    &text::CommandEngine,
    &text::FileEngine,
    &pprof::PprofEngine,
    &check::CheckEngine,
];

pub(crate) fn of(kind: Kind) -> &'static dyn Engine {
    ALL.iter().copied().find(|engine| engine.kind() == kind).expect("each kind has an engine")
}

impl SourceSpec {
    pub(crate) fn engine(&self) -> &'static dyn Engine {
        of(self.kind)
    }
}

pub(crate) fn databases() -> impl Iterator<Item = &'static dyn Database> {
    ALL.iter().filter_map(|engine| engine.database())
}

/// Creates the source for `spec`, without connecting.
///
/// # Errors
/// Fails if `spec` is invalid.
pub fn open(spec: &SourceSpec, program: &Program) -> Result<Box<dyn Source>, String> {
    let engine = of(spec.kind);
    engine.open(spec, program, Context::new(spec, None, engine.logging()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_engine_has_its_own_kind() {
        for engine in ALL {
            assert_eq!(format!("{:?}", of(engine.kind())), format!("{engine:?}"));
        }
    }

    #[test]
    fn each_database_that_reads_the_collector_key_has_a_caution() {
        for database in databases() {
            let reads_key = database.keys().contains(&"collector");
            assert_eq!(database.conventions().collector_caution.is_some(), reads_key, "{database:?}");
        }
    }
}
