//! Trial of load-sensitive behaviour: queries that occupy all threads, and a hung endpoint.

use std::time::{Duration, Instant};

use unum_client::Error;

use super::trial::{Trial, case};
use crate::counter::{counter, publisher, read_counter};
use crate::harness::cluster::{Cluster, binary, run};
use crate::harness::host::print_line;
use crate::harness::query::number;
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "load",
    about: "expensive queries cause no election; a fan-out waits for a hung endpoint",
    cases: &[
        case!(Area 60 expensive_queries_cause_no_election),
        case!(Area 60 a_fan_out_waits_for_the_endpoint_that_hangs),
    ],
};

/// A join that runs practically forever with little memory.
const HOSTILE: &str = "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 3000) \
                       SELECT count(*) FROM n a CROSS JOIN n b CROSS JOIN n c WHERE a.i + b.i * c.i = -1";

async fn expensive_queries_cause_no_election(_: u64) -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    let term = "SELECT term AS n FROM replicas LIMIT 1";
    let client = cluster.client(leader)?;
    let before = number(&client, term).await;
    let time = Duration::from_secs(4);
    // Occupy all query threads on every replica.
    let hostile: Vec<_> = (0..6)
        .map(|at| {
            let client = cluster.client(1 + at % 3)?.with_timeout(time);
            Ok(tokio::spawn(async move { client.query(HOSTILE).await }))
        })
        .collect::<anyhow::Result<_>>()?;
    let mut publisher = publisher(&client, "w");
    let started = Instant::now();
    let mut pushes = 0;
    while started.elapsed() < time {
        pushes += 1;
        publisher.push(counter(pushes)).await?;
    }
    for query in hostile {
        let error = query.await?.err();
        assert!(matches!(&error, Some(Error::Deadline { .. })), "{error:?}");
    }
    assert_eq!(number(&client, term).await, before, "the term has changed");
    assert_eq!(cluster.leader(leader).await?, leader);
    // The query threads are free again.
    let found = read_counter(&client, "w").await?;
    Violation::Lost.ensure(found == pushes, || format!("{found} after {pushes} was acknowledged"))?;
    print_line(&format!("{pushes} pushes during six hostile queries on three replicas in {} s", time.as_secs()));
    Ok(())
}

async fn a_fan_out_waits_for_the_endpoint_that_hangs(_: u64) -> anyhow::Result<()> {
    let p50 = |hanging: &str| -> anyhow::Result<f64> {
        let args = [
            "bench",
            "fanout",
            "--nodes",
            "20",
            "--clients",
            "4",
            "--format",
            "json",
            "--seconds",
            "2",
            "--warm-up=0s",
            "--hanging",
            hanging,
        ];
        let ended = run(&binary("unum")?, &args, "")?;
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        let report: serde_json::Value = serde_json::from_str(ended.stdout.lines().next().unwrap_or_default())?;
        Ok(report["p50_us"].as_f64().expect("a number"))
    };
    let (all_answer, one_hangs) = (p50("0")?, p50("1")?);
    assert!(all_answer < 900_000.0 && one_hangs > 900_000.0, "{all_answer} and {one_hangs} us");
    Ok(())
}
