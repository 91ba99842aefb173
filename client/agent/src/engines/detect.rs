//! Identifies the database behind a TCP port, without logging in.
//!
//! Only interactive commands do this, because MySQL blocks a host after too many unfinished handshakes.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Database;
use super::mysql::MysqlEngine;
use super::postgres::PostgresEngine;
use super::redis::RedisEngine;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

const POSTGRES_SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const POSTGRES_GSS_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 48];

/// The remedy for a refused connection.
pub(crate) const REFUSED: &str = "check that the server is running and listens on this address and port";

/// The remedy for a connection attempt that timed out.
pub(crate) const NO_CONNECTION: &str = "no TCP connection was made, so let only this host reach the port in the \
    firewall or security group, and check the address, any VPN, and that the server's host is up";

pub(crate) enum Protocol {
    Database(&'static dyn Database),
    /// A database that closes each new connection for this reason. The driver reports only the closed connection.
    Refusing(&'static dyn Database, &'static str),
    /// The name of a protocol that no database source uses.
    Other(&'static str),
}

/// The protocol of the server at `address`, if it is known. Fails if no connection can be made.
pub(crate) async fn protocol(address: &str) -> io::Result<Option<Protocol>> {
    for request in [&POSTGRES_SSL_REQUEST[..], b"PING\r\n"] {
        let mut stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
        let mut reply = [0; 8];
        let exchange = async {
            stream.write_all(request).await?;
            stream.read(&mut reply).await
        };
        // A server may ignore another protocol's request, or close the connection.
        let Ok(Ok(length)) = timeout(REPLY_TIMEOUT, exchange).await else { continue };
        match reply[..length] {
            // MySQL sends a greeting or an error, whatever the request.
            [_, _, 0, 0, 10 | 0xff, ..] => return Ok(Some(Protocol::Database(&MysqlEngine))),
            [b'S'] => return Ok(Some(Protocol::Database(&PostgresEngine))),
            [b'N'] => return Ok((!is_unum(&mut stream).await).then_some(Protocol::Database(&PostgresEngine))),
            _ if &reply == b"-DENIED " => {
                return Ok(Some(Protocol::Refusing(&RedisEngine, "Redis is in protected mode")));
            }
            _ if &reply == b"-ERR max" => {
                return Ok(Some(Protocol::Refusing(&RedisEngine, "max number of clients reached")));
            }
            [b'+' | b'-', ..] => return Ok(Some(Protocol::Database(&RedisEngine))),
            [5, 0, 0, 0, 11, ..] => return Ok(Some(Protocol::Other("MySQL's X Protocol"))),
            [b'H', b'T', b'T', b'P', ..] => return Ok(Some(Protocol::Other("HTTP"))),
            [b'S', b'S', b'H', b'-', ..] => return Ok(Some(Protocol::Other("SSH"))),
            _ => {}
        }
    }
    Ok(None)
}

/// Unum declines TLS as PostgreSQL does, but answers the next request with an error that names it.
async fn is_unum(stream: &mut TcpStream) -> bool {
    let mut reply = [0; 64];
    let exchange = async {
        stream.write_all(&POSTGRES_GSS_REQUEST).await?;
        stream.read(&mut reply).await
    };
    let Ok(Ok(length)) = timeout(REPLY_TIMEOUT, exchange).await else { return false };
    String::from_utf8_lossy(&reply[..length]).contains("Unum")
}
