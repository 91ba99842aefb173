//! Feature levels with current binaries. The `upgrade` trial mixes them with a release's.

use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::release::Fixture;
use unum_client::FeatureLevel;

/// The history fixture, or else the plain one, of a release at each level below the floor.
const BELOW_THE_FLOOR: [(&str, &str); 4] =
    [("99fde63", "plain"), ("6fbfcfe", "history"), ("0ba06a1", "history"), ("c9d87a92", "history")];

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_is_raised_to_the_floor_before_it_is_served() -> anyhow::Result<()> {
    for (release, kind) in BELOW_THE_FLOOR {
        let mut fixture = Fixture::open(release, kind)?;
        assert!(!fixture.check()?.contains("data format 8"), "{release}");
        fixture.cluster.start_all().await?;
        assert_eq!(fixture.cluster.client(1)?.upgrade_status().await?.feature_level, FeatureLevel::FLOOR);
        fixture.unum(&["sql", "-e", "CREATE VIEW of_level_2 AS SELECT 1"])?;
        fixture.cluster.kill(1)?;
        assert!(fixture.check()?.contains("data format 8"), "{release}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_restored_at_the_floor() -> anyhow::Result<()> {
    for (release, kind) in BELOW_THE_FLOOR {
        let mut fixture = Fixture::open(release, kind)?;
        fixture.restore("backup")?;
        assert!(fixture.check()?.contains("data format 8"), "{release}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_raise_adds_the_builtin_rules_of_later_levels() -> anyhow::Result<()> {
    let names = "SELECT name FROM inspection.rules ORDER BY name";
    let new = Cluster::start(1).await?;
    let has_rules = async || rows(&new.client(1).ok()?, names).await.ok().filter(|names| !names.is_empty());
    let builtin = until("the rules are created", has_rules).await?;

    let mut fixture = Fixture::open("6fbfcfe", "history")?;
    fixture.cluster.start_all().await?;
    let client = fixture.cluster.client(1)?;
    let lacks_only = async |expected: &[&str]| {
        let all = rows(&client, names).await.ok()?;
        builtin.iter().filter(|name| !all.contains(name)).eq(expected).then_some(())
    };
    until("the floor's rules are added", async || lacks_only(&["render_failing", "table_failing"]).await).await?;

    until("the upgrade is finalized", async || client.finalize_upgrade().await.ok()).await?;
    until("the newest rules are added", async || lacks_only(&[]).await).await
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
