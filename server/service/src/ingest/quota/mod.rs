//! Catalog quotas and push rate limits, which keep a runaway publisher from filling the catalog.
//!
//! Quotas lie below the catalog's hard limits. They are replica settings, so they are enforced when a push is proposed,
//! never in `apply`.

mod nodes;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_catalog::{Deltas, ROW_BYTES, StampedPush, State, Unfinished};
use unum_common::fair_share::share_of_bytes;
use unum_common::rate_limit::RateLimiter;
use unum_common::tunable::Tunable;
use unum_proto::model::{
    Column, DeltaPush, Kept, NodeDescription, NodeKey, Push, PushRetry, REPLICA_TYPE, RetryReason, TableDelta,
    TableRefusal, TableSnapshot, Value,
};
use unum_raft::{Group, StateReader};

pub(crate) use self::nodes::NodeReservation;
use self::nodes::PendingNodes;
use crate::builtin_tables::replica_named;

/// Quotas and rate limits set by the operator.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum nodes in the catalog.
    pub nodes: usize,
    /// Maximum tables in the catalog.
    pub tables: usize,
    /// Maximum columns across all tables.
    pub columns: usize,
    /// Total size of column names, types and comments.
    pub schema_bytes: u64,
    /// Maximum rows in one table on one node.
    pub table_rows: u64,
    /// Size of the values in one table on one node.
    pub table_bytes: u64,
    /// Total size of one node's data.
    pub node_bytes: u64,
    /// Total size of the catalog.
    pub catalog_bytes: u64,
    /// Rate limit for each node.
    pub node_pushes_per_second: u32,
    /// Rate limit for each address, on each replica.
    pub address_pushes_per_second: u32,
}

/// How long per-address usage is cached. Every push needs it when the catalog is nearly full.
const USAGE_CACHE_TTL: Duration = Duration::from_secs(2);

/// The limits and the usage tracked against them.
#[derive(Debug)]
pub(crate) struct Quotas {
    limits: Tunable<Limits>,
    of_addresses: AddressUsage,
    coming: PendingNodes,
}

impl Quotas {
    /// Creates quotas with no usage tracked yet.
    pub(crate) fn new(limits: Tunable<Limits>) -> Self {
        Self { limits, of_addresses: AddressUsage::default(), coming: PendingNodes::default() }
    }

    /// Checks each push against the node limit and returns any rejection reasons. Admitted new nodes count toward the
    /// limit until the guard is dropped.
    pub(crate) fn admit<'a>(
        &self,
        pushes: impl Iterator<Item = &'a Push>,
        state: &StateReader,
    ) -> (Vec<Option<String>>, NodeReservation<'_>) {
        self.coming.admit(self.limits.get().nodes, || state.newest(), pushes)
    }

    /// Prepares a push for proposal by removing tables that exceed a quota. Replicas' self-reports have their own
    /// limits.
    pub(crate) fn stamped(&self, push: Push, state: &State, group: &Group) -> StampedPush {
        let key = &push.node.key;
        if key.node_type.as_str() == REPLICA_TYPE
            && replica_named(key.id.as_str()).is_some_and(|replica| group.has_member(replica))
        {
            return state.stamp(push);
        }
        let limits = self.limits.get();
        let limits = Limits { catalog_bytes: group.cluster_capacity(limits.catalog_bytes), ..limits };
        limits.stamped(push, state, &self.of_addresses)
    }

    /// Like [`Quotas::stamped`], and tells `apply` how much the deltas may add.
    pub(crate) fn stamped_with_deltas(&self, push: DeltaPush, state: &State, group: &Group) -> (StampedPush, Deltas) {
        let stamped = self.stamped(push.push, state, group);
        let room =
            if push.deltas.is_empty() { 0 } else { self.available_bytes(&stamped.push, &push.deltas, state, group) };
        stamped.with_deltas(push.deltas, room)
    }

    /// The bytes that a node may add besides the full snapshots of this push.
    fn available_bytes(&self, push: &Push, deltas: &[TableDelta], state: &State, group: &Group) -> u64 {
        let (limits, key) = (self.limits.get(), &push.node.key);
        let catalog_bytes = group.cluster_capacity(limits.catalog_bytes);
        let of_node = limits.node_bytes.saturating_sub(state.held_by(key).bytes + state.unfinished_bytes(key));
        let mut room = of_node.min(catalog_bytes.saturating_sub(state.charged_bytes()));
        let share = share_of_bytes(catalog_bytes);
        if state.charged_bytes() + room > share {
            room = room
                .min(share.saturating_sub(self.of_addresses.bytes(state, &push.node.ip).min(state.charged_bytes())));
        }
        let of_table = |delta: &TableDelta| {
            let held = state.held_of(&delta.table, key);
            let for_rows = limits.table_rows.saturating_sub(held.rows).saturating_mul(ROW_BYTES);
            for_rows.min(limits.table_bytes.saturating_sub(held.bytes))
        };
        deltas.iter().map(of_table).fold(room.saturating_sub(push.tables.iter().map(bytes).sum()), u64::min)
    }
}

/// Cached byte usage per address.
#[derive(Debug, Default)]
struct AddressUsage(Mutex<Option<(Instant, BTreeMap<String, u64>)>>);

impl AddressUsage {
    fn bytes(&self, state: &State, ip: &str) -> u64 {
        let mut seen = self.0.lock();
        let (_, bytes) = match &mut *seen {
            Some(fresh) if fresh.0.elapsed() < USAGE_CACHE_TTL => fresh,
            old => {
                let mut bytes = BTreeMap::<_, u64>::new();
                for (key, held) in state.held() {
                    let ip = state.nodes.get(key).map_or_else(String::new, |node| node.description.ip.clone());
                    *bytes.entry(ip).or_default() += held.bytes;
                }
                old.insert((Instant::now(), bytes))
            }
        };
        bytes.get(ip).copied().unwrap_or(0)
    }
}

/// Columns that a table would bring to the catalog.
fn new_columns<'a>(table: &'a TableSnapshot, state: &'a State) -> impl Iterator<Item = &'a Column> {
    let known = state.tables.get(&table.schema.name).map(|known| &known.schema);
    let is_new = move |(position, column): &(usize, &Column)| {
        known.is_none_or(|known| {
            // Fast path: the column's position is usually unchanged.
            let is_there = known.columns.get(*position).is_some_and(|there| there.name == column.name);
            !is_there && known.position(column.name.as_str()).is_none()
        })
    };
    table.schema.columns.iter().enumerate().filter(is_new).map(|(_, column)| column)
}

impl Limits {
    /// Returns a rejection reason if the node would exceed the node limit.
    pub(crate) fn over_nodes(&self, state: &State, node: &NodeDescription) -> Option<String> {
        nodes::over(self.nodes, state, node, &BTreeMap::new())
    }

    /// Enforces the per-node and per-address push rate limits.
    pub(crate) fn check_rates(&self, rates: &RateLimiter, node: &NodeKey, address: &str) -> Result<(), PushRetry> {
        let now = Instant::now();
        let over = |who: String, limit: u32, setting: &str, wait: Duration| PushRetry {
            message: format!(
                "{who} exceeded the rate limit of {limit} pushes per second; push less often, or raise \
                 limits.{setting}"
            ),
            retry_after_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX).max(1),
            reason: RetryReason::ResourceExhausted,
        };
        let of_node = self.node_pushes_per_second;
        rates
            // Key by address too, so that one client cannot exhaust another's allowance.
            .take(&[node.node_type.as_str(), node.id.as_str(), address].join(" "), of_node, now)
            .map_err(|wait| over(format!("node {node}"), of_node, "node_pushes_per_second_max", wait))?;
        let of_address = self.address_pushes_per_second;
        rates
            .take(address, of_address, now)
            .map_err(|wait| over(format!("address {address}"), of_address, "address_pushes_per_second_max", wait))
    }

    /// Stamps the push before removing over-quota tables, so that a retry after a limit is raised is still the same
    /// push.
    fn stamped(&self, push: Push, state: &State, of_addresses: &AddressUsage) -> StampedPush {
        let mut stamped = state.stamp(push);
        let push = &mut stamped.push;
        // Tables in which no node has rows do not count toward the limit.
        let is_new =
            |table: &TableSnapshot| state.tables.get(&table.schema.name).is_none_or(|known| known.snapshots.is_empty());
        let is_plain = |table: &TableSnapshot| table.placement == Default::default();
        let comes = push.tables.iter().map(bytes).sum::<u64>();
        let has_room = state.charged_bytes() + comes <= self.node_bytes.min(share_of_bytes(self.catalog_bytes));
        let is_known = |table: &TableSnapshot| !is_new(table) && new_columns(table, state).next().is_none();
        if has_room && push.tables.iter().all(|table| is_known(table) && is_plain(table)) {
            return stamped;
        }
        let mut tables = state.tables.values().filter(|table| !table.snapshots.is_empty()).count();
        // The node's usage, computed at most once, and its growth from this push.
        let (held, mut grows) = (OnceCell::new(), 0);
        let mut new = (0, 0);
        for mut table in std::mem::take(&mut push.tables) {
            tables += usize::from(is_new(&table));
            let why = match is_new(&table) {
                true if tables > self.tables => Some(self.over_tables(&push.node.key, &table)),
                _ => self.over_schemas(&push.node.key, &table, &mut new, state),
            };
            let why = why.or_else(|| self.over_rows(&push.node.key, &table, state));
            let why = why.or_else(|| {
                if has_room {
                    None
                } else {
                    self.over_bytes(&push.node, &table, (&held, &mut grows), (state, of_addresses))
                }
            });
            if let Some(why) = why {
                push.refused.push(TableRefusal::new(table.schema.name.as_str(), why));
                continue;
            }
            let most = Kept { rows: self.table_rows, bytes: self.table_bytes, ..Kept::ALL };
            table.placement.added = table.placement.added.map(|kept| kept.at_most(most));
            push.tables.push(table);
        }
        stamped
    }

    /// Returns a rejection reason if the table's new columns exceed a quota. `before` is the count and size of the
    /// columns added by earlier tables in the push.
    fn over_schemas(
        &self,
        node: &NodeKey,
        table: &TableSnapshot,
        before: &mut (usize, u64),
        state: &State,
    ) -> Option<String> {
        let new = || new_columns(table, state);
        new().next()?;
        let (columns, bytes) = state.schema_size();
        let (columns, bytes) = (columns + before.0, bytes + before.1);
        let own: u64 = new().map(|column| (column.name.as_str().len() + column.comment.len()) as u64).sum();
        let over = |what: &str, has: u64, limit: u64, setting: &str| {
            format!(
                "cannot add columns to table {} of node {node}: the catalog has {has} {what}, and the limit is {limit}; \
                 drop unneeded tables or raise limits.{setting}",
                table.schema.name,
            )
        };
        if columns + new().count() > self.columns {
            return Some(over("columns", columns as u64, self.columns as u64, "columns_max"));
        }
        if bytes + own > self.schema_bytes {
            return Some(over("bytes of columns and comments", bytes, self.schema_bytes, "schema_bytes_max"));
        }
        *before = (before.0 + new().count(), before.1 + own);
        None
    }

    /// Returns a rejection reason if the table's growth exceeds a quota. A table that does not grow is accepted, so
    /// that nodes can keep reporting. `grows` is the growth from earlier tables in the push.
    fn over_bytes(
        &self,
        node: &NodeDescription,
        table: &TableSnapshot,
        (held, grows): (&OnceCell<u64>, &mut u64),
        (state, of_addresses): (&State, &AddressUsage),
    ) -> Option<String> {
        let (name, key) = (&table.schema.name, &node.key);
        let before = if table.placement == Default::default() { state.held_of(name, key).bytes } else { 0 };
        let more = bytes(table).saturating_sub(before);
        if more == 0 {
            return None;
        }
        let over = |who: String, has: u64, limit: u64, setting: &str| {
            format!(
                "table {name} of node {key} needs {more} more bytes, but {who} already uses {has} of its {limit}-byte quota; \
                 check SELECT * FROM catalog_usage ORDER BY bytes DESC, then use DROP TABLE or DROP NODE, or raise limits.{setting}"
            )
        };
        // A multipart upload replaces the existing rows when its last part arrives.
        let replaced = match (table.placement.part, table.placement.added) {
            (Some(_), None) => state.held_of(name, key).bytes,
            _ => 0,
        };
        let held = *held.get_or_init(|| state.held_by(key).bytes + state.unfinished_bytes(key));
        let own = held.saturating_sub(replaced) + *grows;
        if own + more > self.node_bytes {
            return Some(over(format!("node {key}"), own, self.node_bytes, "node_bytes_max"));
        }
        let all = state.charged_bytes() + *grows;
        if all + more > self.catalog_bytes {
            return Some(over("the catalog".to_owned(), all, self.catalog_bytes, "catalog_bytes_max"));
        }
        let limit = share_of_bytes(self.catalog_bytes);
        if all + more > limit {
            let of_address = of_addresses.bytes(state, &node.ip) + *grows;
            if of_address + more > limit {
                return Some(over(format!("address {:?}", node.ip), of_address, limit, "catalog_bytes_max"));
            }
        }
        *grows += more;
        None
    }

    fn over_tables(&self, node: &NodeKey, table: &TableSnapshot) -> String {
        format!(
            "cannot create table {} for node {node}; the limit is {} tables: drop unneeded tables or raise limits.tables_max",
            table.schema.name, self.tables,
        )
    }

    /// Returns a rejection reason if this part makes a multipart table too large.
    fn over_rows(&self, node: &NodeKey, table: &TableSnapshot, state: &State) -> Option<String> {
        let part = table.placement.part?;
        let name = &table.schema.name;
        let before = if part.number == 1 { None } else { state.unfinished(node, name).map(Unfinished::pieces) };
        let (rows, bytes) = before.map_or((0, 0), |pieces| (pieces.rows(), pieces.bytes()));
        let rows = rows + table.rows.len() as u64;
        let bytes = bytes + table.rows.iter().flatten().map(|value: &Value| value.bytes() as u64).sum::<u64>();
        let over = |what: &str, limit: u64, setting: &str| {
            format!(
                "table {name} of node {node} has more than {limit} {what}; the limit is {limit}: push fewer rows, or raise \
                 limits.{setting}"
            )
        };
        if rows > self.table_rows {
            Some(over("rows", self.table_rows, "table_rows_max"))
        } else if bytes > self.table_bytes {
            Some(over("bytes", self.table_bytes, "table_bytes_max"))
        } else {
            None
        }
    }
}

/// Estimates the table's stored size.
fn bytes(table: &TableSnapshot) -> u64 {
    let values = table.rows.iter().flatten().map(|value| value.bytes() as u64).sum::<u64>();
    values + ROW_BYTES * table.rows.len() as u64
}
