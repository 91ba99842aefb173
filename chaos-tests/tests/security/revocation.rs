//! Tests that a revocation reports whether it locks a node's publisher out.

use anyhow::Result;
use unum_chaos_tests::counter::counter;
use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::cluster::{Authority, Cluster, Finished, WAIT_TIMEOUT, binary, run, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::release::connection_flags;
use unum_client::{Client, Error, NodeDescription, NodeKey, Publisher};

const HOST: &str = "node/unum-host/db1";

/// The credentials `ann:correct horse`.
const ANN: &str = "Basic YW5uOmNvcnJlY3QgaG9yc2U=";

fn client(cluster: &Cluster, authority: &Authority, who: &str) -> Result<Client> {
    let certificates = Some(authority.certificates(who)?);
    Ok(Client::builder(cluster.endpoints()).timeout(WAIT_TIMEOUT).certificates(certificates).build()?)
}

async fn publish(client: &Client, node_type: &str, id: &str) -> Result<Publisher> {
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse(node_type, id)?)).taking_over();
    publisher.push(counter(1)).await?;
    Ok(publisher)
}

fn revoke(cluster: &Cluster, who: &str) -> Result<Finished> {
    let flags = connection_flags(cluster)?;
    let args: Vec<_> = ["cert", "revoke", who].into_iter().chain(flags.iter().map(String::as_str)).collect();
    run(&binary("unum")?, &args, "")
}

async fn warnings(root: &Client, who: &str) -> Result<String> {
    Ok(root.query(&format!("REVOKE CERTIFICATES OF '{who}'")).await?.warnings.join("\n"))
}

async fn identity(client: &Client, id: &str) -> Result<String> {
    let sql = format!("SELECT identity, auth_method FROM publishers WHERE node_id = '{id}'");
    Ok(rows(client, &sql).await?.concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_a_node_of_a_host_fails_and_names_the_identity_of_the_host() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (root, host) = (cluster.client(1)?, client(&cluster, &authority, HOST)?);
    let mut publisher = publish(&host, "host", "db1").await?;
    let _database = publish(&host, "db", "db1__5432").await?;

    let missed = revoke(&cluster, "node/host/db1")?;
    assert!(missed.code == Some(1) && missed.stdout.is_empty(), "{missed:?}");
    assert!(missed.stderr.contains("unum cert revoke node/unum-host/db1"), "{missed:?}");
    assert!(warnings(&root, "node/db/db1__5432").await?.contains(HOST));
    assert_eq!(identity(&root, "db1__5432").await?, "node/unum-host/db1|certificate");
    publisher.push(counter(2)).await?;

    let revoked = revoke(&cluster, HOST)?;
    assert!(revoked.code == Some(0) && revoked.stderr.is_empty(), "{revoked:?}");
    let is_rejected = async || matches!(publisher.push(counter(3)).await, Err(Error::NotPermitted(_))).then_some(());
    until("the host is rejected", is_rejected).await?;
    assert_eq!(warnings(&root, "node/db/db1__5432").await?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn revocation_names_the_user_who_publishes_the_node() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    for sql in ["CREATE USER ann IDENTIFIED BY 'correct horse'", "GRANT reader, PUSH AS TYPE app TO ann"] {
        root.query(sql).await?;
    }
    let ann = client(&cluster, &authority, "user/ann")?;
    let _publisher = publish(&ann, "app", "a").await?;
    assert!(warnings(&root, "node/app/a").await?.contains("REVOKE CERTIFICATES OF 'user/ann'"));
    assert_eq!(identity(&ann, "a").await?, "NULL|NULL", "only administrators see identities");

    let http = Http::new(&cluster.member(1).http_addr).with("Authorization", ANN);
    let pushed = http.send("POST /v1/push?node_type=app&id=b&table=t&format=csv", "n\n1\n")?;
    assert_eq!(pushed.status, 200, "{pushed}");
    assert_eq!(identity(&root, "b").await?, "user/ann|password");
    for who in ["node/app/b", "user/ann"] {
        let warning = warnings(&root, who).await?;
        assert!(warning.contains("app/b") && warning.contains("ALTER USER"), "{warning}");
    }
    root.query("ALTER USER ann IDENTIFIED BY 'battery staple'").await?;
    for who in ["node/app/a", "node/app/b", "user/ann"] {
        assert_eq!(warnings(&root, who).await?, "", "{who}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_the_current_publisher_or_an_unused_identity_succeeds() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let _earlier = publish(&client(&cluster, &authority, HOST)?, "host", "db1").await?;
    let _current = publish(&client(&cluster, &authority, "node/host/db1")?, "host", "db1").await?;
    let revoked = revoke(&cluster, "node/host/db1")?;
    assert!(revoked.code == Some(0) && revoked.stderr.is_empty(), "{revoked:?}");

    let unused = client(&cluster, &authority, "node/unum-host/db2")?;
    let revoked = revoke(&cluster, "node/unum-host/db2")?;
    assert!(revoked.code == Some(0) && revoked.stderr.contains("unknown to this cluster"), "{revoked:?}");
    assert!(matches!(unused.status().await, Err(Error::NotPermitted(_))));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_a_replica_in_sql_warns_that_the_agents_it_signed_exit() -> Result<()> {
    let (cluster, _authority) = Cluster::start_secured(1).await?;
    let warnings = warnings(&cluster.client(1)?, "replica/2").await?;
    assert!(warnings.contains("restart them with --enroll"), "{warnings}");
    Ok(())
}
