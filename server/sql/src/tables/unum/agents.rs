//! `unum.cluster_agents`: problems with node publishers, as recorded in the catalog.

use unum_catalog::{Node, NodeStatus, Publisher, Rival, State};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{NodeKey, Row};
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

/// How long either of two publishers may be silent and still count as running. It is below the five minutes of
/// `push_rejected`, and above the 10 seconds by which the time of a contender's request can lag.
const SILENCE_MAX_US: i64 = 60_000_000;

typed_rows! {
    const COLUMNS;
    fn row(key: &NodeKey, problem: &Problem<'_>) {}
    "node_type": Text, "Node type" => key.node_type.as_str();
    "node_id": Text, "Node ID" => key.id.as_str();
    "problem": Text, "Problem type: 'table refused', 'not read' or 'two publishers'" => problem.kind;
    "table_name": Text, "Affected table" => problem.table;
    "message": Text, "Cause and remedy" => problem.message.as_str();
    "pushed_at": Timestamp, "Time of the request that raised the problem (leader clock)" => problem.at_us;
    "revision": UInt64, "Revision of the push that raised the problem" => problem.revision;
}

struct Problem<'a> {
    kind: &'a str,
    table: Option<&'a str>,
    message: String,
    at_us: i64,
    revision: Option<u64>,
}

/// One row per problem, ordered by node.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "cluster_agents",
    comment: "Current publishing problems: rejected tables, failed collection and publisher conflicts",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let refused = view.state.nodes.values().flat_map(|node| refused_tables(&view.state, node.value()));
    let rivals = view.state.publishers.iter().filter_map(|(key, publisher)| rival(&view.state, key, publisher.value()));
    Box::new(refused.chain(rivals))
}

fn refused_tables(state: &State, node: &Node) -> Vec<Row> {
    let problem = |refusal: &unum_proto::model::TableRefusal| {
        let table = Some(refusal.table.as_str()).filter(|table| !table.is_empty());
        let problem = Problem {
            kind: if table.is_some() { "table refused" } else { "not read" },
            table,
            message: refusal.why.clone(),
            at_us: node.received_at_us,
            revision: Some(node.revision),
        };
        row(&node.description.key, &problem)
    };
    state.problems_of(node).iter().map(problem).collect()
}

/// Whether the lease holder and a contender are both still running. The catalog keeps a contender until the lease ends,
/// even if it has gone away, or is the successor of a holder that crashed.
fn are_both_running(pushed_us: i64, ttl_ms: u32, rival: &Rival) -> bool {
    let has_holder = pushed_us > rival.since_us || rival.last_us.saturating_sub(pushed_us) <= SILENCE_MAX_US;
    // An agent repeats its request only at its push interval, which is below the TTL.
    let has_rival = pushed_us.saturating_sub(rival.last_us) <= SILENCE_MAX_US.max(i64::from(ttl_ms) * 1000);
    has_holder && has_rival
}

fn rival(state: &State, key: &NodeKey, publisher: &Publisher) -> Option<Row> {
    let rival = publisher.rival.as_ref()?;
    let holder = state.nodes.get(key).filter(|node| node.epoch == publisher.epoch && node.status == NodeStatus::Up)?;
    if !are_both_running(holder.received_at_us, holder.description.ttl_ms, rival) {
        return None;
    }
    let evidence = rival.instance.evidence();
    let message = format!(
        "instance {} on host {} ({}) is requesting the lease held by {}; stop one of them, use a different \
         node ID, or for an agent, pass --take-over",
        rival.instance.id(),
        evidence.host,
        evidence.ip,
        publisher.described(),
    );
    Some(row(key, &Problem { kind: "two publishers", table: None, message, at_us: rival.last_us, revision: None }))
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Evidence, Instance};

    use super::*;

    #[test]
    fn conflict_lasts_only_while_both_publishers_run() {
        const SECOND: i64 = 1_000_000;
        // The times of the holder's last push and of the contender's last request, in seconds after its first one.
        for (case, pushed, requested, ttl_ms, expected) in [
            ("a duplicate has just started", -1, 0, 15_000, true),
            ("both keep running", 600, 592, 15_000, true),
            ("both run with a long interval", 3000, 2400, 6_000_000, true),
            ("the holder pushes rarely", 100, 3000, 10_800_000, true),
            ("the contender has gone away", 61, 0, 15_000, false),
            ("the holder has crashed", -5, 60, 10_800_000, false),
        ] {
            let instance = Instance::new("other", Evidence::default()).unwrap();
            let rival = Rival { instance, since_us: 0, last_us: requested * SECOND };
            assert_eq!(are_both_running(pushed * SECOND, ttl_ms, &rival), expected, "{case}");
        }
    }
}
