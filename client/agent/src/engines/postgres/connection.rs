//! Logs in to PostgreSQL. With `sslmode=prefer`, falls back to plain text as libpq does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config, Error, NoTls, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

/// A client, and the task that drives its connection.
type Connected = (Client, AbortOnDropHandle<()>);

/// The server's function that applies `pg_hba.conf`. Its error code is shared with failed authentications.
const HBA_ROUTINE: &str = "ClientAuthentication";

pub(super) async fn connect(config: &Config, tls: Option<MakeRustlsConnect>) -> Result<Connected, Error> {
    let Some(inner) = tls else { return connect_plain(config).await };
    let has_begun = Arc::new(AtomicBool::new(false));
    let error = match config.connect(Observed { inner, has_begun: has_begun.clone() }).await {
        Ok((client, connection)) => return Ok((client, spawn(connection))),
        Err(error) => error,
    };
    // Without a handshake, the server was unreachable, or the driver has already continued in plain text.
    if config.get_ssl_mode() != SslMode::Prefer || !has_begun.load(Ordering::Relaxed) {
        return Err(error);
    }
    tracing::debug!(?error, "the login over TLS failed");
    if error.code() == Some(&SqlState::INVALID_PASSWORD) {
        // A `hostnossl` line may need no password. Unlike libpq, do not repeat a mistyped one in plain text.
        let mut config = config.clone();
        config.password("");
        return connect_plain(&config).await.map_err(|_| error);
    }
    // The server's other errors, such as a missing database, do not depend on TLS. A pooler's errors have no routine.
    if routine(&error).is_some_and(|name| name != HBA_ROUTINE) {
        return Err(error);
    }
    match connect_plain(config).await {
        Err(second) if routine(&second) == Some(HBA_ROUTINE) => Err(error),
        result => result,
    }
}

async fn connect_plain(config: &Config) -> Result<Connected, Error> {
    let (client, connection) = config.connect(NoTls).await?;
    Ok((client, spawn(connection)))
}

/// The client's next query reports the end of the connection.
fn spawn(connection: impl Future<Output = Result<(), Error>> + Send + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move { drop(connection.await) }))
}

fn routine(error: &Error) -> Option<&str> {
    error.as_db_error()?.routine()
}

/// A TLS connector that records whether a handshake began, which the driver's errors do not show.
struct Observed<T> {
    inner: T,
    has_begun: Arc<AtomicBool>,
}

impl<T: MakeTlsConnect<Socket>> MakeTlsConnect<Socket> for Observed<T> {
    type Stream = T::Stream;
    type TlsConnect = Observed<T::TlsConnect>;
    type Error = T::Error;

    fn make_tls_connect(&mut self, domain: &str) -> Result<Self::TlsConnect, Self::Error> {
        Ok(Observed { inner: self.inner.make_tls_connect(domain)?, has_begun: self.has_begun.clone() })
    }
}

impl<T: TlsConnect<Socket>> TlsConnect<Socket> for Observed<T> {
    type Stream = T::Stream;
    type Error = T::Error;
    type Future = T::Future;

    fn connect(self, stream: Socket) -> Self::Future {
        self.has_begun.store(true, Ordering::Relaxed);
        self.inner.connect(stream)
    }
}
