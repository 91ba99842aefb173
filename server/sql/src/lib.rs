//! SQL engine over an immutable snapshot of the catalog state.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! A statement goes through two steps:
//!
//! 1. [`Engine::prepare`] tokenizes the text and classifies it ([`statement`]) as a read, a session change,
//!    a KILL, or a configuration or catalog change, or rejects it. SHOW and DESC become SELECTs over
//!    `information_schema`, and `unum_dialect` maps MySQL's operators and functions onto DataFusion's. Statements that differ
//!    only in their literals have the same fingerprint and share an entry in the plan cache (`plan`).
//! 2. [`Engine::execute`] plans a read against a [`ReadContext`]: the snapshot plus replica-local information (the replica's
//!    name, the cluster members, running queries). The plan streams record batches under memory, row and byte limits
//!    (`exec`). Point lookups by string equality bypass the physical operators ([`Engine::look_up`]).
//!
//! `write` evaluates a statement on an operator table as such reads, and returns the rows that it changes.
//!
//! `history` answers `AS OF`, the tables of schema `history` and its table functions from the replica's sample files.
//!
//! Only `prepare` classifies statements; all other code relies on the resulting [`Prepared`].
//!
//! Read consistency and authentication are the caller's job: `unum_service` passes the read barrier first. This
//! crate's tests therefore need no cluster.

pub mod analysis;
mod analyzer;
mod application;
mod engine;
mod exec;
mod hints;
mod history;
mod opaque;
pub mod optimizer;
mod plan;
mod prepared;
pub mod rules;
pub mod statement;
pub mod tables;
pub mod values;
pub mod watch;
mod write;

/// Maintenance of the stored counter increases that history queries read.
pub mod increases {
    pub use crate::history::increases::{
        Merge, SampleWriter, discard_invalid, irreplaceable_files, is_valid, missing_files, summarize,
    };
}

pub use application::{Application, NoApplication};
pub use engine::{CachedLookup, Engine, LookupEligibility, LookupOutcome, Request};
pub use exec::execution::{Execution, ResultHead, RowStream, Rows};
pub use exec::memory::QueryMemory;
pub use exec::shared_memory::SharedMemory;
pub use history::history_error;
pub use optimizer::workarounds::disable_workaround;
pub use plan::local_times::LOCAL_TIME;
pub use plan::origins::{Origin, Origins};
pub use prepared::{Action, Prepared, Read};
pub use statement::define_table::TableDefinition;
pub use statement::write::Write;
pub use statement::{
    Command, KillSession, NewView, StatementText, ViewChange, configure, heads, transaction, with_values, would_change,
};
pub use tables::information_schema::operator_tables::value_text;
pub use tables::information_schema::pushed::instance;
pub use tables::information_schema::pushed_audit_log::writes_audit_entries;
pub use tables::lookup::SmallRows;
pub use tables::overdue::OverdueNodes;
pub use tables::read_context::{AlarmRow, Coverage, Live, ReadContext, ReplicaRow};
pub use tables::reader::{Reader, active_roles};
pub use tables::registry::system_tables;
pub use unum_dialect::Limits;
pub use unum_dialect::suggest::nearest;
pub use unum_dialect::syntax::Digest;
pub use unum_dialect::syntax::integer_parameters::integer_parameters;
pub use unum_dialect::syntax::modes::{has_no_escapes, plain};
pub use unum_dialect::syntax::names::{self, current_schema};
pub use unum_dialect::syntax::script::{Bound, parameters, statements, with_literals};
pub use unum_dialect::variables::{
    ACTIVE_ROLES, AUTOCOMMIT, CONSISTENCY, IN_TRANSACTION, LAST_KNOWN, MAX_EXECUTION_TIME, READ_ONLY,
    SNAPSHOT_REVISION, WAIT_S, WAIT_TIMEOUT, version,
};
pub use unum_dialect::{Error, ErrorKind, Named};
pub use unum_dialect::{running, warnings};
pub use write::check_definition;
