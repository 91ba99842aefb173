//! Stores equal columns once per process. This saves memory, and has no other effect on a state.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

use super::column::Column;

/// The process-wide set of interned columns. Dropping a column does not take this lock, so background jobs never hold
/// the lock.
static COLUMNS: LazyLock<Mutex<Interner>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct Interner {
    by_hash: HashMap<u64, Weak<Column>>,
    /// The size at which the entries of dropped columns are removed.
    sweep_at: usize,
}

/// Returns an equal column that is in use, or else this one.
pub(super) fn intern(column: Column) -> Arc<Column> {
    let mut interner = COLUMNS.lock().unwrap_or_else(PoisonError::into_inner);
    // A publisher could provoke a hash collision, so the values are compared too.
    if let Some(known) = interner.by_hash.get(&column.hash).and_then(Weak::upgrade).filter(|known| **known == column) {
        return known;
    }
    if interner.by_hash.len() >= interner.sweep_at {
        interner.by_hash.retain(|_, known| known.strong_count() > 0);
        interner.sweep_at = 2 * interner.by_hash.len();
    }
    let column = Arc::new(column);
    interner.by_hash.insert(column.hash, Arc::downgrade(&column));
    column
}
