//! The use cases: take in pushes, answer queries. Here the halves below meet.
//!
//! - [`query`]: await the read barrier, take the state, run SQL over that value.
//! - [`query_log`]: which queries run, which were slow, which there were.
//! - [`ingest`]: many pushes become one Raft entry on the leader, or one relayed batch to it elsewhere.
//! - [`limits`]: how much of it an operator allows.
//! - [`times`]: times of pushes that are none.
//! - [`published`]: the tables that Unum itself publishes, and what others may push to them.
//! - [`publishers`]: who publishes under the name of a node.
//! - [`liveness`]: which nodes fell silent, as the leader sees it.
//! - [`disk_use`]: a store that takes more of the disk than it needs is written anew.
//! - [`health`]: what is wrong with the disk or the size of the catalog, and who leads then.
//! - [`unfinished`]: parts of tables whose rest does not come.
//! - [`sweep`]: what nobody has anything in goes after a time.
//! - [`asker`]: who asks, and what he may do.
//! - [`log_in`]: users who show who they are by a password; [`enrolment`]: agents get certificates.
//! - [`change`]: statements that change something.
//! - [`audit`]: who changed what.
//! - [`founding`]: how the group begins.
//! - [`configure`]: changes of the nodes' configuration, on their way to the nodes and back.
//! - [`admin`]: changes of the group and the catalog by hand.
//! - [`raft_status`]: how the replica sees its group, as a table that it publishes.
//!
//! It knows nothing of gRPC.

pub mod audit;
pub mod auth;
pub mod builtin_tables;
pub mod cluster;
pub(crate) mod error;
pub mod ingest;
pub mod maintenance;
pub mod mutation;
pub mod node_config;
pub mod query;
pub mod query_log;

// Names in earlier releases.
#[doc(hidden)]
pub use self::{
    auth::{enrollment as enrolment, login as log_in, mysql_scramble as scramble, principal as asker},
    builtin_tables::{self as published, raft_status},
    cluster::{admin, backup, init as founding},
    ingest::{quota as limits, registration as publishers, timestamps as times},
    maintenance::{
        defrag as disk_use, health, liveness, node_gc as reaper, table_gc as sweep, upload_gc as unfinished,
    },
    mutation as change, node_config as configure,
};
