//! Waits for InnoDB's locks.
//!
//! The server's table of waits pairs each waiter with all those ahead of it, so it is read in full only while the
//! queues are short. MySQL's `data_locks` has a row for every locked record, so it is only ever searched by
//! transaction, and only for transactions with few locks.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use mysql_async::Error;

use super::Wait;
use super::queues::{self, Blocker, Waiter};
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::gaps::Parts;
use crate::engines::mysql::session::{id_list, integer};
use crate::engines::mysql::transactions::Snapshot;
use crate::readers::rows::{Named, text, text_ref};

/// The queues are short if the squares of their lengths add up to at most this.
const SHORT_QUEUES: usize = 2_500;

/// The maximum number of pairs that one query returns.
const PAIRS_MAX: usize = 20_000;

/// The request of a transaction that has locked more rows than this is not looked up in `data_locks`.
const LOCKED_ROWS_MAX: u64 = 10_000;

/// The number of transactions in one lookup, and the time after which a poll starts no further one of that kind.
const LOOKUP_BATCH: usize = 50;
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(1);

const PAIRS_MARIADB: &str =
    "SELECT requested_lock_id, blocking_trx_id, blocking_lock_id FROM information_schema.INNODB_LOCK_WAITS";

const PAIRS_MYSQL: &str = "SELECT REQUESTING_ENGINE_LOCK_ID AS requested_lock_id, \
    BLOCKING_ENGINE_TRANSACTION_ID AS blocking_trx_id, BLOCKING_ENGINE_LOCK_ID AS blocking_lock_id \
    FROM performance_schema.data_lock_waits";

/// The transaction and the ID of each blocking lock, by the ID of the requested lock.
type Pairs = HashMap<String, Vec<(u64, String)>>;

#[derive(Debug, Default)]
pub(in crate::engines::mysql) struct RowLocks {
    /// The rows of `data_locks` for the current requests, by transaction and lock ID. Each is looked up once.
    requests: HashMap<(u64, String), Named>,
}

impl RowLocks {
    pub(super) async fn waits(&mut self, parts: &mut Parts<'_>, snapshot: &Snapshot) -> Result<Vec<Wait>, Error> {
        let flavor = parts.server.flavor;
        let mut waiters = waiters(snapshot, flavor);
        if flavor == Flavor::Mysql {
            self.describe(parts, snapshot, &mut waiters).await?;
        }
        if waiters.is_empty() {
            return Ok(Vec::new());
        }
        let mut lengths: HashMap<&str, usize> = HashMap::new();
        for waiter in &waiters {
            *lengths.entry(waiter.record).or_default() += 1;
        }
        let mut pairs = Pairs::new();
        if lengths.values().map(|length| length * length).sum::<usize>() <= SHORT_QUEUES {
            let sql = if flavor == Flavor::Mysql { PAIRS_MYSQL } else { PAIRS_MARIADB };
            if read_pairs(parts, sql, &mut pairs).await? {
                // The other waits have ended since the transactions were read.
                waiters.retain(|waiter| pairs.contains_key(waiter.lock_id));
            }
        } else if flavor == Flavor::Mysql {
            let ids: Vec<u64> = queues::representatives(&waiters).iter().map(|waiter| waiter.transaction).collect();
            let began = Instant::now();
            for batch in ids.chunks(LOOKUP_BATCH) {
                let sql = format!("{PAIRS_MYSQL} {}", by_index("REQUESTING_ENGINE_TRANSACTION_ID", batch));
                if !read_pairs(parts, &sql, &mut pairs).await? || began.elapsed() > LOOKUP_TIME_MAX {
                    break;
                }
            }
        } else {
            pairs = pairs_from_locks(&waiters, &snapshot.locks);
        }
        add_blockers(&mut waiters, &pairs, &snapshot.transactions);
        Ok(queues::waits(&waiters))
    }

    /// Adds the object and mode of MySQL's requests.
    async fn describe(
        &mut self,
        parts: &mut Parts<'_>,
        snapshot: &Snapshot,
        waiters: &mut [Waiter<'_>],
    ) -> Result<(), Error> {
        fn key(waiter: &Waiter<'_>) -> (u64, String) {
            (waiter.transaction, waiter.lock_id.to_owned())
        }
        let current: HashSet<(u64, String)> = waiters.iter().map(key).collect();
        self.requests.retain(|known, _| current.contains(known));
        let large = snapshot.transactions.iter().filter(|row| integer(row, "rows_locked") > LOCKED_ROWS_MAX);
        let large: HashSet<u64> = large.map(|row| integer(row, "id")).collect();
        let new = waiters.iter().map(key).filter(|new| !large.contains(&new.0) && !self.requests.contains_key(new));
        let new: Vec<u64> = new.map(|(transaction, _)| transaction).collect();
        let (began, reported) = (Instant::now(), parts.missing.len());
        for batch in new.chunks(LOOKUP_BATCH) {
            let sql = format!(
                "SELECT ENGINE_TRANSACTION_ID AS trx_id, ENGINE_LOCK_ID AS lock_id, LOCK_MODE AS mode, \
                 CONCAT(OBJECT_SCHEMA, '.', OBJECT_NAME) AS object FROM performance_schema.data_locks {} \
                 AND LOCK_STATUS = 'WAITING'",
                by_index("ENGINE_TRANSACTION_ID", batch)
            );
            for row in parts.optional("the objects of row locks", &sql).await? {
                self.requests.insert((integer(&row, "trx_id"), text(&row, "lock_id").unwrap_or_default()), row);
            }
            if began.elapsed() > LOOKUP_TIME_MAX || parts.missing.len() > reported {
                break;
            }
        }
        for waiter in waiters {
            if let Some(request) = self.requests.get(&key(waiter)) {
                (waiter.object, waiter.mode) = (text(request, "object"), text(request, "mode"));
            }
        }
        Ok(())
    }
}

/// The clauses that make InnoDB skip the other transactions. Each index has the name of its first column.
fn by_index(column: &str, ids: &[u64]) -> String {
    format!("FORCE INDEX ({column}) WHERE {column} IN ({})", id_list(ids.iter().copied()))
}

/// The waiting transactions, the longest-waiting first.
fn waiters(snapshot: &Snapshot, flavor: Flavor) -> Vec<Waiter<'_>> {
    let locks: HashMap<&str, &Named> =
        snapshot.locks.iter().filter_map(|lock| Some((text_ref(lock, "lock_id")?, lock))).collect();
    let mut waiters = Vec::new();
    for row in &snapshot.transactions {
        let Some(lock_id) = text_ref(row, "requested_lock") else { continue };
        let [object, mode] = ["object", "mode"].map(|column| text(locks.get(lock_id)?, column));
        waiters.push(Waiter {
            transaction: integer(row, "id"),
            session: integer(row, "session_id"),
            seconds: integer(row, "wait_s"),
            lock_id,
            record: record_of(lock_id, flavor),
            object,
            mode,
            blockers: None,
        });
    }
    waiters.sort_by_key(|waiter| (std::cmp::Reverse(waiter.seconds), waiter.transaction));
    waiters
}

/// The part of a lock's ID that names a record (tablespace, page and slot) or a table. One or two numbers for the
/// transaction precede it, and MySQL appends one for the lock.
fn record_of(lock_id: &str, flavor: Flavor) -> &str {
    let id = lock_id.rsplit_once(':').filter(|_| flavor == Flavor::Mysql).map_or(lock_id, |(id, _)| id);
    let start = id.rmatch_indices(':').nth(2).map(|(at, _)| at).or_else(|| id.rfind(':'));
    start.map_or(lock_id, |at| &id[at + 1..])
}

/// Adds the result of `sql` to `pairs`, and returns whether it is complete.
async fn read_pairs(parts: &mut Parts<'_>, sql: &str, pairs: &mut Pairs) -> Result<bool, Error> {
    let reported = parts.missing.len();
    let found = parts.optional("the holders of row locks", &format!("{sql} LIMIT {PAIRS_MAX}")).await?;
    for row in &found {
        let [requested, blocking] =
            ["requested_lock_id", "blocking_lock_id"].map(|column| text(row, column).unwrap_or_default());
        pairs.entry(requested).or_default().push((integer(row, "blocking_trx_id"), blocking));
    }
    Ok(found.len() < PAIRS_MAX && parts.missing.len() == reported)
}

/// Finds the holders in MariaDB's list of locks, in which each granted lock blocks at least one waiter. Its modes do
/// not tell whether a lock on a record also covers the gap before it, so doubtful pairs are omitted.
fn pairs_from_locks(waiters: &[Waiter<'_>], locks: &[Named]) -> Pairs {
    let requested: HashSet<&str> = waiters.iter().map(|waiter| waiter.lock_id).collect();
    let mut held: HashMap<&str, Vec<(u64, &str, &str)>> = HashMap::new();
    for lock in locks {
        let [id, mode] = ["lock_id", "mode"].map(|column| text_ref(lock, column).unwrap_or_default());
        let transaction = integer(lock, "trx_id");
        if transaction == 0 || !requested.contains(id) {
            held.entry(record_of(id, Flavor::Mariadb)).or_default().push((transaction, id, mode));
        }
    }
    let representatives = queues::representatives(waiters);
    let mut classes: HashMap<&str, usize> = HashMap::new();
    for waiter in &representatives {
        *classes.entry(waiter.record).or_default() += 1;
    }
    let mut pairs = Pairs::new();
    for waiter in representatives {
        let Some(wanted) = waiter.mode.as_deref() else { continue };
        let holders = held.get(waiter.record).into_iter().flatten().filter(|(_, id, mode)| {
            matches!((wanted, *mode), ("S" | "X", "X") | ("X", "S") | ("X,GAP", "S,GAP" | "X,GAP"))
                || (classes[waiter.record] == 1 && !requested.contains(id))
        });
        let holders = holders.map(|(transaction, id, _)| (*transaction, (*id).to_owned()));
        pairs.insert(waiter.lock_id.to_owned(), holders.collect());
    }
    pairs
}

/// Translates `pairs` into sessions. MariaDB gives the ID 0 to all transactions that have not written, so their locks
/// on one record have the same ID too.
fn add_blockers(waiters: &mut [Waiter<'_>], pairs: &Pairs, transactions: &[Named]) {
    let sessions: HashMap<u64, u64> =
        transactions.iter().map(|row| (integer(row, "id"), integer(row, "session_id"))).collect();
    let readers: Vec<&Named> =
        transactions.iter().filter(|row| integer(row, "id") == 0 && integer(row, "locks") > 0).collect();
    let only_reader = |lock_id: &str| {
        let mut candidates = readers.iter().filter(|row| text_ref(row, "requested_lock") != Some(lock_id));
        candidates.next().filter(|_| candidates.next().is_none()).map(|row| integer(row, "session_id"))
    };
    let mut requests: HashMap<&str, usize> = HashMap::new();
    for waiter in waiters.iter() {
        *requests.entry(waiter.lock_id).or_default() += 1;
    }
    let mut seen = HashSet::new();
    for waiter in waiters {
        let Some(locks) = pairs.get(waiter.lock_id).filter(|_| seen.insert(waiter.lock_id)) else { continue };
        let identified = locks.iter().filter(|(transaction, _)| *transaction != 0).map(|(transaction, id)| Blocker {
            session: sessions.get(transaction).copied(),
            is_granted: !requests.contains_key(id.as_str()),
        });
        let mut blockers: Vec<Blocker> = identified.collect();
        // If several waiters have this lock ID, a request may be ahead of only some of them.
        blockers.retain(|blocker| blocker.is_granted || requests[waiter.lock_id] == 1);
        // A lock with the ID of a request is certainly also held only if the queue has no other holder.
        if let Some((_, id)) = locks.iter().find(|(transaction, _)| *transaction == 0)
            && !(requests.contains_key(id.as_str()) && blockers.iter().any(|blocker| blocker.is_granted))
        {
            blockers.push(Blocker { session: only_reader(id), is_granted: true });
        }
        waiter.blockers = Some(blockers);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::mysql::session::named;

    #[test]
    fn locks_on_one_record_have_the_same_queue() {
        assert_eq!(record_of("140579773304136:1802:4:2:140579662211600", Flavor::Mysql), "1802:4:2");
        assert_eq!(record_of("140579772900944:2864:140579648379360", Flavor::Mysql), "2864");
        assert_eq!(record_of("39953:5006:3:2", Flavor::Mariadb), "5006:3:2");
    }

    /// Each waiter's blocker, given MariaDB's transactions with their sessions and requests.
    fn blockers(transactions: &[[&str; 3]]) -> Vec<(u64, Option<u64>)> {
        let transaction = |&[id, session, lock]: &[&str; 3]| {
            let lock = (!lock.is_empty()).then(|| lock.to_owned());
            named([
                ("id", id.into()),
                ("session_id", session.into()),
                ("locks", "2".into()),
                ("requested_lock", lock.into()),
            ])
        };
        // From MariaDB 10.11: a reader holds slot 2, and a writer the gaps before slots 1 and 4.
        let locks = [
            ["40462:5006:3:1", "40462", "X"],
            ["40460:5006:3:1", "40460", "X"],
            ["40461:5006:3:4", "40461", "X,GAP"],
            ["40460:5006:3:4", "40460", "X,GAP"],
            ["0:5006:3:2", "0", "S"],
            ["40459:5006:3:2", "40459", "X"],
        ];
        let locks =
            locks.map(|[id, trx, mode]| named([("lock_id", id.into()), ("trx_id", trx.into()), ("mode", mode.into())]));
        let snapshot = Snapshot { transactions: transactions.iter().map(transaction).collect(), locks: locks.to_vec() };
        let mut found = waiters(&snapshot, Flavor::Mariadb);
        let pairs = pairs_from_locks(&found, &snapshot.locks);
        add_blockers(&mut found, &pairs, &snapshot.transactions);
        queues::waits(&found).iter().map(|wait| (wait.waiter, wait.blocker)).collect()
    }

    #[test]
    fn a_holder_without_a_transaction_id_is_named_only_if_it_is_unique() {
        let mut transactions = vec![
            ["40462", "1014", "40462:5006:3:1"],
            ["40461", "1013", "40461:5006:3:4"],
            ["40460", "1012", ""],
            ["0", "1011", "0:5006:3:2"],
            ["40459", "1010", "40459:5006:3:2"],
            ["0", "1009", ""],
        ];
        let mut expected = [(1011, Some(1010)), (1010, Some(1009)), (1013, Some(1012)), (1014, Some(1012))];
        assert_eq!(blockers(&transactions), expected);
        transactions.push(["0", "1008", ""]);
        expected[1].1 = None;
        assert_eq!(blockers(&transactions), expected);
    }
}
