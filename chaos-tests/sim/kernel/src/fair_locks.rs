//! Keeps parking_lot's locks from depending on memory addresses, which differ between runs.
//!
//! parking_lot sometimes hands a lock directly to its waiter. A random timer decides, in a hash table whose key is the
//! lock's address. The timers start when the table grows, which it does only when a thread first uses it. If the clock is
//! far ahead at that moment, they never expire.

use std::time::Duration;

use parking_lot_core::{DEFAULT_PARK_TOKEN, park};

use crate::caller::Caller;

const CENTURY: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Each simulated thread calls this first.
pub(crate) fn disable() {
    let key = 0_u8;
    Caller::expect().kernel().monotonic_lead = CENTURY;
    // SAFETY: Nobody else uses this address as a key, and the closures do nothing.
    unsafe { park((&raw const key).addr(), || false, || (), |_, _| (), DEFAULT_PARK_TOKEN, None) };
    Caller::expect().kernel().monotonic_lead = Duration::ZERO;
}
