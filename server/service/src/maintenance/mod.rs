//! Background maintenance: health checks, node failure detection, garbage collection, column narrowing and defragmentation.

pub mod defrag;
pub mod health;
pub mod liveness;
pub mod narrowing;
pub mod node_gc;
pub mod past_gc;
pub mod table_gc;
pub mod upload_gc;
