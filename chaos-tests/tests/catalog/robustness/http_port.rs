//! One client of the HTTP port must not harm the others.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::{join_all, select_all, try_join_all};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::host::{skip, too_few_files};
use unum_chaos_tests::harness::http::{Http, Response};

use super::connections::start_with_file_limit;

/// A keep-alive connection.
struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects from `127.0.0.HOST`.
    async fn open(cluster: &Cluster, host: u8) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 0, host], 0).into())?;
        Ok(Self(BufReader::new(socket.connect(cluster.member(1).http_addr.parse()?).await?)))
    }

    /// Sends the start of a request whose body has `length` bytes. `head` may have further header lines.
    async fn begin(&mut self, head: &str, length: usize, body: &str) -> Result<()> {
        let (line, headers) = head.split_once('\n').unwrap_or((head, ""));
        let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
        Ok(self.0.write_all(request.as_bytes()).await?)
    }

    async fn response(&mut self) -> Result<Response> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            let read = tokio::time::timeout(WAIT_TIMEOUT, self.0.read_line(&mut head)).await??;
            ensure!(read > 0, "the connection was closed: {head:?}");
        }
        let mut response = Response::parse(head.as_bytes())?;
        response.body.resize(response.header("content-length").map_or(Ok(0), str::parse)?, 0);
        self.0.read_exact(&mut response.body).await?;
        Ok(response)
    }

    async fn send(&mut self, head: &str, body: &str) -> Result<Response> {
        self.begin(head, body.len(), body).await?;
        self.response().await
    }
}

fn push(node: &str) -> String {
    format!("POST /v1/push?node_type=app&id={node}&table=t&format=csv")
}

fn registration(node: usize) -> String {
    format!(r#"{{"node": {{"node_type": "web", "id": "n{node}"}}, "instance": {{"id": "a"}}}}"#)
}

fn lacks_files() -> bool {
    too_few_files(4_000).inspect(|why| skip(why)).is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_uploads_delay_only_their_own_address() -> Result<()> {
    if lacks_files() {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let mut slow = Vec::new();
    for (host, length) in [(2, 100_000), (3, 100_000), (4, 5_000_000)] {
        for number in 0..200 {
            let mut upload = Connection::open(&cluster, host).await?;
            upload.begin(&push(&format!("slow{number}")), length, "a\n").await?;
            slow.push(upload);
        }
    }
    // Some are past their address's share. Which ones depends on the order in which the replica reads them.
    let (refusal, ..) = select_all(slow[..200].iter_mut().map(|upload| Box::pin(upload.response()))).await;
    let refusal = refusal?;
    assert_eq!((refusal.status, refusal.header("retry-after")), (429, Some("1")), "{refusal}");

    let mut healthy = Connection::open(&cluster, 1).await?;
    let large = format!("a\n{}", format!("{}\n", "x".repeat(1_000)).repeat(600));
    for (head, body) in [
        ("POST /v1/ingest/register", registration(1)),
        (&push("small"), "a\nx\n".to_owned()),
        (&push("large"), large),
        ("GET /readyz", String::new()),
    ] {
        let response = healthy.send(head, &body).await?;
        assert_eq!(response.status, 200, "{head}: {response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn fleet_behind_one_address_keeps_its_connections() -> Result<()> {
    if lacks_files() {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let mut fleet = try_join_all((0..400).map(|_| Connection::open(&cluster, 1))).await?;
    for _ in 0..2 {
        let calls = fleet
            .iter_mut()
            .enumerate()
            .map(async |(number, connection)| connection.send("POST /v1/ingest/register", &registration(number)).await);
        for response in try_join_all(calls).await? {
            assert_eq!(response.status, 200, "{response}");
        }
    }
    assert_eq!(cluster.http_get(1, "/livez")?.status, 200);
    let long_query = format!("GET /v1/query?sql=SELECT+LENGTH(%27{}%27)", "x".repeat(60_000));
    let response = Connection::open(&cluster, 1).await?.send(&long_query, "").await?;
    assert!(response.status == 200 && response.text().contains("60000"), "{response}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn past_the_connection_limit_probes_work_and_requests_are_refused_with_an_alarm() -> Result<()> {
    if lacks_files() {
        return Ok(());
    }
    let cluster = start_with_file_limit(1, "-n 1024", false).await?;
    let mut open: Vec<Connection> = Vec::new();
    // Keeps the connections active, and opens more until one is refused.
    let mut fill = async || -> Result<Response> {
        try_join_all(open.iter_mut().map(|connection| connection.send("GET /livez", ""))).await?;
        loop {
            let mut connection = Connection::open(&cluster, 1).await?;
            let response = connection.send("GET /v1/none", "").await?;
            if response.status != 404 {
                return Ok(response);
            }
            open.push(connection);
        }
    };
    let refusal = fill().await?;
    assert_eq!((refusal.status, refusal.header("retry-after")), (429, Some("1")), "{refusal}");
    assert!(refusal.text().contains("too many connections"), "{refusal}");

    // Silent connections must not take the room for answers either.
    let _silent = try_join_all((0..200).map(|_| Connection::open(&cluster, 1))).await?;
    for probe in ["/livez", "/readyz", "/metrics"] {
        assert_eq!(cluster.http_get(1, probe)?.status, 200, "{probe}");
    }
    until("the alarm is raised", async || {
        assert_eq!(fill().await.unwrap().status, 429);
        cluster.http_get(1, "/readyz?verbose").unwrap().text().contains("overloaded").then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn workers_with_an_old_password_do_not_lock_out_the_others() -> Result<()> {
    // `ann:correct horse` and `ann:old`.
    const RIGHT: &str = "Basic YW5uOmNvcnJlY3QgaG9yc2U=";
    const OLD: &str = "POST /v1/query\nAuthorization: Basic YW5uOm9sZA==\r\n";
    let (cluster, _) = Cluster::start_secured(1).await?;
    cluster.client(1)?.query("CREATE USER ann IDENTIFIED BY 'correct horse'").await?;
    let worker = async || -> Result<()> {
        loop {
            let response = Connection::open(&cluster, 1).await?.send(OLD, "SELECT 1").await?;
            ensure!(matches!(response.status, 401 | 429), "{response}");
        }
    };
    let workers = try_join_all((0..120).map(|_| worker()));

    let http = Http::new(&cluster.member(1).http_addr).with("Authorization", RIGHT);
    let valid_nodes = async {
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(500)).await;
            let calls = (0..10).map(async |_| anyhow::Ok(http.open("POST /v1/query", "SELECT 1").await?.0.status));
            let statuses = join_all(calls).await.into_iter().collect::<Result<Vec<_>>>()?;
            assert_eq!(statuses, [200; 10]);
        }
        Ok(())
    };
    tokio::select! {
        failed = workers => failed.map(drop),
        done = valid_nodes => done,
    }
}
