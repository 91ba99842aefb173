//! The log formats of all engines.

use super::LogFormat;
use crate::engines::{mysql, postgres, redis, unified_log};
use crate::source::Kind;

pub(crate) static FORMATS: &[(Kind, &LogFormat)] = &[
    (Kind::Mysql, &unified_log::FORMAT),
    (Kind::Postgres, &postgres::log::STDERR),
    (Kind::Postgres, &postgres::log::CSV),
    (Kind::Postgres, &postgres::log::JSON),
    (Kind::Mysql, &mysql::error_log::FORMAT),
    (Kind::Redis, &redis::log::FORMAT),
];
