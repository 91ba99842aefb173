//! Certificates, passwords, privileges and secrets.

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Authority, Cluster, until};
use unum_chaos_tests::harness::query::{reaches, texts};
use unum_chaos_tests::harness::{assert_denied, assert_fails};
use unum_client::{Error, Setting};

use super::{builder, push_all};

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_certificate_receives_a_secret_and_never_shows_it() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    let pin = Setting::new(String::new()).secret();
    let pin = pin.validate(|pin| if pin.len() == 4 { Ok(()) } else { Err(format!("{pin} does not have 4 digits")) });
    let node = builder(&cluster, "a").certs(authority.issue("node/test/a")?).setting("pin", pin.clone()).start()?;
    push_all(&node).await?;

    let set = async || root.query("SET CONFIG test pin = '4711' WAIT 30s").await.ok();
    until("the node has sent its key for secrets", set).await?;
    assert_eq!(pin.get(), "4711");
    assert_eq!(texts(&root, "SELECT value FROM cluster_config WHERE node_id = 'a'").await?, ["******"]);
    root.query("SET CONFIG test pin = '31337'").await?;
    let errors = "SELECT error FROM config_change_nodes WHERE state = 'rejected'";
    reaches(&root, errors, &["****** does not have 4 digits"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_node_reports_it_and_resumes_after_a_grant() -> Result<()> {
    const PASSWORD: &str = "correct horse battery";
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    assert_fails(builder(&cluster, "a").certs(cluster.dir().join("missing")).start(), "does not exist");

    root.query(&format!("CREATE USER app IDENTIFIED BY '{PASSWORD}'")).await?;
    let node = builder(&cluster, "a").certs(authority.issue("user/root")?).password("app", PASSWORD).start()?;
    assert_denied("a push without the privilege", node.push_now().await);
    assert!(matches!(node.status().error, Some(Error::NotPermitted(_))), "{:?}", node.status());

    root.query("GRANT PUSH AS TYPE test TO app").await?;
    push_all(&node).await?;
    assert!(node.status().error.is_none());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn certificate_of_another_ca_is_named_as_the_cause_without_flags() -> Result<()> {
    let (cluster, _) = Cluster::start_secured(1).await?;
    let other = Authority::make(&cluster.dir().join("other"))?;
    let node = builder(&cluster, "a").certs(other.issue("node/test/a")?).start()?;
    let error = node.push_now().await.unwrap_err().to_string();
    assert!(
        error.contains("CA mismatch") && error.contains("`NodeBuilder::certs`") && !error.contains(" --"),
        "{error}"
    );
    Ok(())
}
