//! Encryption when the URL names no TLS mode, and libpq's other settings. The servers' own rules and views show whether
//! a login was encrypted.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, binary, until};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{sh, skip_unless};

use super::{Monitor, check, mysql, node, postgres};

/// Writes `server.key`, the self-signed `server.crt`, and `v1.crt`, which has no extensions, to the data directory.
fn create_certificates(server: &Database) -> Result<()> {
    let script = "cd \"$0\"; openssl req -x509 -nodes -subj /CN=localhost -keyout server.key -out server.crt; \
        openssl req -new -subj /CN=localhost -key server.key | openssl x509 -req -signkey server.key -out v1.crt; \
        chown --reference=. server.key";
    sh("sh", &["-ec", script, &server.path("data")])
}

/// Replaces `pg_hba.conf` and changes settings. Returns when new connections use both.
async fn configure(server: &Database, rules: &str, settings: &[&str]) -> Result<()> {
    let rules = format!("local all all trust\nhost all postgres all trust\n{rules}\n");
    std::fs::write(server.path("data/pg_hba.conf"), rules)?;
    for setting in settings {
        server.query(&format!("ALTER SYSTEM SET {setting}"))?;
    }
    let before = server.query("SELECT pg_conf_load_time()")?;
    server.query("SELECT pg_reload_conf()")?;
    until("the server has reloaded", async || {
        server.query("SELECT pg_conf_load_time()").ok().filter(|time| *time != before).map(drop)
    })
    .await
}

/// Whether `unum agent --check` logs in with these variables.
fn connects(url: &str, more: &str, variables: &[(&str, &str)]) -> Result<bool> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("agent.toml");
    std::fs::write(&file, node("n", url, &format!("tables = []\n{more}")))?;
    let mut command = Command::new(binary("unum")?);
    command.args(["agent", "--check", "--config"]).arg(file).env_clear().env("UNUM_STATE_DIR", dir.path());
    Ok(command.envs(variables.iter().copied()).output()?.status.success())
}

/// Runs `unum database add URL --admin ADMIN`, which must leave nothing to grant.
async fn add(url: &str, admin: &str) -> Result<()> {
    let (cluster, state) = (Cluster::start(1).await?, tempfile::tempdir()?);
    let mut command = Command::new(binary("unum")?);
    command.args(["database", "add", url, "--admin", admin]).env_clear();
    let output = command.env("UNUM_STATE_DIR", state.path()).env("UNUM_ENDPOINTS", &cluster.member(1).addr).output()?;
    ensure!(output.status.success() && output.stdout.is_empty(), "{output:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn postgres_is_encrypted_by_default_and_falls_back_like_libpq() -> Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let Some((server, url)) = postgres::start(&[]).await? else { return Ok(()) };
    create_certificates(&server)?;
    server.query("CREATE ROLE boss SUPERUSER LOGIN")?;
    configure(&server, "hostssl all all all trust", &["ssl = on"]).await?;
    check(&url, "tables = []").unwrap();
    check(&format!("{url}?sslmode=disable"), "tables = []").unwrap_err();
    check(&format!("postgres:///postgres?user=unum&hostaddr=127.0.0.1&port={}", server.port), "tables = []").unwrap();
    add(&url.replace("unum@", "fresh@"), "boss").await?;
    configure(&server, "hostssl all all all trust", &["ssl_cert_file = 'v1.crt'"]).await?;
    check(&url, "tables = []").unwrap();

    let with_password = url.replace("unum@", "unum:wrong@");
    for rules in ["hostnossl all all all trust", "hostssl all all all scram-sha-256\nhost all all all trust"] {
        configure(&server, rules, &[]).await?;
        check(&url, "tables = []").unwrap();
        check(&with_password, "tables = []").unwrap();
    }
    // The agent has no cipher suite in common with the server.
    let old = ["ssl_max_protocol_version = 'TLSv1.2'", "ssl_ciphers = 'AES128-SHA'"];
    configure(&server, "host all all all trust", &old).await?;
    check(&format!("{url}?sslmode=require&uselibpqcompat=true"), "tables = []").unwrap_err();
    check(&url, "tables = []").unwrap();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn pgsslmode_applies_as_in_psql() -> Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let Some((server, url)) = postgres::start(&[]).await? else { return Ok(()) };
    create_certificates(&server)?;
    let root = server.path("data/server.crt");
    let socket = format!("postgres:///postgres?user=unum&host={}&port={}", server.path(""), server.port);
    let urls = [url.clone(), format!("{url}?sslmode=disable"), socket];
    for (rules, setting) in [("host all all all trust", "ssl = off"), ("hostssl all all all trust", "ssl = on")] {
        configure(&server, rules, &[setting]).await?;
        for url in &urls {
            for mode in ["disable", "prefer", "require", "verify-ca", "verify-full"] {
                let variables = [("PGSSLMODE", mode), ("PGSSLROOTCERT", root.as_str())];
                let variables = &variables[..if mode.starts_with("verify") { 2 } else { 1 }];
                let mut psql = Command::new("psql");
                psql.args(["-X", url.as_str(), "-c", "SELECT 1"]).envs(variables.iter().copied());
                assert_eq!(connects(url, "", variables)?, psql.output()?.status.success(), "{url} {mode} {setting}");
            }
        }
    }
    let named = url.replace("127.0.0.1", "localhost") + "?sslmode=verify-full";
    assert!(connects(&named, &format!("tls.ca = '{root}'"), &[("PGSSLMODE", "disable")])?);
    configure(&server, "host all all all trust", &["ssl = off"]).await?;
    assert!(!connects(&url, &format!("tls.ca = '{root}'"), &[("PGSSLMODE", "disable")])?, "tls requires encryption");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn url_parameters_and_passwords_apply_as_in_psql() -> Result<()> {
    let Some((server, url)) = postgres::start(&[]).await? else { return Ok(()) };
    server.query("ALTER ROLE unum PASSWORD 'a:b'; ALTER ROLE unum SET default_transaction_read_only = on")?;
    configure(&server, "host all all all scram-sha-256", &[]).await?;
    let (home, port) = (tempfile::tempdir()?, server.port.to_string());
    let write = |name: &str, host: &str, mode: u32| -> Result<String> {
        let path = home.path().join(name);
        std::fs::write(&path, format!("*:1:*:*:wrong\n{host}:{port}:postgres:unum:a\\:b\n"))?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode))?;
        Ok(path.display().to_string())
    };
    let (private, public) = (write(".pgpass", "127.0.0.1", 0o600)?, write("public", "127.0.0.1", 0o644)?);
    let (other_host, home_path) = (write("other", "other", 0o600)?, home.path().display().to_string());
    let with_home = [("HOME", home_path.as_str())];
    let named = [("PGPASSWORD", "a:b"), ("PGHOST", "127.0.0.1"), ("PGPORT", port.as_str())];
    let compare = |query: &str, variables: &[(&str, &str)], expected: bool| -> Result<()> {
        let url = format!("{url}?{query}");
        let mut psql = Command::new("psql");
        psql.args(["-Xw", url.as_str(), "-c", "SELECT 1"]).envs(variables.iter().copied());
        assert_eq!([psql.output()?.status.success(), connects(&url, "", variables)?], [expected; 2], "{url}");
        Ok(())
    };
    compare("gssencmode=disable&client_encoding=LATIN1&keepalives_count=3", &with_home, true)?;
    compare("gssencmode=require", &with_home, false)?;
    for (role, expected) in [("primary", true), ("standby", false), ("prefer-standby", true), ("read-write", false)] {
        compare(&format!("target_session_attrs={role}"), &with_home, expected)?;
    }
    for (path, expected) in [(&private, true), (&public, false), (&other_host, false)] {
        compare(&format!("passfile={path}"), &[], expected)?;
    }
    compare(&format!("port={port}"), &named, true)?;
    assert!(!connects(&url, "", &named[..1])?, "PGPASSWORD alone names no server");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_is_encrypted_by_default() -> Result<()> {
    let Some((server, url)) = mysql::start(Kind::Mysql, &[]).await? else { return Ok(()) };
    server.query("SET GLOBAL require_secure_transport = ON")?;
    check(&url, "tables = []").unwrap();
    for plain in ["ssl-mode=DISABLED", "require_ssl=false"] {
        check(&format!("{url}?{plain}"), "tables = []").unwrap_err();
    }
    check(&format!("mysql://unum:hush@localhost?socket={}", server.path("socket")), "tables = []").unwrap();
    add(&format!("mysql://fresh@127.0.0.1:{}", server.port), "root").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_is_encrypted_once_it_offers_usable_tls() -> Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let Some((mut server, url)) = mysql::start(Kind::Mariadb, &["--skip-ssl"]).await? else { return Ok(()) };
    create_certificates(&server)?;
    let mut monitor = Monitor::start(&node("n", &url, "tables = ['processlist']")).await?;
    monitor.expect("SELECT state FROM cluster_sources", "ok").await;
    let aborted =
        "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'ABORTED_CONNECTS'";
    let before: u32 = server.query(aborted)?.trim().parse()?;
    check(&url, "tables = []").unwrap();
    assert_eq!(server.query(aborted)?.trim().parse(), Ok(before + 1), "only the check for TLS abandons a connection");

    let certificate = format!("--ssl-cert={}", server.path("data/server.crt"));
    let key = format!("--ssl-key={}", server.path("data/server.key"));
    server.kill()?;
    server.serve(&[&certificate, &key]).await?;
    let encrypted =
        "SELECT 1 FROM performance_schema.threads WHERE PROCESSLIST_USER = 'unum' AND CONNECTION_TYPE = 'SSL/TLS'";
    until("the agent uses TLS", async || server.query(encrypted).ok().filter(|rows| !rows.is_empty())).await?;

    // The agent has no cipher suite in common with the server.
    server.kill()?;
    server.serve(&[&certificate, &key, "--tls-version=TLSv1.2", "--ssl-cipher=AES128-SHA"]).await?;
    check(&format!("{url}?ssl-mode=REQUIRED"), "tables = []").unwrap_err();
    check(&url, "tables = []").unwrap();
    monitor.finish()
}
