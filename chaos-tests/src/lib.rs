//! Black-box tests of Unum: real `unumd` and `unum` processes, real disk, real sockets on loopback.
//!
//! It uses the client SDK and never the server's code.
//!
//! - `scenarios` are what `unum-chaos` runs: `traffic` loads a `cluster`, `faults` hurt it, `check` judges the `history`
//!   that the clients made, `report` says what came of it.
//! - `sandbox` is where what needs root happens.
//! - `trials` are what `unum-trial` runs: one promise each, where it takes load, luck, root or minutes to see it.
//! - `judge` holds Unum's SQL against a real MariaDB.
//! - `liar` is a replica that says what no replica does.
//! - `release` opens the data directories that releases recorded.
//! - `terminal` types, and reads a screen.
//! - `counter`, `foreign`, `load`, `promise`, `host`, `namespace` and `hung_mount` serve them, and the tests that look at one promise each.

pub mod byzantine;
pub mod checker;
pub mod counter;
pub mod faults;
pub mod harness;
pub mod history;
pub mod load;
pub mod report;
pub mod scenarios;
pub mod sql_diff;
pub mod trials;
pub mod violation;
pub mod workload;

// The programs in `tests/releases` use this path and must not change.
pub use harness::cluster;
