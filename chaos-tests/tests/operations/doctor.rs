//! Tests of `unum doctor` against clusters with real faults.

use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Setup, binary, run, until};
use unum_chaos_tests::harness::host::{shifted_clock, skip};
use unum_chaos_tests::harness::proxy;
use unum_chaos_tests::harness::release::connection_flags;

const CHECKS: [&str; 7] = ["quorum", "versions", "clocks", "peer latency", "disk", "certificates", "other alarms"];

/// Raft timeouts that a busy test machine meets.
const RELAXED: &str =
    "[raft]\nheartbeat_interval_ms = 300\nelection_timeout_min_ms = 1000\nelection_timeout_max_ms = 2000\n";

/// Runs the command once, after `prefix`, and checks the form of its output.
fn doctor(prefix: &[&str], flags: &[String]) -> Finished {
    let program = binary("unum").unwrap().display().to_string();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let done = run(Path::new("env"), &[prefix, &[&program, "doctor", "--timeout=2s"], &flags].concat(), "").unwrap();
    let lines: Vec<_> = done.stdout.lines().collect();
    for (index, line) in lines.iter().enumerate() {
        if ["FAILED", "UNKNOWN", "WARNING"].iter().any(|label| line.starts_with(label)) {
            assert!(lines[index + 1].trim_start().starts_with("remedy: "), "{done:#?}");
        }
    }
    assert!(CHECKS.iter().all(|check| done.stdout.contains(&format!(" {check}  "))), "{done:#?}");
    done
}

/// Whether there is a line with this label and check that contains `text`.
fn has(done: &Finished, (label, check, text): (&str, &str, &str)) -> bool {
    done.stdout.lines().any(|line| line.starts_with(&format!("{label:<9}{check}")) && line.contains(text))
}

/// Repeats the command until it exits with `code` and prints all `expected` lines.
async fn expect(prefix: &[&str], flags: &[String], code: i32, expected: &[(&str, &str, &str)]) -> Finished {
    let mut last = None;
    let found = until("the report is as expected", async || {
        let done = last.insert(doctor(prefix, flags));
        (done.code == Some(code) && expected.iter().all(|line| has(done, *line))).then(|| done.clone())
    });
    let found = found.await;
    found.unwrap_or_else(|_| panic!("expected exit code {code} and {expected:?}, but got {last:#?}"))
}

fn assert_nothing_passed(done: &Finished) {
    assert!(done.stdout.lines().all(|line| !line.starts_with("ok") && !line.starts_with("skipped")), "{done:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn reports_each_stage_from_bootstrap_to_total_outage() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(3, RELAXED)?;
    (1..=3).try_for_each(|id| cluster.spawn(id))?;
    // Pass only one endpoint, so that `unum doctor` must discover the other members.
    let flags = [format!("--endpoints={}", cluster.member(1).addr)];
    assert_nothing_passed(&expect(&[], &flags, 1, &[("FAILED", "quorum", "not bootstrapped")]).await);

    cluster.bootstrap().await?;
    let healthy = [
        ("ok", "quorum", "voters: 3, failures tolerated: 1"),
        ("ok", "versions", env!("CARGO_PKG_VERSION")),
        ("ok", "clocks", "replica 3"),
        ("ok", "peer latency", ""),
        ("ok", "disk", ""),
        ("skipped", "certificates", "does not use TLS"),
        ("ok", "other alarms", ""),
    ];
    expect(&[], &flags, 0, &healthy).await;

    let (client, reserve) = (cluster.client(1)?, "SET CONFIG 'unum_1' storage.disk_reserve_bytes = 1099511627776");
    until("replica 1 has published its settings", async || client.query(reserve).await.ok()).await?;
    let full = ("FAILED", "disk", "replica 1 reports disk_full");
    let space = rustix::fs::statvfs(cluster.dir())?;
    let can_fill = space.f_bavail * space.f_frsize < 1 << 40;
    if can_fill {
        expect(&[], &flags, 1, &[full, healthy[0]]).await;
    } else {
        skip("the disk has more free space than the largest reserve");
    }

    cluster.kill(3)?;
    let one_down = [
        ("FAILED", "quorum", "replica 3 does not respond"),
        ("FAILED", "quorum", "reports silent: replica 3"),
        ("UNKNOWN", "clocks", "replica 3"),
    ];
    assert_nothing_passed(&expect(&[], &flags, 1, &one_down).await);

    // A stopped process accepts connections but never replies.
    cluster.signal(2, "STOP")?;
    let no_quorum = [("FAILED", "quorum", "a linearizable read failed"), ("UNKNOWN", "disk", "replica 2, 3")];
    let done = expect(&[], &flags, 1, &no_quorum).await;
    assert_nothing_passed(&done);
    assert!(done.stdout.contains("2 of the 3 voters") && has(&done, full) == can_fill, "{done:#?}");

    cluster.kill(1)?;
    assert_nothing_passed(&expect(&[], &flags, 3, &[("FAILED", "quorum", "Connection refused")]).await);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn detects_endpoints_of_different_clusters() -> anyhow::Result<()> {
    let (one, other) = (Cluster::start(1).await?, Cluster::start(1).await?);
    let flags = [format!("--endpoints={},{}", one.member(1).addr, other.member(1).addr)];
    expect(&[], &flags, 1, &[("FAILED", "quorum", "conflicting cluster IDs")]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn detects_clock_skew() -> anyhow::Result<()> {
    if let Some(why) = Setup::clocks_unavailable() {
        skip(&why);
        return Ok(());
    }
    let mut cluster = Cluster::prepare_with(Setup { clocks: true, ..Setup::plain(2, RELAXED) })?;
    cluster.start_all().await?;
    let flags = connection_flags(&cluster)?;
    cluster.set_clock(2, 5)?;
    let done = expect(&[], &flags, 1, &[("FAILED", "clocks", "the replicas differ by")]).await;
    assert!(["replica 2 +299.", "replica 2 +300."].iter().any(|offset| done.stdout.contains(offset)), "{done:#?}");
    cluster.set_clock(1, 5)?;
    expect(&[], &flags, 0, &[("WARNING", "clocks", "this host differs")]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn detects_expiring_certificates() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let flags = connection_flags(&cluster)?;
    expect(&[], &flags, 0, &[("ok", "certificates", ""), ("skipped", "peer latency", "one member")]).await;
    assert_nothing_passed(&expect(&[], &flags[..1], 3, &[("FAILED", "quorum", "authentication required")]).await);

    for (offset, code, status, text) in
        [("+350d", 0, "WARNING", "this client's certificate expires"), ("+400d", 4, "FAILED", "expired at")]
    {
        if let Some(clock) = shifted_clock(offset) {
            expect(&clock.each_ref().map(String::as_str), &flags, code, &[(status, "certificates", text)]).await;
        }
    }

    authority.issue_for("replica/1", 2)?;
    cluster.signal(1, "HUP")?;
    expect(&[], &flags, 0, &[("WARNING", "certificates", "replica 1 reports certificate_ends")]).await;
    Ok(())
}

/// Starts a TCP proxy that delays everything sent to `to`, and returns its address.
async fn slow_proxy(to: String, delay: Duration) -> anyhow::Result<String> {
    proxy::start(to, move |mut requests, replies| {
        tokio::spawn(replies.copy());
        tokio::spawn(async move {
            let mut buffer = vec![0; 1 << 20];
            while let read @ 1.. = requests.from.read(&mut buffer).await? {
                tokio::time::sleep(delay).await;
                requests.to.write_all(&buffer[..read]).await?;
            }
            std::io::Result::Ok(())
        });
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn detects_peer_latency() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(2, RELAXED)?;
    let peers = cluster.peers();
    let slow = slow_proxy(peers[1].clone(), Duration::from_millis(210)).await?;
    cluster.route_peers_through(&[peers[0].clone(), slow]);
    (1..=2).try_for_each(|id| cluster.spawn(id))?;
    cluster.bootstrap().await?;
    let expected = [("FAILED", "peer latency", "replica 1 reports peer_latency")];
    let done = expect(&[], &connection_flags(&cluster)?, 1, &expected).await;
    assert!(done.stdout.contains("WAN preset"), "{done:#?}");
    Ok(())
}
