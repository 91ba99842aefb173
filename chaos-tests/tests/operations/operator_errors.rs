//! Common command-line mistakes against a running cluster: each error must give the cause and the remedy.

use unum_chaos_tests::harness::cluster::{Authority, Cluster, Finished, binary, run, until};

fn unum(endpoints: &str, args: &[&str]) -> anyhow::Result<Finished> {
    run(&binary("unum")?, &[args, &["--endpoints", endpoints]].concat(), "")
}

/// Checks that a query, a status request and a membership change all fail with `message`.
fn all_fail(endpoint: &str, flags: &[&str], message: &str) -> anyhow::Result<()> {
    for command in [&["sql", "-e", "SELECT 1"][..], &["status"], &["member", "remove", "9"]] {
        let done = unum(endpoint, &[command, flags, &["--timeout", "1s"]].concat())?;
        let output = format!("{}{}", done.stdout, done.stderr);
        assert!(matches!(done.code, Some(3 | 5)) && output.contains(message), "{command:?}: {done:?}");
        assert!(!output.contains("OtherError"), "{command:?}: {done:?}");
    }
    Ok(())
}

fn wrong_ports_fail(cluster: &Cluster, flags: &[&str]) -> anyhow::Result<()> {
    let member = cluster.member(1);
    all_fail(&member.http_addr, flags, "is an HTTP port; use the replica's gRPC port")?;
    all_fail(&member.mysql_addr, flags, "is a MySQL port; use the replica's gRPC port")
}

#[tokio::test(flavor = "multi_thread")]
async fn connecting_to_the_http_or_mysql_port_reports_the_wrong_port() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    wrong_ports_fail(&cluster, &[])?;
    // A wrong endpoint does not prevent failover to a correct one.
    let member = cluster.member(1);
    let done = unum(&format!("{},{}", member.mysql_addr, member.addr), &["sql", "-e", "SELECT 1"])?;
    assert_eq!(done.code, Some(0), "{done:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn connecting_to_the_http_or_mysql_port_over_tls_reports_the_wrong_port() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let certs = authority.issue("user/root")?.display().to_string();
    wrong_ports_fail(&cluster, &["--certs", &certs])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_from_another_ca_is_reported() -> anyhow::Result<()> {
    let (cluster, _authority) = Cluster::start_secured(1).await?;
    let certs = Authority::make(&cluster.dir().join("other"))?.issue("user/root")?.display().to_string();
    all_fail(&cluster.member(1).addr, &["--certs", &certs], "CA mismatch")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_pattern_lists_the_matching_tables() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    for command in ["\\dt repl%", "\\d unum.repl*"] {
        let done = unum(&cluster.member(1).addr, &["sql", "--format", "csv", "-e", command])?;
        let tables: Vec<&str> = done.stdout.lines().skip(1).collect();
        assert!(tables.contains(&"replicas") && tables.iter().all(|name| name.starts_with("repl")), "{done:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn status_fails_without_a_leader() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let endpoints = cluster.endpoints().join(",");
    let status = |code: i32| unum(&endpoints, &["status"]).ok().filter(|done| done.code == Some(code));
    let leader = cluster.leader(1).await?;
    cluster.kill(1 + leader % 3)?;
    until("status succeeds with two of three replicas", async || status(0)).await?;
    cluster.kill(1 + (leader + 1) % 3)?;
    let done = until("status fails without quorum", async || status(1)).await?;
    assert!(done.stdout.contains("no leader known") && done.stderr.contains("quorum"), "{done:?}");
    cluster.kill(leader)?;
    assert!(status(3).is_some());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn status_suggests_init_before_bootstrap() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(3, "")?;
    cluster.spawn(1)?;
    let status = async || unum(&cluster.member(1).addr, &["status"]).ok().filter(|done| done.code != Some(3));
    let done = until("the replica responds", status).await?;
    // Scripts wait for exit code 0 before they run `unum init`.
    assert!(done.code == Some(0) && done.stdout.contains("`unum init`"), "{done:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn warnings_of_a_script_go_to_standard_error() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let done =
        unum(&cluster.member(1).addr, &["sql", "--format", "csv", "-e", "CREATE USER u IDENTIFIED BY 'secret'"])?;
    assert!(done.code == Some(0) && !done.stdout.contains("warning"), "{done:?}");
    assert!(done.stderr.starts_with("warning: ") && done.stderr.contains("authentication"), "{done:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn s3_connection_errors_give_the_cause_and_the_remedy() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let member = cluster.member(1);
    // The replica's HTTP port stands in for an S3 server with an untrusted certificate.
    for (scheme, cause, remedy) in
        [("https", "invalid peer certificate", "ca-certificates"), ("http", "scheme", "AWS_ALLOW_HTTP")]
    {
        let output = std::process::Command::new(binary("unum")?)
            .args(["history", "export", "s3://bucket", "--endpoints", &member.addr, "--certs"])
            .arg(authority.dir_of("user/root"))
            .env_clear()
            .envs([("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")])
            .env("AWS_ENDPOINT", format!("{scheme}://{}", member.http_addr))
            .output()?;
        let error = String::from_utf8(output.stderr)?;
        assert!(output.status.code() == Some(1) && error.contains(cause) && error.contains(remedy), "{error}");
    }
    Ok(())
}
