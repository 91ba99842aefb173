use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use unum_host::Program;
use unum_sdk::{NodeKey, Table};

use super::*;
use crate::readers::budget::Budget;
use crate::readers::context::Context;
use crate::runtime::feed::{RefreshTrigger, feeds};
use crate::source::{Kind, SetOutcome, Source, SourceError, SourceSpec};

/// Panics at `replication`, and hangs at `status` after its first read.
#[derive(Debug)]
struct Faulty(Context, AtomicUsize);

#[async_trait::async_trait]
impl Source for Faulty {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let mut reading = Reading::default();
        for table in wanted.names() {
            self.0.begin(table, &mut reading);
            assert_ne!(*table, "replication", "planted");
            if *table == "status" && self.1.fetch_add(1, Ordering::Relaxed) > 0 {
                std::future::pending::<()>().await;
            }
            reading.tables.push(Table::new(table, schemas::STATUS.columns).unwrap().snapshot());
        }
        Ok(reading)
    }

    async fn set(&self, _: &[unum_sdk::config::ConfigRequest]) -> Vec<SetOutcome> {
        Vec::new()
    }
}

fn faulty(tables: [&str; 3]) -> Numbered {
    let (interval, timeout) = (Duration::from_millis(100), Duration::from_secs(3));
    let spec = SourceSpec { interval, timeout, ..SourceSpec::new(Kind::Postgres) };
    let engine = crate::engines::of(spec.kind);
    let context = Context::new(&spec, None, engine.logging());
    Numbered {
        number: 0,
        node: NodeKey::parse("db", "1").unwrap(),
        name: String::new(),
        source: Arc::new(Faulty(context.clone(), AtomicUsize::new(0))),
        wanted: TableSelection::of(spec.kind, Some(&tables.map(String::from))).unwrap(),
        budget: Arc::new(Budget::new(None, &spec)),
        engine,
        spec,
        context,
        program: Program::at("unused"),
    }
}

#[tokio::test]
async fn panic_in_a_source_is_reported_as_a_failed_poll() {
    let source = faulty(["processlist", "status", "replication"]);
    assert!(poll::run(&source, &source.wanted).await.unwrap_err().contains("panicked"));
}

#[tokio::test]
async fn hung_table_does_not_block_other_tables() {
    let again = RefreshTrigger::default();
    let ((feeder, mut deliveries), (clusters, _)) = (feeds(&again), tokio::sync::mpsc::channel(1));
    tokio::spawn(poll(faulty(["io_stats", "status", "processlist"]), Shared::default(), feeder, clusters));
    for (tables, unread) in [
        ("processlist status io_stats sources source_problems", ""),
        ("processlist", ""),
        ("sources source_problems", "io_stats status"),
        ("processlist io_stats sources source_problems", "status"),
    ] {
        let (news, replies) = deliveries.next(0).await.unwrap();
        let names: Vec<_> = news.tables.iter().map(|table| table.schema.name.as_str()).collect();
        let outages: Vec<_> =
            news.outages.iter().flat_map(|(_, all)| all).map(|outage| outage.table.as_str()).collect();
        assert_eq!([names.join(" "), outages.join(" ")], [tables, unread]);
        replies.into_iter().for_each(|reply| reply.send(true).unwrap());
    }
}
