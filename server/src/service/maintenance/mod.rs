//! Background maintenance: health checks, node failure detection, garbage collection, column narrowing and defragmentation.

pub(crate) mod defrag;
pub(crate) mod health;
pub(crate) mod liveness;
pub(crate) mod narrowing;
pub(crate) mod node_gc;
pub(crate) mod past_gc;
pub(crate) mod table_gc;
pub(crate) mod upload_gc;
