//! Tests that a secured cluster denies every unauthorized RPC on both ports.
//!
//! Callers present no certificate, an expired, revoked or untrusted one, or an agent's.

use std::path::Path;
use std::time::Duration;

use tonic::Code;
use tonic::transport::Endpoint;
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Authority, Cluster, Setup, binary, run, until};
use unum_chaos_tests::harness::host::shifted_clock;
use unum_chaos_tests::harness::source_path;
use unum_client::{BackupOptions, Certificates, Change, Client, EnrollmentScope, Error, NodeKey};
use unum_proto::net::connector::{Secured, connect_lazy};
use unum_proto::wire;
use unum_proto::wire::config_client::ConfigClient;
use unum_proto::wire::ingest_client::IngestClient;

use crate::catalog::robustness::connections::Raw;

/// The methods that need no authentication, because they establish it.
const OPEN: &[&str] = &["Access/Enroll", "Access/LogIn"];
/// The methods that an agent may call for its own node.
const AGENT_METHODS: &[&str] = &[
    "Access/Enroll",
    "Access/LogIn",
    "Access/Renew",
    "Admin/Status",
    "Collectors/Watch",
    "Config/Report",
    "Config/Watch",
    "Ingest/Publish",
    "Ingest/Register",
    "Ingest/Presence",
    "Ingest/Release",
    "Sessions/ReportKill",
    "Sessions/WatchKills",
    "Settings/Read",
    "Tables/Describe",
    "Tables/FindTextColumns",
];

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Every gRPC method in the proto files, as `Service/Method`.
fn methods() -> anyhow::Result<Vec<String>> {
    let mut methods = Vec::new();
    for file in std::fs::read_dir(source_path("proto/proto/unum/v1"))? {
        let mut service = String::new();
        for line in std::fs::read_to_string(file?.path())?.lines() {
            let words: Vec<&str> = line.split([' ', '(']).filter(|word| !word.is_empty()).collect();
            match words[..] {
                ["service", name, ..] => name.clone_into(&mut service),
                ["rpc", name, ..] => methods.push(format!("{service}/{name}")),
                _ => {}
            }
        }
    }
    Ok(methods)
}

/// Sends an empty message and returns the error code, or `None` if the call is accepted.
async fn call_status(addr: &str, shown: Option<&Certificates>, method: &str) -> anyhow::Result<Option<Code>> {
    let endpoint = Endpoint::from_shared(format!("http://{addr}"))?;
    let secured = shown.map(|certificates| Secured { certificates: certificates.clone(), to: None });
    let mut calls = tonic::client::Grpc::new(connect_lazy(&endpoint, REQUEST_TIMEOUT, secured));
    let path = format!("/unum.v1.{method}").parse()?;
    let call = async {
        calls.ready().await.map_err(|error| anyhow::anyhow!("{addr} is unreachable: {error}"))?;
        let request = tonic::Request::new(futures::stream::iter([Vec::new()]));
        anyhow::Ok(match calls.streaming(request, path, Raw).await {
            Ok(answer) => answer.into_inner().message().await.err().map(|status| status.code()),
            Err(status) => Some(status.code()),
        })
    };
    // A call that blocks was accepted.
    tokio::time::timeout(REQUEST_TIMEOUT, call).await.unwrap_or(Ok(None))
}

/// Whether the status denies access.
fn is_refused(code: Option<Code>) -> bool {
    matches!(code, Some(Code::Unauthenticated | Code::PermissionDenied | Code::Unimplemented))
}

/// Whether access was denied or the connection was closed.
fn is_denied_or_disconnected(code: Option<Code>) -> bool {
    is_refused(code) || matches!(code, Some(Code::Unavailable | Code::Cancelled | Code::Unknown | Code::Internal))
}

/// Issues expired certificates for the root user.
fn expired(authority: &Authority) -> anyhow::Result<Option<Certificates>> {
    let Some(clock) = shifted_clock("-400d") else { return Ok(None) };
    let (out, at) = (authority.dir_of("expired"), authority.dir_of("").display().to_string());
    let (program, out_text) = (binary("unum")?.display().to_string(), out.display().to_string());
    let issue = [&program, "cert", "issue", "user/root", "--authority", &at, "--out", &out_text];
    let done = run(Path::new("env"), &[&clock.each_ref().map(String::as_str)[..], &issue].concat(), "")?;
    anyhow::ensure!(done.code == Some(0), "{done:?}");
    Ok(Some(Certificates::read(&out)?))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn missing_foreign_and_expired_credentials_are_denied() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let authority = cluster.authority.clone().expect("the cluster has a CA");
    let root = cluster.client(1)?;
    publisher(&root, "a").push(counter(7)).await?;

    let others = Authority::make(&cluster.dir().join("others"))?;
    let revoked = authority.certificates("node/test/gone")?;
    root.query("REVOKE CERTIFICATES OF 'node/test/gone'").await?;
    let gone = Client::builder(cluster.endpoints()).certificates(Some(revoked.clone())).build()?;
    let is_cut_off = async || matches!(gone.status().await, Err(Error::NotPermitted(_))).then_some(());
    until("the revoked credential is rejected", is_cut_off).await?;
    // Each client, with the methods that it may call if its connection is accepted.
    let mut strangers = vec![
        ("an anonymous client", Some(authority.trust_only()?), Some(OPEN)),
        ("a client without TLS", None, None),
        ("the root of another cluster", Some(others.operator()?), None),
        ("an agent whose certificate was revoked", Some(revoked), Some(OPEN)),
        ("an agent", Some(authority.certificates("node/test/a")?), Some(AGENT_METHODS)),
    ];
    strangers.extend(
        expired(&authority)?.map(|certificates| ("root with an expired certificate", Some(certificates), None)),
    );
    let methods = methods()?;
    let has = |method: &str| methods.iter().any(|known| known == method);
    assert!(AGENT_METHODS.iter().all(|method| has(method)) && has("Replica/Vote"), "{methods:?}");
    let (clients, peers) = (cluster.member(1).addr.clone(), cluster.member(1).peer_addr.clone());
    // Control: authorized clients succeed with the same calls.
    assert_eq!(call_status(&clients, Some(&authority.operator()?), "Admin/Status").await?, None);
    let by_replica = call_status(&peers, Some(&authority.certificates("replica/2")?), "Replica/Owns").await?;
    assert!(!is_denied_or_disconnected(by_replica), "{by_replica:?}");
    for (who, shown, open) in &strangers {
        for method in &methods {
            let at_peers = call_status(&peers, shown.as_ref(), method).await?;
            assert!(is_denied_or_disconnected(at_peers), "{who} calls {method} on the peer port: {at_peers:?}");
            if !open.is_some_and(|open| open.contains(&method.as_str())) {
                let code = call_status(&clients, shown.as_ref(), method).await?;
                let is_closed = if open.is_some() { is_refused(code) } else { is_denied_or_disconnected(code) };
                assert!(is_closed, "{who} calls {method}: {code:?}");
            }
        }
    }
    assert_eq!(read_counter(&root, "a").await?, 7);
    Ok(())
}

/// A reader may call the user-facing methods, which then authorize each request.
#[tokio::test(flavor = "multi_thread")]
async fn reader_role_allows_only_reads() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let (root, addr) = (cluster.client(1)?, cluster.member(1).addr.clone());
    publisher(&root, "a").push(counter(7)).await?;
    root.query("CREATE USER ann").await?;
    root.query("GRANT reader TO ann").await?;
    let certificates = cluster.authority.as_ref().expect("the cluster has a CA").certificates("user/ann")?;
    let ann = Client::builder([&addr]).certificates(Some(certificates.clone())).build()?;
    assert_eq!(read_counter(&ann, "a").await?, 7);

    let node = NodeKey::parse("test", "a")?;
    let of_type = EnrollmentScope::OfType(node.node_type.clone());
    let change = async |change: Change| ann.change(change).await.map(drop);
    for (what, done) in [
        ("pushes as an existing node", publisher(&ann, "a").push(counter(8)).await.map(drop)),
        ("pushes a new node", publisher(&ann, "ann").push(counter(8)).await.map(drop)),
        ("removes a node", change(Change::RemoveNode { node: node.clone() }).await),
        ("removes a replica", change(Change::RemoveMember { id: 1.into(), force: true }).await),
        ("takes a backup", ann.backup(BackupOptions::default().stale(true), Vec::new()).await.map(drop)),
        ("creates an agent token", ann.create_enrolment_token(&of_type, REQUEST_TIMEOUT, 1).await.map(drop)),
        (
            "creates a replica token",
            ann.create_enrolment_token(&EnrollmentScope::Replica(4.into()), REQUEST_TIMEOUT, 1).await.map(drop),
        ),
        ("renews a node's certificate", ann.renew(&[4; 65]).await.map(drop)),
        ("sets a node's settings", ann.query("SET CONFIG ALL log.level = 'debug'").await.map(drop)),
        ("grants the admin role", ann.query("GRANT admin TO ann").await.map(drop)),
        ("revokes certificates", ann.query("REVOKE CERTIFICATES OF 'user/root'").await.map(drop)),
        ("drops a table", ann.query("DROP TABLE cluster_counter").await.map(drop)),
    ] {
        assert!(matches!(done, Err(Error::NotPermitted(_))), "a reader {what}: {done:?}");
    }
    let endpoint = Endpoint::from_shared(format!("http://{addr}"))?;
    let channel = connect_lazy(&endpoint, REQUEST_TIMEOUT, Some(Secured { certificates, to: None }));
    let (mut config, mut ingest) = (ConfigClient::new(channel.clone()), IngestClient::new(channel));
    let node = || Some(wire::NodeKey::from(&node));
    let watched = config
        .watch(wire::ConfigWatchRequest { node: node(), sealing_key: vec![9; 32], in_memory: true, reverts: true })
        .await
        .map(drop);
    let reported = config.report(wire::ConfigReportRequest { node: node(), reports: Vec::new() }).await.map(drop);
    let released =
        ingest.release(wire::ReleaseRequest { node: node(), epoch: 1, remove: true, stopped: false }).await.map(drop);
    let presence = wire::PresenceRequest { node: node(), epoch: 1, stream: 1, local_address: "[::1]:9".into() };
    let present = ingest.presence(futures::stream::iter([presence])).await.map(drop);
    for done in [watched, reported, released, present] {
        assert_eq!(done.as_ref().map_err(tonic::Status::code), Err(Code::PermissionDenied), "{done:?}");
    }
    assert_eq!(read_counter(&root, "a").await?, 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn grpc_clients_with_an_old_password_do_not_lock_out_the_others() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    cluster.client(1)?.query("CREATE USER ann IDENTIFIED BY 'correct horse'").await?;
    let trust = authority.trust_only()?;
    let client = |password: &str| {
        let client = Client::builder(cluster.endpoints()).certificates(Some(trust.clone()));
        client.timeout(Duration::from_secs(4)).password("ann", password).build()
    };
    let worker = async || -> anyhow::Result<()> {
        let client = client("old")?;
        loop {
            assert!(client.query("SELECT 1").await.is_err());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let valid_clients = async {
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(500)).await;
            client("correct horse")?.query("SELECT 1").await?;
        }
        Ok(())
    };
    tokio::select! {
        failed = futures::future::try_join_all((0..120).map(|_| worker())) => failed.map(drop),
        done = valid_clients => done,
    }
}
