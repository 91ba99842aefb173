//! Samples are read back as they were written.

use std::sync::Arc;

use rand::Rng;
use unum_proto::model::{DataType, FeatureLevel, Kept, NodeKey, Row, Value};

use super::workload::{TABLES, Workload, node, snapshot};
use super::{Fixture, name};
use crate::index::CHUNK_ROWS_MAX;
use crate::{Error, NodeFilter, ScanRequest, Unit, nodes_table};

/// Checks every sample, a complete scan of each table, and a scan of random samples, nodes and columns.
fn check(fixture: &Fixture, rng: &mut impl Rng) {
    fixture.check_all();
    for table in TABLES.map(name) {
        let all = fixture.request(&table, fixture.states.keys().copied());
        fixture.check_scan(&all, &fixture.scan(&all));

        let mut some = fixture.request(&table, fixture.states.keys().copied().filter(|_| rng.random_bool(0.4)));
        some.columns.retain(|_| rng.random_bool(0.5));
        some.columns.reverse();
        let id = *["1", "2"].get(rng.random_range(0..2)).unwrap();
        some.nodes = Some(Arc::new(move |node: &NodeKey| node.id.as_str() == id));
        let result = fixture.scan(&some);
        fixture.check_scan(&some, &result);

        let readings = fixture.scan(&ScanRequest { with_rows: false, ..some.clone() });
        assert!(readings.iter().all(|node| node.versions.is_empty()));
        assert!(readings.iter().map(|node| &node.readings).eq(result.iter().map(|node| &node.readings)));
        let nodes = fixture.store.nodes(&table, &some.samples).unwrap();
        assert!(result.iter().all(|one| nodes.binary_search(&one.node).is_ok()));
    }
}

/// Set `UNUM_HISTORY_SEEDS` to try more workloads.
#[test]
fn random_samples_match_their_states_across_restarts_gaps_and_sealing() {
    let seeds = std::env::var("UNUM_HISTORY_SEEDS").map_or(6, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        let (mut fixture, mut workload) = (Fixture::new(seed % 2 == 1), Workload::at(FeatureLevel::V2, seed));
        for id in 47..=66 {
            // The layout changes at the start, inside the first block or never.
            if [47, 54, 0][seed as usize % 3] == id {
                workload.raise_level(FeatureLevel::V4);
            }
            workload.advance();
            match workload.rng.random_range(0..12) {
                0 => continue,
                1 => fixture.restart(),
                _ => {}
            }
            fixture.write(id, &workload.state);
        }
        check(&fixture, &mut workload.rng);
        fixture.seal(0).unwrap();
        assert!(fixture.store.list().iter().all(|info| info.unit == Unit::Block(0) || info.unit.block() == 1));
        assert_eq!(fixture.files().len(), fixture.store.list().len());
        fixture.restart();
        check(&fixture, &mut workload.rng);
    }
}

fn stored_rows(fixture: &Fixture, table: &str) -> u64 {
    fixture.store.usage().iter().filter(|usage| usage.table.as_str() == table).map(|usage| usage.rows).sum()
}

#[test]
fn the_row_layout_stores_a_row_once_per_block() {
    let (mut fixture, mut workload) = (Fixture::new(false), Workload::at(FeatureLevel::V2, 0));
    let columns = [("name", DataType::Text), ("count", DataType::UInt64)];
    for id in 1..=61 {
        let rows = vec![vec!["constant".into(), 7_u64.into()], vec!["growing".into(), (id / 10_u64).into()]];
        // A multipart snapshot is not a log: its rows do not change with every push.
        let table = snapshot("t", &columns, rows);
        fixture.write(id, workload.push_parts(&node("1"), &table, &[&table.rows[..1], &table.rows[1..]]));
        if id == 35 {
            fixture.restart();
        }
    }
    let complete = fixture.store.list().into_iter().filter(|info| info.base.is_none()).map(|info| info.unit);
    assert_eq!(complete.collect::<Vec<_>>(), [1, 36, 61].map(Unit::Sample));
    assert_eq!(stored_rows(&fixture, "t"), 3 * 2 + 6);

    let lifetimes = |fixture: &Fixture| {
        let result = fixture.scan(&fixture.request(&name("t"), 5..=61));
        let versions = result.iter().flat_map(|node| &node.versions);
        let mut lifetimes: Vec<_> = versions.map(|version| (version.first_sample, version.last_sample)).collect();
        lifetimes.sort_unstable();
        lifetimes
    };
    let expected = [(5, 9), (5, 60), (10, 19), (20, 29), (30, 39), (40, 49), (50, 59), (60, 60), (61, 61), (61, 61)];
    assert_eq!(lifetimes(&fixture), expected);
    fixture.seal(0).unwrap();
    assert_eq!(lifetimes(&fixture), expected);
    assert_eq!(stored_rows(&fixture, "t"), 1 + 7 + 2);
    let disk_bytes: u64 = fixture.files().iter().map(|path| path.metadata().unwrap().len()).sum();
    assert_eq!(fixture.store.disk_bytes(), disk_bytes);
}

#[test]
fn appended_row_is_stored_once_with_the_provenance_of_its_push() {
    let (mut fixture, mut workload) = (Fixture::new(false), Workload::new(0));
    for id in 1..=6 {
        let event = snapshot("log", &[("text", DataType::Text)], vec![vec!["same".into()]]);
        fixture.write(id, workload.push(&node("1"), event.added(Kept { rows: 3, ..Kept::ALL })));
    }
    assert_eq!(stored_rows(&fixture, "log"), 6);
    fixture.check_all();
}

#[test]
fn nodes_and_rows_can_span_chunks() {
    [FeatureLevel::V2, FeatureLevel::V4].into_iter().for_each(span_chunks);
}

fn span_chunks(level: FeatureLevel) {
    let (mut fixture, mut workload) = (Fixture::new(true), Workload::at(level, 0));
    let columns = [("number", DataType::Int64), ("text", DataType::Text)];
    let many = |from: i64| (from..from + CHUNK_ROWS_MAX as i64 + 100).map(|n| vec![n.into(), Value::Null]).collect();
    let large = |from: i64| (from..from + 150).map(|n| vec![n.into(), "x".repeat(60_000).into()]).collect();
    for id in 1..=2 {
        let all: [Vec<Row>; 4] = [vec![vec![Value::Null, Value::Null]], many(50 * id), large(id), Vec::new()];
        for (number, rows) in all.into_iter().enumerate() {
            workload.push(&node(&number.to_string()), snapshot("t", &columns, rows));
        }
        fixture.write(id as u64, &workload.state);
    }
    let mut request = fixture.request(&name("t"), 1..=2);
    request.columns = vec!["number".into()];
    let last_two = ScanRequest { nodes: Some(Arc::new(|node: &NodeKey| node.id.as_str() >= "2")), ..request.clone() };
    for _ in 0..2 {
        fixture.check_scan(&request, &fixture.scan(&request));
        fixture.check_scan(&last_two, &fixture.scan(&last_two));
        let restored = fixture.restore_all(2).unwrap();
        let texts = restored.tables[&name("t")].node_rows(&node("2")).map(|row| row.value(1).bytes());
        assert_eq!(texts.sum::<usize>(), 150 * 60_004);
        fixture.seal(0).unwrap();
    }
}

#[test]
fn reads_respect_their_memory_limit_and_node_filter() {
    let (mut fixture, mut workload) = (Fixture::new(false), Workload::new(0));
    let text = |bytes: usize| snapshot("t", &[("text", DataType::Text)], vec![vec!["x".repeat(bytes).into()]]);
    workload.push(&node("large"), text(10_000));
    fixture.write(1, workload.push(&node("small"), text(10)));
    let (store, tables) = (&fixture.store, [name("t")]);

    let mut scan = store.scan(ScanRequest { node_bytes_max: 5000, ..fixture.request(&tables[0], [1]) }).unwrap();
    assert!(matches!(scan.next(), Some(Err(Error::TooLarge { limit: 5000, .. }))));
    assert!(scan.next().is_none());
    assert!(matches!(
        store.records(fixture.sample(1), &tables, &None, 5000, &mut Default::default()),
        Err(Error::TooLarge { .. })
    ));

    let small: NodeFilter = Some(Arc::new(|node: &NodeKey| node.id.as_str() == "small"));
    let records = store.records(fixture.sample(1), &tables, &small, 5000, &mut Default::default()).unwrap();
    let state = unum_catalog::State::of_sample(1, records).unwrap();
    assert!(state.nodes.keys().eq([&node("small")]));
    assert_eq!(state.tables[&tables[0]].rows(), 1);
}

#[test]
fn the_audit_log_and_unlisted_tables_are_not_stored() {
    let (mut fixture, mut workload) = (Fixture::new(false), Workload::new(0));
    for table in ["audit_log", "excluded", "listed"] {
        workload.push(&node("1"), snapshot(table, &[("text", DataType::Text)], vec![vec!["x".into()]]));
    }
    fixture.states.insert(1, workload.state.clone());
    let sample = fixture.sample(1);
    fixture.writer.write(sample, &workload.state, &[(name("audit_log"), 1), (name("listed"), 1)]).unwrap();
    let stored: Vec<_> = fixture.store.usage().into_iter().map(|usage| usage.table).collect();
    assert_eq!(stored, [name("listed"), nodes_table()]);
    assert!(matches!(fixture.restore(1, &[name("excluded")]), Err(Error::NotStored { sample: 1, .. })));
}
