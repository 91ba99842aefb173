//! Aligned ticks for periodic tasks, so that an idle replica wakes up once for all of them.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

use crate::tunable::Tunable;

/// The origin to which all ticks are aligned.
static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Sleeps until the next multiple of `interval` since a process-wide origin. Tasks whose intervals are multiples of
/// each other therefore wake together.
pub async fn next(interval: Duration) {
    tokio::time::sleep_until(*FIRST + next_tick(FIRST.elapsed(), interval)).await;
}

/// The bounds on the interval between retention checks.
const RETENTION_CHECK_INTERVAL_MAX: Duration = Duration::from_secs(3_600);
const RETENTION_CHECK_INTERVAL_MIN: Duration = Duration::from_millis(250);

/// Checks per retention period, so data expires up to a tenth of the period late.
const CHECKS_PER_RETENTION: u32 = 10;

/// Waits for the next retention check and returns the retention period. Keeps waiting while the period is zero, which
/// means unlimited.
pub async fn next_for_kept(kept: &Tunable<Duration>) -> Duration {
    loop {
        let keep = kept.get();
        let pause = if keep.is_zero() {
            RETENTION_CHECK_INTERVAL_MAX
        } else {
            (keep / CHECKS_PER_RETENTION).clamp(RETENTION_CHECK_INTERVAL_MIN, RETENTION_CHECK_INTERVAL_MAX)
        };
        for _ in 0..pause.as_millis() / RETENTION_CHECK_INTERVAL_MIN.as_millis() {
            next(RETENTION_CHECK_INTERVAL_MIN).await;
            // Sleep in short steps to notice a changed setting promptly.
            if kept.get() != keep {
                break;
            }
        }
        if kept.get() == keep && !keep.is_zero() {
            return keep;
        }
    }
}

/// The first multiple of `interval` after `time`.
fn next_tick(time: Duration, interval: Duration) -> Duration {
    let since_last = time.as_nanos() % interval.as_nanos();
    time + interval - Duration::from_nanos_u128(since_last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_of_different_intervals_are_aligned() {
        let ms = Duration::from_millis;
        let after = |time: u64| [250, 500, 1_000].map(|interval| next_tick(ms(time), ms(interval)));
        assert_eq!(after(0), [ms(250), ms(500), ms(1_000)]);
        assert_eq!(after(250), [ms(500), ms(500), ms(1_000)]);
        assert_eq!(after(999), [ms(1_000); 3]);
    }
}
