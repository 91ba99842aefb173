//! Read workload: queries random replicas for random nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use rand::Rng;
use unum_client::{Client, Error};

use super::context::{Context, NODE_TYPE, User, client_of, failed, id};
use super::ledger;
use crate::op_log::{Action, Operation, Outcome, Seen};

/// One in this many reads uses a new session, because session consistency would mask a replica that regressed.
const NEW_SESSION_ONE_IN: u32 = 4;

/// A client pinned to one replica, because a session that spans replicas would mask a stale one.
#[derive(Debug)]
pub(super) struct ReplicaSession {
    replica: u64,
    addr: String,
    user: Option<User>,
    client: Client,
}

impl ReplicaSession {
    /// Creates a client for one replica.
    ///
    /// # Errors
    /// Fails on an invalid address.
    pub(super) fn new(replica: u64, addr: &str, user: Option<&User>) -> Result<Self, Error> {
        let client = client_of(vec![addr.to_owned()], user)?;
        Ok(Self { replica, addr: addr.to_owned(), user: user.cloned(), client })
    }

    /// Starts a new session.
    fn reset(&mut self) {
        let client = client_of(vec![self.addr.clone()], self.user.as_ref());
        self.client = client.expect("the address was validated in `new`");
    }
}

/// Reads until the workload stops.
pub(super) async fn run(
    mut replicas: Vec<ReplicaSession>,
    all: u32,
    removable: Arc<[AtomicU32]>,
    mut context: Context,
) {
    while context.next_iteration().await {
        let chosen = context.random.random_range(0..replicas.len());
        if context.is_new_cluster() {
            replicas.iter_mut().for_each(ReplicaSession::reset);
        }
        if context.one_in(NEW_SESSION_ONE_IN) {
            replicas[chosen].reset();
        }
        let ReplicaSession { replica, client: known, .. } = &mut replicas[chosen];
        // Read one, some or all nodes with equal probability.
        let mut nodes: Vec<u32> = match context.random.random_range(0..3) {
            0 => vec![context.random.random_range(0..all)],
            1 => (0..all).filter(|_| context.random.random()).collect(),
            _ => (0..all).collect(),
        };
        nodes.extend(removable.iter().map(|node| node.load(Ordering::SeqCst)));
        let begin_us = context.recorder.now_us();
        let (seen, outcome) = match read_nodes(known, &nodes).await {
            Ok((seen, revision)) => (seen, Outcome::Done { end_us: context.recorder.now_us(), revision }),
            // A read has no effect, so an unknown outcome counts as a failure.
            Err(error) => match failed(&context.recorder, &error) {
                Outcome::Unknown { why } => (Vec::new(), Outcome::Failed { why }),
                outcome => (Vec::new(), outcome),
            },
        };
        let action = Action::Read { replica: *replica, seen };
        context.recorder.add(Operation { client: context.client, begin_us, action, outcome });
    }
}

/// Reads the nodes' values and the revision.
async fn read_nodes(client: &Client, nodes: &[u32]) -> Result<(Vec<Seen>, u64), Error> {
    let ids: Vec<String> = nodes.iter().map(|node| format!("'{}'", id(*node))).collect();
    let wanted = if ids.is_empty() { "1 = 0".to_owned() } else { format!("node_id IN ({})", ids.join(", ")) };
    // Combine the tables with `UNION ALL`, because a join would hide a partial push. Also select rows of other node
    // types, because any such row is misattributed.
    let half = |table| {
        format!(
            "SELECT '{table}' AS half, node_type, node_id, value, owner, revision FROM cluster_register_{table} \
             WHERE node_type <> '{NODE_TYPE}' OR {wanted}"
        )
    };
    let ledger =
        format!("SELECT 'ledger', node_type, node_id, amount, slot, revision FROM cluster_ledger WHERE {wanted}");
    let result = client.query(&format!("{} UNION ALL {} UNION ALL {ledger}", half("a"), half("b"))).await?;
    let mut ledgers = vec![Vec::new(); nodes.len()];
    let mut halves: Vec<[Option<Seen>; 2]> = vec![[None; 2]; nodes.len()];
    for row in result.rows() {
        let name: String = row.get("node_id")?;
        let node_type: String = row.get("node_type")?;
        let place = nodes.iter().position(|node| node_type == NODE_TYPE && id(*node) == name);
        let place = place.ok_or_else(|| Error::Protocol(format!("unexpected row from {node_type}/{name}")))?;
        let table = row.get::<String>("half")?;
        if table == "ledger" {
            ledgers[place].push((row.get("owner")?, row.get("value")?));
            continue;
        }
        let table = usize::from(table == "b");
        let owner = u32::try_from(row.get::<u64>("owner")?).unwrap_or(u32::MAX);
        let value = row.get("value")?;
        let half = Seen { node: nodes[place], value, other: value, owner, revision: row.get("revision")? };
        if halves[place][table].replace(half).is_some() {
            return Err(Error::Protocol(format!("node {name} has two rows in one table")));
        }
    }
    let seen = nodes.iter().zip(halves).map(|(node, [one, other])| merge_registers(*node, one, other));
    let seen = seen.collect::<Result<Vec<_>, Error>>()?;
    seen.iter().zip(ledgers).try_for_each(|(seen, rows)| check_ledger(seen, rows))?;
    Ok((seen, result.revision))
}

fn check_ledger(seen: &Seen, mut rows: Vec<(u64, u64)>) -> Result<(), Error> {
    rows.sort_unstable();
    let expected = if seen.value == 0 { Vec::new() } else { ledger::rows(seen.value) };
    // Registers that differ are reported by the atomicity checker.
    if rows == expected || seen.value != seen.other {
        return Ok(());
    }
    Err(Error::Protocol(format!("the ledger of {seen:?} has {rows:?} instead of {expected:?}")))
}

/// Combines the rows that one push wrote to two tables.
fn merge_registers(node: u32, one: Option<Seen>, other: Option<Seen>) -> Result<Seen, Error> {
    match (one, other) {
        (Some(one), Some(other)) if one.value == other.value && one != other => {
            Err(Error::Protocol(format!("one push has two rows that differ: {one:?} and {other:?}")))
        }
        (Some(one), Some(other)) => Ok(Seen { other: other.value, ..one }),
        (Some(one), None) => Ok(Seen { other: 0, ..one }),
        (None, Some(other)) => Ok(Seen { value: 0, ..other }),
        (None, None) => Ok(Seen::nothing(node)),
    }
}
