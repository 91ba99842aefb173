//! Another host's wall clock, extrapolated with the monotonic clock.

use std::time::Duration;

use tokio::time::Instant;

/// A reading of a remote host's clock, taken from a response. It stays valid when the local wall clock is stepped.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RemoteClock {
    read_us: i64,
    received_at: Instant,
    /// The round trip plus the resolution of the reading.
    uncertainty: Duration,
}

impl RemoteClock {
    /// A reading that has just arrived.
    pub(crate) fn new(read_us: i64, uncertainty: Duration) -> Self {
        Self { read_us, received_at: Instant::now(), uncertainty }
    }

    /// A time that the remote clock has certainly reached.
    pub(crate) fn now_us(&self) -> i64 {
        self.read_us.saturating_add(self.received_at.elapsed().as_micros() as i64)
    }

    /// How far it is certainly behind the local time, or 0.
    pub(super) fn lag_us(&self, local_us: i64) -> i64 {
        local_us.saturating_sub(self.now_us()).saturating_sub(self.uncertainty.as_micros() as i64).max(0)
    }

    /// The part of the difference from the local time that measurement errors cannot explain.
    pub(crate) fn offset(&self, local_us: i64) -> Duration {
        let earliest_us = self.now_us();
        let latest_us = earliest_us.saturating_add(self.uncertainty.as_micros() as i64);
        Duration::from_micros(local_us.abs_diff(local_us.clamp(earliest_us, latest_us)))
    }
}
