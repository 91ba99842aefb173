//! MySQL semantics on top of DataFusion, in three steps:
//!
//! 1. `rewrite` replaces operators and functions in the AST with untyped calls to internal functions.
//! 2. DataFusion plans the AST. Each call derives MySQL's result type from its argument types (`logical_functions`,
//!    `operator`, `types`).
//! 3. `lower` replaces the calls with native DataFusion expressions where the semantics match, and otherwise with
//!    Unum's implementations (`call`, `arithmetic`, `comparison`, `conversion`, `functions`).
//!
//! `value` converts values between types, and `columns` maps them to and from Arrow. Where MySQL returns NULL with a
//! warning, so does this module (`warnings`).

mod arithmetic;
mod assignment;
pub mod binary;
mod bounded_aggregates;
mod call;
pub mod calls;
pub mod columns;
mod comparison;
mod conversion;
mod evaluation;
pub mod expr;
pub mod functions;
mod list_aggregates;
mod logical_functions;
pub mod lower;
pub mod operator;
pub mod query_rewrites;
pub mod registry;
pub mod rewrite;
pub mod running;
mod sleep;
pub mod types;
pub mod value;
pub mod warnings;
