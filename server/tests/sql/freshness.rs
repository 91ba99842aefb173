//! Tests of `information_schema.pushed_tables` and `node_tables`, and of the warnings about overdue nodes.

use std::sync::Arc;

use unum_catalog::access::ActiveRoles;
use unum_catalog::{Command, LivenessChange, NodeStatus, StampedPush};
use unum_client::Table;
use unum_proto::model::{DataType, NodeDescription, NodeKey, Push, TableRefusal, TableSnapshot, UnchangedTable, Value};

use super::fixture::{Fixture, LIMITS};

const TABLES: &str = "SELECT table_name, kind, nodes, stale_nodes, row_count, SECOND(oldest_received_at), \
                      SECOND(newest_received_at) FROM information_schema.pushed_tables";
const NODES: &str =
    "SELECT table_name, node_id, status, row_count, SECOND(received_at) FROM information_schema.node_tables";

/// 2026-01-01 00:00:00 UTC.
const START_US: i64 = 1_767_225_600_000_000;

/// A table whose own `status` column hides that of `cluster_T`.
fn table(name: &str, rows: usize) -> TableSnapshot {
    let empty = Table::new(name, &[("status", DataType::Text, "")]).unwrap();
    (0..rows).fold(empty, |table, _| table.row([Value::from("up")])).snapshot()
}

fn key(id: &str) -> NodeKey {
    NodeKey::parse("web", id).unwrap()
}

fn push(id: &str, sequence: u64, tables: Vec<TableSnapshot>) -> Push {
    Push::new(NodeDescription::new(key(id)), 1, sequence, tables).unwrap()
}

/// At second 4, `a` cannot collect `jobs` and confirms `queues`. Node `c` is down.
fn fixture() -> Fixture {
    let mut state = crate::fixture::empty_state();
    let revision = state.revision + 1;
    let unchanged = vec![UnchangedTable { table: "queues".parse().unwrap(), revision, collected_at_us: START_US }];
    let pushes = [
        push("a", 1, vec![table("jobs", 2), table("queues", 1)]),
        push("b", 1, vec![table("jobs", 0), table("sources", 1)]),
        push("c", 1, vec![table("jobs", 3)]),
        Push { refused: vec![TableRefusal::stale("jobs", "timed out")], unchanged, ..push("a", 2, Vec::new()) },
    ];
    for (second, push) in (1_i64..).zip(pushes) {
        let (received_at_us, pushes) = (START_US + second * 1_000_000, vec![StampedPush::new(push)]);
        state.apply(state.revision + 1, Command::Pushes { received_at_us, pushes });
    }
    let silences = vec![LivenessChange { node: key("c"), epoch: 1, sequence: 1, status: NodeStatus::Down }];
    state.apply(state.revision + 1, Command::Silences { at_us: START_US + 50_000_000, silences });
    Fixture::of(state, LIMITS)
}

async fn check(fixture: &mut Fixture, sql: &str, expected: &[&str]) {
    let lines = fixture.answer(sql).await.unwrap().unwrap().lines();
    assert_eq!(lines.lines().collect::<Vec<_>>(), expected, "{sql}");
}

#[tokio::test]
async fn freshness_covers_failed_unchanged_and_empty_tables() {
    let mut fixture = fixture();
    let tables = ["jobs,custom,3,2,5,1,3", "queues,custom,1,0,1,4,4", "sources,built-in,1,0,1,2,2"];
    check(&mut fixture, TABLES, &tables).await;
    let nodes = ["jobs,a,stale,2,1", "jobs,b,up,0,2", "jobs,c,down,3,3", "queues,a,up,1,4", "sources,b,up,1,2"];
    check(&mut fixture, NODES, &nodes).await;

    let state = Arc::make_mut(&mut fixture.state);
    state.apply(state.revision + 1, Command::RemoveNode { at_us: START_US + 55_000_000, node: key("c") });
    check(&mut fixture, &format!("{TABLES} WHERE table_name = 'jobs'"), &["jobs,custom,2,1,2,1,2"]).await;
}

#[tokio::test]
async fn conditions_on_freshness_tables_skip_only_rows_that_do_not_match() {
    let mut fixture = fixture();
    let cases: [(&str, &[&str]); 7] = [
        ("node_type = 'web' AND node_id = 'a'", &["jobs,a,stale,2,1", "queues,a,up,1,4"]),
        ("node_type = 'web' AND node_id = 'b'", &["jobs,b,up,0,2", "sources,b,up,1,2"]),
        ("node_type = 'web' AND node_id = 'not a name'", &[]),
        ("node_id = 'c'", &["jobs,c,down,3,3"]),
        ("table_name = 'queues'", &["queues,a,up,1,4"]),
        ("kind = 'built-in'", &["sources,b,up,1,2"]),
        ("table_name = 'queues' OR node_id = 'c'", &["jobs,c,down,3,3", "queues,a,up,1,4"]),
    ];
    for (condition, expected) in cases {
        check(&mut fixture, &format!("{NODES} WHERE {condition}"), expected).await;
    }
}

#[tokio::test]
async fn freshness_tables_list_only_what_the_user_may_read() {
    let mut fixture = fixture();
    fixture.change("CREATE USER ann");
    fixture.change("GRANT SELECT ON cluster_queues TO ann");
    fixture.ask_as("ann", &ActiveRoles::All);
    check(&mut fixture, TABLES, &["queues,custom,1,0,1,4,4"]).await;
    check(&mut fixture, NODES, &["queues,a,up,1,4"]).await;
}

/// Applies a push of a node with the default TTL of 15 s.
fn push_at(fixture: &mut Fixture, ms: i64, push: Push) {
    let state = Arc::make_mut(&mut fixture.state);
    let (received_at_us, pushes) = (START_US + ms * 1000, vec![StampedPush::new(push)]);
    state.apply(state.revision + 1, Command::Pushes { received_at_us, pushes });
}

async fn warnings_at(fixture: &mut Fixture, ms: i64, sql: &str) -> Vec<String> {
    fixture.now_us = Some(START_US + ms * 1000);
    fixture.answer(sql).await.unwrap();
    fixture.warnings()
}

#[tokio::test]
async fn rows_older_than_their_ttl_have_a_warning_until_the_node_pushes() {
    const LOOKUP: &str = "SELECT status FROM cluster_jobs WHERE node_id = 'a'";
    const OLD: &str =
        "node web/a has not pushed within its TTL; its rows may be out of date (last push at 2026-01-01 00:00:00 UTC)";
    let mut fixture = Fixture::of(crate::fixture::empty_state(), LIMITS);
    push_at(&mut fixture, 0, push("a", 1, vec![table("jobs", 1)]));
    push_at(&mut fixture, 0, push("b", 1, vec![table("jobs", 1), table("queues", 1)]));
    // An empty push keeps a node's rows current.
    push_at(&mut fixture, 15_400, push("b", 2, Vec::new()));
    assert_eq!(warnings_at(&mut fixture, 15_500, LOOKUP).await, [""; 0], "the leader may yet mark it stale");
    for sql in [LOOKUP, "SELECT status FROM nodes", "SELECT COUNT(*) FROM cluster_jobs, cluster_queues"] {
        assert_eq!(warnings_at(&mut fixture, 16_100, sql).await, [OLD], "{sql}");
    }
    assert_eq!(warnings_at(&mut fixture, 16_100, "SELECT * FROM cluster_queues").await, [""; 0]);
    push_at(&mut fixture, 16_200, push("a", 2, Vec::new()));
    assert_eq!(warnings_at(&mut fixture, 16_300, LOOKUP).await, [""; 0]);
}

#[tokio::test]
async fn replica_that_catches_up_warns_about_the_old_pushes_that_it_applies() {
    const COUNT: &str = "SELECT COUNT(*) FROM nodes";
    let mut fixture = Fixture::of(crate::fixture::empty_state(), LIMITS);
    assert_eq!(warnings_at(&mut fixture, 60_000, COUNT).await, [""; 0]);
    for id in ["a", "b", "c", "d", "e"] {
        push_at(&mut fixture, 0, push(id, 1, Vec::new()));
    }
    let warnings = warnings_at(&mut fixture, 60_001, COUNT).await;
    assert_eq!(warnings[3..], ["more nodes have not pushed within their TTL"], "{warnings:?}");
}
