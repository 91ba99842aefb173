//! Rate limiting for log messages that a remote party can trigger, with a count of the suppressed messages.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The minimum time between messages.
const INTERVAL: Duration = Duration::from_secs(10);

/// Limits one log message to once every ten seconds.
#[derive(Debug, Default)]
pub struct LogThrottle(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    last: Option<Instant>,
    left_out: u64,
}

impl LogThrottle {
    /// Creates a throttle that allows the first message immediately.
    pub const fn new() -> Self {
        Self(Mutex::new(State { last: None, left_out: 0 }))
    }

    /// Returns `None` to suppress this message, or else the number suppressed since the last one logged.
    pub fn now(&self) -> Option<u64> {
        let mut state = self.0.lock();
        if state.last.is_some_and(|last| last.elapsed() < INTERVAL) {
            state.left_out += 1;
            return None;
        }
        state.last = Some(Instant::now());
        Some(std::mem::take(&mut state.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_message_passes_and_suppressed_ones_are_counted() {
        let seldom = LogThrottle::new();
        assert_eq!([seldom.now(), seldom.now(), seldom.now()], [Some(0), None, None]);
        seldom.0.lock().last = None;
        assert_eq!(seldom.now(), Some(2));
    }
}
