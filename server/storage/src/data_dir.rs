//! A replica's data directory, with its lock, format version and identity.
//!
//! - `LOCK` is held by the running process.
//! - `sled/` is the database (`sled.N/` after defragmentation).
//! - `high-water` is the high-water mark.
//! - `store-key` is the wrapped key of an encrypted directory.
//! - `history/` belongs to `unum_history`.
//!
//! The identity is written once. A directory is rejected if it belongs to another cluster or replica, or if this build
//! does not support its format.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::Write as _;
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use unum_proto::io_error;
use unum_proto::model::{ClusterId, FeatureLevel, ReplicaId};

use crate::encrypted::EncryptedEngine;
use crate::engine::{Engine, Error, Tree};
use crate::store_key::StoreKey;
use crate::{Batch, Durability, SledEngine, Store, format, high_water, keys, record};

/// A data directory's random id. It lets peers detect that a replica's directory was wiped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoreId(NonZeroU64);

impl StoreId {
    fn draw() -> Self {
        Self(rand::random())
    }

    /// Decodes a stored or transmitted id. Returns `None` for 0, which means unknown.
    pub fn from_u64(id: u64) -> Option<Self> {
        NonZeroU64::new(id).map(Self)
    }

    /// The id as stored and transmitted.
    pub fn get(self) -> u64 {
        self.0.get()
    }
}

/// Binds a data directory to one replica of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The cluster that the replica belongs to.
    pub cluster_id: ClusterId,
    /// The replica that owns the directory.
    pub replica: ReplicaId,
    /// The directory's own id.
    pub store_id: StoreId,
}

/// A directory's file system identity, used to detect copies. It cannot detect a restored VM snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirectoryId {
    /// The inode of the `LOCK` file.
    inode: u64,
    /// The creation time of `LOCK`, or 0 if unavailable. Needed because inodes are reused.
    made_ns: u64,
}

impl DirectoryId {
    /// Encodes the value of the `PLACE` record.
    pub fn to_bytes(self) -> Vec<u8> {
        [self.inode, self.made_ns].map(u64::to_le_bytes).concat()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (&[inode, made_ns], []) = bytes.as_chunks::<8>() else { return None };
        Some(Self { inode: u64::from_le_bytes(inode), made_ns: u64::from_le_bytes(made_ns) })
    }

    /// Whether both identify the same directory. Creation times are compared only if both are available.
    fn is(self, other: Self) -> bool {
        self.inode == other.inode && (self.made_ns == other.made_ns || self.made_ns == 0 || other.made_ns == 0)
    }
}

/// An open, locked directory.
#[derive(Debug)]
pub struct DataDir {
    /// Holds the Raft log, the Raft snapshot and the metadata.
    pub store: Store,
    path: PathBuf,
    store_key: Option<StoreKey>,
    identity: Option<Identity>,
    place: DirectoryId,
    /// Held until the directory is closed.
    _lock: File,
}

impl DataDir {
    /// Opens or creates the directory. A new directory is encrypted if `key_file` is given.
    pub async fn open(path: &Path, key_file: Option<&Path>) -> Result<Self, Error> {
        Self::open_with(path, key_file, format::SUPPORTED, |path, key_file| {
            StoreKey::to_use(path, SledEngine::is_new(path)?, key_file)
        })
        .await
    }

    /// Opens or creates a directory whose store is `engine` instead of sled.
    pub fn open_on(path: &Path, engine: Arc<dyn Engine>) -> Result<Self, Error> {
        Self::load(path, create_and_lock(path)?, engine, None, format::SUPPORTED)
    }

    /// Opens a directory for inspection. `key_file` is used only if the directory is encrypted.
    pub async fn open_to_read(path: &Path, key_file: Option<&Path>) -> Result<Self, Error> {
        Self::open_with(path, key_file, format::SUPPORTED, StoreKey::to_read).await
    }

    /// Copies a directory of format 1 to `copy` and opens that, because opening sled writes to it.
    pub async fn open_copy_of_format_1(original: &Path, copy: &Path) -> Result<Self, Error> {
        let lock = File::open(original.join("LOCK"));
        if lock.as_ref().is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock))) {
            return Err(Error::InUse(format!("{} is in use; stop its replica first", original.display())));
        }
        let copied =
            ["sled", high_water::FILE].iter().try_for_each(|name| copy_tree(&original.join(name), &copy.join(name)));
        copied.map_err(|e| {
            refused(
                original,
                format!("cannot copy it to {} (set by TMPDIR): {}", copy.display(), io_error::explain(&e)),
            )
        })?;
        Self::open_with(copy, None, 1..=1, StoreKey::to_read).await
    }

    async fn open_with(
        path: &Path,
        key_file: Option<&Path>,
        formats: RangeInclusive<u32>,
        store_key: impl FnOnce(&Path, Option<&Path>) -> Result<Option<StoreKey>, Error> + Send + 'static,
    ) -> Result<Self, Error> {
        let lock = create_and_lock(path)?;
        let (opened, key_file) = (path.to_owned(), key_file.map(Path::to_owned));
        let engine = move || -> Result<(Arc<dyn Engine>, Option<StoreKey>), Error> {
            let store_key = store_key(&opened, key_file.as_deref())?;
            let engine = SledEngine::open(&opened)?;
            Ok(match store_key {
                Some(store_key) => (Arc::new(EncryptedEngine::new(engine, store_key.clone())), Some(store_key)),
                None => (Arc::new(engine), None),
            })
        };
        let (engine, store_key) = tokio::task::spawn_blocking(engine)
            .await
            .map_err(|e| Error::Corrupt(format!("{}: cannot open sled: {e}", path.display())))??;
        Self::load(path, lock, engine, store_key, formats)
    }

    fn load(
        path: &Path,
        lock: File,
        engine: Arc<dyn Engine>,
        store_key: Option<StoreKey>,
        formats: RangeInclusive<u32>,
    ) -> Result<Self, Error> {
        let store = Store::start(engine)?;
        let identity = read_identity(&store, path, formats)?;
        let file = lock.metadata().map_err(|e| refused(path, format!("LOCK: {}", io_error::explain(&e))))?;
        let made = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let made_ns = made.map_or(0, |made| u64::try_from(made.as_nanos()).unwrap_or(0));
        let place = DirectoryId { inode: file.ino(), made_ns };
        Ok(Self { store, path: path.to_owned(), store_key, identity, place, _lock: lock })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The data encryption key, if the directory is encrypted.
    pub fn store_key(&self) -> Option<&StoreKey> {
        self.store_key.as_ref()
    }

    /// The directory's identity, or `None` if it is new.
    pub fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// The directory's identity, after checking that it belongs to `replica`.
    ///
    /// # Errors
    ///
    /// If the directory belongs to another replica.
    pub fn identity_of(&self, replica: ReplicaId) -> Result<Option<Identity>, Error> {
        match self.identity {
            Some(found) if found.replica != replica => Err(refused(
                &self.path,
                format!(
                    "it belongs to replica {}, but --id is {replica}; use --id {0} or choose another --data-dir",
                    found.replica,
                ),
            )),
            own => Ok(own),
        }
    }

    /// Permanently assigns a new directory to a replica and cluster. When bootstrapping, `founders` lists the initial
    /// voters. They are persisted so that the Raft group can still be initialized after a restart.
    pub async fn claim(
        &mut self,
        cluster_id: ClusterId,
        replica: ReplicaId,
        founders: &BTreeMap<ReplicaId, String>,
        initial_level: Option<FeatureLevel>,
    ) -> Result<Identity, Error> {
        let identity = Identity { cluster_id, replica, store_id: StoreId::draw() };
        let mut batch = Batch::default();
        // Keep any stored format version, because restoring a state may already have raised it.
        let version = format::read(&self.store)?.unwrap_or(*format::SUPPORTED.start());
        batch.put(keys::FORMAT.to_vec(), version.to_le_bytes().to_vec());
        if let Some(level) = initial_level {
            batch.put(keys::INITIAL_LEVEL.to_vec(), level.get().to_le_bytes().to_vec());
        }
        batch.put(keys::IDENTITY.to_vec(), encode_identity(identity));
        batch.put(keys::PLACE.to_vec(), self.place.to_bytes());
        if !founders.is_empty() {
            let founders = postcard::to_stdvec(founders)
                .map_err(|e| Error::Refused(format!("cannot encode the initial members: {e}")))?;
            batch.put(keys::FOUNDERS.to_vec(), founders);
        }
        self.store.write_as(Tree::Meta, batch, Durability::Synced).await?;
        self.identity = Some(identity);
        Ok(identity)
    }

    /// Records that this replica's cluster replaces `predecessor`, whose members it will fence.
    pub async fn supersede(&self, predecessor: ClusterId) -> Result<(), Error> {
        self.put_cluster_id(keys::PREDECESSOR, predecessor).await
    }

    /// Records that this replica's cluster started with a copy of the data of `original`, which may still be running.
    pub async fn record_original(&self, original: ClusterId) -> Result<(), Error> {
        self.put_cluster_id(keys::ORIGINAL, original).await
    }

    async fn put_cluster_id(&self, key: &[u8], id: ClusterId) -> Result<(), Error> {
        let mut batch = Batch::default();
        batch.put(key.to_vec(), id.get().to_le_bytes().to_vec());
        self.store.write_as(Tree::Meta, batch, Durability::Synced).await
    }

    /// The directory's format version; none if it is new.
    pub fn format(&self) -> Result<Option<u32>, Error> {
        format::read(&self.store)
    }

    /// The feature level that the cluster starts at, if this replica bootstrapped it.
    pub fn initial_level(&self) -> Result<Option<FeatureLevel>, Error> {
        Ok(format::number(&self.store, keys::INITIAL_LEVEL)?.map(FeatureLevel::new))
    }

    /// The directory's new file system identity if it is a copy, otherwise `None`.
    pub fn copied_to(&self) -> Result<Option<DirectoryId>, Error> {
        let kept = self.store.get(Tree::Meta, keys::PLACE)?.and_then(|bytes| DirectoryId::from_bytes(&bytes));
        Ok(kept.is_some_and(|kept| !kept.is(self.place)).then_some(self.place))
    }

    /// The initial voters if this replica bootstrapped the cluster, otherwise empty.
    pub fn founders(&self) -> Result<BTreeMap<ReplicaId, String>, Error> {
        let Some(bytes) = self.store.get(Tree::Meta, keys::FOUNDERS)? else { return Ok(BTreeMap::new()) };
        postcard::from_bytes(&bytes).map_err(|e| Error::Corrupt(format!("cannot decode the initial members: {e}")))
    }

    /// Records that authentication is enabled, so that a restart cannot disable it by accident.
    ///
    /// # Errors
    ///
    /// If the directory was used with authentication and `is_secured` is false.
    pub async fn keep_secured(&self, is_secured: bool) -> Result<(), Error> {
        match (self.store.get(Tree::Meta, keys::SECURED)?, is_secured) {
            (Some(_), false) => Err(refused(
                &self.path,
                "it was used with authentication enabled; start the replica with --certs as before".into(),
            )),
            (None, true) => {
                let mut batch = Batch::default();
                batch.put(keys::SECURED.to_vec(), vec![1]);
                self.store.write_as(Tree::Meta, batch, Durability::Synced).await
            }
            (Some(_), true) | (None, false) => Ok(()),
        }
    }

    /// Whether the directory has been used with authentication enabled.
    pub fn is_secured(&self) -> Result<bool, Error> {
        Ok(self.store.get(Tree::Meta, keys::SECURED)?.is_some())
    }

    /// Syncs all writes and releases the lock.
    pub async fn close(self) -> Result<(), Error> {
        self.store.close().await
    }
}

fn refused(path: &Path, why: String) -> Error {
    Error::Refused(format!("cannot use the data directory {}: {why}", path.display()))
}

/// Copies contents but not permissions: the original may be read-only.
fn copy_tree(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.is_dir() {
        return std::io::copy(&mut File::open(from)?, &mut File::create(to)?).map(drop);
    }
    std::fs::create_dir(to)?;
    from.read_dir()?.try_for_each(|entry| entry.and_then(|entry| copy_tree(&entry.path(), &to.join(entry.file_name()))))
}

fn create_and_lock(path: &Path) -> Result<File, Error> {
    std::fs::create_dir_all(path).map_err(|e| {
        Error::Refused(format!(
            "cannot create the data directory {}: {}",
            path.display(),
            io_error::explain_at(path, &e)
        ))
    })?;
    // Published data is private. If we may not change the mode, assume that the operator has set it.
    let _ = std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o700));
    lock(path)
}

fn lock(path: &Path) -> Result<File, Error> {
    let refused = |why: String| refused(path, why);
    let mut file = File::options()
        .create(true)
        .truncate(false)
        .read(true)
        .write(true)
        .open(path.join("LOCK"))
        .map_err(|e| refused(format!("LOCK: {}", io_error::explain(&e))))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let holder = std::fs::read_to_string(path.join("LOCK")).unwrap_or_default();
            let holder = holder.trim();
            return Err(Error::InUse(format!(
                "cannot use the data directory {}: it is in use by process {holder}; stop that process or choose another --data-dir",
                path.display()
            )));
        }
        Err(TryLockError::Error(e)) => return Err(refused(format!("LOCK: {}", io_error::explain(&e)))),
    }
    // The process id is only for the error message above; the kernel enforces the lock.
    file.set_len(0)
        .and_then(|()| writeln!(file, "{}", std::process::id()))
        .map_err(|e| refused(format!("LOCK: {}", io_error::explain(&e))))?;
    Ok(file)
}

/// Checks the format version and reads the identity. Returns `None` for a new store.
fn read_identity(store: &Store, path: &Path, formats: RangeInclusive<u32>) -> Result<Option<Identity>, Error> {
    let Some(version) = format::read(store)? else {
        return match store.high_water().is_none() && store.is_empty()? {
            true => Ok(None),
            false => Err(Error::Corrupt("the format version is missing from a non-empty store".into())),
        };
    };
    if !formats.contains(&version) {
        return Err(refused(
            path,
            format!(
                "it has format version {version}, but this unumd supports {} to {}; run the version that wrote it \
                 (docs/operate/UPGRADES.md)",
                format::SUPPORTED.start(),
                format::SUPPORTED.end(),
            ),
        ));
    }
    let bytes = store.get(Tree::Meta, keys::IDENTITY)?;
    let bytes = bytes.ok_or_else(|| Error::Corrupt("the identity is missing".into()))?;
    decode_identity(&bytes).map(Some).ok_or_else(|| Error::Corrupt("cannot decode the identity".into()))
}

fn encode_identity(identity: Identity) -> Vec<u8> {
    [identity.cluster_id.get(), identity.replica.into(), identity.store_id.get()].map(u64::to_le_bytes).concat()
}

fn decode_identity(bytes: &[u8]) -> Option<Identity> {
    let (numbers, []) = bytes.as_chunks::<8>() else { return None };
    let &[cluster_id, replica, store_id] = numbers else { return None };
    let number = u64::from_le_bytes;
    let (cluster_id, store_id) = (ClusterId::from_u64(number(cluster_id))?, StoreId::from_u64(number(store_id))?);
    Some(Identity { cluster_id, replica: number(replica).into(), store_id })
}

const _: () = assert!(record::RECORD_BYTES_MAX > 4 * unum_proto::model::limits::PUSH_BYTES_MAX);

#[cfg(test)]
mod tests {
    use super::*;

    async fn open(path: &Path, replica: u64) -> Result<(DataDir, Identity), Error> {
        let mut dir = DataDir::open(path, None).await?;
        let identity = match dir.identity_of(replica.into())? {
            Some(identity) => identity,
            None => dir.claim(ClusterId::from_u64(7).unwrap(), replica.into(), &founders(), None).await?,
        };
        Ok((dir, identity))
    }

    fn founders() -> BTreeMap<ReplicaId, String> {
        BTreeMap::from([(1.into(), "a:1".to_owned()), (2.into(), "b:1".to_owned())])
    }

    async fn refusal(path: &Path, replica: u64) -> String {
        match open(path, replica).await {
            Err(Error::Refused(why) | Error::InUse(why)) => why,
            other => panic!("{other:?} instead of a refusal"),
        }
    }

    #[tokio::test]
    async fn directory_opens_only_when_unlocked_and_for_its_own_replica() {
        let dir = tempfile::tempdir().unwrap();
        let (held, first) = open(dir.path(), 1).await.unwrap();
        let in_use = refusal(dir.path(), 1).await;
        assert!(in_use.contains(&format!("in use by process {}", std::process::id())), "{in_use}");
        drop(held);
        assert!(refusal(dir.path(), 2).await.contains("belongs to replica 1"));
        let (again, identity) = open(dir.path(), 1).await.unwrap();
        assert_eq!((identity, again.founders().unwrap()), (first, founders()));
        let other = tempfile::tempdir().unwrap();
        assert_ne!(open(other.path(), 1).await.unwrap().1.store_id, first.store_id);
    }

    #[tokio::test]
    async fn unknown_format_version_is_refused_and_a_missing_version_is_reported_as_corruption() {
        let dir = tempfile::tempdir().unwrap();
        let (held, _) = open(dir.path(), 1).await.unwrap();
        let mut batch = Batch::default();
        batch.put(keys::FORMAT.to_vec(), 99u32.to_le_bytes().to_vec());
        held.store.write_as(Tree::Meta, batch, Durability::Synced).await.unwrap();
        drop(held);
        assert!(refusal(dir.path(), 1).await.contains("format version 99, but this unumd supports 4"));

        let dir = tempfile::tempdir().unwrap();
        let (held, _) = open(dir.path(), 1).await.unwrap();
        let mut batch = Batch::default();
        batch.remove(keys::FORMAT.to_vec());
        held.store.write_as(Tree::Meta, batch, Durability::Synced).await.unwrap();
        drop(held);
        assert!(matches!(open(dir.path(), 1).await, Err(Error::Corrupt(_))));
    }
}
