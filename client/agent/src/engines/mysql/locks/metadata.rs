//! Waits for metadata locks. The server lists the locks but not who blocks whom, which follows from their types.

use std::collections::HashMap;

use mysql_async::Error;
use unum_sdk::DiagnosticCode;

use super::Wait;
use crate::engines::mysql::gaps::Parts;
use crate::engines::mysql::session::integer;
use crate::readers::rows::{Named, text_ref};
use crate::source::Missing;

/// The maximum number of metadata locks that are read.
const LOCKS_MAX: usize = 50_000;

const OWNERS: &str = "SELECT THREAD_ID, PROCESSLIST_ID AS id FROM performance_schema.threads \
    WHERE PROCESSLIST_ID IS NOT NULL";

/// The type, schema and name of a locked object.
type Object<'a> = [Option<&'a str>; 3];

#[derive(Debug, Clone, Copy)]
struct Lock<'a> {
    /// `None` for a background thread.
    session: Option<u64>,
    object: Object<'a>,
    kind: &'a str,
    is_granted: bool,
}

/// The waits of the `sessions` whose state shows one. Without the metadata lock instrument, no blocker is known.
pub(super) async fn waits(parts: &mut Parts<'_>, sessions: &[Named]) -> Result<Vec<Wait>, Error> {
    let is_waiting = |state: &str| {
        state.starts_with("Waiting for ") && state.ends_with(" lock") && state != "Waiting for table level lock"
    };
    let waiting = sessions.iter().filter(|session| text_ref(session, "state").is_some_and(is_waiting));
    let waiters: Vec<(u64, u64)> = waiting.map(|session| (integer(session, "id"), integer(session, "time"))).collect();
    if waiters.is_empty() || !parts.server.has_performance_schema {
        return Ok(resolve(&waiters, &[]));
    }
    let sql = format!(
        "SELECT OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME, LOCK_TYPE, LOCK_STATUS, OWNER_THREAD_ID AS thread_id \
         FROM performance_schema.metadata_locks WHERE LOCK_STATUS IN ('GRANTED', 'PENDING') LIMIT {LOCKS_MAX}"
    );
    let found = parts.optional("metadata locks", &sql).await?;
    if found.len() == LOCKS_MAX {
        let why = format!("only {LOCKS_MAX} metadata locks were read");
        parts.missing.push(Missing::new(parts.table, why, "").with_code(DiagnosticCode::Truncated));
    }
    // MariaDB would join the two tables in quadratic time.
    let owners = if found.is_empty() { Vec::new() } else { parts.optional("lock holders", OWNERS).await? };
    let owners: HashMap<u64, u64> = owners.iter().map(|row| (integer(row, "thread_id"), integer(row, "id"))).collect();
    let locks = found.iter().map(|row| Lock {
        session: owners.get(&integer(row, "thread_id")).copied(),
        object: ["object_type", "object_schema", "object_name"].map(|column| text_ref(row, column)),
        kind: text_ref(row, "lock_type").unwrap_or_default(),
        is_granted: text_ref(row, "lock_status") == Some("GRANTED"),
    });
    Ok(resolve(&waiters, &locks.collect::<Vec<_>>()))
}

/// Finds the blockers of `waiters`, which are sessions with their waiting times. Of those that request the same lock,
/// the first gets a row for every blocker, and the others one row each.
fn resolve(waiters: &[(u64, u64)], locks: &[Lock<'_>]) -> Vec<Wait> {
    let mut by_object: HashMap<Object<'_>, Vec<&Lock<'_>>> = HashMap::new();
    for lock in locks {
        by_object.entry(lock.object).or_default().push(lock);
    }
    let pending = locks.iter().filter(|lock| !lock.is_granted);
    let requests: HashMap<u64, &Lock<'_>> = pending.filter_map(|lock| Some((lock.session?, lock))).collect();
    let mut conflicts: HashMap<(Object<'_>, &str), Vec<Option<u64>>> = HashMap::new();
    let mut waits = Vec::new();
    for &(waiter, seconds) in waiters {
        let mut wait = Wait { waiter, blocker: None, seconds, object: None, mode: Some("METADATA".into()) };
        let Some(request) = requests.get(&waiter) else {
            waits.push(wait);
            continue;
        };
        wait.mode = Some(format!("METADATA {}", request.kind));
        wait.object = match request.object {
            [_, Some(schema), Some(name)] => Some(format!("{schema}.{name}")),
            [kind, schema, _] => schema.or(kind).map(str::to_owned),
        };
        let key = (request.object, request.kind);
        let most = if conflicts.contains_key(&key) { 1 } else { usize::MAX };
        let blockers = conflicts.entry(key).or_insert_with(|| {
            let mut found = by_object[&request.object].clone();
            found.retain(|other| blocks(other, request.kind));
            found.sort_by_key(|other| !other.is_granted);
            found.iter().map(|other| other.session).collect()
        });
        let before = waits.len();
        let others = blockers.iter().filter(|blocker| **blocker != Some(waiter)).take(most);
        waits.extend(others.map(|blocker| Wait { blocker: *blocker, ..wait.clone() }));
        if waits.len() == before {
            waits.push(wait);
        }
    }
    waits
}

/// Whether another session's lock makes a request of this type wait. A pending lock does so if it has priority,
/// whichever was requested first.
fn blocks(other: &Lock<'_>, request: &str) -> bool {
    let is_write = |kind: &str| matches!(kind, "SHARED_WRITE" | "SHARED_WRITE_LOW_PRIO");
    let forbids_writes = |kind: &str| matches!(kind, "SHARED_NO_WRITE" | "SHARED_READ_ONLY");
    // MariaDB's locks for `FLUSH TABLES WITH READ LOCK`, and those of the statements that it stops.
    let is_read_lock = |kind: &str| kind.starts_with("BACKUP_FTWRL");
    let is_change = |kind: &str| kind.starts_with("BACKUP_") && (kind.ends_with("_DML") || kind == "BACKUP_DDL");
    if other.is_granted {
        let conflict = |a: &str, b: &str| match a {
            "EXCLUSIVE" => true,
            "SHARED_NO_READ_WRITE" => !matches!(b, "SHARED" | "SHARED_HIGH_PRIO"),
            "SHARED_UPGRADABLE" | "SHARED_NO_WRITE" if matches!(b, "SHARED_UPGRADABLE" | "SHARED_NO_WRITE") => true,
            "INTENTION_EXCLUSIVE" => b == "SHARED",
            _ => (forbids_writes(a) && is_write(b)) || (is_read_lock(a) && (is_change(b) || b == "BACKUP_ALTER_COPY")),
        };
        // The Performance Schema does not show that the read lock was upgraded to stop commits.
        return conflict(other.kind, request)
            || conflict(request, other.kind)
            || (is_read_lock(other.kind) && request == "BACKUP_COMMIT");
    }
    match other.kind {
        "EXCLUSIVE" => !matches!(request, "EXCLUSIVE" | "SHARED_HIGH_PRIO"),
        "SHARED_NO_READ_WRITE" => is_write(request) || matches!(request, "SHARED_READ" | "SHARED_READ_ONLY"),
        "SHARED_NO_WRITE" => is_write(request),
        "SHARED_READ_ONLY" => request == "SHARED_WRITE_LOW_PRIO",
        "SHARED_WRITE" => request == "SHARED_READ_ONLY",
        "SHARED" => request == "INTENTION_EXCLUSIVE",
        kind => is_read_lock(kind) && is_change(request),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each waiter with its blocker, given the sessions' locks on one object.
    fn pairs(locks: &[(u64, &str, bool)]) -> Vec<(u64, Option<u64>)> {
        let object = [Some("TABLE"), Some("app"), Some("t")];
        let waiters: Vec<_> = locks.iter().filter(|lock| !lock.2).map(|lock| (lock.0, 1)).collect();
        let locks = locks.iter().map(|&(id, kind, is_granted)| Lock { session: Some(id), object, kind, is_granted });
        resolve(&waiters, &locks.collect::<Vec<_>>()).iter().map(|wait| (wait.waiter, wait.blocker)).collect()
    }

    #[test]
    fn an_insert_waits_for_the_alter_that_waits_for_a_reader() {
        let locks = [
            (1, "SHARED_READ", true),
            (2, "SHARED_UPGRADABLE", true),
            (2, "EXCLUSIVE", false),
            (3, "SHARED_WRITE", false),
        ];
        assert_eq!(pairs(&locks), [(2, Some(1)), (3, Some(2))]);
    }

    #[test]
    fn a_write_waits_for_the_global_read_lock_and_not_for_another_write() {
        for (write, read_lock) in [("INTENTION_EXCLUSIVE", "SHARED"), ("BACKUP_TRANS_DML", "BACKUP_FTWRL1")] {
            assert_eq!(
                pairs(&[(1, write, true), (2, read_lock, false), (3, write, false)]),
                [(2, Some(1)), (3, Some(2))]
            );
        }
    }

    #[test]
    fn many_holders_and_many_waiters_give_a_linear_number_of_rows() {
        let locks: Vec<_> =
            (0..500).flat_map(|id| [(id, "SHARED_READ", true), (id + 500, "EXCLUSIVE", false)]).collect();
        assert_eq!(pairs(&locks).len(), 999);
    }

    #[test]
    fn a_compatible_lock_is_never_named_as_the_blocker() {
        assert_eq!(pairs(&[(1, "SHARED_READ", true), (2, "SHARED_WRITE", false)]), [(2, None)]);
    }
}
