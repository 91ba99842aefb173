//! Tests of the HTTP API with scripts and curl.

use std::path::Path;

use unum_chaos_tests::harness::cluster::{Cluster, Process, Setup, binary, run, until};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::namespace::Namespace;
use unum_chaos_tests::harness::{source_path, third_party};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn http_api_matches_its_specification() -> anyhow::Result<()> {
    let cluster = third_party::cluster_with_a_node().await?;
    let script = &source_path("chaos-tests/tests/clients/http_clients/clients.py");
    third_party::python(script, &[&format!("http://{}", cluster.member(1).http_addr)])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn curl_authenticates_over_tls_by_password_and_certificate() -> anyhow::Result<()> {
    if run(Path::new("curl"), &["--version"], "").is_err() {
        skip("curl is not installed");
        return Ok(());
    }
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let root = cluster.client_of_all()?;
    root.query("CREATE USER ann IDENTIFIED BY 'correct: horse'").await?;
    root.query("GRANT reader TO ann").await?;
    let authority = cluster.authority.clone().expect("the cluster has a CA");
    let dir = authority.issue("user/root")?;
    let file = |name: &str| dir.join(name).to_string_lossy().into_owned();
    let (ca, certificate, key) = (file("replicas-authority.pem"), file("certificate.pem"), file("key.pem"));
    let url = format!("https://{}/v1/query?format=csv", cluster.member(1).http_addr);
    let ask = |more: &[&str]| {
        let said =
            run(Path::new("curl"), &[&["-sS", "-w", " %{http_code}", "--cacert", &ca, &url], more].concat(), "")?;
        anyhow::ensure!(said.code == Some(0), "{said:?}");
        Ok(said.stdout)
    };
    let who = ["-d", "SELECT CURRENT_USER() AS who"];
    // The second request uses the cached login.
    for _ in 0..2 {
        assert_eq!(ask(&[&["-u", "ann:correct: horse"], &who[..]].concat())?, "who\r\nann\r\n 200");
    }
    assert_eq!(ask(&[&["--cert", &certificate, "--key", &key], &who[..]].concat())?, "who\r\nroot\r\n 200");
    for wrong in [&["-u", "ann:wrong"][..], &["-u", "nobody:wrong"], &["-H", "Authorization: Bearer x"], &[]] {
        let refused = ask(&[wrong, &who[..]].concat())?;
        assert!(refused.ends_with(" 401") && refused.contains("28000"), "{refused}");
    }
    let denied = ask(&["-u", "ann:correct: horse", "-d", "CREATE USER eve"])?;
    assert!(denied.ends_with(" 403"), "{denied}");
    root.query("ALTER USER ann IDENTIFIED BY 'another one'").await?;
    let changed = ask(&[&["-u", "ann:correct: horse"], &who[..]].concat())?;
    assert!(changed.ends_with(" 401"), "{changed}");
    // Health probes need no certificate.
    let ready = run(Path::new("curl"), &["-sS", &format!("http://{}/readyz", cluster.member(1).http_addr)], "")?;
    assert_eq!(ready.stdout, "ready\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn without_authentication_remote_hosts_can_use_health_probes_but_not_sql() -> anyhow::Result<()> {
    // Both addresses exist only in the test's network namespace.
    const SERVER: &str = "192.0.2.1";
    const OTHER: &str = "192.0.2.2";
    if let Some(why) = Namespace::unavailable().or_else(|| missing(true, &["ip", "curl"])) {
        skip(&why);
        return Ok(());
    }
    let network = Namespace::new(&["net"])?;
    network.sh(&["ip", "link", "set", "lo", "up"])?;
    for address in [SERVER, OTHER] {
        network.sh(&["ip", "address", "add", address, "dev", "lo"])?;
    }
    let dir = tempfile::tempdir()?;
    let serve = |flags: &str| {
        let mut words = network.enter();
        words.push(binary("unumd")?.display().to_string());
        words.extend(format!("serve --single {flags} --data-dir").split(' ').map(str::to_owned));
        words.push(dir.path().join("data").display().to_string());
        Process::spawn(Path::new(&words[0]), &words[1..], &dir.path().join("unumd.log"))
    };
    let get = |from: &str, path: &str| {
        let url = format!("http://{SERVER}:7401{path}");
        let args = ["-s", "--noproxy", "*", "-w", " %{http_code}", "--interface", from, &url];
        String::from_utf8(network.command("curl").args(args).output().unwrap().stdout).unwrap()
    };
    let alarms = "/v1/query?sql=SELECT+*+FROM+alarms";

    let replica = serve("--http-listen 0.0.0.0:7401")?;
    until("the replica is ready", async || get(OTHER, "/readyz").ends_with(" 200").then_some(())).await?;
    assert!(get(OTHER, "/metrics").ends_with(" 200"));
    let rejected = get(OTHER, alarms);
    assert!(rejected.ends_with(" 403") && rejected.contains("--certs"), "{rejected}");
    let local = get(SERVER, alarms);
    assert!(local.ends_with(" 200") && !local.contains("insecure"), "{local}");
    replica.kill()?;

    let replica = serve("--http-listen 0.0.0.0:7401 --insecure")?;
    until("the replica is ready", async || get(OTHER, "/readyz").ends_with(" 200").then_some(())).await?;
    let allowed = get(OTHER, alarms);
    assert!(allowed.ends_with(" 200") && allowed.contains("insecure"), "{allowed}");
    replica.kill()?;

    for flag in ["--listen", "--peer-listen", "--mysql-listen"] {
        let mut replica = serve(&format!("{flag} {SERVER}:7500"))?;
        let (code, log) = until("the replica exits", async || replica.ended().unwrap()).await?;
        assert!(code == Some(78) && log.contains(&format!("{flag} {SERVER}:7500")), "{log}");
    }
    Ok(())
}
