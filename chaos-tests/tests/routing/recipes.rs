//! Each file of `deploy/routing` with its real program, beside a node that publishes harmful addresses.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use serde_json::{Value as Json, json};
use unum_chaos_tests::harness::cluster::{Cluster, Process, ports, run, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::query::reaches;
use unum_client::Client;

use super::programs::{Daemon, Nginx, file_server, lacks};
use super::{Backends, CREATE_DRAINED, path, read, recipe, render_recipe, until_logged, write};

/// Each would add a directive, or make the program reject the whole file.
const HARMFUL: [&str; 10] = [
    "x; include /etc/passwd",
    "127.0.0.1:1;\n}\nserver { listen 1",
    "127.0.0.1:1\n    server evil 127.0.0.1:2",
    "127.0.0.1:1 backup",
    "127.0.0.1:1\"], \"labels\": {\"a\": \"b",
    "{{ lookup('pipe', 'id') }}",
    "[\"127.0.0.1:1\"]",
    "unknown.invalid:80",
    "127.0.0.1:99999",
    "",
];

/// A cluster in which the service `api` has a backend, and a node with harmful addresses.
struct Fleet {
    cluster: Cluster,
    client: Client,
    backends: Backends,
}

impl Fleet {
    async fn start(address: &str) -> Result<Self> {
        let cluster = Cluster::start(1).await?;
        let client = cluster.client(1)?;
        client.query(CREATE_DRAINED).await?;
        Backends::new(&client, "api", "harmful")?.set(&HARMFUL).await?;
        let mut backends = Backends::new(&client, "api", "a")?;
        backends.set(&[address]).await?;
        Ok(Self { cluster, client, backends })
    }
}

async fn until_answer_is(proxy: &str, request: &str, expected: &str, renderer: &Process) -> Result<()> {
    let answer = || Http::new(proxy).send(request, "").map(|reply| reply.text()).unwrap_or_default();
    let answered = until(&format!("the answer is {expected}"), async || (answer() == expected).then_some(())).await;
    answered.map_err(|error| error.context(renderer.log()))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn nginx_follows_the_backends() -> Result<()> {
    if lacks(&["nginx", "python3"]) {
        return Ok(());
    }
    let (first, second) = (ports::free_address()?, ports::free_address()?);
    let Fleet { cluster, client, mut backends } = Fleet::start(&first).await?;
    let _servers = [file_server(&cluster, "first", &first).await?, file_server(&cluster, "second", &second).await?];
    let nginx = Nginx::start(&cluster, "lb", 0).await?;
    until_answer_is(&nginx.address, "GET /api", "first", &nginx.renderer).await?;
    until_logged(&nginx.renderer, "the file is in force").await?;

    // An old worker keeps running, and its rows stay published, until it has answered a request that was begun.
    let mut begun = std::net::TcpStream::connect(&nginx.address)?;
    std::io::Write::write_all(&mut begun, b"GET /api HTTP/1.0\r\n")?;
    until_answer_is(&nginx.address, "GET /api", "first", &nginx.renderer).await?;
    backends.set(&[&second, "[::1]:1"]).await?;
    client.query("INSERT INTO drained (address) VALUES ('[::1]:1')").await?;
    until_answer_is(&nginx.address, "GET /api", "second", &nginx.renderer).await?;
    let wait = ["wait", "-e", "SELECT node_id FROM last_known.routes WHERE address = ?", "--param", &first];
    assert_eq!(cluster.unum(&[&wait[..], &["--timeout", "3s"]].concat())?.stdout, "{\"node_id\": \"lb\"}\n");
    std::io::Write::write_all(&mut begun, b"\r\n")?;
    assert!(std::io::read_to_string(begun)?.ends_with("first"));
    assert_eq!(cluster.unum(&wait)?.code, Some(0));

    let expected =
        format!("upstream api {{\n    server {second};\n}}\nupstream web {{\n    server 127.0.0.1:1 down;\n}}\n");
    super::until_file_is(&nginx.upstreams, &expected, &nginx.renderer).await?;
    reaches(&client, "SELECT CONCAT(skipped_count) FROM cluster_rendered_file", &["10"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn haproxy_follows_the_backends() -> Result<()> {
    if lacks(&["haproxy", "python3"]) {
        return Ok(());
    }
    let (first, second, address) = (ports::free_address()?, ports::free_address()?, ports::free_address()?);
    let Fleet { cluster, client, mut backends } = Fleet::start(&first).await?;
    let _servers = [file_server(&cluster, "first", &first).await?, file_server(&cluster, "second", &second).await?];
    let config = format!(
        "defaults\n mode http\n timeout connect 5s\n timeout client 5s\n timeout server 5s\n\
         frontend site\n bind {address}\n default_backend api\n"
    );
    let (output, pid_file) = (path(&cluster, "backends.cfg"), path(&cluster, "haproxy.pid"));
    let haproxy = format!("haproxy -f {} -f {output}", write(&cluster, "haproxy.cfg", &config)?);
    let (check, reload) = (format!("{haproxy} -c"), format!("kill -USR2 $(cat {pid_file})"));
    let args =
        ["--output", &output, "--check", &check, "--reload", &reload, "--pid-file", &pid_file, "--publish", "routes"];
    let renderer = render_recipe(&cluster, "lb", "haproxy", &args)?;
    until_logged(&renderer, "--reload failed").await?;
    let _haproxy = Daemon::start(&cluster, "haproxy", &format!("{haproxy} -W -p {pid_file}"), &address).await?;
    until_answer_is(&address, "GET /", "first", &renderer).await?;

    backends.set(&[&second, "[::1]:1"]).await?;
    reaches(&client, "SELECT address FROM cluster_routes ORDER BY address", &[&second, "[::1]:1"]).await?;
    assert_eq!(read(&output), format!("backend api\n    server s1 {second}\n    server s2 [::1]:1\nbackend web\n"));
    until_answer_is(&address, "GET /", "second", &renderer).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn prometheus_discovers_the_backends() -> Result<()> {
    if lacks(&["prometheus"]) {
        return Ok(());
    }
    let (first, second, address) = (ports::free_address()?, ports::free_address()?, ports::free_address()?);
    let Fleet { cluster, client, mut backends } = Fleet::start(&first).await?;
    let output = path(&cluster, "targets.json");
    let renderer = render_recipe(&cluster, "targets", "prometheus", &["--output", &output])?;
    let config = format!("scrape_configs: [{{job_name: unum, file_sd_configs: [{{files: ['{output}']}}]}}]");
    let (config, data) = (write(&cluster, "prometheus.yml", &config)?, path(&cluster, "tsdb"));
    let command =
        format!("prometheus --config.file {config} --storage.tsdb.path {data} --web.listen-address {address}");
    let _prometheus = Daemon::start(&cluster, "prometheus", &command, &address).await?;

    let targets = || {
        let reply = Http::new(&address).send("GET /api/v1/targets", "").ok()?.json().ok()?;
        let labels = reply["data"]["activeTargets"].as_array()?.iter().map(|target| &target["labels"]);
        Some(BTreeSet::from_iter(labels.map(Json::to_string)))
    };
    let target = |service, address| json!({"instance": address, "job": "unum", "service": service}).to_string();
    let until_targets_are = async |expected: BTreeSet<String>| {
        let found = until("the targets are known", async || targets().filter(|found| *found == expected)).await;
        found.map_err(|error| error.context(format!("{:?}\n{}", targets(), renderer.log())))
    };
    until_targets_are([target("api", &first)].into()).await?;

    backends.set(&[&second]).await?;
    Backends::new(&client, "web", "a")?.set(&[&first]).await?;
    until_targets_are([target("api", &second), target("web", &first)].into()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn dnsmasq_resolves_the_backends() -> Result<()> {
    if lacks(&["dnsmasq", "dig"]) {
        return Ok(());
    }
    let Fleet { cluster, mut backends, .. } = Fleet::start("192.0.2.1:80").await?;
    let (output, pid_file, port) = (path(&cluster, "hosts"), path(&cluster, "dnsmasq.pid"), ports::free()?.to_string());
    // Without privileges to drop, it can read the test's private directory.
    let options = "--keep-in-foreground --conf-file= --no-resolv --no-hosts --bind-interfaces --user=root";
    let command = format!(
        "dnsmasq {options} --listen-address=127.0.0.1 --port={port} --addn-hosts={output} --pid-file={pid_file}"
    );
    let _dnsmasq = Daemon::start(&cluster, "dnsmasq", &command, &format!("127.0.0.1:{port}")).await?;
    let reload = format!("kill -HUP $(cat {pid_file})");
    let renderer = render_recipe(&cluster, "dns", "dnsmasq", &["--output", &output, "--reload", &reload])?;

    let until_resolves = async |kind: &str, expected: &str| {
        let args = ["+short", "@127.0.0.1", "-p", &port, "api.service.internal", kind];
        let has_answer = || run(Path::new("dig"), &args, "").unwrap().stdout == expected;
        until(expected, async || has_answer().then_some(())).await.map_err(|error| error.context(renderer.log()))
    };
    until_resolves("A", "192.0.2.1\n").await?;
    backends.set(&["192.0.2.2:80", "[2001:db8::1]:80"]).await?;
    until_resolves("A", "192.0.2.2\n").await?;
    until_resolves("AAAA", "2001:db8::1\n").await?;
    assert_eq!(read(&output), "192.0.2.2 api.service.internal\n2001:db8::1 api.service.internal\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn ansible_lists_the_backends() -> Result<()> {
    if lacks(&["ansible-inventory"]) {
        return Ok(());
    }
    let Fleet { cluster, client, .. } = Fleet::start("192.0.2.1:80").await?;
    Backends::new(&client, "all", "a")?.set(&["[2001:db8::1]:80"]).await?;
    Backends::new(&client, "web-eu.1", "a")?.set(&["192.0.2.1:81", "192.0.2.2:81"]).await?;
    let (sql, template, output) = (recipe("backends.sql"), recipe("ansible.j2"), path(&cluster, "inventory.ini"));
    let args =
        ["render", "--once", "--sql-file", &sql, "--address", "address", "--template", &template, "--output", &output];
    let rendered = cluster.unum(&args)?;
    assert_eq!(rendered.code, Some(0), "{}", rendered.stderr);

    let home = format!("HOME={}", path(&cluster, ""));
    let listed = run(Path::new("env"), &[&home, "LC_ALL=C.UTF-8", "ansible-inventory", "-i", &output, "--list"], "")?;
    let expected = json!({
        "_meta": {"hostvars": {}},
        "all": {"children": ["ungrouped", "service_all", "service_api", "service_web_eu_1"]},
        "service_all": {"hosts": ["2001:db8::1"]},
        "service_api": {"hosts": ["192.0.2.1"]},
        "service_web_eu_1": {"hosts": ["192.0.2.1", "192.0.2.2"]},
    });
    assert_eq!((serde_json::from_str::<Json>(&listed.stdout)?, listed.stderr.as_str()), (expected, ""));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn query_keeps_silent_backends_only_while_they_are_most_of_their_service() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    client.query(CREATE_DRAINED).await?;
    for (service, id, is_silent) in [
        ("half", "a", false),
        ("half", "b", true),
        ("most", "a", false),
        ("most", "b", true),
        ("most", "c", true),
        ("most", "drained", true),
    ] {
        let mut node = Backends::with_ttl(&client, service, id, if is_silent { 500 } else { super::DAY_MS })?;
        // A node with only one push would have no process.
        for _ in 0..2 {
            node.set(&[&format!("{service}_{id}")]).await?;
        }
    }
    client.query("INSERT INTO drained (address) VALUES ('most_drained')").await?;
    reaches(&client, "SELECT CONCAT(COUNT(*)) FROM nodes WHERE status = 'down'", &["4"]).await?;
    let sql = format!("SELECT address FROM ({}) b ORDER BY address", read(&recipe("backends.sql")));
    reaches(&client, &sql, &["half_a", "most_a", "most_b", "most_c"]).await?;

    // Crashed programs are known to be gone, however many they are.
    let programs = [cluster.start_example("backend", "a")?, cluster.start_example("backend", "b")?];
    let count = format!("SELECT CONCAT(COUNT(*)) FROM ({sql}) b WHERE address LIKE '127.%'");
    reaches(&client, &count, &["2"]).await?;
    until("both have presence", async || (cluster.metric(1, "unum_presence_streams")? >= 2.0).then_some(())).await?;
    programs.into_iter().try_for_each(Process::kill)?;
    reaches(&client, &count, &["0"]).await
}
