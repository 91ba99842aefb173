//! Tests of the HTTP routes behind the web console: its files, sessions, origin checks and reports.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value as Json, json};
use unum_chaos_tests::harness::cluster::{Authority, Cluster, Process, binary, run, until, until_in};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::http::{Http, Response};
use unum_chaos_tests::harness::namespace::Namespace;
use unum_client::Certificates;

const DIST: &str = "../server/console/dist";
const LOGIN: &str = r#"{"user": "ann", "password": "correct horse"}"#;
const WHO: &str = "SELECT CURRENT_USER() AS who";
const MINUTE_US: i64 = 60_000_000;

/// A client that sends the headers of the console's requests.
fn console_client(address: &str) -> Http {
    let origin = format!("http://{address}");
    Http::new(address).with("Unum-Console", "1").with("Sec-Fetch-Site", "same-origin").with("Origin", &origin)
}

fn log_in(console: &Http) -> Result<Http> {
    Ok(console.with("Cookie", &console.send("POST /v1/session", LOGIN)?.cookie()?))
}

async fn cluster_with_reader(size: u64) -> Result<(Cluster, Authority)> {
    let (cluster, authority) = Cluster::start_secured(size).await?;
    let root = cluster.client_of_all()?;
    root.query("CREATE USER ann IDENTIFIED BY 'correct horse'").await?;
    root.query("GRANT reader TO ann").await?;
    Ok((cluster, authority))
}

#[tokio::test(flavor = "multi_thread")]
async fn console_files_have_a_content_security_policy_and_content_based_etags() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    // A link on another site opens the console.
    let http = Http::new(&cluster.member(1).http_addr).with("Sec-Fetch-Site", "cross-site");
    let mut previous_tag = "W/\"old\"".to_owned();
    for (file, media_type) in [
        ("index.html", "text/html"),
        ("app.js", "text/javascript"),
        ("app.css", "text/css"),
        ("vendor.js", "text/javascript"),
        ("vendor.css", "text/css"),
        ("licenses.txt", "text/plain"),
        ("favicon.svg", "image/svg+xml"),
    ] {
        let get = if file == "index.html" { "GET /".to_owned() } else { format!("GET /console/{file}") };
        let plain = http.with("If-None-Match", &previous_tag).with("Accept-Encoding", "gzip;q=0").send(&get, "")?;
        assert!(plain.status == 200 && plain.body == std::fs::read(Path::new(DIST).join(file))?, "{file}");
        let header = |name| plain.header(name).unwrap_or_default();
        assert!(header("content-type").starts_with(media_type), "{file}");
        assert_eq!([header("x-content-type-options"), header("cache-control")], ["nosniff", "no-cache"]);
        let policy = header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'; script-src 'self';") && !policy.contains("unsafe"), "{policy}");
        assert!(policy.contains("frame-ancestors 'none'"), "{policy}");
        previous_tag = header("etag").to_owned();

        let cached = http.with("If-None-Match", &format!("\"other\", {previous_tag}")).send(&get, "")?;
        assert_eq!((cached.status, cached.body.len()), (304, 0), "{file}");
        let gzip = http.with("Accept-Encoding", "br, gzip;q=0.5").send(&get, "")?;
        assert_eq!([gzip.header("content-encoding"), gzip.header("vary")], [Some("gzip"), Some("accept-encoding")]);
        // A gzip stream ends with the checksum and the length of its content.
        let trailer = [crc32fast::hash(&plain.body), plain.body.len().try_into()?].map(u32::to_le_bytes);
        assert!(gzip.body.ends_with(trailer.as_flattened()), "{file}");
    }
    for path in ["/console/", "/console/index.html", "/console/../package.json"] {
        let missing = http.send(&format!("GET {path}"), "")?;
        assert_eq!((missing.status, missing.header("x-content-type-options")), (404, Some("nosniff")), "{path}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn without_authentication_cross_site_browser_requests_are_rejected() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let address = &cluster.member(1).http_addr;
    let (program, console) = (Http::new(address), console_client(address));
    let session = json!({"authentication": false, "user": null, "replica": 1});
    assert_eq!(console.send("GET /v1/session", "")?.json()?, session);
    assert_eq!(console.send("POST /v1/session", LOGIN)?.status, 401);
    // Browsers omit Sec-Fetch-Site for plaintext hosts other than loopback.
    for served in [&program, &console, &console.with("Sec-Fetch-Site", "")] {
        assert_eq!(served.status("SELECT 1")?, 200);
    }

    let rebound = console.with("Host", "example.com:7401").with("Origin", "http://example.com:7401");
    assert_eq!(rebound.send("GET /", "")?.status, 403);
    for refused in [
        console.with("Unum-Console", ""),
        console.with("Unum-Console", "").with("Origin", ""),
        console.with("Origin", "http://127.0.0.1:1"),
        console.with("Origin", "http://127.0.0.1:1").with("Sec-Fetch-Site", ""),
        console.with("Origin", "null"),
        console.with("Origin", "").with("Sec-Fetch-Site", "same-site"),
        console.with("Origin", "").with("Sec-Fetch-Site", "cross-site"),
        rebound,
    ] {
        for route in [
            "POST /v1/query",
            "POST /v1/watch",
            "POST /v1/follow",
            "POST /v1/report",
            "GET /v1/session",
            "POST /v1/session",
            "DELETE /v1/session",
        ] {
            assert_eq!(refused.send(route, "CREATE ROLE r")?.status, 403, "{route} with {refused:?}");
        }
    }
    let preflight = program.with("Origin", "http://127.0.0.1:1").with("Access-Control-Request-Method", "POST");
    let preflight = preflight.send("OPTIONS /v1/query", "")?;
    assert!(preflight.status == 405 && !preflight.head.contains("access-control"), "{}", preflight.head);

    for browser in [&console, &program.with("Sec-Fetch-Site", "none")] {
        assert_eq!(browser.send("GET /v1/query?sql=SELECT+1", "")?.status, 200);
        for change in ["CREATE+ROLE+r", "CREATE+SAMPLE", "KILL+1", "DROP+RULE+node_down"] {
            assert_eq!(browser.send(&format!("GET /v1/query?sql={change}"), "")?.json()?["code"], 1290, "{change}");
        }
    }
    assert_eq!(console.status("CREATE ROLE r")?, 200);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn session_has_the_grants_of_its_user_until_logout_or_an_account_change() -> Result<()> {
    let ((cluster, _), (other_cluster, _)) = tokio::try_join!(cluster_with_reader(3), cluster_with_reader(1))?;
    let console = console_client(&cluster.member(1).http_addr);
    let user = |http: &Http| Ok::<_, anyhow::Error>(http.send("GET /v1/session", "")?.json()?["user"].clone());
    assert_eq!(
        console.send("GET /v1/session", "")?.json()?,
        json!({"authentication": true, "user": null, "replica": 1})
    );
    let wrong = console.send("POST /v1/session", r#"{"user": "ann", "password": "wrong"}"#)?;
    assert_eq!((wrong.status, wrong.header("set-cookie")), (401, None));
    // Only programs get the Basic challenge, which opens a dialog in a browser.
    assert_eq!(wrong.header("www-authenticate"), Some("Bearer realm=\"unum\""));
    let program = Http::new(&cluster.member(1).http_addr);
    assert!(program.send("POST /v1/query", WHO)?.head.contains("www-authenticate: Basic"));
    assert_eq!(program.send("POST /v1/session", LOGIN)?.status, 403);
    assert_eq!(console.with("Host", "example.com").with("Origin", "").send("POST /v1/session", LOGIN)?.status, 403);
    assert_eq!(console.send("POST /v1/session", r#"{"user": "ann"}"#)?.status, 400);
    assert_eq!(console.send("POST /v1/session", &" ".repeat(9000))?.status, 413);

    let login = console.send("POST /v1/session", LOGIN)?;
    assert_eq!(login.json()?, json!({"authentication": true, "user": "ann", "replica": 1}));
    assert!(login.header("set-cookie").is_some_and(|it| it.ends_with("; Path=/v1; HttpOnly; SameSite=Strict")));
    let cookie = login.cookie()?;
    let ann = console.with("Cookie", &cookie);
    assert_eq!(ann.send("POST /v1/query", WHO)?.json()?["rows"], json!([{"who": "ann"}]));
    assert_eq!(ann.status("CREATE USER eve")?, 403);
    assert_eq!(program.with("Cookie", &cookie).status(WHO)?, 401);
    for (header, value) in [("X-Api-Key", "a"), ("Authorization", "a"), ("Authorization", "Bearer a")] {
        for route in ["POST /v1/query", "POST /v1/push"] {
            let rejected = program.with(header, value).send(route, LOGIN)?;
            assert!(rejected.status == 401 && rejected.text().contains("curl -u USER"), "{rejected}");
        }
    }
    assert_eq!(program.with("Cookie", &cookie).with("Sec-Fetch-Site", "none").status(WHO)?, 401);
    assert_eq!(ann.with("Origin", &format!("http://{}", cluster.member(2).http_addr)).status(WHO)?, 403);
    assert_eq!(console.with("Cookie", &cookie[..cookie.len() - 8]).status(WHO)?, 401);

    // The browser sends the cookies of both clusters to every port.
    let other = console_client(&other_cluster.member(1).http_addr);
    assert_eq!(other.with("Cookie", &cookie).status(WHO)?, 401);
    let both = format!("{}; {cookie}", other.send("POST /v1/session", LOGIN)?.cookie()?);
    let second = console_client(&cluster.member(2).http_addr).with("Cookie", &both);
    assert_eq!([user(&other.with("Cookie", &both))?, user(&second)?], ["ann", "ann"]);

    let other_browser = log_in(&console)?;
    let bearer = program.with("Authorization", &format!("Bearer {}", cookie.split_once('=').unwrap().1));
    assert_eq!(bearer.status(WHO)?, 200);
    let logout = ann.send("DELETE /v1/session", "")?;
    assert!(logout.status == 204 && cookie.starts_with(&logout.cookie()?) && logout.head.contains("=; Max-Age=0;"));
    assert_eq!([ann.status(WHO)?, bearer.status(WHO)?, other_browser.status(WHO)?], [401, 401, 200]);
    until("the logout reaches replica 2", async || (second.status(WHO).ok()? == 401).then_some(())).await?;
    let second = console_client(&cluster.member(2).http_addr)
        .with("Cookie", &console.send("POST /v1/session", LOGIN)?.cookie()?);
    assert_eq!(second.status(WHO)?, 200);

    let root = cluster.client(1)?;
    root.query("ALTER USER ann IDENTIFIED BY 'correct horse'").await?;
    for session in [&other_browser, &second] {
        until("the session ends", async || (session.status(WHO).ok()? == 401).then_some(())).await?;
        assert_eq!(user(session)?, Json::Null);
    }
    let ann = log_in(&console)?;
    assert_eq!(ann.status(WHO)?, 200);
    root.query("DROP USER ann").await?;
    until("the session ends", async || (ann.status(WHO).ok()? == 401).then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn session_expires_unless_the_replica_that_issued_it_renews_it() -> Result<()> {
    /// The user, two revisions, the token's expiry and the session's end.
    type Payload = (String, u64, u64, i64, i64);
    let (cluster, authority) = cluster_with_reader(3).await?;
    let console = console_client(&cluster.member(1).http_addr);
    let signer = Certificates::read(&authority.dir_of("replica/1"))?;
    let payload = |cookie: &str| -> Result<Payload> {
        Ok(signer.vouched(cookie.split_once('=').context(cookie.to_owned())?.1)?.0)
    };
    let cookie = console.send("POST /v1/session", LOGIN)?.cookie()?;
    let (user, since, seen_at, until_us, ends_at_us) = payload(&cookie)?;
    assert_eq!((ends_at_us - until_us + MINUTE_US / 2) / MINUTE_US, 12 * 60 - 15);
    // Instead of waiting for the token to age, sign tokens with `token_min` minutes left until expiry and `session_min`
    // until the session ends.
    let now_us = until_us - 15 * MINUTE_US;
    let aged = |http: &Http, token_min: i64, session_min: i64| {
        let token =
            signer.vouch(&(&user, since, seen_at, now_us + token_min * MINUTE_US, now_us + session_min * MINUTE_US));
        let name = cookie.split('=').next().unwrap_or_default();
        http.with("Cookie", &format!("{name}={}", token.unwrap_or_default()))
    };
    let second = console_client(&cluster.member(2).http_addr);
    for (http, token_min, session_min, status, renewed_min) in [
        (&console, 14, 600, 200, None),
        (&console, 5, 600, 200, Some(15)),
        (&console, 5, 9, 200, Some(9)),
        (&console, 5, 5, 200, None),
        (&console, -1, 600, 401, None),
        (&second, 5, 600, 200, None),
    ] {
        let response = aged(http, token_min, session_min).send("POST /v1/query", WHO)?;
        let renewed = response.cookie().ok().map(|cookie| payload(&cookie)).transpose()?;
        let left_min = renewed.map(|(.., until_us, _)| (until_us - now_us) / MINUTE_US);
        assert_eq!((response.status, left_min), (status, renewed_min), "{token_min} and {session_min} minutes left");
    }
    assert_eq!(aged(&console, 5, 600).send("GET /v1/query?sql=SELECT+1", "")?.header("set-cookie"), None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn tls_cookie_is_secure_and_browser_certificates_authenticate_only_console_requests() -> Result<()> {
    if let Some(why) = missing(false, &["curl"]) {
        skip(&why);
        return Ok(());
    }
    let (cluster, authority) = cluster_with_reader(1).await?;
    let (address, dir) = (&cluster.member(1).http_addr, authority.issue("user/root")?);
    let file = |name: &str| dir.join(name).display().to_string();
    let (ca, certificate, key) = (file("replicas-authority.pem"), file("certificate.pem"), file("key.pem"));
    let curl = |path: &str, headers: &[&str], more: &[&str]| {
        let url = format!("https://{address}{path}");
        let mut args = [&["-sSi", "--noproxy", "*", "--cacert", &ca, &url], more].concat();
        args.extend(headers.iter().flat_map(|header| ["-H", header]));
        let done = run(Path::new("curl"), &args, "")?;
        ensure!(done.code == Some(0), "{done:?}");
        Response::parse(done.stdout.as_bytes())
    };
    let (own, plaintext) = (format!("Origin: https://{address}"), format!("Origin: http://{address}"));
    let login = curl("/v1/session", &["Unum-Console: 1", &own], &["-d", LOGIN])?;
    let cookie = login.header("set-cookie").unwrap_or_default();
    assert!(
        cookie.starts_with("__Host-") && cookie.ends_with("; Path=/; Secure; HttpOnly; SameSite=Strict"),
        "{cookie}"
    );
    assert_eq!(curl("/v1/session", &["Unum-Console: 1"], &["-b", &login.cookie()?])?.json()?["user"], "ann");

    for (headers, status) in [
        (&[][..], 200),
        (&["Unum-Console: 1", "Sec-Fetch-Site: same-origin", &own], 200),
        (&["Sec-Fetch-Site: none"], 401),
        (&["Sec-Fetch-Site: same-origin"], 403),
        (&["Unum-Console: 1", &plaintext], 403),
    ] {
        let response = curl("/v1/query", headers, &["--cert", &certificate, "--key", &key, "-d", WHO])?;
        assert_eq!((response.status, response.text().contains("root")), (status, status == 200), "{headers:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn remote_plaintext_connection_gets_no_login_form() -> Result<()> {
    // This address exists only in the test's network namespace.
    const SERVER: &str = "192.0.2.1";
    if let Some(why) = Namespace::unavailable().or_else(|| missing(true, &["ip", "curl"])) {
        skip(&why);
        return Ok(());
    }
    let (network, dir) = (Namespace::new(&["net"])?, tempfile::tempdir()?);
    network.sh(&["ip", "link", "set", "lo", "up"])?;
    network.sh(&["ip", "address", "add", SERVER, "dev", "lo"])?;
    let certs = Authority::make(&dir.path().join("authority"))?.issue("replica/1")?;
    let mut words = network.enter();
    words.push(binary("unumd")?.display().to_string());
    words.extend("serve --single --http-listen 0.0.0.0:7401 --certs".split(' ').map(str::to_owned));
    words.extend([certs.display().to_string(), "--data-dir".to_owned(), dir.path().join("data").display().to_string()]);
    let replica = Process::spawn(Path::new(&words[0]), &words[1..], &dir.path().join("unumd.log"))?;
    let curl = |host: &str, path: &str, more: &[&str]| {
        let url = format!("http://{host}:7401{path}");
        Response::parse(&network.command("curl").args(["-si", "--noproxy", "*", &url]).args(more).output()?.stdout)
    };
    let is_ready = async || curl(SERVER, "/readyz", &[]).ok().filter(|response| response.status == 200);
    until("the replica is ready", is_ready).await.with_context(|| replica.log())?;

    assert_eq!(curl("127.0.0.1", "/", &[])?.status, 200);
    let page = curl(SERVER, "/", &[])?;
    assert_eq!((page.status, page.header("location"), page.body.len()), (307, Some("https://192.0.2.1:7401/"), 0));
    for (path, more) in [
        ("/", &["-H", "Host: proxy"][..]),
        ("/v1/session", &["-H", "Unum-Console: 1"]),
        ("/v1/session", &["-H", "Unum-Console: 1", "-d", LOGIN]),
    ] {
        let refused = curl(SERVER, path, more)?;
        assert!(refused.status == 403 && refused.text().contains("requires TLS"), "{more:?}: {}", refused.text());
    }
    Ok(())
}

/// A request for a report on all of the history, with these changes.
fn report_request(changes: Json) -> String {
    let mut request = json!({"from": "2020-01-01T00:00:00Z", "to": "9999-01-01T00:00:00+01:00", "format": "json"});
    for (name, value) in changes.as_object().into_iter().flatten() {
        request[name] = value.clone();
    }
    request.to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn http_report_equals_the_cli_report_for_the_same_grants() -> Result<()> {
    let (cluster, authority) = cluster_with_reader(1).await?;
    let (root, console) = (cluster.client(1)?, console_client(&cluster.member(1).http_addr));
    assert_eq!(console.send("POST /v1/report", &report_request(json!({})))?.status, 401);
    let ann = log_in(&console)?;
    let has_pushed = async || root.query("SELECT 1 FROM cluster_config").await.ok().filter(|it| it.row_count() > 0);
    until("the replica has pushed", has_pushed).await?;
    root.query("ALTER HISTORY OFF").await?;
    let mut times = Vec::new();
    for _ in 0..3 {
        let sample = root.query("CREATE SAMPLE").await?;
        times.push(sample.rows().next().context("no sample")?.get::<String>("sampled_at")?.replace(' ', "T") + "Z");
    }
    let report = |changes| ann.send("POST /v1/report", &report_request(changes));

    let (certs, endpoint) = (authority.issue("user/ann")?.display().to_string(), &cluster.member(1).addr);
    let range = ["--from", &times[1], "--to", &times[2], "--compare-from", &times[0], "--compare-to", &times[1]];
    let args = [&["report", "--format", "json", "--endpoints", endpoint, "--certs", &certs][..], &range].concat();
    let range = json!({"from": times[1], "to": times[2], "compare_from": times[0], "compare_to": times[1]});
    // Reports also read current tables, which a new cluster is still creating and filling.
    for attempts_left in (0..3).rev() {
        let (served, command) = (report(range.clone())?, run(&binary("unum")?, &args, "")?);
        let text = served.text();
        assert_eq!((served.status, served.header("unum-report-incomplete")), (200, Some("withheld")), "{text}");
        if text == command.stdout {
            break;
        }
        let difference = text.lines().zip(command.stdout.lines()).find(|(served, written)| served != written);
        ensure!(attempts_left > 0, "the reports differ: {difference:?} {}", command.stderr);
    }

    root.query("GRANT admin TO ann").await?;
    let html = report(json!({"format": "html", "utc_offset": "+05:30", "nodes": ["unum"]}))?;
    assert_eq!((html.status, html.header("unum-report-incomplete")), (200, None), "{}", html.text());
    assert!(html.header("content-security-policy").is_some_and(|policy| policy.starts_with("sandbox;")));
    assert!(html.header("content-type") == Some("text/html; charset=utf-8") && html.text().contains("+05:30"));

    for (changes, status, message) in [
        (json!({"from": "yesterday"}), 400, "from is not an RFC 3339 time"),
        (json!({"to": "2020-01-02T00:00:00Z"}), 400, "fewer than two samples"),
        (json!({"format": "pdf"}), 400, "use html, markdown or json"),
        (json!({"utc_offset": "Berlin"}), 400, "utc_offset is not valid"),
        (json!({"compare_to": times[1]}), 400, "requires compare_from"),
        (json!({"compare_from": times[0], "baseline": "b"}), 400, "either a baseline or a range"),
        (json!({"baseline": "it's"}), 400, "does not exist"),
        (json!({"node": "unum"}), 400, "unknown field"),
        (json!({"nodes": vec!["mysql/db_1"; 10_000]}), 413, "larger than 65536 bytes"),
    ] {
        let refused = report(changes)?;
        assert!(refused.status == status && refused.text().contains(message), "{message}: {}", refused.text());
    }
    assert_eq!(ann.send("GET /v1/report", "")?.status, 405);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_reports_are_limited_and_stop_when_their_client_disconnects() -> Result<()> {
    // Without a quorum, a report waits in its first query.
    let mut cluster = Cluster::start(3).await?;
    cluster.kill(2)?;
    cluster.kill(3)?;
    let (http, request) = (Http::new(&cluster.member(1).http_addr), report_request(json!({})));
    let await_running = async |count: usize, within_s| {
        let sql = "SELECT id FROM information_schema.processlist WHERE info NOT LIKE '%processlist%' AND info LIKE '%history%'";
        let running = || http.send("POST /v1/query?consistency=stale", sql).and_then(|response| response.json());
        let is_reached = async || (running().ok()?["row_count"] == count).then_some(());
        let reached = until_in(Duration::from_secs(within_s), "the report queries match", is_reached).await;
        reached.with_context(|| format!("expected {count}: {:?}", running()))
    };
    // Run twice, to check that the first round releases its report slots.
    for _ in 0..2 {
        let clients = [http.start("POST /v1/report", &request)?, http.start("POST /v1/report", &request)?];
        await_running(2, 60).await?;
        let third = http.send("POST /v1/report", &request)?;
        assert_eq!((third.status, third.header("retry-after")), (429, Some("1")));
        drop(clients);
        // Disconnecting must cancel the queries, which would otherwise wait for a minute.
        await_running(0, 30).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn console_works_behind_a_proxy_that_forwards_its_own_login() -> Result<()> {
    let ((secured, _), open) = tokio::try_join!(cluster_with_reader(1), Cluster::start(1))?;
    // The first is `proxy:secret`.
    for header in ["Basic cHJveHk6c2VjcmV0", "Bearer of-the-proxy", "Negotiate YII="] {
        let console = console_client(&secured.member(1).http_addr).with("Authorization", header);
        assert_eq!(console.status(WHO)?, 401, "{header}");
        let ann = log_in(&console)?;
        assert_eq!(ann.send("POST /v1/query", WHO)?.json()?["rows"], json!([{"who": "ann"}]), "{header}");
        assert_eq!(ann.send("GET /v1/session", "")?.json()?["user"], "ann", "{header}");
        let program = ann.with("Unum-Console", "").with("Sec-Fetch-Site", "").with("Origin", "");
        assert_eq!(program.status(WHO)?, 401, "{header}");
        ann.send("DELETE /v1/session", "")?;
        assert_eq!(ann.status(WHO)?, 401, "{header}");

        let address = &open.member(1).http_addr;
        assert_eq!(console_client(address).with("Authorization", header).status(WHO)?, 200, "{header}");
        assert_eq!(Http::new(address).with("Authorization", header).status(WHO)?, 401, "{header}");
    }
    Ok(())
}
