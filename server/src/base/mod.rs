//! What every floor may use: the clock, the disk's free space, the task group, what the process uses and may use, what one of many may
//! have, when one looks again, files for a while, telemetry, lines that others keep, texts of values, options that change, bugs that are planted for the
//! chaos tests.
//!
//! It knows no table, no statement and no protocol; only `planted` names what the chaos tests break.

pub mod clock;
pub mod crew;
pub mod disk;
pub mod fair;
#[cfg(test)]
pub mod fixtures;
pub mod journal;
pub mod looks;
pub mod memory;
pub mod planted;
pub mod process;
pub mod rates;
pub mod scratch;
pub mod seldom;
pub mod tasks;
pub mod telemetry;
pub mod text;
pub mod tunable;
