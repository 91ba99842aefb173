//! MySQL's scalar functions. Each is defined for one row, and common ones also have a `kernel` for whole columns.
//!
//! `definition` describes a function and `all` lists them. `calendar`, `interval`, `time_format`, `letters` and
//! `returns` are shared helpers; the other modules group functions by topic. The planner handles operators, aggregates,
//! conditionals, and functions that need the clock or the session.

pub(crate) mod all;
pub(crate) mod bits;
pub(crate) mod calendar;
#[cfg(test)]
mod checks;
pub mod collation;
pub(crate) mod definition;
pub(crate) mod hash;
pub(crate) mod interval;
pub mod json;
pub(crate) mod kernel;
#[cfg(test)]
mod kernel_tests;
mod letters;
mod measures;
pub(crate) mod misc;
pub(crate) mod net;
pub(crate) mod number;
pub(crate) mod number_format;
pub(crate) mod readable;
mod returns;
mod similar_to;
#[cfg(test)]
mod stress_tests;
pub(crate) mod text;
pub(crate) mod text_codes;
pub(crate) mod text_search;
pub(crate) mod time;
pub(crate) mod time_arithmetic;
pub(crate) mod time_format;
pub mod zone;
