//! The column names that this thread has recently decoded.
//!
//! Every delta of a table repeats the same few names. Sharing them saves a validation and an allocation for each.

use std::cell::RefCell;

use crate::model::{ColumnName, Invalid};

const SLOTS: usize = 1024;

thread_local! {
    /// A name replaces the one with the same slot, so input cannot make this grow or slow down.
    static RECENT: RefCell<Vec<Option<ColumnName>>> = RefCell::new(vec![None; SLOTS]);
}

/// Parses a column's name.
pub(super) fn column_name(text: &[u8]) -> Result<ColumnName, Invalid> {
    let hash = text.iter().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(usize::from(*byte)));
    RECENT.with_borrow_mut(|recent| match &mut recent[hash % SLOTS] {
        Some(known) if known.as_str().as_bytes() == text => Ok(known.clone()),
        // A replacement character is invalid in a name.
        slot => Ok(slot.insert(String::from_utf8_lossy(text).parse()?).clone()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_share_a_slot_stay_distinct_and_invalid_ones_fail() {
        for name in (0..2).flat_map(|_| 0..2 * SLOTS).map(|number| format!("c{number}")) {
            assert_eq!(column_name(name.as_bytes()).unwrap().as_str(), name);
        }
        for invalid in [&b"9x"[..], b"", b"a\xff"] {
            assert!(column_name(invalid).unwrap_err().to_string().contains("is not a column name"));
        }
    }
}
