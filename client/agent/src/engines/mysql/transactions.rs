//! InnoDB's open transactions, which are read once per poll.
//!
//! For any read of `INNODB_TRX`, MariaDB pairs each lock waiter with all those ahead of it, and grants no row lock
//! meanwhile. That takes a quarter of a second for 500 waiters on one row. So a long queue is read less often, and a
//! very long one not at all.

use std::collections::{HashMap, HashSet};

use mysql_async::Error;

use super::flavor::Flavor;
use super::gaps::Parts;
use super::process_list::is_idle;
use super::session::{integer, rows};
use crate::readers::rows::{Named, text, text_ref};
use crate::source::Missing;

/// Above this many waiters, MariaDB's transactions are read only every [`LONG_QUEUE_POLLS`] polls, and not in samples.
pub(super) const LONG_QUEUE: usize = 100;
pub(super) const LONG_QUEUE_POLLS: u32 = 4;

/// Above this many waiters, MariaDB's transactions are not read.
const MARIADB_WAITERS_MAX: usize = 700;

/// InnoDB reports times in the system time zone, regardless of the session's.
const NOW: &str = "CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')";

/// The locks that are waited for, and those that block them.
const MARIADB_LOCKS: &str = "SELECT lock_id, lock_trx_id AS trx_id, lock_mode AS mode, \
    REPLACE(lock_table, '`', '') AS object FROM information_schema.INNODB_LOCKS";

#[derive(Debug)]
pub(super) struct Snapshot {
    /// Rows of `transactions`, oldest first, with the lock that each waits for.
    pub(super) transactions: Vec<Named>,
    /// The rows of [`MARIADB_LOCKS`].
    pub(super) locks: Vec<Named>,
}

impl Snapshot {
    /// The first `most` rows of `transactions`.
    pub(super) fn rows(&self, sessions: &[Named], most: usize) -> Vec<Named> {
        let users: HashMap<u64, &Named> = sessions.iter().map(|session| (integer(session, "id"), session)).collect();
        let with_user = |row: &Named| {
            let user = users.get(&integer(row, "session_id")).and_then(|session| text(session, "user"));
            [row.clone(), vec![("user".to_owned(), user.into())]].concat()
        };
        self.transactions.iter().take(most).map(with_user).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Transactions {
    current: Option<Snapshot>,
    /// The sessions that were waiting for a row lock at the last read.
    pub(super) waiters: HashSet<u64>,
}

impl Transactions {
    /// Starts a new poll.
    pub(super) fn expire(&mut self) {
        self.current = None;
    }

    /// At most `most` transactions. If reading them would stall the server, reports that and returns `None`.
    pub(super) async fn current(
        &mut self,
        parts: &mut Parts<'_>,
        sessions: &[Named],
        most: usize,
    ) -> Result<Option<&Snapshot>, Error> {
        if self.current.is_some() {
            return Ok(self.current.as_ref());
        }
        let is_mariadb = parts.server.flavor == Flavor::Mariadb;
        if is_mariadb && sessions.iter().filter(|session| !is_idle(session)).count() > MARIADB_WAITERS_MAX {
            let status = rows(parts.conn, "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'").await?;
            if integer(&status.concat(), "value") > MARIADB_WAITERS_MAX as u64 {
                let why = format!(
                    "more than {MARIADB_WAITERS_MAX} sessions wait for row locks, and listing them would stall the server"
                );
                parts.missing.push(Missing::new(parts.table, why, "find the holder with SHOW ENGINE INNODB STATUS"));
                return Ok(None);
            }
        }
        let sql = format!(
            "SELECT trx_id AS id, trx_mysql_thread_id AS session_id, trx_state AS state, \
             UNIX_TIMESTAMP() - TIMESTAMPDIFF(SECOND, trx_started, {NOW}) AS started_at, \
             TIMESTAMPDIFF(SECOND, trx_started, {NOW}) AS seconds, trx_isolation_level AS isolation, \
             trx_rows_locked AS rows_locked, trx_rows_modified AS rows_modified, trx_query AS query, \
             trx_lock_structs AS locks, trx_requested_lock_id AS requested_lock, \
             TIMESTAMPDIFF(SECOND, trx_wait_started, {NOW}) AS wait_s \
             FROM information_schema.INNODB_TRX ORDER BY trx_started LIMIT {most}"
        );
        let transactions = rows(parts.conn, &sql).await?;
        let waiting = transactions.iter().filter(|row| text_ref(row, "requested_lock").is_some());
        self.waiters = waiting.map(|row| integer(row, "session_id")).collect();
        // InnoDB answers from the same snapshot if the second query follows within 0.1 s.
        let has_locks = is_mariadb && !self.waiters.is_empty();
        let locks = if has_locks { rows(parts.conn, MARIADB_LOCKS).await? } else { Vec::new() };
        self.current = Some(Snapshot { transactions, locks });
        Ok(self.current.as_ref())
    }
}
