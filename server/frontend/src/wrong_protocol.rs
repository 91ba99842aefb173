//! Detects a client's protocol, and answers a client on the wrong port with an error in its own protocol.

use std::io::{ErrorKind, Result};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use unum_common::log_throttle::LogThrottle;

use super::connections::Connection;

/// Timeout for sending the error and draining the rest of the request. Closing with unread data would reset the
/// connection, and the client would miss the error.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const DRAINED_BYTES_MAX: u64 = 64 * 1024;

/// PostgreSQL's GSSENCRequest and SSLRequest, which can precede the startup message.
const ENCRYPTION_REQUESTS: [[u8; 8]; 2] = [[0, 0, 0, 8, 4, 210, 22, 48], [0, 0, 0, 8, 4, 210, 22, 47]];

/// The request that the SDK sends to diagnose a wrong port. It must get no HTTP reply here, because released clients
/// would conclude that this is the HTTP port.
const SDK_PROBE: &[u8] = b"GET /healthz HTTP/1.0\r\n\r\n";

const ER_HANDSHAKE_ERROR: u16 = 1043;

/// The first byte of a TLS connection: the handshake record type.
const TLS_HANDSHAKE: u8 = 0x16;

/// The protocol that a client's first bytes indicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Opening {
    Tls,
    Plain(Protocol),
    /// HTTP/2, or an unknown protocol.
    Other,
    /// The client sent nothing in time.
    Silent,
}

impl Opening {
    /// Waits for the first bytes, without consuming them. Fails if the connection is closed or evicted first.
    pub(super) async fn of(connection: &Connection) -> Result<Self> {
        let mut first = [0; SDK_PROBE.len() + 1];
        let read = match connection.peek(&mut first).await {
            Err(error) if error.kind() == ErrorKind::TimedOut => return Ok(Self::Silent),
            read => read?,
        };
        match &first[..read] {
            [] => Err(ErrorKind::UnexpectedEof.into()),
            [TLS_HANDSHAKE, ..] => Ok(Self::Tls),
            first => Ok(Protocol::detect(first).map_or(Self::Other, Self::Plain)),
        }
    }
}

/// A protocol that users try on the wrong port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Http1,
    /// Its clients send nothing until the server greets them.
    MySql,
    Postgres,
    Redis,
}

impl Protocol {
    /// Recognizes a client by its first bytes.
    fn detect(first: &[u8]) -> Option<Self> {
        match first {
            SDK_PROBE => None,
            [0, 0, 0, 8, 4, 210, 22, 47 | 48, ..] | [0, 0, _, _, 0, 3, 0, _, ..] => Some(Self::Postgres),
            [b'*', b'1'..=b'9', b'\r', b'\n', ..] => Some(Self::Redis),
            _ => {
                let methods = ["GET /", "HEAD /", "POST /", "PUT /"];
                methods.iter().any(|method| first.starts_with(method.as_bytes())).then_some(Self::Http1)
            }
        }
    }

    /// Sends the error and closes the connection. `port` names what the port serves.
    pub(super) async fn reject(self, mut stream: impl AsyncRead + AsyncWrite + Unpin, port: &str) {
        let reply = async {
            if self == Self::Postgres {
                decline_encryption(&mut stream).await?;
            }
            stream.write_all(&self.error(port)).await?;
            stream.shutdown().await?;
            tokio::io::copy(&mut stream.take(DRAINED_BYTES_MAX), &mut tokio::io::sink()).await
        };
        let result = tokio::time::timeout(REPLY_TIMEOUT, reply).await;
        tracing::debug!(protocol = ?self, port, ?result, "connection rejected: wrong protocol");
    }

    fn error(self, port: &str) -> Vec<u8> {
        let cause = format!("this is Unum's {port} port");
        let unsupported = |name: &str| {
            format!(
                "{cause}, and Unum does not speak the {name} protocol; for the database, use its own port, and for Unum, \
                 use `unum sql` or a MySQL client on the --mysql-listen port (7406 by default)"
            )
        };
        match self {
            Self::Http1 => {
                let body = format!("{cause}; use the --http-listen port (7401 by default) for HTTP and the console\n");
                let head = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close";
                format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
            }
            Self::MySql => {
                let message = format!("{cause}; connect MySQL clients to the --mysql-listen port (7406 by default)");
                let packet = [&[0xff][..], &ER_HANDSHAKE_ERROR.to_le_bytes(), message.as_bytes()].concat();
                // The fourth byte is the sequence number, 0.
                [&(packet.len() as u32).to_le_bytes()[..], &packet].concat()
            }
            Self::Postgres => {
                let fields = format!("SFATAL\0VFATAL\0C08004\0M{}\0\0", unsupported("PostgreSQL"));
                [&b"E"[..], &(fields.len() as u32 + 4).to_be_bytes(), fields.as_bytes()].concat()
            }
            Self::Redis => format!("-ERR {}\r\n", unsupported("Redis")).into_bytes(),
        }
    }
}

/// Logs an HTTPS client on a port without TLS. A TLS handshake cannot carry a message.
pub(super) fn log_unexpected_tls(from: &str) {
    static THROTTLE: LogThrottle = LogThrottle::new();
    if let Some(before) = THROTTLE.now() {
        tracing::warn!(
            from,
            before,
            "a client tried HTTPS, but TLS is disabled; use http://, or enable it with --certs"
        );
    }
}

/// Logs a silent client on the HTTP port. Browsers connect in advance, and would take a MySQL error for a response.
pub(super) fn log_silence(from: &str) {
    static THROTTLE: LogThrottle = LogThrottle::new();
    if let Some(before) = THROTTLE.now() {
        let remedy = "if it is a MySQL client, use the --mysql-listen port (7406 by default)";
        tracing::info!(from, before, "a client sent nothing to the HTTP port; {remedy}");
    }
}

/// Declines a PostgreSQL client's encryption requests, because libpq hides an error that arrives before encryption is
/// negotiated.
async fn decline_encryption(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Result<()> {
    let mut header = [0; 8];
    stream.read_exact(&mut header).await?;
    for request in ENCRYPTION_REQUESTS {
        if header == request {
            stream.write_all(b"N").await?;
            stream.read_exact(&mut header).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_foreign_protocols_are_detected() {
        for (first, expected) in [
            (b"POST /v1", Some(Protocol::Http1)),
            (b"\0\0\0\x08\x04\xd2\x16/", Some(Protocol::Postgres)),
            (b"\0\0\0\x54\0\x03\0\0", Some(Protocol::Postgres)),
            (b"*1\r\n$4\r\n", Some(Protocol::Redis)),
            // HTTP/2, TLS, and MySQL's handshake response.
            (b"PRI * HT", None),
            (b"\x16\x03\x01\x02\0\x01\0\x01", None),
            (b"\x2a\0\0\x01\x85\xa6\xff\x01", None),
        ] {
            assert_eq!(Protocol::detect(first), expected, "{first:?}");
        }
        assert_eq!(Protocol::detect(b"GET /healthz HTTP/1.0\r\n\r\n"), None);
    }
}
