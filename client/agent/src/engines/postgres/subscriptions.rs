//! Logical replication subscriptions in the `replication` table.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::session::Server;
use crate::readers::rows::{Named, text, text_ref};

/// The server restarts a failing worker every 5 s by default. A worker counts as running only once it is this old.
const WORKER_AGE_MIN_S: u64 = 10;

/// The initial copy of a table counts as failing for this long after an error.
const COPY_ERROR_AGE_MAX: Duration = Duration::from_secs(20);

/// Selects the columns of `replication::queries`. `is_running` is NULL for a subscription that a user has disabled.
/// The publisher's address is hidden from all but superusers, because it is stored with the password.
pub(super) fn query(server: &Server) -> String {
    // Before PostgreSQL 14, only a superuser may read a subscription's OID. Its name is unique only in its database.
    let is_same = if server.number >= 140_000 { "c.oid = w.subid" } else { "c.subname = w.subname" };
    let (stats, copy_errors, has_failed) = if server.number >= 150_000 {
        (
            "LEFT JOIN pg_stat_subscription_stats e USING (subid)",
            "e.sync_error_count",
            "c.subdisableonerr AND e.apply_error_count + e.sync_error_count > 0",
        )
    } else {
        ("", "NULL", "false")
    };
    let is_leader = if server.number >= 160_000 { "w.leader_pid IS NULL" } else { "true" };
    format!(
        "SELECT 'replica', name, NULL, 'subscription ' || state, CASE WHEN state <> 'disabled' THEN state = 'streaming' END, \
         NULL::numeric, NULL::numeric, position, \
         CASE state WHEN 'stopped' THEN 'the subscription has no worker that stays up; see the server''s log' \
            WHEN 'disabled by an error' THEN 'the subscription was disabled by an error; see the server''s log' END, copy_errors \
         FROM (SELECT w.subname::text AS name, w.received_lsn AS position, {copy_errors}::bigint AS copy_errors, \
            CASE WHEN EXISTS (SELECT FROM pg_stat_get_activity(w.pid) WHERE w.pid IS NOT NULL \
                AND coalesce(now() - backend_start >= interval '{WORKER_AGE_MIN_S} s', true)) THEN 'streaming' \
            WHEN EXISTS (SELECT FROM pg_subscription c WHERE {is_same} AND c.subenabled) THEN 'stopped' \
            WHEN EXISTS (SELECT FROM pg_subscription c WHERE {is_same} AND {has_failed}) THEN 'disabled by an error' \
            ELSE 'disabled' END AS state \
         FROM pg_stat_subscription w {stats} WHERE w.relid IS NULL AND {is_leader} OFFSET 0) subscriptions"
    )
}

/// Detects a failing initial copy of a table, during which the subscription's main worker keeps running.
#[derive(Debug, Default)]
pub(super) struct Copies {
    /// The number of errors by subscription, and when it last grew.
    errors: BTreeMap<String, (u64, Option<Instant>)>,
}

impl Copies {
    pub(super) fn mark_failing(&mut self, replication: &mut [Named], now: Instant) {
        let count = |row: &Named| text(row, "channel").zip(text_ref(row, "copy_errors")?.parse::<u64>().ok());
        let mut totals: BTreeMap<String, u64> = BTreeMap::new();
        for (name, errors) in replication.iter().filter_map(count) {
            *totals.entry(name).or_default() += errors;
        }
        let previous = std::mem::take(&mut self.errors);
        for (name, errors) in totals {
            let grown_at = previous.get(&name).and_then(|(before, at)| if errors > *before { Some(now) } else { *at });
            self.errors.insert(name, (errors, grown_at));
        }
        for row in replication.iter_mut().filter(|row| text_ref(row, "is_running") == Some("t")) {
            let grown_at = count(row).and_then(|(name, _)| self.errors[&name].1);
            if grown_at.is_some_and(|at| now - at < COPY_ERROR_AGE_MAX) {
                row.push(("is_running".into(), false.into()));
                row.push(("state".into(), "subscription failing to copy".into()));
                row.push(("error".into(), "the initial copy of a table fails; see the server's log".into()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_is_failing_while_its_error_count_grows() {
        let (mut copies, start) = (Copies::default(), Instant::now());
        for (second, errors, is_failing) in [(0, "7", false), (5, "8", true), (15, "8", true), (30, "8", false)] {
            let cells = [("channel", "s"), ("is_running", "t"), ("copy_errors", errors)];
            let mut rows: [Named; 1] = [cells.map(|(name, value)| (name.to_owned(), value.into())).to_vec()];
            copies.mark_failing(&mut rows, start + Duration::from_secs(second));
            assert_eq!(text_ref(&rows[0], "error").is_some(), is_failing, "second {second}");
        }
    }
}
