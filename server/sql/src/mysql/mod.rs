//! MySQL semantics on top of DataFusion, in three steps:
//!
//! 1. `rewrite` replaces operators and functions in the AST with untyped calls to internal functions.
//! 2. DataFusion plans the AST. Each call derives MySQL's result type from its argument types (`logical_functions`,
//!    `operator`, `types`).
//! 3. `lower` replaces the calls with native DataFusion expressions where the semantics match, and otherwise with
//!    Unum's implementations (`scalar_udf`, `arithmetic`, `comparison`, `conversion`, `functions`).
//!
//! `value` converts values between types, and `columns` maps them to and from Arrow. Where MySQL returns NULL with a
//! warning, so does this module (`warnings`).

mod arithmetic;
mod assignment;
pub(crate) mod binary;
mod bounded_aggregates;
pub(crate) mod call_rewrites;
pub(crate) mod columns;
mod comparison;
mod conversion;
mod dialect;
mod evaluation;
pub(crate) mod expr;
pub(crate) mod fallible;
pub(crate) mod functions;
pub(crate) mod intervals;
mod json_extremes;
pub(crate) mod json_table;
mod list_aggregates;
mod logical_functions;
pub(crate) mod lower;
mod non_finite;
pub(crate) mod operator;
mod pipes;
pub(crate) mod query_rewrites;
pub(crate) mod registry;
pub(crate) mod rewrite;
pub mod running;
mod scalar_udf;
mod sleep;
pub(crate) mod types;
pub(crate) mod value;
pub mod warnings;
mod window_aggregates;

pub(crate) use dialect::Dialect;
