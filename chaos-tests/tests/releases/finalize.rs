//! Feature levels with current binaries. The `upgrade` trial mixes them with a release's.

use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::release::Fixture;
use unum_client::FeatureLevel;

use crate::directories::restore;

#[tokio::test(flavor = "multi_thread")]
async fn feature_level_1_data_keeps_its_format_until_finalized() -> anyhow::Result<()> {
    finalize(Fixture::open("99fde63", "plain")?, FeatureLevel::V1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn feature_level_2_data_keeps_its_format_until_finalized() -> anyhow::Result<()> {
    finalize(Fixture::open("6fbfcfe", "history")?, FeatureLevel::V2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn feature_level_3_data_keeps_its_format_until_finalized() -> anyhow::Result<()> {
    finalize(Fixture::open("0ba06a1", "history")?, FeatureLevel::V3).await
}

#[tokio::test(flavor = "multi_thread")]
async fn feature_level_4_data_keeps_its_format_until_finalized() -> anyhow::Result<()> {
    finalize(Fixture::open("c9d87a92", "history")?, FeatureLevel::V4).await
}

async fn finalize(mut fixture: Fixture, released: FeatureLevel) -> anyhow::Result<()> {
    restore(&mut fixture, "backup")?;
    fixture.verify_rollback_is_possible(released).await?;

    fixture.cluster.start_all().await?;
    fixture.cluster.join(2)?;
    fixture.cluster.wait_until_answers(2).await?;
    assert!(fixture.unum(&["upgrade", "status"])?.contains("next: run `unum upgrade finalize`"));
    fixture.cluster.kill(2)?;
    let rejected = fixture.unum(&["upgrade", "finalize"]).unwrap_err().to_string();
    assert!(rejected.contains("start or remove replica 2"), "{rejected}");
    fixture.unum(&["member", "remove", "2"])?;
    fixture.cluster.forget(2);
    for _ in 0..2 {
        assert!(fixture.unum(&["upgrade", "finalize"])?.contains("feature level 5"));
    }
    fixture.verify_results()?;
    let shown = fixture.unum(&["sql", "-e", "SELECT message FROM cluster_agents"])?;
    assert!(shown.contains("rename it to status_"), "{shown}");
    fixture.unum(&["backup", "save", "--history", fixture.path("finalized").to_str().unwrap()])?;
    fixture.cluster.kill(1)?;
    assert!(fixture.check()?.contains("data format 8"));

    restore(&mut fixture, "finalized")?;
    assert!(fixture.check()?.contains("data format 8"));
    fixture.cluster.start_all().await?;
    assert!(fixture.unum(&["upgrade", "status"])?.contains("cluster feature level: 5"));
    fixture.verify_results()
}

#[tokio::test(flavor = "multi_thread")]
async fn finalizing_adds_new_builtin_rules_without_restoring_edited_or_dropped_rules() -> anyhow::Result<()> {
    let mut fixture = Fixture::open("6fbfcfe", "history")?;
    restore(&mut fixture, "backup")?;
    fixture.cluster.start_all().await?;
    let client = fixture.cluster.client(1)?;
    let edit = "CREATE OR REPLACE RULE node_down SEVERITY INFO \
                AS SELECT node_type, id AS node_id, 'status' AS item, status AS value, 'up' AS reference FROM nodes";
    for sql in [edit, "DROP RULE lock_wait", "ALTER RULE long_query DISABLE"] {
        client.query(sql).await?;
    }
    let all = "SELECT name, enabled, create_statement FROM inspection.rules ORDER BY name";
    let before = rows(&client, all).await?;

    client.finalize_upgrade().await?;
    let changed = async || rows(&client, all).await.ok().filter(|after| *after != before);
    let after = until("rules are added", changed).await?;
    let (kept, added): (Vec<_>, Vec<_>) = after.into_iter().partition(|rule| before.contains(rule));
    assert_eq!(kept, before);
    let names: Vec<_> = added.iter().filter_map(|rule| rule.split('|').next()).collect();
    assert_eq!(
        names,
        [
            "collector_failing",
            "incident",
            "logins_failing",
            "redis_cluster_down",
            "rollout_stopped",
            "schema_drift",
            "writes_failing"
        ]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_starts_at_the_newest_level_even_without_one_member() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(3, "")?;
    [1, 2].into_iter().try_for_each(|id| cluster.spawn(id))?;
    cluster.bootstrap().await?;
    for id in [2, 1] {
        let client = cluster.client(id)?;
        let is_newest =
            async || client.upgrade_status().await.ok().filter(|status| status.feature_level == FeatureLevel::NEWEST);
        let status = until("the level is set", is_newest).await?;
        assert_eq!(status.members.iter().map(|member| member.build.is_ok()).collect::<Vec<_>>(), [true, true, false]);
    }
    let (client, versions) =
        (cluster.client(1)?, concat!("SELECT id FROM replicas WHERE version = '", env!("CARGO_PKG_VERSION"), "'"));
    until("both versions are shown", async || client.query(versions).await.ok().filter(|rows| rows.row_count() == 2))
        .await?;
    Ok(())
}
