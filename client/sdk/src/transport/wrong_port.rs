//! Detects endpoints that are HTTP or MySQL ports, where gRPC fails with errors such as "broken pipe".
//!
//! The probe runs only after all retries have failed, on a client that has never had a response from its cluster,
//! so it does not delay failover. It sends no credentials.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use unum_proto::net::resolver::resolve;

use super::endpoints::Endpoint;

/// The longest that the probe can delay an error.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);

/// Returns the error message `why`, preceded by a diagnosis if any of `endpoints` uses another protocol.
pub(crate) fn explain_wrong_port(endpoints: &[Endpoint], why: String) -> BoxFuture<'static, String> {
    let suspects = if endpoints.iter().any(|endpoint| endpoint.channel.has_answered()) { &[][..] } else { endpoints };
    let probes = join_all(suspects.iter().map(|endpoint| probe(endpoint.addr.clone())));
    let option = endpoints.first().map_or("", |endpoint| endpoint.option_names.endpoints);
    Box::pin(async move {
        let found: Vec<String> = probes.await.into_iter().flatten().collect();
        if found.is_empty() {
            return why;
        }
        let found = found.join(", ");
        format!("{found}; use the replica's gRPC port (--listen, 7400 by default) in {option} ({why})")
    })
}

async fn probe(addr: String) -> Option<String> {
    let reply = tokio::time::timeout(PROBE_TIMEOUT, first_bytes(&addr)).await.ok()?.ok()?;
    Some(format!("{addr} is {} port", protocol(reply)?))
}

async fn first_bytes(addr: &str) -> std::io::Result<[u8; 5]> {
    let found = resolve(addr).await?;
    let mut stream = TcpStream::connect(found.as_slice()).await?;
    stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").await?;
    let mut reply = [0; 5];
    stream.read_exact(&mut reply).await?;
    Ok(reply)
}

fn protocol(reply: [u8; 5]) -> Option<&'static str> {
    match reply {
        [b'H', b'T', b'T', b'P', b'/'] => Some("an HTTP"),
        // A short packet with sequence number 0: the handshake (protocol version 10) or an error.
        [_, _, 0, 0, 10 | 0xff] => Some("a MySQL"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::protocol;

    #[test]
    fn only_http_and_mysql_replies_are_reported_as_a_wrong_port() {
        assert_eq!(protocol(*b"HTTP/"), Some("an HTTP"));
        assert_eq!(protocol([74, 0, 0, 0, 10]), Some("a MySQL"));
        assert_eq!(protocol([23, 0, 0, 0, 0xff]), Some("a MySQL"));
        // HTTP/2 SETTINGS and GOAWAY frames, and a TLS alert.
        for reply in [[0, 0, 0, 4, 0], [0, 0, 24, 4, 0], [0, 0, 8, 7, 0], [21, 3, 3, 0, 2]] {
            assert_eq!(protocol(reply), None, "{reply:?}");
        }
    }
}
