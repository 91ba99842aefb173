//! Validated types shared by the server and clients, and their conversions to and from wire messages.
//!
//! Input is validated once, at the process boundary: names match their patterns, rows match their schema and sizes are
//! within [`limits`]. Inner layers do not check again. Floats and strings are not normalized.
//!
//! The server uses the serde derives, with a version prefix, to encode Raft log entries and stored records, so the
//! order of fields and variants is an on-disk format. Append new ones; never reorder.

mod address;
mod admin;
mod cells;
pub mod config;
mod convert;
mod counter_roles;
mod data_type;
mod declaration;
mod delta;
mod diagnostic;
mod host_name;
mod identity;
mod ids;
mod instance;
mod invalid;
pub mod kill;
pub mod limits;
mod name;
mod packed;
mod placement;
mod push;
mod query;
mod schema;
mod schema_cache;
pub mod secrets;
mod short_text;
mod stored_table;
pub mod typed;
mod upgrade;
mod value;
mod value_codec;
mod widen;

pub use address::Address;
pub use admin::{Change, ChangeRequest, MemberStatus, ReplicaStatus};
pub use cells::{Cells, CellsWriter};
pub use config::{
    CONFIG_COLUMNS, CONFIG_TABLE, ConfigOutcome, ConfigReport, ConfigReports, ConfigType, ConfigValue, DesiredValue,
    MASK, ReportDetails,
};
pub use counter_roles::CounterRoles;
pub use data_type::DataType;
pub use declaration::{DECLARATIONS_TABLE, TableDeclaration};
// For the catalog; not a stable API.
#[doc(hidden)]
pub use delta::operations as delta_operations;
pub use delta::{DELTA_ROWS_MAX, DELTA_TABLE_BYTES_MAX, DeltaPush, PatchError, PatchTarget, Patched, TableDelta};
pub use diagnostic::{Diagnostic, DiagnosticCode, DiagnosticLevel};
#[doc(hidden)]
pub use host_name::HostName;
pub use identity::{AuthorityId, Identity, Principal, ROOT, Who};
pub use ids::{ChangeId, ClusterId, QueryId, ReplicaId};
pub use instance::{Evidence, Instance, NotRegistered, Registered, Registration};
pub use invalid::Invalid;
pub(crate) use invalid::quoted;
pub use name::{
    CLUSTER_PREFIX, ColumnName, NodeKey, NodeName, PROVENANCE_COLUMNS, REPLICA_TYPE, RESERVED_TABLES, TableName,
    UserName,
};
pub use packed::{PackedRows, PackedRowsBuilder, RowRef, Values};
pub use placement::{Kept, Part, Placement};
#[doc(hidden)]
pub use push::ALL_TABLES_LABEL;
pub use push::{
    NodeDescription, Push, PushOutcome, PushRetry, RetryReason, TableRefusal, TableSnapshot, UnchangedTable,
};
pub use query::{Consistency, Query, ResultFooter, ResultHeader, SqlSession, WrittenRows};
pub use schema::{Column, TableSchema};
pub use schema_cache::{SchemasSeen, SchemasSent};
pub use stored_table::{DescriptionEdit, POSITION_LABEL_PREFIX, StoredColumn, StoredTable};
pub use upgrade::{Build, FeatureLevel, MemberVersion, UpgradeStatus};
pub use value::{Row, Value, ValueRef};
