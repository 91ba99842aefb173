//! The `processlist` table.
//!
//! `CLIENT LIST` stops the server for 2 to 6 µs per client. With many clients, each poll therefore requests some of them
//! by ID, in small batches: the most active ones of the previous poll, the newest, and the next part of a sweep over all
//! IDs.

use std::collections::{BTreeMap, BTreeSet};

use ::redis::aio::MultiplexedConnection;
use ::redis::{RedisError, Value as Reply, cmd};
use unum_proto::model::{DiagnosticCode, TableSnapshot, Value};
use unum_proto::schemas;

use super::commands::query;
use super::refusals::Refusals;
use super::{Info, field, is_refusal, text};
use crate::readers::rows::Rows;
use crate::source::Missing;

/// The most clients that one command lists. More would approach the slow log's default threshold of 10 ms.
const LISTED_MAX: usize = 1_000;

const BATCH_IDS: usize = 100;
const FOLLOWED_IDS_MAX: usize = 500;
const NEWEST_IDS: u64 = 500;
const SWEPT_IDS: u64 = 1_000;

/// Added to the estimate of the newest ID, because the server's internal clients take IDs without being counted.
const ID_MARGIN: u64 = 100;

const ACCEPTED: &str = "total_connections_received";

/// A user who raises `rows_max` asks for a longer list, and accepts its cost.
pub(super) fn listed_max(rows_max: usize) -> u64 {
    LISTED_MAX.max(rows_max) as u64
}

pub(super) fn are_too_many(info: &Info<'_>, rows_max: usize) -> bool {
    info.count("connected_clients") > listed_max(rows_max)
}

/// What one connection has learned about the IDs of the server's clients. The server assigns them in ascending order.
#[derive(Debug, Default)]
pub(super) struct Clients {
    own_id: Option<u64>,
    /// The server's count of accepted connections at the previous poll.
    accepted: u64,
    /// How many of them came after this connection.
    accepted_later: u64,
    /// The most active clients of the previous poll.
    followed: Vec<u64>,
    /// The sweep continues below this ID. Zero starts another.
    swept_to: u64,
}

impl Clients {
    /// `info` is the first reply on a new connection.
    pub(super) fn new(info: &Info<'_>) -> Self {
        Self { accepted: info.count(ACCEPTED), ..Self::default() }
    }

    /// The table, with the most recently active clients first, and what it omits.
    pub(super) async fn read(
        &mut self,
        connection: &mut MultiplexedConnection,
        refusals: &Refusals,
        info: &Info<'_>,
        rows_max: usize,
    ) -> Result<(TableSnapshot, Option<Missing>), RedisError> {
        // `CONFIG RESETSTAT` restarts the count.
        let accepted = info.count(ACCEPTED);
        self.accepted_later =
            self.accepted_later.saturating_add(accepted.checked_sub(self.accepted).unwrap_or(accepted));
        self.accepted = accepted;
        let list = match are_too_many(info, rows_max) {
            true => self.list_some(connection, refusals, info).await?,
            false => list_all(connection, refusals).await?,
        };
        let mut seen = BTreeSet::new();
        let mut clients: Vec<&str> = list.lines().filter(|&client| seen.insert(field(client, ' ', "id"))).collect();
        clients.sort_by_cached_key(|client| number(client, "idle"));
        let listed = clients.len();
        clients.truncate(rows_max);
        self.followed = clients.iter().filter_map(|client| number(client, "id")).take(FOLLOWED_IDS_MAX).collect();
        let missing = if are_too_many(info, rows_max) {
            let (published, all) = (clients.len(), info.count("connected_clients"));
            let why = format!("{published} of {all} clients are published, because listing all would stall the server");
            Some(Missing::new("processlist", why, "raise rows_max to list them nevertheless"))
        } else {
            let why = format!("{rows_max} of {listed} clients are published");
            (listed > rows_max).then(|| Missing::new("processlist", why, "raise rows_max"))
        };
        Ok((table(&clients), missing.map(|missing| missing.with_code(DiagnosticCode::Truncated))))
    }

    /// The replication links and, where the server can select by ID, some of the other clients. May repeat a client.
    async fn list_some(
        &mut self,
        connection: &mut MultiplexedConnection,
        refusals: &Refusals,
        info: &Info<'_>,
    ) -> Result<String, RedisError> {
        let mut list = String::new();
        for role in ["master", "replica"] {
            list +=
                &refusals.unless_refused("client|list", text(connection, &["CLIENT", "LIST", "TYPE", role])).await?;
        }
        if !info.is_6_2_or_later() {
            return Ok(list);
        }
        if self.own_id.is_none() {
            self.own_id = own_id(connection, refusals).await?;
        }
        let newest = self.own_id.map_or(self.accepted, |id| id.saturating_add(self.accepted_later));
        for batch in self.next_ids(newest.saturating_add(ID_MARGIN)).chunks(BATCH_IDS) {
            let mut command = cmd("CLIENT");
            command.arg("LIST").arg("ID").arg(batch);
            list += &refusals.unless_refused("client|list id", query::<String>(connection, &command)).await?;
        }
        Ok(list)
    }

    /// The IDs to request in this poll, if no client has `end` or a higher one.
    fn next_ids(&mut self, end: u64) -> Vec<u64> {
        let newest = end.saturating_sub(NEWEST_IDS)..end;
        let sweep_end = if self.swept_to == 0 { newest.start } else { self.swept_to };
        self.swept_to = sweep_end.saturating_sub(SWEPT_IDS);
        let ids = self.followed.iter().copied().chain(newest).chain(self.swept_to..sweep_end);
        ids.filter(|id| *id > 0).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

pub(super) async fn list_all(
    connection: &mut MultiplexedConnection,
    refusals: &Refusals,
) -> Result<String, RedisError> {
    refusals.unless_refused("client|list", text(connection, &["CLIENT", "LIST"])).await
}

/// The connection's ID, unless `HELLO` is disabled. Unlike `CLIENT ID`, that command needs no privilege.
async fn own_id(connection: &mut MultiplexedConnection, refusals: &Refusals) -> Result<Option<u64>, RedisError> {
    match refusals.unless_refused("hello", query::<BTreeMap<String, Reply>>(connection, &cmd("HELLO"))).await {
        Ok(fields) => Ok(match fields.get("id") {
            Some(Reply::Int(id)) => u64::try_from(*id).ok(),
            _ => None,
        }),
        Err(error) if is_refusal(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

fn number(client: &str, name: &str) -> Option<u64> {
    field(client, ' ', name)?.parse().ok()
}

fn table(clients: &[&str]) -> TableSnapshot {
    let mut table = Rows::of(&schemas::processlist::TABLE);
    for client in clients {
        let some =
            |name: &str| field(client, ' ', name).filter(|value| !value.is_empty()).map_or(Value::Null, Into::into);
        let state = match field(client, ' ', "flags").unwrap_or_default() {
            flags if flags.contains('b') => "blocked",
            flags if flags.contains('x') => "in a transaction",
            flags if flags.contains(['S', 'M']) => "replication",
            flags if flags.contains('P') => "subscribed",
            _ => "",
        };
        table.add([
            ("id", some("id")),
            ("user", some("user")),
            ("host", some("addr")),
            ("db", some("db")),
            ("command", some("cmd")),
            ("time", some("idle")),
            ("state", if state.is_empty() { Value::Null } else { state.into() }),
            ("mem", some("tot-mem")),
            ("application", some("lib-name")),
            ("session_alias", some("name")),
        ]);
    }
    table.snapshot()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sweep_reaches_every_id_repeatedly_with_a_bounded_number_per_poll() {
        let mut clients = Clients { followed: vec![7], ..Clients::default() };
        for _ in 0..2 {
            let polls: Vec<_> = (0..8).map(|_| clients.next_ids(8_200)).collect();
            assert!(polls.iter().all(|ids| ids.len() <= 1_501 && ids.contains(&7) && ids.contains(&8_199)));
            assert_eq!(polls.concat().into_iter().collect::<BTreeSet<u64>>(), (1..8_200).collect::<BTreeSet<u64>>());
        }
    }
}
