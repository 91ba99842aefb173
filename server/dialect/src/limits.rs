//! Per-query resource limits. The defaults are in `unum_server::config`.

/// The limits of a query.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum memory that the query's operators may reserve at once.
    pub memory_bytes: usize,
    /// Maximum number of result rows.
    pub rows: usize,
    /// Maximum result size, measured in Arrow's in-memory format.
    pub bytes: usize,
}
