//! HTTP pushes take bounded memory, whatever the shape of their rows, and large ones leave room for small ones.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::host::{print_line, skip};
use unum_chaos_tests::harness::http::Http;

const COLUMNS: usize = 500;
const PUSHES: usize = 8;
const GROWTH_MIB_MAX: u64 = 512;

/// A debug build needs minutes for thousands of parts on a busy machine.
const PUSH_TIMEOUT: Duration = Duration::from_secs(500);

/// Shorter than the 10 seconds for which a push waits for another.
const PROMPT_TIMEOUT: Duration = Duration::from_secs(8);

/// Rows that each have one of the columns.
fn sparse_json(rows: usize) -> String {
    (0..rows).map(|row| format!("{{\"c{}\":1}}\n", row % COLUMNS)).collect()
}

fn request(node: &str, parameters: &str) -> String {
    format!("POST /v1/push?node_type=app&id={node}&table=t&{parameters}")
}

/// Sends the start of an HTTP/1.1 push. `rest` follows the `Host` header.
fn begin(cluster: &Cluster, node: &str, rest: &str) -> anyhow::Result<BufReader<TcpStream>> {
    let address = &cluster.member(1).http_addr;
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PROMPT_TIMEOUT))?;
    let text = format!("{} HTTP/1.1\r\nHost: {address}\r\n{rest}", request(node, "format=csv"));
    stream.write_all(text.as_bytes())?;
    Ok(BufReader::new(stream))
}

fn status(stream: &mut BufReader<TcpStream>) -> anyhow::Result<u16> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    Ok(line.split(' ').nth(1).context("no status")?.parse()?)
}

/// A memory figure from the kernel.
fn status_mib(process: u32, field: &str) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)).context("no such field")?;
    Ok(value.trim_end_matches("kB").trim().parse::<u64>()? / 1024)
}

/// The number of rows, and of values in the first and the last column.
async fn counts(cluster: &Cluster) -> anyhow::Result<[usize; 3]> {
    let sql = "SELECT COUNT(*) AS n, COUNT(c0) AS a, COUNT(c499) AS z FROM cluster_t";
    let result = cluster.client(1)?.query(sql).await?;
    let row = result.rows().next().context("no row")?;
    let count = |column: &str| anyhow::Ok(usize::try_from(row.get::<i64>(column)?)?);
    Ok([count("n")?, count("a")?, count("z")?])
}

/// Pushes `body` to several nodes at once, and checks the replica's memory and that accepted pushes are complete.
async fn check_concurrent_pushes(parameters: &str, body: &str, expected: [usize; 3]) -> anyhow::Result<()> {
    if !cfg!(target_os = "linux") {
        skip("the measurement needs /proc");
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let http = Http::new(&cluster.member(1).http_addr).with_timeout(PUSH_TIMEOUT);
    let process = cluster.process(1)?.id();
    // Resets the kernel's high-water mark.
    std::fs::write(format!("/proc/{process}/clear_refs"), "5")?;
    let before_mib = status_mib(process, "VmRSS:")?;
    let pushes = (0..PUSHES).map(|node| {
        let (http, request, body) = (http.clone(), request(&format!("n{node}"), parameters), body.to_owned());
        tokio::task::spawn_blocking(move || http.send(&request, &body))
    });
    let mut accepted = 0;
    for response in try_join_all(pushes).await? {
        let response = response?;
        assert!(matches!(response.status, 200 | 429), "{response}");
        accepted += usize::from(response.status == 200);
    }
    let peak_mib = status_mib(process, "VmHWM:")?;
    print_line(&format!("{accepted} pushes accepted; memory rose from {before_mib} to {peak_mib} MiB"));
    assert!(peak_mib <= before_mib + GROWTH_MIB_MAX, "memory rose from {before_mib} to {peak_mib} MiB");
    assert!(accepted > 0);
    assert_eq!(counts(&cluster).await?, expected.map(|count| count * accepted));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn concurrent_sparse_pushes_stay_within_the_memory_limit() -> anyhow::Result<()> {
    check_concurrent_pushes("format=ndjson", &sparse_json(97_000), [97_000, 194, 194]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn small_bodies_with_a_wide_schema_stay_within_the_memory_limit() -> anyhow::Result<()> {
    let schema: Vec<String> = (0..COLUMNS).map(|column| format!("c{column}+BIGINT")).collect();
    let parameters = format!("format=csv&append&keep=quota&schema={}", schema.join(","));
    check_concurrent_pushes(&parameters, &format!("c0\n{}", "1\n".repeat(15_000)), [15_000, 15_000, 0]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_content_length_is_rejected_before_the_body_is_sent() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    for expect in ["", "Expect: 100-continue\r\n"] {
        let mut push = begin(&cluster, "a", &format!("Content-Length: {}\r\n{expect}\r\n", 257 << 20))?;
        assert_eq!(status(&mut push)?, 413, "{expect}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn small_chunked_push_does_not_wait_for_a_large_one() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    // The replica asks for the body once the push has its reservation.
    let mut large = begin(&cluster, "large", "Content-Length: 1000000\r\nExpect: 100-continue\r\n\r\n")?;
    assert_eq!(status(&mut large)?, 100);
    let mut small = begin(&cluster, "small", "Transfer-Encoding: chunked\r\n\r\n4\r\na\n1\n\r\n0\r\n\r\n")?;
    assert_eq!(status(&mut small)?, 200);
    Ok(())
}
