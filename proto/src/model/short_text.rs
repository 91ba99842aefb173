//! An immutable string that is stored inline if it is short.
//!
//! Node names are the keys of the catalog's persistent maps. With an `Arc<str>`, every comparison follows a pointer, and
//! every update of a map changes the reference counts of dozens of neighboring keys.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use serde::{Serialize, Serializer};

/// The maximum length of a string that is stored inline. With the length byte and the enum tag, a `ShortText` then
/// fills three machine words.
const INLINE_BYTES: usize = 22;

/// Compares, hashes, prints and serializes like a `str`. Each string has exactly one representation.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum ShortText {
    /// The zero-padded bytes, and the string's length.
    Inline([u8; INLINE_BYTES], u8),
    Shared(Arc<str>),
}

impl ShortText {
    fn utf8(&self) -> &[u8] {
        match self {
            Self::Inline(bytes, length) => &bytes[..usize::from(*length)],
            Self::Shared(text) => text.as_bytes(),
        }
    }
}

impl From<&str> for ShortText {
    fn from(text: &str) -> Self {
        let mut bytes = [0; INLINE_BYTES];
        let Some(start) = bytes.get_mut(..text.len()) else { return Self::Shared(text.into()) };
        start.copy_from_slice(text.as_bytes());
        Self::Inline(bytes, text.len() as u8)
    }
}

impl Deref for ShortText {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        match self {
            Self::Inline(..) => str::from_utf8(self.utf8()).expect("copied from a str"),
            Self::Shared(text) => text,
        }
    }
}

impl Ord for ShortText {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let (Self::Inline(a, a_length), Self::Inline(b, b_length)) = (self, other) else {
            return self.utf8().cmp(other.utf8());
        };
        // Compare as big-endian integers, which sort like their bytes and avoid a `memcmp` call. `head` and `tail`
        // overlap.
        let head = |bytes: &[u8; INLINE_BYTES]| bytes.first_chunk().copied().map(u128::from_be_bytes);
        let tail = |bytes: &[u8; INLINE_BYTES]| bytes.last_chunk().copied().map(u64::from_be_bytes);
        (head(a), tail(a), a_length).cmp(&(head(b), tail(b), b_length))
    }
}

impl PartialOrd for ShortText {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for ShortText {
    fn hash<H: Hasher>(&self, state: &mut H) {
        str::hash(self, state);
    }
}

impl fmt::Debug for ShortText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

impl Serialize for ShortText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, RandomState};

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn short_text_behaves_like_str(prefix in "[a-z]{0,24}", a in "[\0aü]{0,4}", b in "[\0aü]{0,4}") {
            let (a, b) = (format!("{prefix}{a}"), format!("{prefix}{b}"));
            let (short_a, short_b, hasher) = (ShortText::from(&*a), ShortText::from(&*b), RandomState::new());
            prop_assert_eq!(&*short_a, &*a);
            prop_assert_eq!((short_a.cmp(&short_b), short_a == short_b), (a.cmp(&b), a == b));
            prop_assert_eq!(hasher.hash_one(&short_a), hasher.hash_one(&a));
        }
    }
}
