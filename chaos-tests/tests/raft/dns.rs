//! Tests of replicas addressed by DNS name, including resolution failures.

use std::path::Path;
use std::time::{Duration, Instant};

use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Process, binary, free_address, until};
use unum_chaos_tests::harness::host::skip;
use unum_chaos_tests::harness::namespace::Namespace;
use unum_chaos_tests::harness::query::term;
use unum_client::Client;

/// Long timeouts prevent spurious elections on a busy machine.
const LONG_ELECTION_TIMEOUTS: &str = "[raft]\nelection_timeout_min_ms = 2000\nelection_timeout_max_ms = 3000\n";

/// An idle period longer than any election timeout.
const IDLE: Duration = Duration::from_secs(7);

/// Connections survive the loss of DNS records, and a leader failure then causes only one election.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn lost_dns_records_cause_no_disconnect_or_election() -> anyhow::Result<()> {
    if let Some(why) = Namespace::unavailable() {
        skip(&why);
        return Ok(());
    }
    let (dir, namespace) = (tempfile::tempdir()?, Namespace::new(&["mount"])?);
    let hosts = dir.path().join("hosts");
    std::fs::write(&hosts, "127.0.0.1 localhost one.unum.test two.unum.test three.unum.test\n")?;
    namespace.sh(&["mount", "--bind", &hosts.to_string_lossy(), "/etc/hosts"])?;

    let config = dir.path().join("unum.toml");
    std::fs::write(&config, LONG_ELECTION_TIMEOUTS)?;
    let three = || (0..3).map(|_| free_address()).collect::<anyhow::Result<Vec<String>>>();
    let (places, peers) = (three()?, three()?);
    let port = |place: &String| place.rsplit(':').next().unwrap_or_default().to_owned();
    let names = ["one", "two", "three"].iter().zip(&peers).enumerate();
    let members: Vec<String> =
        names.map(|(at, (name, place))| format!("{}={name}.unum.test:{}", at + 1, port(place))).collect();
    let unumd = binary("unumd")?.to_string_lossy().into_owned();
    let start = |at: usize| {
        let (id, data_dir) = ((at + 1).to_string(), dir.path().join(format!("d{at}")).to_string_lossy().into_owned());
        let http = free_address()?;
        let listen =
            ["--mysql-listen", "none", "--listen", &places[at], "--peer-listen", &peers[at], "--http-listen", &http];
        let serve = [&["serve", "--id", &id, "--data-dir", &data_dir][..], &listen].concat();
        let words = [namespace.enter(), vec![unumd.clone()], serve.into_iter().map(str::to_owned).collect()].concat();
        let words = [
            words,
            vec![
                "--initial-cluster".to_owned(),
                members.join(","),
                "--config".to_owned(),
                config.to_string_lossy().into_owned(),
            ],
        ]
        .concat();
        Process::spawn(Path::new(&words[0]), &words[1..], &dir.path().join(format!("{at}.log")))
    };
    let mut replicas: Vec<Option<Process>> = (0..3).map(|at| start(at).map(Some)).collect::<anyhow::Result<_>>()?;
    let client = Client::builder(places.clone()).timeout(Duration::from_secs(30)).build()?;
    client.init().await?;
    publisher(&client, "a").push(counter(1)).await?;
    let before = until("the term is known", async || term(&client).await.ok()).await?;

    // Overwrite in place, because the file is bind-mounted.
    std::fs::write(&hosts, "127.0.0.1 localhost\n")?;
    tokio::time::sleep(IDLE).await;
    assert_eq!(until("the term is known", async || term(&client).await.ok()).await?, before, "no election");

    let leader = until("a leader is elected", async || {
        let leader = client.query("SELECT id FROM replicas WHERE role = 'leader'").await.ok()?;
        leader.rows().next()?.get::<u64>("id").ok()
    });
    drop(replicas[leader.await? as usize - 1].take());
    until("the other replicas accept pushes", async || publisher(&client, "a").push(counter(2)).await.ok()).await?;
    let elected = until("the term is known", async || term(&client).await.ok()).await?;
    let since = Instant::now();
    while since.elapsed() < IDLE {
        assert_eq!(read_counter(&client, "a").await?, 2);
    }
    assert_eq!(until("the term is known", async || term(&client).await.ok()).await?, elected, "one election");
    Ok(())
}
