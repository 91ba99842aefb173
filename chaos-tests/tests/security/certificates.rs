//! Tests of certificate authentication and authorization.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Authority, Cluster, Process, Setup, WAIT_TIMEOUT, binary, run, until};
use unum_chaos_tests::harness::proxy::{self, Pipe};
use unum_client::{BackupOptions, Certificates, Client, Error};
use unum_proto::net::connector::{Secured, connect_lazy};
use unum_proto::wire::replica_client::ReplicaClient;
use unum_proto::wire::{PromisedRequest, RaftMessage};

/// The timeout for requests that are expected to fail.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

fn client(cluster: &Cluster, certificates: Option<Certificates>) -> anyhow::Result<Client> {
    Ok(Client::builder(cluster.endpoints()).timeout(WAIT_TIMEOUT).certificates(certificates).build()?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mtls_cluster_supports_failover_joins_and_renewal() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(3).await?;
    publisher(&cluster.client_of_all()?, "a").push(counter(7)).await?;
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    let other = 1 + leader % 3;
    publisher(&cluster.client(other)?, "a").push(counter(8)).await?;
    assert_eq!(read_counter(&cluster.client(other)?, "a").await?, 8);
    cluster.spawn(leader)?;
    cluster.wait_until_answers(leader).await?;
    let joined = cluster.next_id();
    cluster.choose_join_target().await?;
    cluster.join(joined)?;
    cluster.wait_until_answers(joined).await?;
    // The certificate determines the user name, not the client's claim.
    let client = cluster.client(other)?.with_user("somebody else");
    let shown = client.query("SHOW PROCESSLIST").await?;
    assert_eq!(shown.rows().next().expect("the client's own session").get::<String>("User")?, "root");

    // A renewed certificate is served without a restart.
    let shown = async || -> anyhow::Result<Vec<u8>> {
        let socket = TcpStream::connect(&cluster.member(other).addr).await?;
        let stream = authority.operator()?.connect(None, socket).await?;
        let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        Ok(shown.expect("the server presents a certificate").to_vec())
    };
    let before = shown().await?;
    authority.issue(&format!("replica/{other}"))?;
    cluster.signal(other, "HUP")?;
    until("the server presents the new certificate", async || shown().await.ok().filter(|now| *now != before)).await?;

    // A certificate near expiry raises an alarm that every replica shows.
    let told = async || -> Option<String> {
        let told =
            cluster.client(joined).ok()?.query("SELECT * FROM alarms WHERE alarm = 'certificate_ends'").await.ok()?;
        told.rows().next()?.get("message").ok()
    };
    assert_eq!(told().await, None);
    authority.issue_for(&format!("replica/{other}"), 9)?;
    cluster.signal(other, "HUP")?;
    let message = until("the expiry is reported", told).await?;
    assert!(message.contains("expires in 215 hours") && message.contains("unum cert issue"), "{message}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_foreign_and_mismatched_certificates_are_rejected() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(1).await?;
    let others = Authority::make(&cluster.dir().join("others"))?;
    let error = client(&cluster, None)?.query("SELECT 1").await.unwrap_err();
    assert!(matches!(&error, Error::NotPermitted(why) if why.contains("--certs DIR")), "{error}");
    let error =
        client(&cluster, Some(others.operator()?))?.with_timeout(REQUEST_TIMEOUT).query("SELECT 1").await.unwrap_err();
    let got_nowhere =
        matches!(error, Error::Unreachable { .. } | Error::Deadline { .. } | Error::OutcomeUnknown { .. });
    assert!(got_nowhere, "{error}");
    // An agent may push only for its own node.
    let agent = client(&cluster, Some(authority.certificates("node/test/a")?))?;
    let key = unum_client::NodeKey::parse("test", "a")?;
    let node = unum_client::NodeDescription::new(key);
    assert_eq!(publisher(&agent, "a").node().key, node.key, "the tests' nodes have another type");
    publisher(&agent, "a").push(counter(7)).await?;
    for refused in [
        publisher(&agent, "b").push(counter(7)).await.map(drop),
        agent.query("SELECT 1").await.map(drop),
        agent.change(unum_client::Change::RemoveNode { node: node.key.clone() }).await.map(drop),
    ] {
        assert!(matches!(refused, Err(Error::NotPermitted(_))), "{refused:?}");
    }
    assert_eq!(read_counter(&cluster.client(1)?, "a").await?, 7);

    // Only replicas may use the peer port, each under its own ID.
    let promised = async |certificates: Certificates| -> Result<(), Status> {
        let mut replica = ReplicaClient::new(peer(&cluster, certificates));
        let cluster_id = cluster_id(&cluster).await;
        replica.promised(PromisedRequest { cluster_id }).await.map(drop)
    };
    promised(authority.certificates("replica/2")?).await?;
    for stranger in [authority.operator()?, others.certificates("replica/2")?] {
        // The certificate is rejected after the client's handshake completes, so the error code varies.
        let code = promised(stranger).await.unwrap_err().code();
        assert!(matches!(code, Code::Unavailable | Code::Cancelled | Code::Unknown | Code::Internal), "{code}");
    }
    let message = RaftMessage { cluster_id: cluster_id(&cluster).await, from: 1, ..RaftMessage::default() };
    let lied = ReplicaClient::new(peer(&cluster, authority.certificates("replica/2")?)).vote(message).await;
    assert_eq!(lied.unwrap_err().code(), Code::PermissionDenied);

    // Omitting `--certs` must not disable authentication on a secured cluster.
    assert_eq!(cluster.stop(1)?, Some(0));
    let args = cluster.serve_args(1);
    let at = args.iter().position(|arg| arg == "--certs").expect("--certs is present");
    let open = [&args[..at], &args[at + 2..]].concat();
    for (args, why) in [
        (open, "start the replica with --certs as before"),
        (
            [&args[..=at], &[authority.issue("replica/2")?.display().to_string()], &args[at + 2..]].concat(),
            "this is replica 1",
        ),
    ] {
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let refused = run(&binary("unumd")?, &args, "")?;
        assert!(refused.code == Some(78) && refused.stderr.contains(why), "{refused:?}");
    }
    Ok(())
}

fn peer(cluster: &Cluster, certificates: Certificates) -> tonic::transport::Channel {
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.member(1).peer_addr)).expect("an address");
    connect_lazy(&endpoint, WAIT_TIMEOUT, Some(Secured { certificates, to: None }))
}

async fn cluster_id(cluster: &Cluster) -> u64 {
    let status = cluster.client(1).expect("an address").status().await.expect("the replica responds");
    status.cluster_id.expect("the cluster is bootstrapped").get()
}

/// Uses the commands from docs/operate/SECURITY.md.
#[tokio::test(flavor = "multi_thread")]
async fn agent_authenticates_with_a_node_certificate() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let certs = authority.issue("node/tikv/tikv_1")?.display().to_string();
    let endpoints = cluster.endpoints().join(",");
    let agent = ["agent", "--node-type", "tikv", "--id", "tikv_1", "--endpoints", &endpoints, "--certs", &certs];
    let state = ["--state-dir", &cluster.dir().join("state").display().to_string()].map(str::to_owned);
    let args: Vec<String> = agent.iter().map(|arg| (*arg).to_owned()).chain(state).collect();
    let _agent = Process::spawn(&binary("unum")?, &args, &cluster.dir().join("agent.log"))?;
    let client = cluster.client(1)?;
    let is_published = async || {
        let found = client.query("SELECT 1 FROM cluster_node_infos WHERE id = 'tikv_1'").await.ok()?;
        (found.row_count() == 1).then_some(())
    };
    until("the agent is published", is_published).await
}

/// Starts a TCP proxy that records all traffic.
async fn recorded(to: String) -> anyhow::Result<(String, Arc<Mutex<Vec<u8>>>)> {
    async fn pass(Pipe { mut from, mut to }: Pipe, seen: Arc<Mutex<Vec<u8>>>) -> std::io::Result<()> {
        let mut part = vec![0; 64 * 1024];
        loop {
            let read = from.read(&mut part).await?;
            if read == 0 {
                return to.shutdown().await;
            }
            seen.lock().expect("the lock is not poisoned").extend_from_slice(&part[..read]);
            to.write_all(&part[..read]).await?;
        }
    }
    let seen = Arc::<Mutex<Vec<u8>>>::default();
    let all = Arc::clone(&seen);
    let handle = move |requests, replies| {
        tokio::spawn(pass(requests, Arc::clone(&all)));
        tokio::spawn(pass(replies, Arc::clone(&all)));
    };
    Ok((proxy::start(to, handle).await?, seen))
}

/// Whether any file under `dir` contains `bytes`.
fn any_file_contains(dir: &Path, bytes: &[u8]) -> anyhow::Result<bool> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let found = match path.is_dir() {
            true => any_file_contains(&path, bytes)?,
            // Ignore files that are deleted during the scan.
            false => std::fs::read(&path).is_ok_and(|all| memchr::memmem::find(&all, bytes).is_some()),
        };
        if found {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Sets passwords while a node is online and offline. Returns the places where they leaked.
async fn password_leaks(certificates: bool) -> anyhow::Result<Vec<&'static str>> {
    const NODE: &str = "basic-tikv-0.basic-tikv-peer.tidb-cluster.svc.cluster.local";
    const PASSWORDS: [&str; 2] = ["canary-while-there", "canary-while-away"];
    let mut cluster = Cluster::prepare_with(Setup { certificates, ..Setup::plain(3, "") })?;
    cluster.start_all().await?;
    let own = tempfile::tempdir()?;
    let file = own.path().join("a.toml");
    std::fs::write(&file, "[db]\npassword = \"first\"\n")?;
    let (address, wire) = recorded(cluster.member(1).addr.clone()).await?;
    let mut args = vec!["agent".to_owned(), "--node-type=tikv".to_owned(), format!("--id={NODE}")];
    args.extend([format!("--endpoints={address}"), format!("--config-file={}", file.display())]);
    args.extend([format!("--state-dir={}", own.path().join("state").display()), "--interval=200ms".to_owned()]);
    let shown = match &cluster.authority {
        Some(authority) => {
            args.push(format!("--certs={}", authority.issue(&format!("node/tikv/{NODE}"))?.display()));
            Some(authority.operator()?)
        }
        None => None,
    };
    let client = Client::builder([&address]).certificates(shown).build()?;
    let log = own.path().join("agent.log");
    let agent = || Process::spawn(&binary("unum")?, &args, &log);
    let set = async |password: &str, options: &str| {
        client.query(&format!("SET CONFIG tikv db.password = '{password}' {options}")).await
    };
    let is_applied = async |password: &str| {
        let states =
            client.query("SELECT state FROM config_change_nodes ORDER BY change_id DESC LIMIT 1").await.ok()?;
        let state: String = states.rows().next()?.get("state").ok()?;
        (state == "applied" && std::fs::read_to_string(&file).ok()?.contains(password)).then_some(())
    };
    let first = agent()?;
    // The statement is rejected until the agent has published its key.
    until("the password change is accepted", async || set(PASSWORDS[0], "").await.ok()).await?;
    until("the setting is applied", async || is_applied(PASSWORDS[0]).await).await?;
    anyhow::ensure!(first.terminate(WAIT_TIMEOUT)? == Some(0), "the agent exits");
    set(PASSWORDS[1], "").await?;
    let _second = agent()?;
    until("the second password is applied", async || is_applied(PASSWORDS[1]).await).await?;

    let backup = cluster.dir().join("unum.backup");
    client.backup(BackupOptions::default(), std::fs::File::create(&backup)?).await?;
    let mut seen = Vec::new();
    for password in PASSWORDS.map(str::as_bytes) {
        let wire = wire.lock().expect("the lock is not poisoned");
        // Search the data directories, the logs and the backup.
        seen.extend(any_file_contains(cluster.dir(), password)?.then_some("a file"));
        seen.extend(memchr::memmem::find(&wire, password).map(|_| "the wire"));
        seen.extend(memchr::memmem::find(&std::fs::read(&log)?, password).map(|_| "the agent's log"));
    }
    Ok(seen)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn secret_setting_is_readable_only_by_its_node() -> anyhow::Result<()> {
    let (closed, open) = tokio::try_join!(password_leaks(true), password_leaks(false))?;
    assert!(closed.is_empty(), "{closed:?}");
    // Control: without certificates, the same search finds the passwords.
    assert_eq!(open, ["a file", "the wire", "a file", "the wire"]);
    Ok(())
}

#[test]
fn debug_output_omits_private_keys() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let authority = Authority::make(&dir.path().join("authority"))?;
    let shown = format!("{:?}", authority.certificates("replica/1")?);
    assert!(shown.contains("Issuer") && !shown.contains("PRIVATE KEY"), "{shown}");
    Ok(())
}
