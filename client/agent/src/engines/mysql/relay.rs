//! Shows a server's greeting before the driver connects, and then lets the driver continue on the same connection.
//!
//! The driver must know in advance whether to use TLS, and accepts no open socket. A second connection would not do,
//! because a server counts and logs one that ends before its login.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use mysql_async::consts::CapabilityFlags;
use mysql_common::io::ParseBuf;
use mysql_common::packets::HandshakePacket;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// More than a greeting has.
const PEEK_BYTES: usize = 256;

const PROTOCOL_VERSION: u8 = 10;

const LOOPBACK_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to a server, and the loopback port that leads to it.
pub(super) struct Relay {
    listener: TcpListener,
    server: TcpStream,
    /// False only if the greeting says so.
    pub(super) may_offer_tls: bool,
}

impl Relay {
    /// Whether this process may connect to a loopback port of its own. A firewall or a sandbox can forbid that.
    pub(super) async fn is_possible() -> bool {
        let attempt = async {
            let listener = listen().await?;
            timeout(LOOPBACK_TIMEOUT, TcpStream::connect(listener.local_addr()?)).await?
        };
        attempt.await.inspect_err(|error: &io::Error| tracing::debug!(%error, "cannot relay a login")).is_ok()
    }

    pub(super) async fn open(host: &str, port: u16) -> io::Result<Self> {
        let server = TcpStream::connect((host.trim_matches(['[', ']']), port)).await?;
        server.set_nodelay(true)?;
        let mut greeting = [0; PEEK_BYTES];
        let length = server.peek(&mut greeting).await?;
        // The first client gets the connection, so the port opens only when the driver is about to connect.
        Ok(Self { listener: listen().await?, server, may_offer_tls: offers_tls(&greeting[..length]).unwrap_or(true) })
    }

    pub(super) fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves one client until both sides have closed.
    ///
    /// The port stays bound until the relay is dropped, so that no other program can receive the login.
    pub(super) async fn serve(&mut self) -> io::Result<()> {
        let (mut client, _) = self.listener.accept().await?;
        client.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut client, &mut self.server).await.map(drop)
    }
}

async fn listen() -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await
}

/// Returns `None` if the packet is cut off before its capabilities, or is not a greeting.
fn offers_tls(packet: &[u8]) -> Option<bool> {
    let [_, _, _, 0, payload @ ..] = packet else { return None };
    let greeting: HandshakePacket<'_> = ParseBuf(payload).parse(()).ok()?;
    (greeting.protocol_version() == PROTOCOL_VERSION)
        .then(|| greeting.capabilities().contains(CapabilityFlags::CLIENT_SSL))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_greeting_with_its_capabilities_decides() {
        for (capabilities, expected) in [(b"\xfe\xf7", false), (b"\xff\xff", true)] {
            let start = [b"\x5a\0\0\0\x0a5.5.5-10.11.6-MariaDB\0\x08\0\0\0abcdefgh\0", &capabilities[..]].concat();
            let rest = b"\x2d\x02\0\xff\x81\x15\0\0\0\0\0\0\x1d\0\0\0ijklmnopqrst\0mysql_native_password\0";
            assert_eq!(offers_tls(&[&start, &rest[..]].concat()), Some(expected));
            assert!((0..start.len()).all(|length| offers_tls(&start[..length]).is_none()));
        }
        assert_eq!(offers_tls(b"\x17\0\0\0\xff\x10\x04Too many connections"), None);
    }
}
