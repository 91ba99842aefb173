//! Remembers the queries that cannot succeed, because each attempt counts among the server's errors.

use std::time::{Duration, Instant};

use mysql_async::{Error, ServerError};

use super::session::is_forbidden;
use crate::readers::retries::Retries;

/// The number of polls after which a query is tried again, if it lacked a grant or if the server does not support it.
const DENIED_POLLS: u32 = 12;
const UNSUPPORTED_POLLS: u32 = 120;

/// ER_BAD_FIELD_ERROR, ER_UNKNOWN_TABLE, ER_NO_SUCH_TABLE and ER_WRONG_NATIVE_TABLE_STRUCTURE.
pub(super) const UNSUPPORTED: [u16; 4] = [1054, 1109, 1146, 1682];

/// The lasting errors of one connection. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Refusals {
    /// The poll interval. While it is zero, every query is tried.
    pub(super) interval: Duration,
    known: Retries<ServerError>,
}

impl Refusals {
    /// Runs `request`, or returns the error with which the server recently refused the request of this name.
    pub(super) async fn attempt<T>(
        &self,
        name: &str,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        if let Some(error) = self.known.paused(name, Instant::now()) {
            return Err(Error::Server(error));
        }
        let result = request.await;
        if let Err(error @ Error::Server(refusal)) = &result
            && (is_forbidden(error) || UNSUPPORTED.contains(&refusal.code))
        {
            let pause = self.interval * if is_forbidden(error) { DENIED_POLLS } else { UNSUPPORTED_POLLS };
            self.known.record(name, refusal.clone(), pause..=pause, Instant::now());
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
