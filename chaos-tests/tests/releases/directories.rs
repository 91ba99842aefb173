//! Released data directories and backups open with the hashes and results that the release recorded.

use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::query::first;
use unum_chaos_tests::harness::release::{Fixture, RELEASES};
use unum_chaos_tests::harness::source_path;
use unum_client::{Address, Change, Client};

/// The fixture `kind` of every release that has it.
pub(crate) fn fixtures(kind: &str) -> anyhow::Result<Vec<Fixture>> {
    let releases = std::fs::read_dir(source_path(RELEASES))?.map(|release| release.unwrap());
    let releases: Vec<_> = releases.filter(|release| release.path().join(format!("{kind}.tar.gz")).exists()).collect();
    assert!(!releases.is_empty());
    releases.iter().map(|release| Fixture::open(release.file_name().to_str().unwrap(), kind)).collect()
}

/// Starts the replicas on the fixture's data directories, and verifies that they keep all of its history files.
async fn open(fixture: &mut Fixture) -> anyhow::Result<()> {
    let recorded = fixture.history_files()?;
    fixture.verify_hashes()?;
    fixture.cluster.start_all().await?;
    fixture.verify_directory_results()?;
    fixture.verify_results()?;

    // A killed replica can have the file of a sample that was never committed.
    let client = fixture.cluster.client_of_all()?;
    let sql = "SELECT COALESCE(MAX(sample_id), 0) + 1 AS id FROM information_schema.history_samples";
    let uncommitted = format!("{:010}-", first::<u64>(&client, sql, "id").await?);
    let kept = fixture.history_files()?;
    for (path, contents) in &recorded {
        let is_uncommitted = path.file_name().unwrap().to_str().unwrap().starts_with(&uncommitted);
        assert!(is_uncommitted || kept.get(path) == Some(contents), "{} was deleted or changed", path.display());
    }
    Ok(())
}

/// Runs a replica on each fixture's data directory, and then on a restore of its backup.
async fn verify(kind: &str) -> anyhow::Result<()> {
    for mut fixture in fixtures(kind)? {
        open(&mut fixture).await?;
        log_in_and_stop(&mut fixture).await?;

        fixture.restore("backup")?;
        fixture.cluster.start_all().await?;
        fixture.verify_restored_results()?;
        log_in_and_stop(&mut fixture).await?;
    }
    Ok(())
}

async fn log_in_and_stop(fixture: &mut Fixture) -> anyhow::Result<()> {
    if let Some(authority) = &fixture.cluster.authority {
        let analyst = Client::builder(fixture.cluster.endpoints()).certificates(Some(authority.trust_only()?));
        let analyst = analyst.password("analyst", "fixture password").build()?;
        assert_eq!(analyst.query("SELECT n FROM cluster_orders").await?.row_count(), 3);
        assert!(analyst.query("SELECT label FROM cluster_orders").await.is_err());
        let denied = analyst.finalize_upgrade().await.unwrap_err().to_string();
        assert!(denied.contains("REPLICATION_ADMIN"), "{denied}");
    }
    assert_eq!(fixture.cluster.stop(1)?, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_directory_opens() -> anyhow::Result<()> {
    verify("plain").await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_directory_opens() -> anyhow::Result<()> {
    verify("encrypted").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_users_opens() -> anyhow::Result<()> {
    verify("users").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_a_raft_snapshot_opens() -> anyhow::Result<()> {
    verify("snapshot").await
}

#[tokio::test(flavor = "multi_thread")]
async fn sealed_and_open_history_blocks_are_readable() -> anyhow::Result<()> {
    verify("history").await
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_status_names_the_views_and_rules_to_review() -> anyhow::Result<()> {
    let mut fixture = Fixture::open("26150cc7", "history")?;
    fixture.cluster.start_all().await?;
    let client = fixture.cluster.client_of_all()?;
    let to_review = || -> anyhow::Result<Vec<String>> {
        let status = fixture.unum(&["upgrade", "status"])?;
        Ok(status.lines().filter_map(|line| line.strip_prefix("review ")).map(str::to_owned).collect())
    };
    let [rule, view] = ["rule backlog", "view busy"]
        .map(|name| format!("{name}: unlike a new one, it includes the rows of stopped and down nodes"));
    assert_eq!(to_review()?, [rule.clone(), view]);

    client.finalize_upgrade().await?;
    client.query("CREATE OR REPLACE VIEW busy AS SELECT node_id, sent FROM cluster_queues").await?;
    assert_eq!(to_review()?, [rule]);

    client.query("DROP TABLE cluster_queues").await?;
    assert!(to_review()?[0].starts_with("view busy: it fails: "), "{:?}", to_review()?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_history_is_readable() -> anyhow::Result<()> {
    verify("history-encrypted").await
}

#[tokio::test(flavor = "multi_thread")]
async fn open_and_finished_rollouts_are_readable() -> anyhow::Result<()> {
    verify("rollouts").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_stored_by_column_and_an_event_are_readable() -> anyhow::Result<()> {
    verify("http-push").await
}

#[tokio::test(flavor = "multi_thread")]
async fn inherited_and_enforced_settings_are_readable() -> anyhow::Result<()> {
    verify("settings").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_encrypted_settings_opens() -> anyhow::Result<()> {
    verify("secrets").await
}

#[tokio::test(flavor = "multi_thread")]
async fn collectors_and_their_results_are_readable() -> anyhow::Result<()> {
    verify("collectors").await
}

#[tokio::test(flavor = "multi_thread")]
async fn totals_of_expired_samples_are_readable() -> anyhow::Result<()> {
    verify("totals").await
}

#[tokio::test(flavor = "multi_thread")]
async fn declared_counters_and_reserved_tables_are_readable() -> anyhow::Result<()> {
    verify("counters").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_was_upgraded_without_finalizing_opens() -> anyhow::Result<()> {
    verify("unfinalized").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_was_finalized_just_before_the_stop_opens() -> anyhow::Result<()> {
    verify("finalized").await
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_were_killed_under_load_reach_the_same_state() -> anyhow::Result<()> {
    for mut fixture in fixtures("cluster")? {
        open(&mut fixture).await?;
        fixture.cluster.verify_equal_states().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn totals_reach_the_replica_that_replaces_their_only_holder() -> anyhow::Result<()> {
    for mut fixture in fixtures("totals")? {
        let cluster = &mut fixture.cluster;
        cluster.start_all().await?;
        let addr = Address::of_peer(&cluster.member(1).peer_addr)?;
        cluster.client(1)?.change(Change::UpdateMember { id: 1.into(), addr }).await?;
        let new = cluster.new_id();
        cluster.choose_join_target().await?;
        cluster.join(new)?;
        cluster.wait_until_answers(new).await?;
        let client = cluster.client(new)?;
        let change = Change::ReplaceMember { old: 1.into(), new: new.into(), force: false };
        until("the member is replaced", async || client.change(change.clone()).await.ok()).await?;
        cluster.wait_until_ended(1).await?;
        cluster.forget(1);
        fixture.verify_directory_results()?;
    }
    Ok(())
}
