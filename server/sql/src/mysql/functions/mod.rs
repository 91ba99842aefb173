//! MySQL's scalar functions, evaluated one row at a time.
//!
//! `definition` describes a function and `all` lists them. `calendar`, `interval`, `time_format`, `letters` and
//! `returns` are shared helpers; the other modules group functions by topic. The planner handles operators, aggregates,
//! conditionals, and functions that need the clock or the session.

pub mod all;
pub mod bits;
pub mod calendar;
#[cfg(test)]
mod checks;
pub mod definition;
pub mod hash;
pub mod interval;
pub mod json;
mod letters;
pub mod misc;
pub mod net;
pub mod number;
pub mod number_format;
pub mod readable;
mod returns;
#[cfg(test)]
mod stress_tests;
pub mod text;
pub mod text_codes;
pub mod text_search;
pub mod time;
pub mod time_arithmetic;
pub mod time_format;
pub mod zone;
