//! The errors of the history store.

use std::io;
use std::path::{Path, PathBuf};

use unum_proto::model::TableName;

/// The result of a history operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a history operation failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// This replica has no file for a sample, or for a sample that it depends on.
    #[error("history sample {sample} is not available on this replica yet; retry, or query another replica")]
    Missing {
        /// The sample's ID.
        sample: u64,
    },
    /// A file failed verification, and is now listed as corrupt.
    #[error("history file {} is corrupt: {cause}; retry after it is repaired, or query another replica", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The check that failed.
        cause: String,
    },
    /// The sample is present, but the table did not exist, was excluded or was purged.
    #[error("history sample {sample} does not contain table {table}")]
    NotStored {
        table: TableName,
        /// The sample's ID.
        sample: u64,
    },
    /// The result would exceed the caller's memory limit.
    #[error("reading the history of table {table} needs more than {limit} bytes of memory; select less data")]
    TooLarge {
        table: TableName,
        /// The limit in bytes.
        limit: usize,
    },
    /// The reader's budget refused more memory.
    #[error(transparent)]
    Refused(#[from] crate::Refused),
    /// An argument is invalid, or cannot be encoded.
    #[error("{0}")]
    Invalid(String),
    /// A file is intact, but has a newer format or does not match the directory's encryption.
    #[error("cannot read history file {}: {cause}", path.display())]
    Unsupported {
        /// The file.
        path: PathBuf,
        /// The cause and the remedy.
        cause: String,
    },
    /// The operating system reported an error.
    #[error("cannot access {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
}

impl Error {
    /// Whether the operation can succeed once the file has been fetched from another replica.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Missing { .. } | Self::Corrupt { .. })
    }

    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self + '_ {
        move |source| Self::Io { path: path.to_owned(), source }
    }

    pub(crate) fn corrupt(path: &Path, cause: impl ToString) -> Self {
        Self::Corrupt { path: path.to_owned(), cause: cause.to_string() }
    }

    pub(crate) fn encoding(cause: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("cannot encode history data: {cause}"))
    }
}
