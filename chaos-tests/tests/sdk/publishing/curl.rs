//! The publisher protocol through curl: the manual's walk-through, and everything that needs TLS.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::{Value as Json, json};
use unum_chaos_tests::harness::cluster::{Cluster, Process, run, until};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::manual::{Page, Shell, files, read, root};

use super::http::{key, table};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn protocol_walk_through_prints_what_the_manual_shows() -> Result<()> {
    if let Some(why) = missing(false, &["bash", "curl", "jq"]) {
        skip(&why);
        return Ok(());
    }
    let (cluster, mut shell) = (Cluster::start(1).await?, Shell::start()?);
    let page = read(&root()?.join("docs/reference/PROTOCOL.md"))?;
    let section = page.split("\n## ").find(|section| section.starts_with("Walk-through")).context("no section")?;
    let (mut printed, mut shown) = (String::new(), String::new());
    for block in Page::parse(section).blocks {
        match block.language.as_str() {
            "sh" => printed += &shell.output(&block.text.replace("127.0.0.1:7401", &cluster.member(1).http_addr))?,
            _ => shown += &block.text,
        }
    }
    assert!(!shown.is_empty());
    assert_eq!(printed, shown);
    Ok(())
}

/// An HTTPS client with a certificate.
struct Curl<'a> {
    cluster: &'a Cluster,
    certificates: PathBuf,
}

impl Curl<'_> {
    fn args(&self, route: &str, request: &Json) -> Vec<String> {
        let file = |name: &str| self.certificates.join(name).display().to_string();
        let url = format!("https://{}/v1/{route}", self.cluster.member(1).http_addr);
        let (authority, certificate, key) = (file("replicas-authority.pem"), file("certificate.pem"), file("key.pem"));
        let args =
            ["-sN", "--cacert", &authority, "--cert", &certificate, "--key", &key, "-d", &request.to_string(), &url];
        args.map(str::to_owned).into()
    }

    fn call(&self, route: &str, request: &Json) -> Result<Json> {
        let args = self.args(route, request);
        let done = run(Path::new("curl"), &args.iter().map(String::as_str).collect::<Vec<_>>(), "")?;
        serde_json::from_str(&done.stdout).with_context(|| format!("{done:?}"))
    }

    /// Opens the stream of settings with a key of 32 bytes, whose base64 repeats `digit`.
    fn watch(&self, digit: &str, log: &str) -> Result<Process> {
        let request = json!({"node": key(), "opening_key": format!("{}A=", digit.repeat(42))});
        Process::spawn(Path::new("curl"), &self.args("config/watch", &request), &self.cluster.dir().join(log))
    }
}

async fn prints(stream: &Process, text: &str) -> Result<()> {
    until(&format!("the stream has {text}"), async || stream.log().contains(text).then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn https_publisher_acts_only_as_its_node_receives_secrets_and_is_cut_off_by_revocation() -> Result<()> {
    const SECRET: &str = "correct horse battery staple";
    if let Some(why) = missing(false, &["curl"]) {
        skip(&why);
        return Ok(());
    }
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let admin = cluster.client(1)?;
    let curl = |who: &str| authority.issue(who).map(|certificates| Curl { cluster: &cluster, certificates });
    let (own, other) = (curl("node/web/a")?, curl("node/web/b")?);
    let registration = json!({"node": key(), "instance": {"id": "first"}});
    let epoch = own.call("ingest/register", &registration)?["epoch"].clone();
    let config = table("config", &["key TEXT", "value TEXT"], json!([["db.password", "******"]]));
    let push = json!({"node": {"key": key()}, "epoch": epoch, "sequence": 1, "tables": [config]});
    assert!(own.call("ingest/publish", &push)?["accepted"].is_object());
    for (route, request) in [
        ("ingest/register", registration),
        ("ingest/publish", push),
        ("ingest/release", json!({"node": key(), "epoch": epoch, "remove": true})),
        ("config/watch", json!({"node": key()})),
        ("config/read", json!({"node": key(), "keys": []})),
        ("config/report", json!({"node": key(), "reports": []})),
    ] {
        assert_eq!(other.call(route, &request)?["status"], 403, "{route}");
    }

    let mut of_node = own.watch("B", "node.ndjson")?;
    let set = format!("SET CONFIG web db.password = '{SECRET}'");
    until("the node's key is registered", async || admin.query(&set).await.ok()).await?;
    prints(&of_node, SECRET).await?;
    for file in files(&cluster.member(1).data_dir)? {
        // The replica may have deleted the file since.
        let bytes = std::fs::read(&file).unwrap_or_default();
        assert!(memchr::memmem::find(&bytes, SECRET.as_bytes()).is_none(), "{}", file.display());
    }

    admin.query("CREATE USER ann").await?;
    admin.query("GRANT PUSH AS TYPE 'web' TO ann").await?;
    let of_user = curl("user/ann")?.watch("C", "user.ndjson")?;
    prints(&of_user, "cannot decrypt db.password").await?;
    admin.query("REVOKE PUSH AS TYPE 'web' FROM ann").await?;
    admin.query("REVOKE CERTIFICATES OF 'node/web/a'").await?;
    until("the revoked node's stream ends", async || of_node.ended().ok()?).await?;
    prints(&of_user, "\"status\":403").await
}
