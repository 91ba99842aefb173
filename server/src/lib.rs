//! unumd: a replica of Unum.
//!
//! Floors, upper ones use lower ones and never the other way: [`base`] 0, [`catalog`] and [`storage`] 1 (which never
//! see each other), [`consensus`] and [`sql`] 2 (nor do these), [`service`] 3, [`frontend`] 4, [`config`], [`node`],
//! [`check`], [`demo`], [`restore`], [`serve`], `admission`, `join`, `publish` and `main` 5. A test holds it.

pub mod bootstrap;
pub mod check;
pub mod config;
pub mod demo;
mod deprecated;
pub mod frontend;
pub mod replica;
mod self_report;
pub mod serve;
pub mod service;
pub mod telemetry;

#[doc(hidden)]
pub use deprecated::*;
