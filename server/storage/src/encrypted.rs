//! Encryption at rest: an engine wrapper that encrypts values with AES-256-GCM.
//!
//! Record keys are not encrypted: they are log indexes and record names (see `keys`) and contain no user data. The tree
//! and the record key are authenticated as associated data, so a substituted value fails to decrypt unless it is an
//! older value of the same key. An attacker with write access to the disk can therefore roll data back.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use ring::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};
use ring::rand::{Random, SystemRandom};

use crate::engine::{DefragStep, Engine, Error, Pairs, Tree, Write};
use crate::store_key::StoreKey;

const SALT_BYTES: usize = 16;
const TAG_BYTES: usize = 16;

/// The encryption overhead per value.
pub(crate) const ADDED_BYTES: usize = SALT_BYTES + NONCE_LEN + TAG_BYTES;

/// The maximum number of values per derived key, which keeps a collision of random nonces negligibly likely.
const VALUES_PER_KEY_MAX: u32 = 1 << 30;

/// The capacity of the cache of earlier keys. Each process start derives a new key.
const KEYS_MAX: usize = 256;

/// Stores each value in the inner engine as `salt ++ nonce ++ ciphertext ++ tag`.
#[derive(Debug)]
pub(crate) struct EncryptedEngine<E> {
    inner: E,
    store_key: StoreKey,
    random: SystemRandom,
    /// The key for new writes.
    current: ArcSwap<ValueKey>,
    /// Cached decryption keys, by salt.
    known: Mutex<HashMap<[u8; SALT_BYTES], Arc<ValueKey>>>,
}

/// A key derived from the store key and a random salt.
#[derive(Debug)]
struct ValueKey {
    salt: [u8; SALT_BYTES],
    key: LessSafeKey,
    used: AtomicU32,
}

impl ValueKey {
    fn of(store_key: &StoreKey, salt: [u8; SALT_BYTES]) -> Self {
        Self { salt, key: store_key.derive(b"unum store v1", &salt), used: AtomicU32::new(0) }
    }

    fn drawn(store_key: &StoreKey) -> Self {
        Self::of(store_key, rand::random())
    }
}

/// The associated data that binds a value to its tree and key.
fn place(tree: Tree, key: &[u8]) -> Aad<Vec<u8>> {
    Aad::from([&[tree as u8], key].concat())
}

impl<E: Engine> EncryptedEngine<E> {
    /// Wraps `inner`, which must not contain unencrypted values.
    pub(crate) fn new(inner: E, store_key: StoreKey) -> Self {
        let current = ArcSwap::from_pointee(ValueKey::drawn(&store_key));
        Self { inner, store_key, random: SystemRandom::new(), current, known: Mutex::default() }
    }

    fn sealed(&self, tree: Tree, key: &[u8], mut value: Vec<u8>) -> Result<Vec<u8>, Error> {
        let mut with = self.current.load();
        if with.used.fetch_add(1, Ordering::Relaxed) >= VALUES_PER_KEY_MAX {
            self.current.store(Arc::new(ValueKey::drawn(&self.store_key)));
            with = self.current.load();
        }
        // Use the kernel's generator: one in user space would repeat nonces after a VM snapshot is restored.
        let nonce = ring::rand::generate::<[u8; NONCE_LEN]>(&self.random).map(Random::expose);
        let nonce = nonce.map_err(|_| Error::Io("the system random number generator failed".into()))?;
        let sealed =
            with.key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), place(tree, key), &mut value);
        sealed.map_err(|_| Error::Io(format!("a value of {} bytes cannot be encrypted", value.len())))?;
        Ok([&with.salt[..], &nonce, &value].concat())
    }

    fn opened(&self, tree: Tree, key: &[u8], value: &[u8]) -> Result<Vec<u8>, Error> {
        let opened = || {
            let (salt, value) = value.split_first_chunk()?;
            let (nonce, value) = value.split_first_chunk()?;
            let mut value = value.to_vec();
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let bytes = self.key_of(*salt).key.open_in_place(nonce, place(tree, key), &mut value).ok()?.len();
            value.truncate(bytes);
            Some(value)
        };
        opened().ok_or_else(|| Error::Corrupt(format!("record {}: decryption failed", key.escape_ascii())))
    }

    fn key_of(&self, salt: [u8; SALT_BYTES]) -> Arc<ValueKey> {
        let current = self.current.load_full();
        if current.salt == salt {
            return current;
        }
        let mut known = self.known.lock();
        if known.len() >= KEYS_MAX {
            known.clear();
        }
        Arc::clone(known.entry(salt).or_insert_with(|| Arc::new(ValueKey::of(&self.store_key, salt))))
    }
}

impl<E: Engine> Engine for EncryptedEngine<E> {
    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.inner.get(tree, key)?.map(|value| self.opened(tree, key, &value)).transpose()
    }

    fn scan(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Pairs, Error> {
        let pairs = self.inner.scan(tree, from, to)?.into_iter();
        pairs.map(|(key, value)| self.opened(tree, &key, &value).map(|value| (key, value))).collect()
    }

    fn keys(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
        self.inner.keys(tree, from, to)
    }

    fn write(&self, tree: Tree, writes: Vec<Write>) -> Result<(), Error> {
        let sealed = |(key, value): Write| {
            let value = value.map(|value| self.sealed(tree, &key, value)).transpose()?;
            Ok((key, value))
        };
        self.inner.write(tree, writes.into_iter().map(sealed).collect::<Result<_, Error>>()?)
    }

    fn sync(&self) -> Result<(), Error> {
        self.inner.sync()
    }

    /// Copies the ciphertext without decrypting it.
    fn write_anew(&self, bytes: usize) -> Result<DefragStep, Error> {
        self.inner.write_anew(bytes)
    }

    fn disk_bytes(&self) -> u64 {
        self.inner.disk_bytes()
    }

    fn high_water(&self) -> Option<Vec<u8>> {
        self.inner.high_water()
    }

    fn set_high_water(&self, mark: &[u8], durable: bool) -> Result<(), Error> {
        self.inner.set_high_water(mark, durable)
    }

    fn sync_high_water(&self) -> Result<(), Error> {
        self.inner.sync_high_water()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryEngine;

    #[test]
    fn value_decrypts_only_under_its_own_tree_and_key() {
        let store_key = StoreKey::drawn();
        let engine = EncryptedEngine::new(MemoryEngine::default(), store_key.clone());
        let put = |engine: &EncryptedEngine<MemoryEngine>, key: &[u8], value: &[u8]| {
            engine.write(Tree::Log, vec![(key.to_vec(), Some(value.to_vec()))]).unwrap();
        };
        put(&engine, b"a", b"canary");
        put(&engine, b"b", b"");
        let raw = engine.inner.get(Tree::Log, b"a").unwrap().unwrap();
        assert_eq!(raw.len(), 6 + ADDED_BYTES);
        assert!(memchr::memmem::find(&raw, b"canary").is_none());
        // Simulate a restart, which derives a new key for writes.
        let inner = std::mem::take(&mut { engine }.inner);
        let again = EncryptedEngine::new(inner, store_key);
        put(&again, b"c", b"new");
        let all: Pairs =
            [(&b"a"[..], &b"canary"[..]), (b"b", b""), (b"c", b"new")].map(|(k, v)| (k.to_vec(), v.to_vec())).into();
        assert_eq!(again.scan(Tree::Log, b"a", b"d").unwrap(), all);
        again.inner.write(Tree::Log, vec![(b"b".to_vec(), Some(raw.clone()))]).unwrap();
        again.inner.write(Tree::Meta, vec![(b"a".to_vec(), Some(raw.clone()))]).unwrap();
        again.inner.write(Tree::Log, vec![(b"a".to_vec(), Some(raw[..40].to_vec()))]).unwrap();
        for (tree, key) in [(Tree::Log, b"b"), (Tree::Meta, b"a"), (Tree::Log, b"a")] {
            assert!(matches!(again.get(tree, key), Err(Error::Corrupt(_))), "{tree:?}");
        }
    }
}
