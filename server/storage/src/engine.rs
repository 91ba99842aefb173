//! The storage engine interface: an ordered key-value store.

/// A separate key space. A batch changes one tree. All trees share one physical log, so a crash preserves a prefix of
/// all writes, across trees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tree {
    /// Raft log entries and the last purged log id.
    Log,
    /// The chunks of the latest Raft snapshot, and this replica's desired settings.
    Catalog,
    /// Format version, identity, vote.
    Meta,
}

/// Keys and their values, in the order of the keys.
pub type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// One write: a value for a key, or none to remove it.
pub(crate) type Write = (Vec<u8>, Option<Vec<u8>>);

/// A storage error.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// An I/O operation failed. The replica must stop, because the disk's contents are now unknown.
    #[error("storage failed: {0}")]
    Io(String),
    /// Stored data is damaged or missing.
    #[error(
        "the store is corrupt: {0}; replace this replica: run `unum member remove ID`, wipe its data directory, \
         rejoin under an unused id with `unumd serve --id NEW_ID --data-dir DIR --listen HOST:PORT --join ENDPOINT`, \
         then run `unum member promote NEW_ID`"
    )]
    Corrupt(String),
    /// The directory cannot be used with this binary, these options or these permissions.
    #[error("{0}")]
    Refused(String),
    /// Another process holds the directory's lock.
    #[error("{0}")]
    InUse(String),
}

/// The outcome of one defragmentation step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefragStep {
    /// More data remains to be copied.
    InProgress,
    /// The new store has replaced the old one.
    Done,
    /// Defragmentation was abandoned; the old store stays active.
    Abandoned,
}

/// Ordered trees of raw keys and values.
///
/// All calls may block. Writes come from one thread only, reads from any.
pub trait Engine: Send + Sync + std::fmt::Debug + 'static {
    /// The value of one key.
    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// All keys in `[from, to)` with their values, in order.
    fn scan(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Pairs, Error>;

    /// The keys in `[from, to)`, in order.
    fn keys(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Vec<Vec<u8>>, Error>;

    /// Makes all writes visible at once, and durable with the next [`Engine::sync`].
    fn write(&self, tree: Tree, writes: Vec<Write>) -> Result<(), Error>;

    /// Blocks until all earlier writes would survive a power loss.
    fn sync(&self) -> Result<(), Error>;

    /// Runs one defragmentation step, for engines that do not reclaim disk space: copies about `bytes` to a new store,
    /// which replaces this one when complete. A failure while copying is reported as `DefragStep::Abandoned`, not as an error.
    fn write_anew(&self, bytes: usize) -> Result<DefragStep, Error>;

    /// The disk space in use.
    fn disk_bytes(&self) -> u64;

    /// Reads the high-water mark: a small record, stored outside the trees, that describes the minimum data that the
    /// trees must contain.
    fn high_water(&self) -> Option<Vec<u8>>;

    /// Writes the mark, and syncs it immediately if `durable`. The data that it covers must already be synced.
    fn set_high_water(&self, mark: &[u8], durable: bool) -> Result<(), Error>;

    /// Blocks until the latest mark is durable.
    fn sync_high_water(&self) -> Result<(), Error>;
}
