//! Remembers the queries that cannot succeed, because each attempt counts among the server's errors.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use mysql_async::{Error, ServerError};

use super::session::is_forbidden;

/// The number of polls after which a query is tried again, if it lacked a grant or if the server does not support it.
const DENIED_POLLS: u32 = 12;
const UNSUPPORTED_POLLS: u32 = 120;

/// ER_BAD_FIELD_ERROR, ER_UNKNOWN_TABLE, ER_NO_SUCH_TABLE and ER_WRONG_NATIVE_TABLE_STRUCTURE.
pub(super) const UNSUPPORTED: [u16; 4] = [1054, 1109, 1146, 1682];

/// Each error, with the time of the next attempt.
type Known = HashMap<String, (ServerError, Instant)>;

/// The lasting errors of one connection. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Refusals {
    /// The poll interval. While it is zero, every query is tried.
    pub(super) interval: Duration,
    known: Arc<Mutex<Known>>,
}

impl Refusals {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `request`, or returns the error with which the server recently refused the request of this name.
    pub(super) async fn attempt<T>(
        &self,
        name: &str,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let recent = self.known().get(name).filter(|(_, retry_at)| Instant::now() < *retry_at).cloned();
        if let Some((error, _)) = recent {
            return Err(Error::Server(error));
        }
        let result = request.await;
        if let Err(error @ Error::Server(refusal)) = &result
            && (is_forbidden(error) || UNSUPPORTED.contains(&refusal.code))
        {
            let polls = if is_forbidden(error) { DENIED_POLLS } else { UNSUPPORTED_POLLS };
            self.known().insert(name.to_owned(), (refusal.clone(), Instant::now() + self.interval * polls));
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_lasting_error_prevents_the_next_attempt() {
        let refusals = Refusals { interval: Duration::from_secs(5), ..Refusals::default() };
        for (code, is_tried_again) in [(1142, false), (1146, false), (1205, true), (3024, true)] {
            let error = Error::Server(ServerError { code, message: String::new(), state: String::new() });
            let name = code.to_string();
            assert!(refusals.attempt::<()>(&name, async { Err(error) }).await.is_err());
            assert_eq!(refusals.attempt(&name, async { Ok(()) }).await.is_ok(), is_tried_again, "{code}");
        }
    }
}
