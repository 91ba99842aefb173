//! The idempotency keys of a node's latest uploads.
//!
//! They are stored in a label of the node, which changes atomically with its rows and is bounded per node.

use std::fmt;

use unum_catalog::Node;
use unum_proto::model::limits::DESCRIPTION_CHARS_MAX;

/// The label's name. Its value is `SINCE KEY@REVISION ...` in hexadecimal, oldest key first.
pub const KEYS_LABEL: &str = "unum.push_keys";

/// The number of keys that always fits in a label.
const KEYS_MAX: usize = 8;

/// A 48-bit hash of a request and its idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key(u64);

impl From<u64> for Key {
    fn from(hash: u64) -> Self {
        Self(hash & 0xffff_ffff_ffff)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RecentKeys {
    /// `keys` has every upload that started at this revision or later.
    pub(super) complete_since: u64,
    /// The recent keys, each with the revision at which its upload started.
    keys: Vec<(Key, u64)>,
}

impl RecentKeys {
    pub(super) fn of(node: &Node) -> Self {
        // The label may be missing, and its keys lost, because other publishers replace the node's labels.
        let stored = node.description.labels.get(KEYS_LABEL).and_then(|label| Self::parse(label));
        stored.unwrap_or(Self { complete_since: node.revision, keys: Vec::new() })
    }

    fn parse(label: &str) -> Option<Self> {
        let number = |text: &str| u64::from_str_radix(text, 16).ok();
        let entry = |text: &str| text.split_once('@').and_then(|(key, at)| Some((number(key)?.into(), number(at)?)));
        let mut words = label.split(' ');
        let complete_since = number(words.next()?)?;
        let keys: Vec<_> = words.map(entry).collect::<Option<_>>()?;
        (keys.len() <= KEYS_MAX).then_some(Self { complete_since, keys })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.keys.iter().any(|(known, _)| *known == key)
    }

    pub(super) fn add(&mut self, key: Key, started_at: u64) {
        if self.keys.len() == KEYS_MAX {
            self.complete_since = self.keys.remove(0).1.saturating_add(1);
        }
        self.keys.push((key, started_at));
    }
}

impl fmt::Display for RecentKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.complete_since)?;
        self.keys.iter().try_for_each(|(Key(key), revision)| write!(f, " {key:x}@{revision:x}"))
    }
}

/// Fuzz target: after any accepted label, a new key is remembered in a label that fits and parses.
///
/// # Panics
/// If it is not.
pub fn check_keys_label(input: &[u8]) {
    let Some(mut recent) = RecentKeys::parse(&String::from_utf8_lossy(input)) else { return };
    let key = Key::from(u64::MAX);
    recent.add(key, u64::MAX);
    let label = recent.to_string();
    assert!(recent.contains(key) && label.len() <= DESCRIPTION_CHARS_MAX, "{label}");
    assert_eq!(RecentKeys::parse(&label), Some(recent));
}

/// Seeds for [`check_keys_label`].
pub fn keys_label_examples() -> Vec<Vec<u8>> {
    (0..=KEYS_MAX).map(|keys| format!("1f{}", " a1b2c3d4e5f6@ffffffffffffffff".repeat(keys)).into_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn idempotency_keys_fit_their_label_and_are_complete_since_its_revision() {
        let (mut random, mut recent, mut all) = (StdRng::seed_from_u64(1), RecentKeys::default(), Vec::new());
        for revision in u64::MAX - 100..u64::MAX {
            let key = Key::from(random.random::<u64>());
            recent.add(key, revision);
            all.push((key, revision));
            let label = recent.to_string();
            assert!(label.len() <= DESCRIPTION_CHARS_MAX, "{label}");
            assert_eq!(RecentKeys::parse(&label).as_ref(), Some(&recent));
            assert!(all.iter().all(|(key, at)| recent.contains(*key) == (*at >= recent.complete_since)));
        }
    }

    #[test]
    fn mutated_idempotency_labels_are_rejected_or_stay_usable() {
        const BYTES: &[u8] = b"0fF@ +-g\xff";
        let mut random = StdRng::seed_from_u64(1);
        for mut label in keys_label_examples().into_iter().cycle().take(5000) {
            for _ in 0..3 {
                let at = random.random_range(0..label.len());
                let end = at + usize::from(random.random::<bool>());
                label.splice(at..end, [BYTES[random.random_range(0..BYTES.len())]]);
                check_keys_label(&label);
            }
        }
    }

    #[test]
    fn malformed_encodings_of_recent_keys_are_ignored() {
        for label in ["", "x", "1 2", "1 2@", "1  2@3", "11111111111111111", &format!("1{}", " 2@3".repeat(9))] {
            assert_eq!(RecentKeys::parse(label), None, "{label}");
        }
    }
}
