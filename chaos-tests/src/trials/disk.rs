//! Disk failure trial: on a failing or full disk, a replica stops or rejects writes in time, and no acknowledged write
//! is lost.

use std::time::Duration;

use unum_client::Error;

use super::trial::{Trial, cannot_run, case};
use crate::counter::{counter, counter_with, publisher, read_counter};
use crate::faults::disk::{hold_syncs, traced};
use crate::harness::cluster::{Cluster, until};
use crate::harness::host::{Mount, missing};
use crate::load::Load;
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "disk",
    about: "failing, slow and full disks (strace, root)",
    cases: &[
        case!(Area 120 replica_exits_on_sync_failure_without_data_loss),
        case!(Area 120 leader_with_a_slow_disk_is_replaced),
        case!(Area 120 an_overloaded_replica_raises_an_alarm_and_serves_reads),
        case!(Area 120 full_disk_rejects_pushes_but_serves_reads),
        case!(Area 120 replica_recovers_from_a_full_disk_without_a_reserve),
    ],
};

async fn replica_exits_on_sync_failure_without_data_loss(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &["strace"]))?;
    let mut cluster = Cluster::start(3).await?;
    let victim = cluster.leader(1).await?;
    assert_eq!(cluster.stop(victim)?, Some(0));
    cluster.spawn_under(victim, &traced("inject=fdatasync:error=EIO:when=60+"))?;
    cluster.wait_until_answers(victim).await?;
    let load = Load::start_spread(&cluster, 4, 2).await?;
    let (code, log) = cluster.wait_until_ended(victim).await?;
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("storage has failed; rejecting all further writes"), "{log}");
    assert!(log.contains("error: raft has stopped"), "{log}");

    let acked = load.acked();
    until("the other replicas accept pushes", async || (load.acked() > acked + 20).then_some(())).await?;
    cluster.spawn(victim)?;
    cluster.wait_until_answers(victim).await?;
    load.stop().await?.check(&cluster.client(victim)?).await
}

async fn leader_with_a_slow_disk_is_replaced(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &["strace"]))?;
    let mut cluster = Cluster::start(3).await?;
    let slow = cluster.leader(1).await?;
    let healthy = slow % 3 + 1;
    // The slow replica can fall behind the others, and then answers no reads.
    let client = cluster.client(healthy)?;
    let (mut node, mut pushed) = (publisher(&client, "a"), 0);
    let tracers = hold_syncs(&cluster, &[slow], Duration::from_millis(900)).await?;
    // The leader either transfers leadership, or stalls long enough for an election.
    while cluster.leader(healthy).await? == slow {
        pushed += 1;
        node.push(counter(pushed)).await?;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(read_counter(&client, "a").await?, pushed);
    let load = Load::start(&client, 2, 1).await?;
    let alarm = format!("SELECT value FROM alarms WHERE alarm = 'slow_disk' AND replica = {slow}");
    let is_raised = async || client.query(&alarm).await.ok().filter(|alarms| alarms.row_count() == 1).map(drop);
    until("slow_disk is raised", is_raised).await?;
    tracers.into_iter().try_for_each(|tracer| tracer.end(&cluster))?;
    let is_over = async || client.query(&alarm).await.ok().filter(|alarms| alarms.row_count() == 0).map(drop);
    until("slow_disk is cleared", is_over).await?;
    load.stop().await?.check(&client).await?;
    assert_eq!(cluster.stop(slow)?, Some(0));
    Ok(())
}

async fn an_overloaded_replica_raises_an_alarm_and_serves_reads(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &["strace"]))?;
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut publishers: Vec<_> = (0..48).map(|node| publisher(&client, &format!("n{node}"))).collect();
    for node in &mut publishers {
        node.register().await?;
    }
    let tracers = hold_syncs(&cluster, &[1], Duration::from_millis(900)).await?;
    // Two pushes fill a batch, and only a few batches are synced per second.
    let pushes = futures::future::join_all(publishers.iter_mut().map(async |node| {
        for value in 0.. {
            match node.push(counter_with(value, 60_000)).await {
                Ok(ack) => assert_eq!(ack.refused, []),
                Err(Error::Deadline { .. } | Error::OutcomeUnknown { .. }) => {}
                Err(error) => return error,
            }
        }
        unreachable!("the trial cancels this loop")
    }));
    let alarms = async |expected: usize| {
        let alarms = client.query("SELECT value FROM alarms WHERE alarm = 'overloaded'").await.ok()?;
        (alarms.row_count() == expected).then_some(())
    };
    let raised = async {
        until("overloaded is raised", async || alarms(1).await).await?;
        anyhow::Ok(client.query("SELECT * FROM cluster_counter").await.map(drop)?)
    };
    tokio::select! {
        errors = pushes => anyhow::bail!("pushes failed permanently: {errors:?}"),
        raised = raised => raised?,
    }
    tracers.into_iter().try_for_each(|tracer| tracer.end(&cluster))?;
    until("overloaded is cleared", async || alarms(0).await).await
}

async fn full_disk_rejects_pushes_but_serves_reads(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(true, &["mount"]))?;
    // Reserve 20 MiB of a 64 MiB disk. The ballast file below takes free space under the reserve.
    let config = "[storage]\ndisk_reserve_bytes = 20971520\n";
    let mut cluster = Cluster::prepare(1, config)?;
    let disk = Mount::tmpfs(&cluster.member(1).data_dir, 64)?;
    cluster.start_all().await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_millis(1_500));
    let mut pushing = publisher(&client, "a");
    pushing.push(counter(1)).await?;

    let ballast = cluster.member(1).data_dir.join("ballast");
    std::fs::write(&ballast, vec![1; 44 * 1024 * 1024])?;
    let refused = until("a push is refused", async || pushing.push(counter(2)).await.err()).await?;
    assert_eq!(refused.exit_code(), 5);
    assert!(refused.to_string().contains("less than the reserve of 20971520 bytes; free disk space"), "{refused}");
    let before = read_counter(&client, "a").await?;
    assert!(before <= 2);
    let alarm = client.query("SELECT alarm, value FROM alarms WHERE alarm = 'disk_full'").await?;
    assert_eq!(alarm.row_count(), 1);

    std::fs::remove_file(&ballast)?;
    until("pushes are accepted again", async || pushing.push(counter(3)).await.ok()).await?;
    assert_eq!(read_counter(&client, "a").await?, 3);
    assert_eq!(cluster.stop(1)?, Some(0));
    disk.unmount()
}

async fn replica_recovers_from_a_full_disk_without_a_reserve(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(true, &["mount"]))?;
    let mut cluster = Cluster::prepare(1, "[storage]\ndisk_reserve_bytes = 0\n")?;
    let disk = Mount::tmpfs(&cluster.member(1).data_dir, 64)?;
    cluster.start_all().await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(1));
    let mut pushing = publisher(&client, "a");
    pushing.push(counter(1)).await?;
    // Fill all remaining space.
    let ballast = cluster.member(1).data_dir.join("ballast");
    let mut file = std::fs::File::create(&ballast)?;
    while std::io::Write::write_all(&mut file, &[1; 4096]).is_ok() {}
    drop(file);

    let mut acked = 1;
    for value in 2.. {
        match pushing.push(counter(value)).await {
            Ok(_) => acked = value,
            Err(_) => break,
        }
        anyhow::ensure!(value < 100_000, "the disk did not fill up");
    }
    let (code, log) = cluster.wait_until_ended(1).await?;
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("storage has failed"), "{log}");

    std::fs::remove_file(&ballast)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    let found = read_counter(&cluster.client(1)?, "a").await?;
    Violation::Lost.ensure(found >= acked, || format!("{found} after {acked} was acknowledged"))?;
    assert!(found <= acked + 1, "{found} after {acked} was acknowledged");
    assert_eq!(cluster.stop(1)?, Some(0));
    disk.unmount()
}
