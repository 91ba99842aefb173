//! `unum report` while the cluster has no quorum.

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};

use super::{Reporter, has, list, sample};

#[tokio::test(flavor = "multi_thread")]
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
