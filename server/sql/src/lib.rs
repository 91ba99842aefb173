//! SQL over one immutable state.
//!
//! How a SELECT travels here:
//! 1. [`Engine::prepare`] reads the text into tokens ([`syntax`]) and decides what the statement is ([`statement`]): a read, a
//!    change of the session, the end of a query, a change of configuration or of the catalog, or refused. SHOW and DESC become SELECTs over
//!    `information_schema`; `mysql` puts MySQL's operators and functions into DataFusion's. A statement that differs from an
//!    earlier one in its values only finds the plan of that one in the plan cache (`plan`), by its fingerprint.
//! 2. [`Engine::execute`] plans it over a [`View`]: a state, and what the answering replica knows besides (its own name, the
//!    members of the group, what it runs). The plan runs under limits of memory, rows and bytes; its batches are a stream
//!    (`run`). One that only looks up rows by the texts of columns is answered without operators ([`Engine::look_up`]).
//!
//! What a statement is, is decided once, in `prepare`; [`Prepared`] says it to everybody else.
//!
//! It does not know how fresh the state is, nor who asks: `service` has taken the read barrier before. So its tests
//! need no cluster.

mod analyzer;
mod engine;
mod error;
mod error_messages;
mod exec;
mod limits;
mod mysql;
pub mod optimizer;
mod plan;
mod prepared;
pub mod statement;
mod suggest;
mod syntax;
pub mod tables;
pub mod values;
mod variables;

pub use engine::{Asked, Engine, KeptLookup, LookedUp, Request};
pub use error::{Error, Mistake, Named};
pub use exec::execution::{Execution, ResultHead, RowStream, Rows};
pub use exec::memory::{QueryMemory, SharedMemory};
pub use limits::Limits;
pub use mysql::{running, warnings};
#[doc(hidden)]
pub use optimizer::workarounds::disable_workaround;
pub use plan::origins::{Origin, Origins};
pub use prepared::{Action, Prepared, Read};
pub use statement::{Command, StatementText, configure, heads, with_values, would_change};
pub use suggest::nearest;
pub use syntax::Digest;
pub use syntax::modes::{has_no_escapes, plain};
pub use syntax::names::{self, current_schema};
pub use syntax::script::{Bound, parameters, statements, with_literals};
pub use tables::information_schema::pushed::instance;
pub use tables::lookup::SmallRows;
pub use tables::reader::Reader;
pub use tables::registry::SYSTEM_TABLES;
pub use tables::view::{AlarmRow, Coverage, Live, ReplicaRow, View};
pub use variables::{
    AUTOCOMMIT, CONSISTENCY, IN_TRANSACTION, MAX_EXECUTION_TIME, READ_ONLY, WAIT_S, WAIT_TIMEOUT, active_roles, version,
};
