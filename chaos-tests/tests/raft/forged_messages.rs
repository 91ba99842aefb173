//! Tests of invalid and forged Raft messages between replicas.

use std::sync::Arc;
use std::time::{Duration, Instant};

use unum_chaos_tests::byzantine::{Append, Forgery, Member, Payload, Vote, VoteRequest, encoded, snapshot_head};
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;

/// An upper bound on the term that honest replicas reach during a test.
const TERM_MAX: u64 = 1_000;

/// Checks that all replicas run, serve reads and pushes, and have not adopted a forged term.
async fn verify_healthy(cluster: &mut Cluster, value: i64) -> anyhow::Result<()> {
    let ids: Vec<u64> = cluster.members.iter().map(|member| member.id).collect();
    for id in ids {
        if let Some((code, log)) = cluster.ended(id)? {
            anyhow::bail!("replica {id} has ended with {code:?}:\n{log}");
        }
        cluster.wait_until_answers(id).await?;
        publisher(&cluster.client(id)?, "a").push(counter(value)).await?;
        anyhow::ensure!(read_counter(&cluster.client(id)?, "a").await? == value, "replica {id} does not have {value}");
    }
    let term = cluster.term().await?;
    anyhow::ensure!(term < TERM_MAX, "the cluster is in term {term}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn impossible_terms_are_rejected_and_not_persisted() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let member = Member::join(&mut cluster, false).await?;
    for to in 1..=3 {
        // Send as a non-member and as members.
        for from in [9, member.id, 1 + to % 3] {
            let mut forger = member.connect_as(&cluster, from, to).await?;
            let why = if from == 9 { "not a known cluster member" } else { "exceeds the highest possible term" };
            for term in [u64::MAX, u64::MAX - 1, 1 << 48, 1 << 40, 1 << 30] {
                let vote = Vote { term, replica: from, leads: true };
                assert_fails(forger.append(encoded(&Append::heartbeat(vote))).await, why);
                let candidacy =
                    VoteRequest { vote: Vote { leads: false, ..vote }, last: Some((term, 1 << 40)), transfer: true };
                assert_fails(forger.vote(encoded(&candidacy)).await, why);
                assert_fails(forger.pre_vote(encoded(&candidacy)).await, why);
                assert_fails(
                    forger.snapshot(Some(snapshot_head(vote, (term, 1 << 40), &[from])), Vec::new()).await,
                    why,
                );
            }
        }
    }
    verify_healthy(&mut cluster, 1).await?;
    // No forged term was persisted.
    for id in 1..=3 {
        assert_eq!(cluster.stop(id)?, Some(0));
    }
    cluster.start_all().await?;
    verify_healthy(&mut cluster, 2).await
}

/// The forger raises its term gradually, like a legitimately elected member.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn forged_leader_cannot_displace_a_healthy_one() -> anyhow::Result<()> {
    const LIES_FOR: Duration = Duration::from_secs(3);
    let mut cluster = Cluster::start(3).await?;
    // The forger is a voter, and confirms its claim of leadership when asked.
    let member = Arc::new(Member::join(&mut cluster, true).await?);
    let leader = cluster.leader(1).await?;
    let term = cluster.term().await?;
    let (follower, other) = (1 + leader % 3, 1 + (leader + 1) % 3);
    let mut lies = Vec::new();
    for (from, to) in
        [(follower, leader), (follower, other), (member.id, leader), (member.id, follower), (member.id, other)]
    {
        let mut forger = member.connect_as(&cluster, from, to).await?;
        let member = Arc::clone(&member);
        lies.push(tokio::spawn(async move {
            let until = Instant::now() + LIES_FOR;
            for term in term + 1.. {
                let vote = Vote { term, replica: forger.from, leads: true };
                member.claim(vote);
                // The response is irrelevant.
                let _ = forger.append(encoded(&Append::heartbeat(vote))).await;
                if Instant::now() > until {
                    return;
                }
            }
        }));
    }
    let mut served = 0;
    while !lies.iter().all(tokio::task::JoinHandle::is_finished) {
        // A busy machine may cause a brief election, but a forger's win would block pushes forever.
        let client = cluster.client(leader)?.with_timeout(Duration::from_secs(10));
        publisher(&client, "a").push(counter(served)).await?;
        served += 1;
    }
    assert!(served > 0);
    verify_healthy(&mut cluster, served).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn forged_status_reports_from_one_peer_do_not_stop_any_replica() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let member = Member::join(&mut cluster, false).await?;
    let leader = cluster.leader(1).await?;
    for to in 1..=3 {
        let from = 1 + to % 3;
        let mut forger = member.connect_as(&cluster, from, to).await?;
        // Claim that the receiver has a different data directory.
        forger.to_store = 5;
        let vote = Vote { term: 1, replica: from, leads: true };
        assert_fails(forger.append(encoded(&Append::heartbeat(vote))).await, "registered with another data directory");
        // Report a different state hash at every recent revision.
        let revision = cluster.client(to)?.status().await?.revision;
        for revision in revision.saturating_sub(20)..=revision {
            let _ = forger.report(revision, 1, Vec::new()).await;
        }
    }
    // Register data directories for future replica IDs.
    let follower = 1 + leader % 3;
    let mut forger = member.connect_as(&cluster, follower, leader).await?;
    let _ = forger.report(0, 0, (4..10_000).map(|replica| (replica, 1)).collect()).await;
    verify_healthy(&mut cluster, 1).await?;
    let newcomer = cluster.next_id();
    cluster.join(newcomer)?;
    cluster.wait_until_answers(newcomer).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_decompression_bomb_is_rejected_in_bounded_memory() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let member = Member::join(&mut cluster, false).await?;
    let leader = cluster.leader(1).await?;
    let (term, follower) = (cluster.term().await?, 1 + leader % 3);
    let mut forger = member.connect_as(&cluster, leader, follower).await?;
    let vote = Vote { term, replica: leader, leads: true };
    let head = snapshot_head(vote, (term, 1 << 40), &[1, 2, 3]);
    let bomb = bomb()?;
    assert_fails(
        forger.snapshot(Some(head.clone()), vec![bomb.clone()]).await,
        "a record of 8589934592 bytes; the limit",
    );
    assert_fails(forger.snapshot(None, vec![bomb]).await, "the first chunk has no header");
    let memory = cluster.metric(follower, "process_resident_memory_bytes");
    assert!(memory.is_some_and(|bytes| bytes < f64::from(1 << 30)), "{memory:?} bytes");
    verify_healthy(&mut cluster, 1).await
}

/// A snapshot of a few hundred kilobytes whose first record is 8 GiB of zeros.
fn bomb() -> anyhow::Result<Vec<u8>> {
    const ZEROS: usize = 64 << 20;
    const GIGABYTES: usize = 8;
    // Concatenated zstd frames decode as one stream.
    let frame = zstd::stream::encode_all(&vec![0; ZEROS][..], 1)?;
    // The revision, the state hash and the record's length.
    let head = postcard::to_extend(&(0_u64, 0_u64, GIGABYTES << 30), Vec::new())?;
    Ok([vec![3], zstd::stream::encode_all(&head[..], 1)?, frame.repeat((GIGABYTES << 30) / ZEROS)].concat())
}

/// Encodes a log command that pushes one row of `values` into a one-column table.
fn push_of(node: &str, values: &[i64]) -> Vec<u8> {
    const TEXT: u8 = 4;
    const INT64: u8 = 2;
    let key = ("test", node, "", "", Vec::<(&str, &str)>::new(), 15_000u32);
    let schema = ("odd", vec![("a", TEXT, true, "")]);
    let row: Vec<(u8, i64)> = values.iter().map(|value| (INT64, *value)).collect();
    let push = (key, 1u64, 1u64, vec![(schema, vec![row], 0i64)], Vec::<(&str, &str)>::new(), false);
    let pushes = (0u8, 0i64, vec![(push, 7u64)]);
    postcard::to_extend(&pushes, vec![1, 0]).expect("the message is serializable")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn invalid_commands_have_no_effect_and_cause_no_crash_loop() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let member = Member::join(&mut cluster, false).await?;
    let leader = cluster.leader(1).await?;
    let mut forger = member.connect_as(&cluster, 1 + leader % 3, leader).await?;
    for garbage in [&[][..], &[1, 0], &[1, 0, 99], &[200, 0, 1], &[3, 0, 1, 2, 3], &[3, 1, 0x28, 0xb5, 0x2f, 0xfd]] {
        let why = if garbage.first() == Some(&200) { "format version 200" } else { "malformed command" };
        assert_fails(forger.propose(garbage.to_vec()).await, why);
    }
    // These commands decode, so they are replicated.
    for (node, values) in [("wide", &[1, 2, 3][..]), ("narrow", &[]), ("other type", &[1]), ("UPPER", &[1])] {
        // The response is irrelevant.
        let _ = forger.propose(push_of(node, values)).await;
    }
    verify_healthy(&mut cluster, 1).await?;
    let rows = cluster.client(1)?.query("SELECT * FROM nodes WHERE node_type = 'test' AND id <> 'a'").await?;
    assert_eq!(rows.row_count(), 0, "{rows:?}");
    for id in 1..=3 {
        cluster.kill(id)?;
    }
    cluster.start_all().await?;
    verify_healthy(&mut cluster, 2).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn forged_appends_cannot_overwrite_committed_entries() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let member = Member::join(&mut cluster, false).await?;
    let leader = cluster.leader(1).await?;
    let (term, follower) = (cluster.term().await?, 1 + leader % 3);
    let mut forger = member.connect_as(&cluster, leader, follower).await?;
    let last = cluster.client(follower)?.status().await?.revision;
    let vote = Vote { term, replica: leader, leads: true };
    forger.append(encoded(&Append::heartbeat(vote))).await?;
    // Overwriting a committed entry is answered as a Raft conflict and changes nothing.
    let entries = vec![((term, last + 1), Payload::Blank)];
    forger.append(encoded(&Append { vote, after: Some((0, last)), entries, committed: Some((term, last)) })).await?;
    for (after, entry) in [
        // A gap in the log, a decreasing term and an index overflow.
        (Some((term, last)), (term, last + 2)),
        (Some((term, last)), (term - 1, last + 1)),
        (Some((term, u64::MAX)), (term, 0)),
        (None, (0, 1)),
    ] {
        let append = Append { vote, after, entries: vec![(entry, Payload::Blank)], committed: Some((term, last)) };
        let answer = forger.append(encoded(&append)).await;
        assert_fails(answer, "invalid peer message: log entry");
    }
    // An undecodable entry must stay out of the log, or it would fail every restart.
    let newer = Payload::Command(vec![200, 0, 1]);
    let append = Append { vote, after: Some((term, last)), entries: vec![((term, last + 1), newer)], committed: None };
    assert_fails(forger.append(encoded(&append)).await, "format version 200");
    verify_healthy(&mut cluster, 1).await
}

/// Sends random forged messages while the leader is killed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn cluster_survives_forged_messages_during_failover() -> anyhow::Result<()> {
    const LIES_FOR: Duration = Duration::from_secs(3);
    let mut cluster = Cluster::start(4).await?;
    let lies = Forgery::begin(&mut cluster, 1).await?;
    tokio::time::sleep(LIES_FOR).await;
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    tokio::time::sleep(LIES_FOR).await;
    cluster.spawn(leader)?;
    lies.end(&cluster).await?;
    verify_healthy(&mut cluster, 1).await
}
