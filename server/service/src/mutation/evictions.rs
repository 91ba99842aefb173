//! Settings that would make a database delete data, which no rollback brings back.

use unum_catalog::State;
use unum_catalog::settings::Assignment;
use unum_catalog::tables::pushed_rows::rows;
use unum_proto::model::{NodeKey, ValueRef};

use crate::error::Error;

/// Refuses a `maxmemory` below what a Redis server uses.
pub(super) fn check(state: &State, assignments: &[Assignment]) -> Result<(), Error> {
    for Assignment { value, nodes, .. } in assignments.iter().filter(|one| one.key == "maxmemory") {
        // The server rejects other text, and 0 is no limit.
        let Some(limit) = value.plain().and_then(bytes).filter(|limit| *limit > 0) else { continue };
        let mut usage = nodes.iter().filter_map(|node| Some((node, used_memory(state, node)?)));
        if let Some((node, used)) = usage.find(|(_, used)| *used > limit) {
            return Err(Error::ChangeRefused(format!(
                "{node} uses {used} bytes, so a maxmemory of {limit} bytes would evict keys or fail writes; give a \
                 unit, as in '2gb', or add FORCE"
            )));
        }
    }
    Ok(())
}

fn used_memory(state: &State, node: &NodeKey) -> Option<u64> {
    rows(state, node, "status", ["name", "value"]).find_map(|row| match row {
        [ValueRef::Text("used_memory"), ValueRef::Text(used)] => used.parse().ok(),
        _ => None,
    })
}

/// A size with one of the units of redis.conf, or with a binary unit, which the agent translates.
fn bytes(size: &str) -> Option<u64> {
    let size = size.trim().to_ascii_lowercase();
    let number = size.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor: u64 = match &size[number.len()..] {
        "" | "b" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "kb" | "kib" => 1 << 10,
        "mb" | "mib" => 1 << 20,
        "gb" | "gib" => 1 << 30,
        _ => return None,
    };
    number.trim_end().parse::<u64>().ok()?.checked_mul(factor)
}
