//! Renewal, expiry, revocation and CA rotation.

use std::time::Duration;

use unum_chaos_tests::harness::assert_unanswered;
use unum_chaos_tests::harness::cluster::{Cluster, Setup, WAIT_TIMEOUT, binary, run, until};
use unum_chaos_tests::harness::host::{shifted_clock, skip, skip_unless};
use unum_client::{BackupOptions, Certificates, Client, Consistency, Enrollee, Error};
use unum_proto::model::Who;
use unum_proto::pki::enrollment::EnrollmentScope;

use crate::count;

const DAY_MINUTES: i32 = 24 * 60;

fn client(cluster: &Cluster, certificates: Certificates) -> anyhow::Result<Client> {
    Ok(Client::builder(cluster.endpoints()).timeout(WAIT_TIMEOUT).certificates(Some(certificates)).build()?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn expiry_closes_connections_and_fails_readiness_until_the_replica_renews() -> anyhow::Result<()> {
    if let Some(why) = Setup::clocks_unavailable() {
        skip(&why);
        return Ok(());
    }
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, clocks: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let authority = cluster.authority.clone().unwrap();
    authority.issue_for("user/root", 1)?;
    let open = cluster.client(1)?;
    open.status().await?;
    cluster.set_clock(1, 2 * DAY_MINUTES)?;
    let open = open.with_timeout(Duration::from_secs(2));
    until("the connection is closed", async || {
        open.status().await.err().filter(|_| cluster.log(1).contains("has expired"))
    })
    .await?;

    let expiry = async |cluster: &Cluster| {
        until("a metric", async || cluster.metric(1, "unum_certificate_expiry_timestamp_seconds")).await
    };
    let before = expiry(&cluster).await?;
    cluster.set_clock(1, 366 * DAY_MINUTES)?;
    let ready = until("/readyz responds", async || cluster.http_get(1, "/readyz").ok()).await?;
    assert!(ready.status == 503 && ready.text().contains("certificate expired at"), "{ready}");

    // Restart the replica, because it checks its certificate's expiry only at startup and every ten minutes.
    cluster.kill(1)?;
    cluster.set_clock(1, 310 * DAY_MINUTES)?;
    cluster.spawn(1)?;
    until("the replica renews", async || cluster.log(1).contains("certificate renewed").then_some(())).await?;
    assert_eq!(((expiry(&cluster).await? - before) / 86_400.0).round() as i32, 310);
    authority.issue_for("user/root", 1000)?;
    cluster.set_clock(1, 400 * DAY_MINUTES)?;
    cluster.wait_until_answers(1).await?;
    until("the replica is ready", async || (cluster.http_get(1, "/readyz").ok()?.status == 200).then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn client_exits_with_4_if_its_certificate_is_expired_or_not_yet_valid() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (unum, certs) = (binary("unum")?.display().to_string(), authority.dir_of("user/root").display().to_string());
    for (offset, reason) in [("+400d", "certificate expired at"), ("-2d", "certificate is not valid before")] {
        let Some(clock) = shifted_clock(offset) else { return Ok(()) };
        let args = [&unum, "status", "--endpoints", &cluster.member(1).addr, "--certs", &certs];
        let done = run("env".as_ref(), &[&clock.each_ref().map(String::as_str)[..], &args].concat(), "")?;
        assert!(done.code == Some(4) && done.stderr.contains(reason), "{done:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_the_replica_that_signed_the_certificates_of_other_voters_requires_force() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(1).await?;
    let token = cluster.client(1)?.create_enrolment_token(&EnrollmentScope::Replica(2.into()), WAIT_TIMEOUT, 1).await?;
    let (who, dir) = (Who::Replica(2.into()), authority.dir_of("replica/2"));
    Enrollee { who, hosts: Vec::new(), dir, endpoints: cluster.endpoints(), timeout: WAIT_TIMEOUT }
        .enroll(&token.parse()?)
        .await?;
    cluster.join(2)?;
    cluster.wait_until_answers(2).await?;
    let root = cluster.client(2)?;
    let no_signer = "SELECT 1 FROM alarms WHERE alarm = 'no_signer'";
    assert_eq!(count(&root, no_signer).await, Some(0));
    let replace = unum_client::Change::ReplaceMember { old: 1.into(), new: 2.into(), force: false };
    until("replica 1 is replaced", async || root.change(replace.clone()).await.ok()).await?;
    cluster.wait_until_ended(1).await?;

    let error = root.query("REVOKE CERTIFICATES OF 'replica/1'").await.unwrap_err().to_string();
    assert!(error.contains("would lose quorum (affected: replica 2;") && error.contains("--force"), "{error}");
    until("no_signer is raised", async || count(&root, no_signer).await.filter(|rows| *rows == 1)).await?;
    root.query("REVOKE CERTIFICATES OF 'replica/1' FORCE").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_of_a_dropped_user_does_not_authenticate_a_new_user_with_the_same_name() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    root.query("CREATE USER u").await?;
    client(&cluster, authority.certificates("user/u")?)?.query("SELECT 1").await?;
    for sql in ["DROP USER u", "CREATE USER u", "GRANT admin TO u"] {
        root.query(sql).await?;
    }
    let reply = client(&cluster, authority.certificates("user/u")?)?.query("SELECT 1").await;
    assert!(matches!(reply, Err(Error::NotPermitted(_))), "{reply:?}");
    let mistyped = root.query("REVOKE CERTIFICATES OF 'node/tikv/typo'").await?;
    assert!(mistyped.warnings.concat().contains("unknown to this cluster"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn password_user_can_read_status_and_take_a_backup_without_quorum() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(3).await?;
    let root = cluster.client(1)?;
    root.query("CREATE USER u IDENTIFIED BY 'correct horse'").await?;
    root.query("GRANT admin TO u").await?;
    cluster.kill(3)?;
    cluster.wait_until_answers(1).await?;
    let error = root.query("REVOKE CERTIFICATES OF 'replica/2'").await.unwrap_err().to_string();
    assert!(error.contains("unreachable: replica 3"), "{error}");
    cluster.kill(2)?;

    let builder =
        Client::builder([&cluster.member(1).addr]).certificates(Some(authority.trust_only()?)).timeout(WAIT_TIMEOUT);
    let user = builder.clone().password("u", "correct horse").build()?;
    user.status().await?;
    user.backup(BackupOptions::default().stale(true), Vec::new()).await?;
    assert_eq!(count(&user.clone().with_consistency(Consistency::Stale), "SELECT 1 FROM replicas").await, Some(3));
    if !skip_unless(&["curl", "--version"]) {
        let url = format!("http://{}/v1/query?consistency=stale", cluster.member(1).http_addr);
        let done =
            run("curl".as_ref(), &["-s", "--noproxy", "*", "-u", "u:correct horse", &url, "-d", "SELECT 41 + 1"], "")?;
        assert!(done.stdout.contains(":42}"), "{done:?}");
    }
    let brief = Duration::from_secs(2);
    assert_eq!(count(&user.with_timeout(brief), "SELECT 1 FROM replicas").await, None);
    assert_unanswered(builder.password("u", "wrong").timeout(brief).build()?.status().await);
    Ok(())
}

/// Follows docs/operate/SECURITY.md. Restarts force new handshakes at every step.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn the_ca_is_rotated_one_replica_at_a_time() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(3).await?;
    let [old, new] = ["authority", "new"].map(|name| cluster.dir().join(name).display().to_string());
    let cert = |args: &[&str]| {
        let done = run(&binary("unum").unwrap(), &[&["cert"], args].concat(), "").unwrap();
        assert_eq!(done.code, Some(0), "{done:?}");
    };
    cert(&["rotate", "--authority", &old, "--out", &new]);
    let not_reissued = authority.certificates("node/test/a")?;
    for (ca, is_last) in [(&old, false), (&new, false), (&new, true)] {
        client(&cluster, not_reissued.clone())?.status().await?;
        if is_last {
            cert(&["finish-rotation", "--authority", &new]);
        }
        let issue =
            |who: &str| cert(&["issue", who, "--authority", ca, "--out", &authority.dir_of(who).to_string_lossy()]);
        for id in 1..=3 {
            cluster.stop(id)?;
            issue(&format!("replica/{id}"));
            cluster.spawn(id)?;
            cluster.wait_until_answers(id).await?;
        }
        issue("user/root");
    }
    cluster.client_of_all()?.query("CREATE ROLE rotated").await?;
    assert_unanswered(client(&cluster, not_reissued)?.with_timeout(Duration::from_secs(2)).status().await);
    Ok(())
}
