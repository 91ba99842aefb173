//! Logs in to MySQL. With `ssl-mode=PREFERRED`, falls back to plain text if TLS is unavailable.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use mysql_async::{Conn, DriverError, Error, IoError, Opts, OptsBuilder};
use tokio::sync::Mutex;

use super::url;
use crate::source::{Cause, SourceError, SourceSpec};

/// What is known about a host and port at which TLS has failed.
#[derive(Clone, Copy)]
enum Tls {
    /// With the number of consecutive logins that the server has rejected.
    Unavailable(u64),
    /// Like `Unavailable`, but no login has finished since the check.
    JustChecked(u64),
}

/// A server counts and logs a failed handshake, and blocks the client's host after `max_connect_errors` of them
/// without a login. So TLS is not tried for every login.
static SERVERS: Mutex<BTreeMap<(String, u16), Tls>> = Mutex::const_new(BTreeMap::new());

fn rejections(known: Option<Tls>) -> u64 {
    if let Some(Tls::Unavailable(count) | Tls::JustChecked(count)) = known { count } else { 0 }
}

fn address(opts: &Opts) -> (String, u16) {
    (opts.ip_or_hostname().to_owned(), opts.tcp_port())
}

/// Makes the next login check for TLS, which a restarted server may have gained, unless the server is rejecting logins.
pub(super) async fn retry_tls(spec: &SourceSpec) -> Result<(), String> {
    let address = address(&url::parse(spec)?.0);
    SERVERS.lock().await.retain(|known, tls| *known != address || !matches!(tls, Tls::Unavailable(0)));
    Ok(())
}

/// Logs in, without preparing the session.
pub(super) async fn connect(spec: &SourceSpec) -> Result<Conn, SourceError> {
    let (opts, allows_plain) = url::parse(spec)?;
    let address = address(&opts);
    let mut opts = OptsBuilder::from_opts(opts);
    if let Some(password) = spec.password().await? {
        opts = opts.pass(Some(password));
    }
    if !allows_plain {
        return Ok(log_in(opts).await??);
    }
    let known = SERVERS.lock().await.get(&address).copied();
    let tries_tls = match known {
        None => true,
        Some(Tls::JustChecked(_)) => false,
        // The lack of TLS may be the reason for rejections, so check again at growing intervals.
        Some(Tls::Unavailable(rejections)) => rejections.is_power_of_two(),
    };
    if tries_tls {
        match log_in(opts.clone()).await? {
            Err(error) if is_tls_failure(&error) => tracing::debug!(%error, "cannot use TLS"),
            conn => {
                SERVERS.lock().await.remove(&address);
                return Ok(conn?);
            }
        }
        // A slow server may leave no time for the second login.
        SERVERS.lock().await.insert(address.clone(), Tls::JustChecked(rejections(known)));
    }
    let conn = log_in(opts.ssl_opts(None)).await?;
    let mut known = SERVERS.lock().await;
    let rejections = rejections(known.remove(&address));
    match &conn {
        Ok(_) => known.extend([(address, Tls::Unavailable(0))]),
        Err(Error::Server(_)) => known.extend([(address, Tls::Unavailable(rejections + 1))]),
        Err(_) => {}
    }
    Ok(conn?)
}

/// Logs in without TLS, as another client may. `None` if the URL requires TLS, or does not use it anyway.
pub(super) async fn connect_plain(spec: &SourceSpec) -> Result<Option<Conn>, SourceError> {
    let (opts, allows_plain) = url::parse(spec)?;
    if !allows_plain {
        return Ok(None);
    }
    let mut opts = OptsBuilder::from_opts(opts).ssl_opts(None);
    if let Some(password) = spec.password().await? {
        opts = opts.pass(Some(password));
    }
    Ok(Some(log_in(opts).await??))
}

/// Whether the server offers no TLS, or may have broken off the handshake.
fn is_tls_failure(error: &Error) -> bool {
    match error {
        Error::Driver(DriverError::NoClientSslFlagFromServer) | Error::Io(IoError::Tls(_)) => true,
        Error::Io(IoError::Io(error)) => matches!(
            error.kind(),
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
        ),
        _ => false,
    }
}

/// The outer error is a panic of the driver, which is its response to some authentication plugins.
async fn log_in(opts: OptsBuilder) -> Result<Result<Conn, Error>, SourceError> {
    let conn = AssertUnwindSafe(Conn::new(opts)).catch_unwind().await;
    let why = "the login was aborted, probably by an unsupported authentication plugin such as parsec";
    conn.map_err(|_| SourceError::new(Cause::Driver, why))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::source::Kind;

    #[tokio::test]
    async fn unsupported_authentication_plugin_is_an_error() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Some(format!("mysql://a:b@{}?ssl-mode=DISABLED", listener.local_addr().unwrap()));
        let greeting = b"\x0a11.8.2-MariaDB\0\x01\0\0\0abcdefgh\0\x01\x82\x2d\x02\0\x08\0\x15";
        let packets = [
            [greeting, &[0; 10][..], b"ijklmnopqrst\0mysql_native_password\0"].concat(),
            [b"\xfeparsec\0", &[7; 32][..]].concat(),
            [b"P\0", &[7; 18][..]].concat(),
        ];
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            for (sequence, packet) in [0, 2, 4].into_iter().zip(packets) {
                stream.write_all(&[&[packet.len() as u8, 0, 0, sequence], &packet[..]].concat()).await?;
                let length = stream.read_u32_le().await? & 0xff_ffff;
                stream.read_exact(&mut vec![0; length as usize]).await?;
            }
            std::io::Result::Ok(())
        });
        let why = connect(&SourceSpec { url, ..SourceSpec::new(Kind::Mysql) }).await.unwrap_err();
        assert!(why.contains("such as parsec"), "{why}");
    }
}
