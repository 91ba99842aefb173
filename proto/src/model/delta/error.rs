//! The errors of reading and applying a delta.

/// Why a delta was not applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PatchError {
    /// The delta is valid, but the table needs a full snapshot.
    #[error("the delta does not match the stored rows")]
    Mismatch,
    /// The delta violates the encoding.
    #[error("{0}")]
    Malformed(&'static str),
}
