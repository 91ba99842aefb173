//! Tests of token-based certificate enrollment for agents and replicas.

use std::path::Path;
use std::time::Duration;

use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::assert_denied;
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, free_address, run, until};
use unum_client::{CertificateRequest, Certificates, Client, EnrolmentToken, Error, NodeKey};
use unum_proto::model::Who;
use unum_proto::pki::tls::Callers;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

fn token(args: &[&str]) -> anyhow::Result<String> {
    let made = run(&binary("unum")?, &[&["token", "create"], args].concat(), "")?;
    anyhow::ensure!(made.code == Some(0), "{made:?}");
    Ok(made.stdout.trim().to_owned())
}

/// The arguments for a new replica that enrolls with a token.
fn newcomer(dir: &Path, id: &str, address: &str, at: &str, token: &str) -> anyhow::Result<Vec<String>> {
    let (data, certs) = (dir.join("data").display().to_string(), dir.join("certs").display().to_string());
    let (peers, http) = (free_address()?, free_address()?);
    let args = ["serve", "--id", id, "--data-dir", &data, "--listen", address, "--peer-listen", &peers];
    let more = ["--mysql-listen", "none", "--http-listen", &http, "--join", at, "--certs", &certs, "--token", token];
    Ok(args.iter().chain(&more).map(|arg| (*arg).to_owned()).collect())
}

/// Uses the commands from docs/operate/SECURITY.md.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_enrolls_and_joins_with_only_a_token() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(3).await?;
    let root = authority.issue("user/root")?.display().to_string();
    let all = cluster.client_of_all()?;
    publisher(&all, "a").push(counter(7)).await?;
    // A replica receives the whole catalog, so the right to change membership is not enough to enroll one.
    all.query("CREATE USER ann").await?;
    all.query("GRANT operator, PUSH AS ALL TO ann").await?;
    let ann = authority.issue("user/ann")?.display().to_string();
    let endpoints = cluster.endpoints().join(",");
    let of_ann = token(&["--replica", "4", "--endpoints", &endpoints, "--certs", &ann]).unwrap_err().to_string();
    assert!(of_ann.contains("requires the admin role"), "{of_ann}");

    let leader = cluster.leader(1).await?;
    let signer = 1 + leader % 3;
    let at = cluster.member(signer).addr.clone();
    let token = token(&["--replica", "4", "--ttl", "1h", "--uses", "1", "--endpoints", &endpoints, "--certs", &root])?;
    let (dir, address) = (cluster.dir().join("new"), free_address()?);
    std::fs::create_dir(&dir)?;
    let args = newcomer(&dir, "4", &address, &at, &token)?;
    let first = Process::spawn(&binary("unumd")?, &args, &dir.join("log"))?;
    let there =
        Client::builder([&address]).timeout(REQUEST_TIMEOUT).certificates(Some(authority.operator()?)).build()?;
    let reads = async || read_counter(&there, "a").await.ok().filter(|value| *value == 7).map(drop);
    until("the new replica answers", reads).await?;

    // The token works neither for another ID nor a second time.
    for (id, why) in [("5", ", not for replica/5"), ("4", "used up")] {
        let other = dir.join(format!("other-{id}"));
        std::fs::create_dir(&other)?;
        let args = newcomer(&other, id, &free_address()?, &at, &token)?;
        let refused = run(&binary("unumd")?, &args.iter().map(String::as_str).collect::<Vec<_>>(), "")?;
        assert!(refused.code == Some(78) && refused.stderr.contains(why), "{refused:?}");
        assert!(!refused.stderr.contains(&token) && !other.join("data").exists(), "{refused:?}");
    }

    // Other replicas accept the new replica's signatures, whose chain identifies its issuer.
    let certificates = Certificates::read(&dir.join("certs"))?;
    let vouched = certificates.vouch(&"anything").expect("a replica certificate");
    let (what, signers) = authority.certificates("replica/1")?.vouched::<String>(&vouched)?;
    let signers: Vec<Who> = signers.into_iter().map(|signer| signer.who).collect();
    assert_eq!((what.as_str(), signers), ("anything", vec![Who::Replica(4.into()), Who::Replica(signer.into())]));

    // Replicas also reject a peer whose issuer was revoked.
    for is_revoked in [false, true] {
        let caller = authority.certificates("replica/1")?;
        caller.refuse(move |shown| is_revoked && shown.who == Who::Replica(signer.into()));
        let (here, there) = tokio::io::duplex(64 * 1024);
        let answers = certificates.accept(Callers::Replicas, there).expect("a replica certificate");
        let (connected, _) = tokio::join!(caller.connect(Some(4.into()), here), answers);
        if let Ok(stream) = &connected {
            // The cheap key exchange, without a second round trip.
            let (_, tls) = stream.get_ref();
            let group = tls.negotiated_key_exchange_group().map(|group| group.name());
            assert_eq!(format!("{group:?} {:?}", tls.handshake_kind()), "Some(X25519) Some(Full)");
        }
        let refused = connected.err().map(|error| error.to_string());
        assert_eq!(refused.is_some_and(|why| why.contains("that was revoked")), is_revoked);
    }

    // A restart keeps the identity and needs no valid token.
    drop(first);
    let _again = Process::spawn(&binary("unumd")?, &args, &dir.join("log"))?;
    until("the restarted replica serves reads", reads).await?;

    // Revoking a replica also invalidates the certificates that it issued.
    let leaders = cluster.member(leader).addr.clone();
    let as_new = Client::builder([leaders]).timeout(REQUEST_TIMEOUT).certificates(Some(certificates)).build()?;
    as_new.status().await?;
    let revoked = cluster.unum(&["cert", "revoke", &format!("replica/{signer}"), "--certs", &root])?;
    assert!(revoked.code == Some(0) && revoked.stderr.contains("restart them with --enroll"), "{revoked:?}");
    let is_out = async || matches!(as_new.status().await, Err(Error::NotPermitted(_))).then_some(());
    until("credentials from the revoked replica are rejected", is_out).await
}

/// Uses the commands from docs/operate/SECURITY.md, and kills the leader between two enrollments.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn agent_enrollment_respects_the_token_use_limit() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(3).await?;
    let root = authority.issue("user/root")?.display().to_string();
    let endpoints = cluster.endpoints().join(",");
    let token = token(&["--type", "tikv", "--uses", "2", "--endpoints", &endpoints, "--certs", &root])?;
    let dir = cluster.dir().to_owned();
    let args = |id: &str| -> Vec<String> {
        let (certs, state) = (dir.join(format!("certs-{id}")), dir.join(format!("state-{id}")));
        let (certs, state) = (certs.display().to_string(), state.display().to_string());
        let args = ["agent", "--node-type", "tikv", "--id", id, "--endpoints", &endpoints, "--certs", &certs];
        let more = ["--state-dir", &state, "--enroll", &token];
        args.iter().chain(&more).map(|arg| (*arg).to_owned()).collect()
    };
    let client = cluster.client_of_all()?;
    let is_published = async |id: &str| {
        let found = client.query(&format!("SELECT 1 FROM cluster_node_infos WHERE id = '{id}'")).await.ok()?;
        (found.row_count() == 1).then_some(())
    };
    let first = Process::spawn(&binary("unum")?, &args("a"), &dir.join("a.log"))?;
    until("the first agent is published", async || is_published("a").await).await?;
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    let _second = Process::spawn(&binary("unum")?, &args("b"), &dir.join("b.log"))?;
    until("the second agent is published", async || is_published("b").await).await?;

    // The token is exhausted, but already enrolled agents do not need it.
    let third = args("c");
    let refused = run(&binary("unum")?, &third.iter().map(String::as_str).collect::<Vec<_>>(), "")?;
    assert!(refused.code == Some(1) && refused.stderr.contains("used up"), "{refused:?}");
    drop(first);
    let _again = Process::spawn(&binary("unum")?, &args("a"), &dir.join("a2.log"))?;
    let log =
        async || std::fs::read_to_string(dir.join("a2.log")).ok()?.contains("registered as publisher").then_some(());
    until("the first agent has registered again", log).await?;

    // Enrolling another node needs another use, even with a known key.
    let key = [vec![4], vec![9; 64]].concat();
    let secret = token.parse::<EnrolmentToken>()?.secret;
    let newcomer = Client::builder(cluster.endpoints())
        .timeout(REQUEST_TIMEOUT)
        .certificates(Some(authority.trust_only()?))
        .build()?;
    for node in ["b", "d"] {
        let request = CertificateRequest::of_node(NodeKey::parse("tikv", node)?, &key);
        let refused = newcomer.enroll(secret, request).await.unwrap_err();
        assert!(refused.to_string().contains("used up"), "{refused}");
    }

    // The certificate is valid only for its own node, and can renew itself.
    let certificates = Certificates::read(&dir.join("certs-a"))?;
    let agent =
        Client::builder(cluster.endpoints()).timeout(REQUEST_TIMEOUT).certificates(Some(certificates)).build()?;
    assert_denied("another node", publisher(&agent, "a").push(counter(1)).await.map(drop));
    assert_denied("a query", agent.query("SELECT 1").await);
    let point = [vec![4], vec![7; 64]].concat();
    assert!(agent.renew(&point).await?.certificates.matches("BEGIN CERTIFICATE").count() == 2);
    assert_denied("renewal of a user certificate by a replica", client.renew(&point).await);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn host_enrollment_token_authorizes_only_the_nodes_of_that_host() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (root, endpoint) = (authority.issue("user/root")?.display().to_string(), &cluster.member(1).addr);
    let token = token(&["--host", "db1", "--endpoints", endpoint, "--certs", &root])?;
    let (file, state) = (cluster.dir().join("agent.toml").display().to_string(), cluster.dir().join("state"));
    std::fs::write(&file, format!("state_dir = {state:?}\n[[node]]\ntype = 'db'\nid = 'db1__a'\n"))?;
    let agent = |more: &[&str]| run(&binary("unum")?, &[&["agent", "--config", &file], more].concat(), "");
    let unenrolled = agent(&["--check", "--endpoints", endpoint])?;
    assert!(unenrolled.code == Some(4) && unenrolled.stderr.contains("token create --host"), "{unenrolled:?}");
    let early = agent(&["--check", "--endpoints", endpoint, "--certs", &format!("{file}.missing")])?;
    assert!(early.code == Some(0) && early.stdout.contains("cluster: warning"), "{early:?}");
    let renamed = agent(&["--enroll", &token.replace(".db1@", ".db2@")])?;
    assert!(renamed.stderr.contains("not for node/unum-host/db2"), "{renamed:?}");

    let args = ["agent", "--config", &file, "--enroll", &token].map(str::to_owned);
    let _agent = Process::spawn(&binary("unum")?, &args, &cluster.dir().join("agent.log"))?;
    let admin = cluster.client_of_all()?;
    let is_published =
        async || admin.query("SELECT 1 FROM nodes WHERE id = 'db1__a'").await.ok()?.rows().next().map(drop);
    until("the node is published", is_published).await?;
    assert!(agent(&["--check"])?.stdout.contains("cluster: ok"));

    let client = |certificates| Client::builder([endpoint]).certificates(Some(certificates)).build();
    let push = async |client: &Client, node_type: &str, id: &str| {
        let node = unum_client::NodeDescription::new(NodeKey::parse(node_type, id)?);
        client.publisher(node).taking_over().push(counter(1)).await
    };
    let host = client(Certificates::read(&state.join("certs"))?)?;
    push(&host, "host", "db1").await?;
    let renewed = host.renew(&[vec![4], vec![7; 64]].concat()).await?;
    assert_eq!(renewed.certificates.matches("BEGIN CERTIFICATE").count(), 2);
    for (node_type, id) in [("host", "db2"), ("db", "db2__a"), ("db", "db10__a"), ("db", "db1_a"), ("unum", "unum_1")] {
        assert_denied(id, push(&host, node_type, id).await);
    }
    assert_denied("a node certificate", push(&client(authority.certificates("node/host/db1")?)?, "db", "db1__b").await);

    // For a user, the denial includes the statement that grants the missing privilege.
    admin.query("CREATE USER ann").await?;
    let ann = client(authority.certificates("user/ann")?)?;
    let why = push(&ann, "my-db", "a").await.unwrap_err().to_string();
    admin.query(why.split_once("; run ").expect(&why).1).await?;
    push(&ann, "my-db", "a").await?;
    Ok(())
}
