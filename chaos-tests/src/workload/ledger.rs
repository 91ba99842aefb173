//! A table with several rows that every push changes, so that it is sent as a delta.
//!
//! Its rows are a function of the node's value, which lets a reader verify them. From one value to the next, rows are
//! updated, added, removed and moved. The publisher periodically adds a column, and writers drop it with `ALTER TABLE`.

use unum_client::{Client, DataType, Error, Table, TableSnapshot};

const SLOTS: u64 = 6;

/// The number of values after which the publisher's schema changes.
const SCHEMA_PERIOD: u64 = 25;

fn mixed(number: u64) -> u64 {
    (number ^ (number >> 3)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24
}

/// The sorted `(slot, amount)` ledger rows for `value`. Slot `n` changes once every `n + 1` values.
pub(super) fn rows(value: u64) -> Vec<(u64, u64)> {
    let amounts = (0..SLOTS).map(|slot| (slot, mixed(value / (slot + 1) * SLOTS + slot)));
    amounts.filter(|(slot, amount)| *slot == 0 || amount % 4 != 0).collect()
}

pub(super) fn table(value: u64) -> TableSnapshot {
    let columns = [("slot", DataType::UInt64, ""), ("extra", DataType::Text, ""), ("amount", DataType::UInt64, "")];
    let has_extra = value / SCHEMA_PERIOD % 2 == 1;
    let columns: Vec<_> = columns.into_iter().filter(|(name, ..)| has_extra || *name != "extra").collect();
    let mut rows = rows(value);
    rows.sort_by_key(|(_, amount)| *amount);
    let table = Table::new("ledger", &columns).expect("a valid schema");
    let with_row = |table: Table, (slot, amount): (u64, u64)| match has_extra {
        true => table.row([slot.into(), format!("slot {slot}").into(), amount.into()]),
        false => table.row([slot.into(), amount.into()]),
    };
    rows.into_iter().fold(table, with_row).snapshot()
}

/// Rewrites the stored rows of all nodes, which invalidates the bases of their next deltas.
pub(super) async fn drop_column(client: &Client) -> Result<(), Error> {
    client.query("ALTER TABLE cluster_ledger DROP COLUMN IF EXISTS extra").await.map(drop)
}
