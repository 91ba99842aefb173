//! Options that can change at runtime.

use std::sync::Arc;

use arc_swap::ArcSwap;

/// A value that can be replaced at runtime. Clones share it.
#[derive(Debug, Clone)]
pub struct Tunable<T>(Arc<ArcSwap<T>>);

impl<T: Copy> Tunable<T> {
    /// Creates an option with an initial value.
    pub fn new(value: T) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(value)))
    }

    /// Returns the current value.
    pub fn get(&self) -> T {
        **self.0.load()
    }

    /// Replaces the value for all clones.
    pub fn set(&self, value: T) {
        self.0.store(Arc::new(value));
    }
}
