//! `unum report` while the cluster has no quorum.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, Semaphore};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until, until_in};
use unum_chaos_tests::harness::proxy;

use super::{Reporter, has, list, sample};

const TIMEOUT: Duration = Duration::from_secs(90);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn report_without_a_quorum_warns_while_waiting_and_marks_stale_data() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client(1)?;
    let from = until("history is enabled", async || sample(&client).await.ok()).await?;
    let reporter = Reporter::new(&cluster, &from, &sample(&client).await?);
    let is_marked =
        |report: serde_json::Value| list(&report["caveats"]).iter().any(|one| has(&one["message"], "--stale"));
    assert!(!is_marked(reporter.json()?));

    cluster.kill(2)?;
    cluster.kill(3)?;
    let patient = reporter.with(&["--timeout", "10m"]);
    let mut waiting = Process::spawn(&binary("unum")?, &patient.args, &cluster.dir().join("report.log"))?;
    until("the report warns", async || waiting.log().contains("use --stale").then_some(())).await?;
    assert!(is_marked(reporter.with(&["--stale"]).json()?));

    cluster.spawn(2)?;
    let (code, log) = until("the report ends", async || waiting.ended().transpose()).await??;
    assert_eq!(code, Some(0), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn losing_quorum_during_a_report_writes_a_partial_report() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(1).await?;
    let client = cluster.client(1)?;
    let from = until("history is enabled", async || sample(&client).await.ok()).await?;
    let to = sample(&client).await?;

    // The proxy holds the first query of history data, which follows the queries that resolve the range.
    let (reached, resume) = (Arc::new(Notify::new()), Arc::new(Semaphore::new(0)));
    let gate = (Arc::clone(&reached), Arc::clone(&resume));
    let endpoint = proxy::start(cluster.member(1).addr.clone(), move |mut requests, replies| {
        let (reached, resume) = gate.clone();
        tokio::spawn(replies.copy());
        tokio::spawn(async move {
            let mut buffer = vec![0; 1 << 16];
            while let length @ 1.. = requests.from.read(&mut buffer).await? {
                if String::from_utf8_lossy(&buffer[..length]).contains("FROM history.") {
                    reached.notify_one();
                    drop(resume.acquire().await?);
                }
                requests.to.write_all(&buffer[..length]).await?;
            }
            anyhow::Ok(())
        });
    })
    .await?;
    let file = cluster.dir().join("report.json").display().to_string();
    let args = ["report", "--endpoints", &endpoint, "--from", &from, "--to", &to, "--timeout", "10s", "-o", &file];
    let mut running = Process::spawn(&binary("unum")?, &args.map(str::to_owned), &cluster.dir().join("report.log"))?;
    tokio::time::timeout(TIMEOUT, reached.notified()).await?;
    cluster.kill(2)?;
    cluster.kill(3)?;
    resume.add_permits(1);

    let (code, log) = until_in(TIMEOUT, "the report ends", async || running.ended().transpose()).await??;
    assert!(code == Some(1) && log.contains("some queries failed"), "{code:?}: {log}");
    let report: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(file)?)?;
    let caveats = &report["caveats"];
    assert!(list(caveats).iter().any(|one| has(&one["message"], "the cluster stopped answering")), "{caveats:#}");
    Ok(())
}
