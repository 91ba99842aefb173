//! A token bucket rate limiter with one bucket per key.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The maximum number of buckets. Additional keys are not rate-limited.
const KNOWN_MAX: usize = 100_000;

/// Token buckets by key, each holding up to one second's worth of tokens.
#[derive(Debug, Default)]
pub struct RateLimiter(Mutex<HashMap<String, TokenBucket>>);

#[derive(Debug, Clone, Copy)]
struct TokenBucket {
    /// The tokens available at time `at`.
    times: f64,
    at: Instant,
}

impl TokenBucket {
    fn now(self, per_second: f64, now: Instant) -> f64 {
        per_second.min(self.times + per_second * now.duration_since(self.at).as_secs_f64())
    }
}

impl RateLimiter {
    /// Takes a token from the bucket of `who`, or returns the time until one is available.
    pub fn take(&self, who: &str, per_second: u32, now: Instant) -> Result<(), Duration> {
        let per_second = f64::from(per_second);
        let mut known = self.0.lock();
        if let Some(left) = known.get_mut(who) {
            let times = left.now(per_second, now);
            if times < 1.0 {
                return Err(Duration::from_secs_f64((1.0 - times) / per_second));
            }
            *left = TokenBucket { times: times - 1.0, at: now };
            return Ok(());
        }
        if known.len() >= KNOWN_MAX {
            known.retain(|_, left| left.now(per_second, now) < per_second);
        }
        if known.len() < KNOWN_MAX {
            known.insert(who.to_owned(), TokenBucket { times: per_second - 1.0, at: now });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_buckets_are_independent_and_hold_at_most_one_second_of_tokens() {
        let (rates, start) = (RateLimiter::default(), Instant::now());
        let taken = |who: &str, at: Instant| (0..100).take_while(|_| rates.take(who, 10, at).is_ok()).count();
        assert_eq!((taken("a", start), taken("b", start)), (10, 10));
        assert_eq!(rates.take("a", 10, start), Err(Duration::from_millis(100)));
        assert_eq!(taken("a", start + Duration::from_millis(500)), 5);
        assert_eq!(taken("a", start + Duration::from_secs(9)), 10, "unused allowance is capped");
    }
}
