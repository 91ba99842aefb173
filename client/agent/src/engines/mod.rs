//! One module for each kind of source, and the table that lists them. Each module documents what it reads and the
//! privileges that it needs. The other layers see only [`Engine`] and [`Database`].

pub(crate) mod address;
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
use crate::readers::context::{Context, Options};
use crate::source::{Kind, Source, SourceSpec};

/// All engines, in the order in which messages list them. One that borrows a [`Kind`] follows its owner.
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
];

pub(crate) fn named(name: &str) -> Option<&'static dyn Engine> {
    ALL.iter().copied().find(|engine| engine.name() == name)
}

/// The engine that owns a kind.
pub(crate) fn of(kind: Kind) -> &'static dyn Engine {
    ALL.iter().copied().find(|engine| engine.kind() == kind).expect("each kind has an engine")
}

pub(crate) fn databases() -> impl Iterator<Item = &'static dyn Database> {
    ALL.iter().filter_map(|engine| engine.database())
}

/// Creates the source for `spec` with default options, without connecting.
pub(crate) fn open(spec: &SourceSpec, program: &Program) -> Result<Box<dyn Source>, String> {
    let engine = of(spec.kind);
    engine.open(spec, program, Context::new(spec, Options::default(), engine.logging()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_engine_has_its_own_name_and_each_kind_belongs_to_its_namesake() {
        for engine in ALL {
            assert_eq!(format!("{:?}", named(engine.name()).unwrap()), format!("{engine:?}"));
            assert_eq!(of(engine.kind()).name(), engine.kind().to_string());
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
