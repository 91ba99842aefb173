//! Tests of misbehaving connections: floods of idle clients, partial requests and malformed messages.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::future::join_all;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, Setup, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::host::{print_line, skip, too_few_files};
use unum_chaos_tests::harness::proxy;
use unum_client::{Certificates, Client, Error};
use unum_proto::net::connector::{Secured, connect_lazy};
use unum_proto::wire::query_client::QueryClient;
use unum_proto::wire::{LookUpRequest, QueryRequest};

/// File descriptors needed by all of these tests together.
const FILES: u64 = 4_000;

/// Starts a cluster with `limit` as the `ulimit` argument for open files.
pub(super) async fn start_with_file_limit(replicas: u64, limit: &str, certificates: bool) -> anyhow::Result<Cluster> {
    let mut cluster = Cluster::prepare_with(Setup { certificates, ..Setup::plain(replicas, "") })?;
    for id in 1..=replicas {
        cluster.spawn_under(id, &["sh", "-c", &format!("ulimit {limit}; exec \"$@\""), "sh"])?;
    }
    cluster.bootstrap().await?;
    for id in 1..=replicas {
        cluster.wait_until_answers(id).await?;
    }
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn publisher_waits_for_a_slow_handshake_that_a_query_abandons() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let slow = proxy::start(cluster.member(1).addr.clone(), |requests, replies| {
        tokio::spawn(requests.copy());
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            replies.copy().await
        });
    });
    let client = Client::builder([slow.await?]).connect_timeout(Duration::from_millis(300)).timeout(WAIT_TIMEOUT);
    let client = client.certificates(Some(authority.certificates("node/test/a")?));

    let error = client.clone().timeout(Duration::from_secs(2)).build()?.query("SELECT 1").await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. } | Error::Deadline { .. }), "{error:?}");
    publisher(&client.build()?, "a").push(counter(1)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn idle_connections_do_not_lock_out_clients() -> anyhow::Result<()> {
    const SILENT: usize = 1_100;
    if let Some(why) = too_few_files(FILES) {
        skip(&why);
        return Ok(());
    }
    for certificates in [false, true] {
        let cluster = start_with_file_limit(1, "-n 512", certificates).await?;
        let member = cluster.member(1);
        let mut silent = Vec::new();
        for number in 0..SILENT {
            let addr = match number % 8 {
                0 => &member.http_addr,
                1 => &member.peer_addr,
                _ => &member.addr,
            };
            silent.push(TcpStream::connect(addr)?);
        }
        // The replica serves requests while the idle connections stay open.
        cluster.client(1)?.with_timeout(WAIT_TIMEOUT).query("SELECT COUNT(*) FROM nodes").await?;
        let is_ready = async || cluster.http_get(1, "/readyz").ok().filter(|response| response.status == 200);
        until("the replica is ready", is_ready).await?;
        drop(silent);
    }
    Ok(())
}

/// Also fills the peer port, which agents do not use.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn election_succeeds_with_all_connection_slots_in_use() -> anyhow::Result<()> {
    const OF_EACH: usize = 80;
    if let Some(why) = too_few_files(FILES) {
        skip(&why);
        return Ok(());
    }
    let mut cluster = start_with_file_limit(3, "-n 300", false).await?;
    let mut agents = Vec::new();
    for member in &cluster.members {
        for addr in [&member.addr, &member.peer_addr] {
            let endpoint = Endpoint::from_shared(format!("http://{addr}"))?;
            for host in 2..=4 {
                let endpoint = endpoint.clone().local_address(Some([127, 0, 0, host].into()));
                agents.extend(join_all((0..OF_EACH).map(|_| endpoint.connect())).await);
            }
        }
    }
    // Keep all connections open.
    let agents: Vec<_> = agents.into_iter().flatten().collect();
    assert!(agents.len() > 300, "{} connections", agents.len());
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    publisher(&cluster.client_of_all()?.with_timeout(WAIT_TIMEOUT), "a").push(counter(1)).await?;
    drop(agents);
    Ok(())
}

/// The timeout for each agent's push.
const AGENT_TIMEOUT: Duration = Duration::from_secs(20);

/// Connects `agents` agents separately to three replicas with an open file limit. Returns how many pushed, and an error
/// if any failed.
async fn connect_agents(limit: &str, agents: usize) -> anyhow::Result<(i64, Option<String>)> {
    let cluster = start_with_file_limit(3, limit, false).await?;
    let started = Instant::now();
    let agent = async |number: usize| {
        let client = cluster.client_of_all().expect("valid endpoints").with_timeout(AGENT_TIMEOUT);
        let mut publisher = publisher(&client, &format!("a{number}"));
        let pushed = publisher.push(counter(1)).await.err().map(|error| error.to_string());
        (publisher, pushed)
    };
    let all: Vec<_> = futures::stream::iter(0..agents).map(agent).buffer_unordered(64).collect().await;
    let why = all.iter().find_map(|(_, why)| why.clone());
    // Query while all agents are still connected.
    let counted =
        cluster.client_of_all()?.with_timeout(WAIT_TIMEOUT).query("SELECT COUNT(*) n FROM cluster_counter").await?;
    let pushed = counted.rows().next().expect("a count").get("n")?;
    print_line(&format!(
        "ulimit {limit}: {pushed} of {agents} agents in {:.0} s; {why:?}",
        started.elapsed().as_secs_f64()
    ));
    Ok((pushed, why))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn more_agents_than_the_open_file_limit_can_push() -> anyhow::Result<()> {
    const AGENTS: usize = 5_000;
    if let Some(why) = too_few_files(3 * AGENTS as u64) {
        skip(&why);
        return Ok(());
    }
    // A soft limit, which the replica raises, and a hard limit, under which it must evict the longest-idle connections.
    for limit in ["-Sn 1024", "-n 1024"] {
        assert_eq!(connect_agents(limit, AGENTS).await?, (AGENTS as i64, None));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn incomplete_requests_time_out() -> anyhow::Result<()> {
    let (cluster, mut secured) =
        (Cluster::start(1).await?, Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?);
    secured.start_all().await?;
    let (member, secured) = (cluster.member(1), secured.member(1));
    let (http, http2) = (b"GET /readyz HTTP/1.1\r\nHost: x\r\nX: ", b"PRI * HTTP/2.0\r\n\r\nSM");
    // The beginning of a ClientHello of 512 bytes.
    let tls = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    for (addr, half) in
        [(&member.http_addr, &http[..]), (&member.addr, http2), (&secured.addr, tls), (&secured.peer_addr, tls)]
    {
        let mut stream = TcpStream::connect(addr)?;
        stream.write_all(half)?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        let mut answer = Vec::new();
        match stream.read_to_end(&mut answer) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
            Err(error) => panic!("{addr} still waits for the rest of the request: {error}"),
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn client_that_keeps_sending_invalid_streams_is_disconnected() -> anyhow::Result<()> {
    // Frame types and an error code of RFC 9113.
    const HEADERS: u8 = 1;
    const SETTINGS: u8 = 4;
    const GOAWAY: u8 = 7;
    const ENHANCE_YOUR_CALM: u32 = 11;
    let cluster = Cluster::start(1).await?;
    let mut stream = TcpStream::connect(&cluster.member(1).addr)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")?;
    stream.write_all(&[0, 0, 0, SETTINGS, 0, 0, 0, 0, 0])?;
    for id in (1_u32..10_000).step_by(2) {
        // A complete request that has a path but no method.
        stream.write_all(&[&[0, 0, 1, HEADERS, 5][..], &id.to_be_bytes(), &[0x84]].concat())?;
        // Read up to the frame that resets the stream.
        loop {
            let mut head = [0; 9];
            stream.read_exact(&mut head)?;
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            stream.read_exact(&mut payload)?;
            if head[3] == GOAWAY {
                assert_eq!(payload[4..8], ENHANCE_YOUR_CALM.to_be_bytes());
                return Ok(());
            }
            if head[5..] == id.to_be_bytes() {
                break;
            }
        }
    }
    anyhow::bail!("the replica reset 5,000 streams and kept the connection")
}

/// While a client ignores its responses, others are served and the replica can still shut down.
#[tokio::test(flavor = "multi_thread")]
async fn client_that_does_not_read_blocks_no_others() -> anyhow::Result<()> {
    const MANY: u64 = 2_000;
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(WAIT_TIMEOUT);
    publisher(&client, "a").push(counter(1)).await?;
    // Warm the plan cache.
    read_counter(&client, "a").await?;
    let sql = "SELECT value FROM cluster_counter WHERE node_id = 'a'".to_owned();
    let asked = Arc::<AtomicU64>::default();
    let requests = futures::stream::iter(1..).map({
        let asked = Arc::clone(&asked);
        move |id| {
            asked.store(id, Ordering::Relaxed);
            LookUpRequest { id, query: Some(QueryRequest { sql: sql.clone(), ..QueryRequest::default() }) }
        }
    });
    let channel = Endpoint::from_shared(format!("http://{}", cluster.member(1).addr))?.connect().await?;
    let answers = QueryClient::new(channel).look_up(requests).await?;
    until("enough requests are sent", async || (asked.load(Ordering::Relaxed) >= MANY).then_some(())).await?;
    assert_eq!(read_counter(&client, "a").await?, 1);
    assert_eq!(cluster.stop(1)?, Some(0));
    drop(answers);
    Ok(())
}

/// A gRPC codec that passes raw bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        use bytes::BufMut;
        buffer.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        use bytes::Buf;
        let mut item = vec![0; buffer.remaining()];
        buffer.copy_to_slice(&mut item);
        Ok(Some(item))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_protobuf_is_an_invalid_argument() -> anyhow::Result<()> {
    send_malformed_messages(&Cluster::start(1).await?, None).await?;
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let authority = cluster.authority.clone().expect("the cluster has a CA");
    cluster.client(1)?.query("CREATE USER ann").await?;
    cluster.client(1)?.query("GRANT reader TO ann").await?;
    for who in ["user/root", "user/ann", "node/test/a"] {
        send_malformed_messages(&cluster, Some(authority.certificates(who)?)).await?;
    }
    cluster.wait_until_answers(1).await
}

/// Sends malformed messages to every method, authenticating with `shown` if given.
async fn send_malformed_messages(cluster: &Cluster, shown: Option<Certificates>) -> anyhow::Result<()> {
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.member(1).addr))?;
    let is_known = shown.is_some();
    let secured = shown.map(|certificates| Secured { certificates, to: None });
    let channel = connect_lazy(&endpoint.timeout(Duration::from_secs(30)), WAIT_TIMEOUT, secured);
    let mut calls = tonic::client::Grpc::new(channel);
    for method in [
        "/unum.v1.Query/Execute",
        "/unum.v1.Query/LookUp",
        "/unum.v1.Ingest/Publish",
        "/unum.v1.Ingest/Register",
        "/unum.v1.Admin/Change",
        "/unum.v1.Config/Watch",
        "/unum.v1.Config/Report",
        "/unum.v1.Collectors/Watch",
        "/unum.v1.Sessions/WatchKills",
        "/unum.v1.Sessions/ReportKill",
    ] {
        // A length past the end, an invalid wire type and invalid UTF-8.
        for garbage in [&[0x0a, 0xff][..], &[0x0f], &[0x0a, 2, 0xff, 0xfe], &[0xff; 64]] {
            calls.ready().await?;
            let request = tonic::Request::new(futures::stream::iter([garbage.to_vec()]));
            let answered = calls.streaming(request, http_path(method)?, Raw).await;
            let status = match answered {
                Ok(answer) => answer.into_inner().message().await.err(),
                Err(status) => Some(status),
            };
            let code = status.as_ref().map(Status::code);
            // Some methods deny this user before decoding the message.
            let is_told = code == Some(Code::InvalidArgument) || (is_known && code == Some(Code::PermissionDenied));
            assert!(is_told, "{method}, {garbage:x?}: {status:?}");
        }
    }
    Ok(())
}

fn http_path(method: &str) -> anyhow::Result<tonic::codegen::http::uri::PathAndQuery> {
    Ok(method.parse()?)
}
