//! MySQL's syntax, values and functions. It knows no tables and no catalog.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! `syntax` tokenizes and parses, and `variables` has the session variables. MySQL's semantics are put on top of
//! DataFusion in three steps:
//!
//! 1. `rewrite` replaces operators and functions in the AST with untyped calls to internal functions.
//! 2. DataFusion plans the AST. Each call derives MySQL's result type from its argument types (`logical_functions`,
//!    `operator`, `types`).
//! 3. `lower` replaces the calls with native DataFusion expressions where the semantics match, and otherwise with
//!    Unum's implementations (`scalar_udf`, `arithmetic`, `comparison`, `conversion`, `functions`).
//!
//! `value` converts values between types, and `columns` maps them to and from Arrow. Common calls are evaluated on whole
//! columns (`numbers`, `functions::kernel`). Where MySQL returns NULL with a warning, so does this crate (`warnings`).

mod arithmetic;
mod assignment;
pub mod binary;
mod bounded_aggregates;
pub mod call_rewrites;
pub mod columns;
mod comparison;
mod conversion;
mod dialect;
mod error;
pub mod error_messages;
mod evaluation;
pub mod expr;
pub mod fallible;
pub mod functions;
mod histogram_quantile;
pub mod intervals;
mod json_extremes;
pub mod json_table;
mod limits;
mod list_aggregates;
mod logical_functions;
pub mod lower;
mod non_finite;
mod numbers;
pub mod operator;
mod percentile;
mod pipes;
pub mod query_rewrites;
pub mod registry;
pub mod rewrite;
pub mod running;
mod scalar_udf;
mod sleep;
pub mod suggest;
pub mod syntax;
pub mod types;
pub mod value;
pub mod variables;
pub mod warnings;
mod window_aggregates;

pub use dialect::Dialect;
pub use error::{Error, ErrorKind, Named};
pub use limits::Limits;
