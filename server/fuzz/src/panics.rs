//! Counts panics on all threads, because a task's panic does not propagate.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};

static COUNT: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The last panic on this thread during [`allow_caught`]. `None` outside such a call.
    static ALLOWED: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// The number of panics since the first call.
pub fn count() -> usize {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if ALLOWED.take().is_some() {
                ALLOWED.set(Some(panic.to_string()));
            } else {
                COUNT.fetch_add(1, Ordering::SeqCst);
                before(panic);
            }
        }));
    });
    COUNT.load(Ordering::SeqCst)
}

/// Ignores the panics that `call` catches itself.
pub fn allow_caught<T>(call: impl FnOnce() -> T) -> T {
    ALLOWED.set(Some(String::new()));
    let result = catch_unwind(AssertUnwindSafe(call));
    let last = ALLOWED.take().unwrap_or_default();
    result.unwrap_or_else(|_| panic!("{last}"))
}
