//! The rule `writes_failing` runs between samples. `chaos-tests/outages.py` times it on real databases.

use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::findings::{HIGH_COUNTER, rows, without_builtin_rules};
use unum_chaos_tests::harness::cluster::{Cluster, until};

#[tokio::test(flavor = "multi_thread")]
async fn only_the_outage_rule_fires_without_waiting_for_a_sample() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    publisher(&client, "a").push(counter(11)).await?;
    client.query(&format!("CREATE RULE ordinary SEVERITY CRITICAL {HIGH_COUNTER}")).await?;
    client.query(&format!("CREATE OR REPLACE RULE writes_failing SEVERITY CRITICAL FOR '1s' {HIGH_COUNTER}")).await?;
    client.query("ALTER RULE writes_failing ENABLE").await?;
    let firing = "SELECT rule, node_id FROM inspection.findings WHERE state = 'firing'";
    let has_fired = async || rows(&client, firing).await.ok().filter(|found| !found.is_empty());
    assert_eq!(until("a finding fires", has_fired).await?, ["writes_failing|a"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_brings_the_next_sample_forward() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    publisher(&client, "a").push(counter(11)).await?;
    for statement in ["CREATE SAMPLE", "ALTER HISTORY INTERVAL 1 MINUTE", "ALTER HISTORY ON"] {
        client.query(statement).await?;
    }
    client.query(&format!("CREATE OR REPLACE RULE writes_failing SEVERITY CRITICAL FOR '1s' {HIGH_COUNTER}")).await?;
    client.query("ALTER RULE writes_failing ENABLE").await?;
    let is_early = "SELECT IF(TIMESTAMPDIFF(SECOND, MIN(sampled_at), MAX(sampled_at)) < 55, 'early', 'regular') \
        FROM information_schema.history_samples HAVING COUNT(*) > 1";
    let sampled = async || rows(&client, is_early).await.ok().filter(|found| !found.is_empty());
    assert_eq!(until("another sample is taken", sampled).await?, ["early"]);
    Ok(())
}
