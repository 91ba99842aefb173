//! The cache for clients that send their password with every request.
//!
//! The cache answers faster than the rate limit allows, so it must not serve guesses: a new wrong password empties it.
//! A repeated one is no guess, and leaves it alone. Workers with an old password thus do not disturb the others.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::time::Instant;
use unum_catalog::access::password::is_same;

use crate::turns::{Queue, Turns};

/// How long a verified password is accepted without another check.
const VALID: Duration = Duration::from_secs(15 * 60);

/// The capacity of each cache.
const ENTRIES_MAX: usize = 10_000;

type Digest256 = [u8; 32];

/// Digests of what a client sent, which have a fixed size.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    /// The user and the network.
    client: Digest256,
    /// The same, and the password.
    whole: Digest256,
}

impl Attempt {
    pub(super) fn new(user: &str, network: &str, password: &str) -> Self {
        let client = Sha256::new().chain_update(Sha256::digest(user)).chain_update(Sha256::digest(network));
        let whole = client.clone().chain_update(password);
        Self { client: client.finalize().into(), whole: whole.finalize().into() }
    }
}

#[derive(Debug, Clone, Copy)]
struct Verified {
    whole: Digest256,
    /// The revision at which the password was set.
    since: u64,
    at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct RepeatedLogins {
    verified: Mutex<HashMap<Digest256, Verified>>,
    wrong: Mutex<HashSet<Digest256>>,
    checks: Turns<Digest256>,
    shared_limits: Turns<Digest256>,
}

impl RepeatedLogins {
    /// Returns the revision at which the password was set, if it was verified recently.
    pub(super) fn look_up(&self, attempt: &Attempt) -> Option<u64> {
        if self.wrong.lock().contains(&attempt.whole) {
            return None;
        }
        let mut verified = self.verified.lock();
        let Verified { whole, since, at } = *verified.get(&attempt.client)?;
        if at.elapsed() < VALID && is_same(&whole, &attempt.whole) {
            return Some(since);
        }
        verified.remove(&attempt.client);
        None
    }

    /// Equal attempts are checked one at a time. A fleet then needs only one check.
    pub(super) fn queue(&self, attempt: &Attempt) -> Queue {
        self.checks.queue(attempt.whole)
    }

    /// Equal attempts take turns at the rate limit and at hashing. A fleet with an old password then counts as one client.
    pub(super) fn shared_limits_queue(&self, attempt: &Attempt) -> Queue {
        self.shared_limits.queue(attempt.whole)
    }

    pub(super) fn accepted(&self, attempt: &Attempt, since: u64) {
        self.wrong.lock().remove(&attempt.whole);
        let mut verified = self.verified.lock();
        if verified.len() >= ENTRIES_MAX {
            verified.clear();
        }
        verified.insert(attempt.client, Verified { whole: attempt.whole, since, at: Instant::now() });
    }

    pub(super) fn rejected(&self, attempt: &Attempt) {
        let mut wrong = self.wrong.lock();
        if wrong.len() >= ENTRIES_MAX {
            wrong.clear();
        }
        wrong.insert(attempt.whole);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_new_wrong_password_empties_the_cache() {
        let logins = RepeatedLogins::default();
        let [right, old, guess] = ["right", "old", "guess"].map(|password| Attempt::new("ann", "10.0.0.1", password));
        logins.accepted(&right, 7);
        logins.rejected(&old);
        assert_eq!([logins.look_up(&old), logins.look_up(&right)], [None, Some(7)]);
        assert_eq!([logins.look_up(&guess), logins.look_up(&right)], [None, None]);

        logins.accepted(&old, 9);
        assert_eq!(logins.look_up(&old), Some(9), "the password was changed back");
        assert_eq!(logins.look_up(&Attempt::new("ann", "10.0.0.2", "old")), None);
    }
}
