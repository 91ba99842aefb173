//! Differential testing of Unum's SQL against real MySQL and MariaDB servers.
//!
//! 1. `runner` starts temporary `mariadb` and `unum` instances and loads the same `tables` into both. In Unum, the rows
//!    belong to one node or are spread over several.
//! 2. `generate` derives cases from a seed: expressions over every function in the MySQL manual, and full SELECTs. Some
//!    are repeated with different literals to exercise the plan cache. Each case is a shrinkable `tree`.
//! 3. `compare` checks the results: doubles within a relative tolerance, everything else exactly.
//! 4. `shrink` minimizes failures, `differences` excuses the known ones, and `report` groups the rest.
//!
//! The patterns must match `mysql`, or `duckdb` where MySQL lacks the syntax. Random expressions and queries also reach
//! the servers' own bugs, so they may match either server. `matrix` covers all argument types, and `corpus` runs
//! SQLite's sqllogictest files.
//!
//! Only values are compared. Performance and result column names are not tested.

mod campaign;
pub mod case;
pub mod cell;
pub mod compare;
pub mod corpus;
pub mod differences;
mod duckdb;
pub mod generate;
pub mod mariadb;
pub mod matrix;
pub mod mysql;
pub mod report;
pub mod runner;
pub mod shrink;
pub mod tables;
pub mod tree;
pub mod unum;

pub use campaign::{Options, run};
