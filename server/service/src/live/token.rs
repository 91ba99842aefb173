//! Resume tokens, which let any replica continue a watch without keeping past states.

use std::fmt;
use std::str::FromStr;

use arrow::array::RecordBatch;
use arrow::row::Rows;
use unum_proto::model::{ClusterId, Invalid, Query};
use xxhash_rust::xxh3::Xxh3Default;

/// Identifies the result that a client holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResumeToken {
    pub(super) cluster: ClusterId,
    pub(super) revision: u64,
    pub(super) hash: u128,
}

impl ResumeToken {
    /// Keeps a resumed query from reading an earlier revision. Fails for a token of another cluster.
    pub(super) fn apply_to(&self, query: &mut Query, cluster: ClusterId) -> Result<(), Invalid> {
        if self.cluster != cluster {
            let why = format!("the resume token is from cluster {}, but this is cluster {cluster}", self.cluster);
            return Err(Invalid::new(why, "start a new watch"));
        }
        query.min_revision = query.min_revision.max(self.revision);
        Ok(())
    }
}

/// Hashes a result's columns, its rows and their order. The hash may differ between versions, which only costs a snapshot.
pub(super) fn hash(rows: &RecordBatch, keys: &Rows) -> u128 {
    let mut hasher = Xxh3Default::new();
    for field in rows.schema_ref().fields() {
        hasher.update(format!("{:?} {:?},", field.name(), field.data_type()).as_bytes());
    }
    // Keys are self-delimiting.
    keys.iter().for_each(|key| hasher.update(key.data()));
    hasher.digest128()
}

impl fmt::Display for ResumeToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{:032x}", self.cluster, self.revision, self.hash)
    }
}

impl FromStr for ResumeToken {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parse = || {
            let (cluster, rest) = text.split_once('-')?;
            let (revision, hash) = rest.split_once('-')?;
            let hash = u128::from_str_radix(hash, 16).ok()?;
            Some(Self { cluster: cluster.parse().ok()?, revision: revision.parse().ok()?, hash })
        };
        parse().filter(|token| token.to_string() == text).ok_or_else(|| {
            Invalid::new("invalid resume token", "send the token of the last batch unchanged, or none to start over")
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, StringArray};
    use rand::rngs::SmallRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn tokens_round_trip_and_corrupt_ones_never_match_the_original() {
        let mut random = SmallRng::seed_from_u64(60);
        for _ in 0..2000 {
            let cluster = ClusterId::from_u64(random.random_range(1..=u64::MAX)).unwrap();
            let revision = random.random::<u64>() >> random.random_range(0..64_u32);
            let token =
                ResumeToken { cluster, revision, hash: random.random::<u128>() >> random.random_range(0..9_u32) };
            let mut text = token.to_string();
            assert_eq!(text.parse(), Ok(token));
            let at = random.random_range(0..text.len());
            assert!(text[..at].parse::<ResumeToken>().is_err(), "{text} cut at {at}");
            text.insert(at, ['-', '+', '0', 'f', 'F', ' ', 'é'][random.random_range(0..7_usize)]);
            assert_ne!(text.parse(), Ok(token), "{text}");
        }
    }

    #[test]
    fn result_hash_covers_the_columns_the_rows_and_their_order() {
        let of = |column: &str, values: &[&str]| {
            let array: ArrayRef = Arc::new(StringArray::from(values.to_vec()));
            let batch = RecordBatch::try_from_iter([(column, array)]).unwrap();
            hash(&batch, &unum_sdk::multiset::keys(&batch).unwrap())
        };
        let expected = of("a", &["x", "y", "x"]);
        assert_eq!(of("a", &["x", "y", "x"]), expected);
        for other in [of("b", &["x", "y", "x"]), of("a", &["x", "y"]), of("a", &["y", "x", "x"]), of("a", &[])] {
            assert_ne!(other, expected);
        }
    }
}
