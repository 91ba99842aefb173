//! `unum.cluster_agents`: problems with node publishers, as recorded in the catalog.

use unum_catalog::{Node, Publisher, State, reworded};
use unum_proto::model::{NodeKey, Row};
use unum_proto::typed_rows;

use crate::syntax::names::DEFAULT_SCHEMA;
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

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
    let rivals = view.state.publishers.iter().filter_map(|(key, publisher)| rival(key, publisher.value()));
    Box::new(refused.chain(rivals))
}

fn refused_tables(state: &State, node: &Node) -> Vec<Row> {
    let problem = |refusal: &unum_proto::model::TableRefusal| {
        let table = Some(refusal.table.as_str()).filter(|table| !table.is_empty());
        let problem = Problem {
            kind: if table.is_some() { "table refused" } else { "not read" },
            table,
            message: reworded(&refusal.why),
            at_us: node.received_at_us,
            revision: Some(node.revision),
        };
        row(&node.description.key, &problem)
    };
    state.refusals_of(node).iter().map(problem).collect()
}

fn rival(key: &NodeKey, publisher: &Publisher) -> Option<Row> {
    let rival = publisher.rival.as_ref()?;
    let evidence = rival.instance.evidence();
    let message = format!(
        "instance {} on host {} ({}) is requesting the lease held by {}; stop one of them, use a different \
         node ID, or pass --take-over",
        rival.instance.id(),
        evidence.host,
        evidence.ip,
        publisher.described(),
    );
    Some(row(key, &Problem { kind: "two publishers", table: None, message, at_us: rival.last_us, revision: None }))
}
