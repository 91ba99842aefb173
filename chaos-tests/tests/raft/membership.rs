//! Tests of online membership changes and leadership transfer. No replica may rejoin under another's identity.

use std::time::Duration;

use anyhow::Context;
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::assert_unanswered;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, free_address, until, until_in};
use unum_chaos_tests::harness::query::reaches;
use unum_client::{Change, Client, Error};

/// The role of replica `id`, or `None` if it is not a member or the query fails.
async fn role(cluster: &Cluster, id: u64) -> Option<String> {
    let result =
        cluster.client_of_all().ok()?.query(&format!("SELECT role FROM replicas WHERE id = {id}")).await.ok()?;
    result.rows().next()?.get("role").ok()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn new_replica_catches_up_is_promoted_and_outlives_the_removed_leader() -> anyhow::Result<()> {
    // The log is purged, so the new replica catches up from a snapshot whose membership does not include it.
    let config = "[raft]\nraft_snapshot_entries = 40\nraft_log_entries_kept = 5\n";
    let mut cluster = Cluster::start_with(3, config).await?;
    let mut pushing = publisher(&cluster.client(1)?, "a");
    for value in 1..=150 {
        pushing.push(counter(value)).await?;
    }
    pushing.push(counter(7)).await?;

    cluster.join(4)?;
    cluster.wait_until_answers(4).await?;
    assert_eq!(role(&cluster, 4).await.as_deref(), Some("learner"));
    // A learner also serves linearizable reads.
    publisher(&cluster.client(2)?, "a").push(counter(8)).await?;
    assert_eq!(read_counter(&cluster.client(4)?, "a").await?, 8);

    until("the learner is promoted", async || {
        let promoted = cluster.unum(&["member", "promote", "4"]).ok()?;
        (promoted.code == Some(0)).then_some(())
    })
    .await?;
    assert_eq!(role(&cluster, 4).await.as_deref(), Some("follower"));

    // Removing the leader moves leadership, and the removed process exits.
    let leader = cluster.leader(2).await?;
    let removed = cluster.unum(&["member", "remove", &leader.to_string()])?;
    assert_eq!(removed.code, Some(0), "{removed:?}");
    let (code, log) = cluster.wait_until_ended(leader).await?;
    assert_eq!(code, Some(78), "{log}");
    assert!(log.contains(&format!("replica {leader} was removed from the cluster")), "{log}");
    let others: Vec<u64> = (1..=4).filter(|id| *id != leader).collect();
    for id in &others {
        assert_eq!(read_counter(&cluster.client(*id)?, "a").await?, 8);
    }
    publisher(&cluster.client(others[0])?, "a").push(counter(9)).await?;

    // The three remaining voters tolerate one failure.
    cluster.kill(cluster.leader(others[0]).await?)?;
    let client = cluster.client_of_all()?;
    assert_eq!(read_counter(&client, "a").await?, 9);

    // A removed replica's ID cannot be reused.
    let again = client.change(Change::add_member(leader.into(), "127.0.0.1:1")?).await.unwrap_err();
    assert!(again.to_string().contains(&format!("replica id {leader} was used before")), "{again}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_replica_cannot_rejoin_under_its_old_id() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;
    let wiped = 1 + cluster.leader(1).await? % 3;
    cluster.kill(wiped)?;
    std::fs::remove_dir_all(&cluster.member(wiped).data_dir)?;
    cluster.spawn(wiped)?;
    let (code, log) = cluster.wait_until_ended(wiped).await?;
    assert_eq!(code, Some(78), "{log}");
    assert!(log.contains(&format!("replica {wiped} is registered with another data directory")), "{log}");
    assert!(log.contains(&format!("`unum member replace {wiped} NEW_ID=")), "{log}");
    assert!(log.contains("If most replicas were wiped"), "{log}");

    // The remedy in the error message works.
    cluster.members.rotate_left(usize::from(wiped == 1));
    cluster.join(4)?;
    let new = format!("4={}", cluster.member(4).peer_addr);
    let replaced = cluster.unum(&["member", "replace", &wiped.to_string(), &new])?;
    assert_eq!(replaced.code, Some(0), "{replaced:?}");
    cluster.wait_until_answers(4).await?;
    assert_eq!(read_counter(&cluster.client(4)?, "a").await?, 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_leader_that_was_a_follower_forgets_a_removed_member() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client(1)?;
    cluster.make_leader(2).await?;
    // A follower learns the members from the reply to its progress report, which it sends once a second.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    cluster.make_leader(1).await?;
    client.query("DROP REPLICA 3").await?;
    cluster.wait_until_ended(3).await?;
    let drop_node = async || client.query("DROP NODE IF EXISTS unum_3").await.ok();
    until("the removed replica's node can be dropped", drop_node).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn client_switches_replicas_after_a_membership_change_with_an_unknown_outcome() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    cluster.make_leader(2).await?;
    let client = cluster.client_of_all()?.with_timeout(Duration::from_secs(6));
    let frozen = client.status().await?.replica;
    cluster.signal(frozen.into(), "STOP")?;
    let change = Change::add_member(9.into(), &free_address()?)?;
    assert!(matches!(client.change(change.clone()).await, Err(Error::OutcomeUnknown { .. })));
    until("another replica makes the change", async || client.change(change.clone()).await.ok()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfers_to_the_requested_replica() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    let to = 1 + leader % 3;
    let moved = cluster.unum(&["leader", "transfer", "--to", &to.to_string()])?;
    assert_eq!(
        (moved.code, moved.stdout.as_str()),
        (Some(0), format!("replica {to} is the leader\n").as_str()),
        "{moved:?}"
    );
    assert_eq!(cluster.leader(leader).await?, to);
    let wrong = cluster.unum(&["leader", "transfer", "--to", "9"])?;
    assert_eq!(wrong.code, Some(1));
    assert!(wrong.stderr.contains("replica 9 is not a voter"), "{wrong:?}");

    let status = cluster.unum(&["status"])?;
    assert_eq!(
        status.stdout.lines().filter(|line| line.contains(&format!("leader {to}, term"))).count(),
        3,
        "{status:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn membership_change_that_would_lose_quorum_is_rejected() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    let (dead, alive) = (1 + leader % 3, 1 + (leader + 1) % 3);
    cluster.kill(dead)?;
    let refused = |finished: Finished, part: &str| {
        assert_eq!(finished.code, Some(1), "{finished:?}");
        assert!(finished.stderr.contains(part), "{finished:?}");
    };
    for healthy in [alive, leader] {
        let why = format!("and the leader cannot reach replica {dead}");
        refused(cluster.unum(&["member", "remove", &healthy.to_string()])?, &why);
    }
    // The rejected change left the cluster working.
    publisher(&cluster.client(alive)?, "a").push(counter(7)).await?;

    cluster.choose_join_target().await?;
    cluster.join(4)?;
    cluster.wait_until_answers(4).await?;
    cluster.kill(4)?;
    refused(cluster.unum(&["member", "promote", "4"])?, "the leader cannot reach replica 4");
    cluster.spawn(4)?;
    cluster.wait_until_answers(4).await?;
    until("the learner is promoted", async || {
        let promoted = cluster.unum(&["member", "promote", "4"]).ok()?;
        (promoted.code == Some(0)).then_some(())
    })
    .await?;
    until("the dead replica is removed", async || {
        let removed = cluster.unum(&["member", "remove", &dead.to_string()]).ok()?;
        (removed.code == Some(0)).then_some(())
    })
    .await?;
    // Two healthy voters remain after this removal.
    until("the leader is removed", async || {
        let removed = cluster.unum(&["member", "remove", &leader.to_string()]).ok()?;
        (removed.code == Some(0)).then_some(())
    })
    .await?;
    assert_eq!(read_counter(&cluster.client(4)?, "a").await?, 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn refusals_without_a_quorum_advise_starting_the_voters() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(1).await?;
    cluster.kill(2)?;
    cluster.kill(3)?;

    let removal = cluster.unum(&["member", "remove", "3"])?;
    assert!(removal.stderr.contains("start them first; if they are permanently lost"), "{removal:?}");
    // The others could have elected a leader, and changed the members.
    let client = cluster.client(1)?.with_timeout(Duration::from_millis(500));
    for change in [
        Change::RemoveMember { id: 9.into(), force: false },
        Change::PromoteMember { id: 2.into(), force: false },
        Change::TransferLeader { to: Some(1.into()) },
    ] {
        assert_unanswered(client.change(change).await);
    }
    // Until its lease expires, the leader accepts writes, whose outcome then stays unknown.
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(2));
    until("a push is refused with a remedy", async || {
        let error = publisher(&client, "a").push(counter(1)).await.unwrap_err();
        error.to_string().contains("start or reconnect the voters").then_some(())
    })
    .await
}

/// A replacement needs a quorum of the old voters until joint consensus ends. If completion were reported earlier,
/// stopping the replaced voter and the leader would lose quorum.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_membership_change_completes_before_it_is_visible() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.join(4)?;
    cluster.wait_until_answers(4).await?;
    until("the interrupted change completes", async || {
        if role(&cluster, 4).await? != "learner" {
            // On a busy machine, the change may have completed since the last poll.
            return Some(());
        }
        cluster.make_leader(1).await.ok()?;
        let asked = cluster.client(1).ok()?.with_timeout(Duration::from_secs(1));
        // Without the other old voters, the leader cannot commit.
        [2, 3].into_iter().for_each(|id| cluster.signal(id, "STOP").unwrap());
        let interrupted = asked.change(Change::ReplaceMember { old: 3.into(), new: 4.into(), force: true }).await;
        [2, 3].into_iter().for_each(|id| cluster.signal(id, "CONT").unwrap());
        assert_unanswered(interrupted);
        // If the leader stepped down before the request, no change was started.
        until_in(Duration::from_secs(8), "the change completes without a retry", async || {
            (role(&cluster, 4).await? != "learner").then_some(())
        })
        .await
        .ok()
    })
    .await?;
    cluster.forget(3);
    cluster.kill(1)?;
    publisher(&cluster.client(4)?, "a").push(counter(7)).await?;
    Ok(())
}

/// Adding one voter takes a single log entry, which the leader and the new voter can commit alone.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn voter_that_missed_a_promotion_elects_the_new_voter() -> anyhow::Result<()> {
    // The leader's lease must outlast the promotion.
    let config = "[raft]\nelection_timeout_min_ms = 1500\nelection_timeout_max_ms = 2000\n";
    let mut cluster = Cluster::start_with(2, config).await?;
    cluster.join(3)?;
    cluster.wait_until_answers(3).await?;
    let leader = cluster.leader(1).await?;
    let follower = 3 - leader;
    cluster.kill(follower)?;
    cluster.client(leader)?.change(Change::PromoteMember { id: 3.into(), force: true }).await?;
    publisher(&cluster.client(leader)?, "a").push(counter(7)).await?;

    cluster.kill(leader)?;
    cluster.spawn(follower)?;
    cluster.wait_until_answers(follower).await?;
    assert_eq!(read_counter(&cluster.client(follower)?, "a").await?, 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_membership_changes_are_rejected() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    assert_eq!(cluster.unum(&["member", "add", &format!("7={}", free_address()?)])?.code, Some(0));
    for (args, expected) in [
        (&["member", "remove", "1"][..], "replica 1 is the last voter"),
        (&["member", "add", "7=127.0.0.1:1"], "run `unum member update 7 --addr 127.0.0.1:1`"),
        (&["member", "remove", "9"], "replica 9 is not a cluster member"),
        (&["member", "promote", "9"], "replica 9 is not a cluster member"),
        (&["member", "add", "1=127.0.0.1:1"], "give the new replica an ID that has never been used"),
        (&["member", "update", "1", "--addr", "0.0.0.0:1"], "does not identify a single host"),
        (&["member", "update", "9", "--addr", "127.0.0.1:1"], "replica 9 is not a cluster member"),
        (&["member", "replace", "9", "2=127.0.0.1:1"], "replica 9 is not a cluster member"),
        (&["member", "add", "2"], "use ID=HOST:PORT"),
        (&["member", "add", "2=x"], "use HOST:PORT"),
        (&["member", "add", "2=::1:7400"], "enclose an IPv6 address in brackets"),
        (&["member", "add", "2=0.0.0.0:7400"], "does not identify a single host"),
        (&["leader", "transfer"], "no other voter can take over leadership"),
        (&["node", "remove", "tikv"], "use NODE_TYPE/ID"),
        (&["node", "remove", "tikv/nobody"], "unknown node tikv/nobody"),
    ] {
        let finished = cluster.unum(args)?;
        assert_eq!(finished.code, Some(1), "{args:?}: {finished:?}");
        assert!(finished.stderr.contains(expected), "{args:?}: {finished:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_report_progress_and_equal_state_hashes() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;
    let client = cluster.client(2)?;
    let rows = until("all three replicas have reported", async || {
        let result = client.query("SELECT applied, state_hash, lag FROM replicas WHERE state_hash IS NOT NULL").await;
        result.ok().filter(|result| result.row_count() == 3)
    })
    .await?;
    for row in rows.rows() {
        assert!(row.get::<Option<u64>>("lag")?.is_some());
    }
    // Replicas keep publishing, so compare hashes when two report the same revision.
    until("two replicas report the same revision", async || {
        let sql = "SELECT a.state_hash AS a, b.state_hash AS b FROM replicas a JOIN replicas b \
                   ON a.applied = b.applied AND a.id < b.id";
        let result = client.query(sql).await.ok()?;
        for row in result.rows() {
            assert_eq!(row.get::<String>("a").unwrap(), row.get::<String>("b").unwrap());
        }
        (result.row_count() > 0).then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_outcome_is_distinguished_from_no_effect() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id)?;
    }
    // The isolated leader appends the change but cannot know whether it will commit.
    let client = cluster.client(leader)?.with_timeout(Duration::from_millis(1_500));
    let change = Change::add_member(9.into(), "127.0.0.1:1")?;
    let error = client.change(change).await.unwrap_err();
    assert!(matches!(error, Error::OutcomeUnknown { .. } | Error::Deadline { .. }), "{error}");
    assert_eq!(error.exit_code(), 5);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn one_command_replaces_a_dead_replica() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;
    let dead = cluster.leader(1).await?;
    cluster.kill(dead)?;
    let alive = 1 + dead % 3;
    cluster.wait_until_answers(alive).await?;
    cluster.choose_join_target().await?;
    cluster.join(4)?;
    let new = format!("4={}", cluster.member(4).peer_addr);
    let replaced = cluster.unum(&["member", "replace", &dead.to_string(), &new])?;
    assert_eq!(replaced.code, Some(0), "{replaced:?}");
    assert!(replaced.stderr.contains("waiting up to 10m for replica 4"), "{replaced:?}");
    assert!(replaced.stdout.contains(&format!("replica 4 replaced replica {dead} as a voter")), "{replaced:?}");
    assert_eq!(role(&cluster, dead).await, None);
    assert_eq!(role(&cluster, 4).await.as_deref(), Some("follower"));
    // The three remaining voters tolerate one failure.
    cluster.kill(alive)?;
    assert_eq!(read_counter(&cluster.client(4)?, "a").await?, 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn cluster_recovers_after_peer_addresses_change() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;
    for id in 1..=3 {
        assert_eq!(cluster.stop(id)?, Some(0));
    }
    // Move all replicas at once, so that every stored address is stale.
    cluster.move_all()?;
    cluster.start_all().await?;
    assert_eq!(read_counter(&cluster.client(2)?, "a").await?, 7);
    let places = async |cluster: &Cluster| -> Option<Vec<String>> {
        let rows = cluster.client_of_all().ok()?.query("SELECT addr FROM replicas ORDER BY id").await.ok()?;
        rows.rows().map(|row| row.get("addr").ok()).collect()
    };
    let all = async || places(&cluster).await.filter(|places| *places == cluster.peers()).map(drop);
    until("the membership has the current addresses", all).await?;

    // Rotate the addresses among the replicas.
    for id in 1..=3 {
        cluster.kill(id)?;
    }
    let first = cluster.members[0].peer_addr.clone();
    for position in 0..2 {
        cluster.members[position].peer_addr = cluster.members[position + 1].peer_addr.clone();
    }
    cluster.members[2].peer_addr = first;
    cluster.advertise_peer_addresses();
    cluster.start_all().await?;
    until("the membership has the new addresses", async || {
        places(&cluster).await.filter(|places| *places == cluster.peers()).map(drop)
    })
    .await?;

    // Move one replica and update its address manually.
    let moved = 1 + cluster.leader(1).await? % 3;
    let old = cluster.member(moved).peer_addr.clone();
    cluster.kill(moved)?;
    let new = cluster.move_one(moved)?;
    let updated = cluster.unum(&["member", "update", &moved.to_string(), "--addr", &new])?;
    assert_eq!(
        (updated.code, updated.stdout),
        (Some(0), format!("replica {moved} is at {new}\n")),
        "{}",
        updated.stderr
    );
    cluster.spawn(moved)?;
    cluster.wait_until_answers(moved).await?;
    assert!(!places(&cluster).await.expect("an answer").contains(&old));
    Ok(())
}

/// Simulates a full disk with a 1 TiB reserve.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn leader_with_a_full_disk_transfers_leadership_every_time() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    let client = cluster.client_of_all()?;
    let set = format!("SET CONFIG 'unum_{leader}' storage.disk_reserve_bytes = {}", 1_u64 << 40);
    // A replica that publishes after the change would inherit it, and no healthy voter would remain.
    until_settings_are_published(&client, 3).await?;
    assert!(client.query(&set).await?.warnings.is_empty());
    let another = async || {
        let now = cluster.leader(1).await.ok()?;
        (now != leader).then_some(now)
    };
    until("another replica leads", another).await.with_context(|| cluster.log(leader))?;
    publisher(&client, "a").push(counter(7)).await?;

    cluster.make_leader(leader).await?;
    until("another replica leads again", another).await.with_context(|| cluster.log(leader))?;
    publisher(&client, "b").push(counter(8)).await?;
    assert_ne!(cluster.leader(1).await?, leader);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn configuring_one_replica_warns_if_a_joining_member_will_inherit_the_setting() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    until_settings_are_published(&client, 1).await?;
    client.change(Change::add_member(2.into(), &free_address()?)?).await?;
    for sql in [
        "SET CONFIG 'unum_1' storage.disk_reserve_bytes = 0",
        "UPDATE cluster_config SET value = 20000 WHERE node_id = 'unum_1' AND `key` = 'limits.table_rows_max'",
    ] {
        let warnings = client.query(sql).await?.warnings;
        let is_warned = warnings.iter().any(|warning| warning.contains("will inherit this change: unum_2;"));
        assert!(is_warned, "{sql}: {warnings:?}");
    }
    Ok(())
}

async fn until_settings_are_published(client: &Client, replicas: usize) -> anyhow::Result<()> {
    let sql = "SELECT DISTINCT node_id FROM cluster_config WHERE node_type = 'unum'";
    let published = async || client.query(sql).await.ok().filter(|rows| rows.row_count() == replicas).map(drop);
    until("all replicas have published their settings", published).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn removed_replica_exits_when_most_former_peers_are_gone() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(1).await?;
    cluster.kill(3)?;
    for id in [3, 2] {
        cluster.client(1)?.change(Change::RemoveMember { id: id.into(), force: true }).await?;
    }
    cluster.wait_until_ended(2).await?;
    cluster.spawn(3)?;
    let (_, log) = cluster.wait_until_ended(3).await?;
    assert!(log.contains("was removed"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn joining_survives_a_leader_that_hangs() -> anyhow::Result<()> {
    // The election starts only after replica 1 has forwarded the request.
    let config = "[raft]\nelection_timeout_min_ms = 1500\nelection_timeout_max_ms = 2000\n";
    let mut cluster = Cluster::start_with(3, config).await?;
    cluster.make_leader(3).await?;
    cluster.signal(3, "STOP")?;
    cluster.join(4)?;
    cluster.wait_until_answers(4).await?;
    cluster.signal(3, "CONT")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn killed_leader_is_listed_as_not_up_and_without_a_lag() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(1).await?;
    let client = cluster.client(2)?;
    reaches(&client, "SELECT status FROM replicas", &["up"; 3]).await?;

    cluster.kill(1)?;
    reaches(&client, "SELECT CONCAT(id) FROM replicas WHERE status <> 'up'", &["1"]).await?;
    let on_leader = cluster.client(cluster.leader(2).await?)?;
    reaches(&on_leader, "SELECT CONCAT(id) FROM replicas WHERE lag IS NULL", &["1"]).await
}
