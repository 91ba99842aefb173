//! Finds the blockers of all waiting sessions in one read of `pg_locks`.
//!
//! Each call of `pg_blocking_pids` locks the server's whole lock table and lists the queue ahead of the waiter, so
//! calling it for every waiter costs the square of their number.

use std::collections::{HashMap, HashSet};

use tokio_postgres::Error;

use super::queries::relation_name;
use super::session::{Session, lossy};
use crate::readers::lock_chains::{self, id};
use crate::readers::rows::{Named, text_ref};

/// The maximum number of held and requested locks that are read.
const LOCKS_MAX: usize = 50_000;

/// The first session that waits for a lock in some mode gets all blockers. The others get at most this many.
const BLOCKERS_MAX: usize = 8;

/// The lock modes, and the modes with which each conflicts. The lowest bit stands for the first mode.
const MODES: [(&str, u8); 8] = [
    ("AccessShareLock", 0b1000_0000),
    ("RowShareLock", 0b1100_0000),
    ("RowExclusiveLock", 0b1111_0000),
    ("ShareUpdateExclusiveLock", 0b1111_1000),
    ("ShareLock", 0b1110_1100),
    ("ShareRowExclusiveLock", 0b1111_1100),
    ("ExclusiveLock", 0b1111_1110),
    ("AccessExclusiveLock", 0b1111_1111),
];

/// The columns of [`query`] that describe a wait in `lock_waits`.
const WAIT_COLUMNS: [&str; 5] = ["seconds", "object", "database", "may_connect", "mode"];

/// Selects the locks on every target that has a waiter: the requests from the oldest, then the held locks. `id` is the
/// leader of a parallel worker, and 0 for a prepared transaction. Only one row of each `id` has its statement. For a
/// relation in another database, `object` is its OID and `database` is set.
fn query(version: u32) -> String {
    let leader =
        if version >= 130_000 { "CASE backend_type WHEN 'parallel worker' THEN leader_pid END" } else { "NULL::int" };
    let since = if version >= 140_000 { "coalesce(waitstart, clock_timestamp())" } else { "query_start" };
    let (name, statement) = (relation_name("relation"), lossy("CASE WHEN place = 1 THEN query END", "query"));
    format!(
        "WITH sessions AS MATERIALIZED (SELECT pid, {leader} AS leader, datid, datname, query, query_start, wait_event_type \
            FROM pg_stat_activity), \
         locks AS MATERIALIZED (SELECT *, concat_ws(' ', locktype, database, relation, page, tuple, virtualxid, transactionid, \
            classid, objid, objsubid) AS target FROM pg_locks \
            WHERE mode <> 'SIReadLock' AND EXISTS (SELECT FROM sessions WHERE wait_event_type = 'Lock')) \
         SELECT target, id, pid, mode, granted, extract(epoch FROM clock_timestamp() - since) AS seconds, \
            CASE WHEN NOT granted THEN coalesce(CASE WHEN datname = current_database() THEN {name} ELSE relation::text END, locktype) END AS object, \
            CASE WHEN relation IS NOT NULL THEN nullif(datname, current_database()) END AS database, \
            has_database_privilege(datid, 'CONNECT') AS may_connect, {statement} \
         FROM (SELECT *, coalesce(leader, pid, 0) AS id, CASE WHEN NOT granted THEN {since} END AS since, \
            row_number() OVER (PARTITION BY coalesce(leader, pid, 0) ORDER BY granted) AS place \
            FROM locks LEFT JOIN sessions USING (pid) WHERE target IN (SELECT target FROM locks WHERE NOT granted)) contested \
         ORDER BY granted, since, pid LIMIT {LOCKS_MAX}"
    )
}

/// A held or requested lock.
#[derive(Debug, Clone, Copy)]
struct Lock {
    /// The position in the result of [`query`].
    row: usize,
    id: u64,
    /// The position in [`MODES`].
    mode: usize,
}

impl Lock {
    fn conflicts_with(self, other: Self) -> bool {
        MODES[self.mode].1 & (1 << other.mode) != 0
    }
}

/// The locks on one target.
#[derive(Debug, Default)]
struct Target {
    held: Vec<Lock>,
    /// The oldest request first.
    requested: Vec<Lock>,
}

impl Target {
    /// Each request with its blockers: the holders of conflicting locks, or else a request that is ahead of it.
    fn waits(mut self, waiting: &HashSet<u64>) -> Vec<(Lock, Vec<u64>)> {
        // A holder that is not waiting ends the chain, so it must be among the first `BLOCKERS_MAX`.
        self.held.sort_by_key(|lock| (waiting.contains(&lock.id), lock.id));
        let mut holders_by_mode: HashMap<usize, Vec<u64>> = HashMap::new();
        // The oldest request of each mode that a holder blocks.
        let mut fronts: Vec<Lock> = Vec::new();
        let mut waits = Vec::new();
        for &request in &self.requested {
            let most = if holders_by_mode.contains_key(&request.mode) { BLOCKERS_MAX } else { usize::MAX };
            let holders = holders_by_mode.entry(request.mode).or_insert_with(|| {
                let conflicting = self.held.iter().filter(|held| request.conflicts_with(**held));
                let mut ids: Vec<u64> = conflicting.map(|held| held.id).collect();
                ids.dedup();
                ids
            });
            let blockers: Vec<u64> = holders.iter().copied().filter(|id| *id != request.id).take(most).collect();
            if !blockers.is_empty() && fronts.iter().all(|front| front.mode != request.mode) {
                fronts.push(request);
            }
            waits.push((request, blockers));
        }
        // A request that no holder blocks is queued behind a conflicting one that a holder does block. The server does
        // not show the queue, but the oldest such request is the one at the front.
        for (request, blockers) in waits.iter_mut().filter(|(_, blockers)| blockers.is_empty()) {
            let front = fronts.iter().find(|front| front.id != request.id && request.conflicts_with(**front));
            blockers.extend(front.map(|front| front.id));
        }
        waits
    }
}

/// The lock waits of one poll.
#[derive(Debug, Default)]
pub(super) struct Waits {
    rows: Vec<Named>,
    /// Each request with its blockers, the oldest first.
    waits: Vec<(Lock, Vec<u64>)>,
}

impl Waits {
    pub(super) async fn read(session: &Session) -> Result<Self, Error> {
        Ok(Self::of(session.rows(&query(session.server.number)).await?))
    }

    fn of(rows: Vec<Named>) -> Self {
        let mut targets: HashMap<&str, Target> = HashMap::new();
        let mut waiting = HashSet::new();
        for (position, row) in rows.iter().enumerate() {
            let mode = MODES.iter().position(|(name, _)| text_ref(row, "mode") == Some(*name));
            let (Some(id), Some(mode), Some(target)) = (id(row, "id"), mode, text_ref(row, "target")) else { continue };
            let (target, lock) = (targets.entry(target).or_default(), Lock { row: position, id, mode });
            if text_ref(row, "granted") == Some("t") {
                target.held.push(lock);
            } else {
                waiting.insert(id);
                target.requested.push(lock);
            }
        }
        let mut waits: Vec<_> = targets.into_values().flat_map(|target| target.waits(&waiting)).collect();
        waits.sort_by_key(|(request, _)| request.row);
        Self { rows, waits }
    }

    /// Adds `blocked_by` to the rows of `processlist`. A parallel worker's blockers also block its leader.
    pub(super) fn mark(&self, sessions: &mut [Named]) {
        let mut blockers_by_pid: HashMap<u64, &[u64]> = HashMap::new();
        for (request, blockers) in self.waits.iter().filter(|(_, blockers)| !blockers.is_empty()) {
            for pid in id(&self.rows[request.row], "pid").into_iter().chain([request.id]) {
                blockers_by_pid.insert(pid, blockers);
            }
        }
        for session in sessions {
            if let Some(blockers) = id(session, "id").and_then(|pid| blockers_by_pid.get(&pid)) {
                let ids: Vec<String> = blockers.iter().map(u64::to_string).collect();
                session.push(("blocked_by".into(), ids.join(",").into()));
            }
        }
    }

    /// The first `most` rows of `lock_waits`.
    pub(super) fn table(&self, most: usize) -> Vec<Named> {
        let mut rows = Vec::new();
        for (request, blockers) in &self.waits {
            let unknown = blockers.is_empty().then_some(None);
            for blocker in blockers.iter().copied().map(Some).chain(unknown) {
                let cells = self.rows[request.row].iter().filter(|(name, _)| WAIT_COLUMNS.contains(&name.as_str()));
                let mut row: Named = cells.cloned().collect();
                row.push(("waiting_id".into(), request.id.to_string().into()));
                row.push(("blocking_id".into(), blocker.map(|id| id.to_string()).into()));
                rows.push(row);
            }
        }
        let mut rows = lock_chains::link(rows, self.rows.len() < LOCKS_MAX);
        rows.truncate(most);
        let statements: HashMap<u64, &str> =
            self.rows.iter().filter_map(|row| id(row, "id").zip(text_ref(row, "query"))).collect();
        for row in &mut rows {
            for (session, column) in [("waiting_id", "waiting_query"), ("blocking_id", "blocking_query")] {
                let statement = id(row, session).and_then(|session| statements.get(&session).copied());
                row.push((column.into(), statement.into()));
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::Value;

    use super::*;

    fn lock(target: &str, id: u64, mode: &str, granted: &str) -> Named {
        let (id, mode) = (id.to_string(), format!("{mode}Lock"));
        let cells = [
            ("target", target),
            ("id", id.as_str()),
            ("pid", id.as_str()),
            ("mode", mode.as_str()),
            ("granted", granted),
        ];
        cells.map(|(name, value)| (name.to_owned(), value.into())).to_vec()
    }

    fn blockers(rows: Vec<Named>) -> Vec<(u64, Vec<u64>)> {
        Waits::of(rows).waits.into_iter().map(|(request, blockers)| (request.id, blockers)).collect()
    }

    #[test]
    fn readers_wait_for_the_first_alter_and_it_for_every_holder_except_itself() {
        let rows = vec![
            lock("t", 2, "AccessExclusive", "f"),
            lock("t", 3, "AccessShare", "f"),
            lock("t", 4, "AccessExclusive", "f"),
            lock("t", 5, "RowExclusive", "f"),
            lock("t", 1, "AccessShare", "t"),
            lock("t", 1, "RowExclusive", "t"),
            lock("t", 2, "AccessShare", "t"),
            lock("t", 0, "RowShare", "t"),
        ];
        assert_eq!(blockers(rows), [(2, vec![0, 1]), (3, vec![2]), (4, vec![0, 1, 2]), (5, vec![2])]);
    }

    #[test]
    fn request_is_not_blocked_by_compatible_locks() {
        let rows = vec![
            lock("t", 3, "Share", "f"),
            lock("t", 4, "RowExclusive", "f"),
            lock("u", 5, "Share", "f"),
            lock("t", 1, "RowExclusive", "t"),
            lock("t", 2, "AccessShare", "t"),
        ];
        assert_eq!(blockers(rows), [(3, vec![1]), (4, vec![3]), (5, vec![])]);
    }

    #[test]
    fn blockers_of_500_waiters_and_500_holders_are_linear_and_name_every_holder() {
        let waiters = (1000..1500).map(|id| lock("t", id, "AccessExclusive", "f"));
        let rows: Vec<_> = waiters.chain((1..=500).map(|id| lock("t", id, "AccessShare", "t"))).collect();
        let waits = Waits::of(rows);
        assert_eq!(waits.waits.iter().map(|(_, blockers)| blockers.len()).sum::<usize>(), 500 + 499 * BLOCKERS_MAX);
        let table = waits.table(usize::MAX);
        assert_eq!(table.len(), 999);
        assert!(table.iter().all(|row| row.contains(&("is_truncated".to_owned(), Value::Bool(false)))));
    }
}
