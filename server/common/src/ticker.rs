//! Aligned ticks for periodic tasks, so that an idle replica wakes up once for all of them.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

use crate::tunable::Tunable;

/// The first look of this process.
static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Returns at the next common moment of all who look this often: after that time at the latest. Intervals of which one is a
/// multiple of the other share their moments.
pub async fn next(interval: Duration) {
    tokio::time::sleep_until(*FIRST + moment_after(FIRST.elapsed(), interval)).await;
}

/// Between two looks at what is kept for a time, at most and at least.
const KEPT_LOOK_MAX: Duration = Duration::from_secs(3_600);
const KEPT_LOOK_MIN: Duration = Duration::from_millis(250);

/// In the time that something is kept there are so many looks: it goes this part of it late.
const KEPT_LOOKS: u32 = 10;

/// Returns when it is time to look for what was kept for long enough, with how long that is. A time of 0 keeps it for ever.
pub async fn next_for_kept(kept: &Tunable<Duration>) -> Duration {
    loop {
        let keep = kept.get();
        let pause =
            if keep.is_zero() { KEPT_LOOK_MAX } else { (keep / KEPT_LOOKS).clamp(KEPT_LOOK_MIN, KEPT_LOOK_MAX) };
        for _ in 0..pause.as_millis() / KEPT_LOOK_MIN.as_millis() {
            next(KEPT_LOOK_MIN).await;
            // A setting that is changed meanwhile is heard within the shortest look.
            if kept.get() != keep {
                break;
            }
        }
        if kept.get() == keep && !keep.is_zero() {
            return keep;
        }
    }
}

/// The first multiple of the interval that is later.
fn moment_after(time: Duration, interval: Duration) -> Duration {
    let since_last = time.as_nanos() % interval.as_nanos();
    time + interval - Duration::from_nanos_u128(since_last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_looks_seldom_does_so_when_others_look_too() {
        let ms = Duration::from_millis;
        let after = |time: u64| [250, 500, 1_000].map(|interval| moment_after(ms(time), ms(interval)));
        assert_eq!(after(0), [ms(250), ms(500), ms(1_000)]);
        assert_eq!(after(250), [ms(500), ms(500), ms(1_000)]);
        assert_eq!(after(999), [ms(1_000); 3]);
    }
}
