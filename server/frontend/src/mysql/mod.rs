//! The MySQL wire protocol frontend, for MySQL and MariaDB clients.
//!
//! A connection authenticates (`handshake`), then runs one command at a time (`session`). Values assigned with `SET`
//! are local to the connection. Statements run through [`unum_service::query`]; this module handles only framing
//! (`wire`, `compression`), result sets (`results`, `rows`), errors (`error`) and prepared statements (`prepared`,
//! `cursor`).

mod compression;
mod cursor;
pub(crate) mod error;
mod handshake;
mod packet;
mod prepared;
mod results;
mod rows;
mod session;
mod wire;

use std::io::Write;
use std::net::IpAddr;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use unum_service::cluster::init::InitialMember;

use self::error::Failure;
pub use self::handshake::Authenticator;
use self::handshake::{LOGIN_TIMEOUT, Refused};
pub use self::session::Services;
use self::session::Session;
use self::wire::{ConnectionError, Wire};
use super::connection_limits;
use super::connections::{Accepted, Connection, MemberAddresses};
use super::listener::Listener;

/// Serves MySQL clients until `stop`, then drains requests in progress.
pub async fn serve(listener: Listener, services: Services, stop: CancellationToken) {
    let local_users = listener.local_users();
    let connections = listener.connections(connection_limits::of_mysql(), MemberAddresses::default());
    let mut served = JoinSet::new();
    loop {
        let came = tokio::select! {
            came = connections.accept() => came,
            // Reap finished connection tasks.
            Some(_) = served.join_next() => continue,
            () = stop.cancelled() => break,
        };
        match came {
            Accepted::Taken(connection) => {
                let (services, stop) = (services.clone(), stop.clone());
                served.spawn(async move {
                    let Some(admitted) = stop.run_until_cancelled(local_users.admit(&connection)).await else { return };
                    if let Err(why) = admitted {
                        reject(connection, &Failure::local_user(why)).await;
                    } else if let Err(broken) = one(connection, &services, &stop).await {
                        tracing::debug!(%broken, "MySQL connection closed");
                    }
                });
            }
            Accepted::Turned(stream, why) => {
                let packet = Failure::too_many_connections(&why).packet();
                let length = u8::try_from(packet.len()).unwrap_or(u8::MAX);
                // Best effort: send the error only if the write does not block.
                let told = [&[length, 0, 0, 0], &packet[..length.into()]].concat();
                let _ = stream.into_std().and_then(|mut stream| stream.write(&told));
            }
        }
    }
    while served.join_next().await.is_some() {}
}

/// Rejects clients with a waiting-for-bootstrap error until `stop`.
pub async fn serve_founder(listener: Listener, founder: InitialMember, stop: CancellationToken) {
    let connections = listener.connections(connection_limits::of_mysql(), MemberAddresses::default());
    loop {
        let came = tokio::select! {
            came = connections.accept() => came,
            () = stop.cancelled() => return,
        };
        if let Accepted::Taken(connection) = came {
            reject(connection, &Failure::waits(founder.waiting_message())).await;
        }
    }
}

/// Sends an error in place of the greeting.
async fn reject(connection: Connection, failure: &Failure) {
    let mut wire = Wire::new(connection);
    wire.put(&failure.packet());
    // The send buffer is empty, so this cannot block. A disconnected client needs no error.
    let _ = wire.flush().await;
    wire.close().await;
}

async fn one(connection: Connection, services: &Services, stop: &CancellationToken) -> Result<(), ConnectionError> {
    let host = connection.connect_info().remote_addr().map_or(IpAddr::from([0, 0, 0, 0]), |from| from.ip());
    let (doorkeeper, open) = (&services.doorkeeper, services.queries.connect());
    let mut wire = Wire::new(connection);
    let comes_in = async {
        let id = open.id().connection().unwrap_or_default();
        let mut hello = doorkeeper.greet(&mut wire, id).await?;
        let mut shown = None;
        if let Some(certificates) = doorkeeper.certificates.as_ref().filter(|_| hello.wants_tls()) {
            (wire, shown) = wire.secured(certificates, &doorkeeper.revocations).await?;
            hello = hello.again(wire.read_greeting().await?);
        }
        let admitted = doorkeeper.admit(&mut wire, &hello, (host, shown.clone())).await;
        Ok::<_, ConnectionError>((wire, shown, admitted))
    };
    let late = |_| ConnectionError::Io(std::io::ErrorKind::TimedOut.into());
    let comes_in = tokio::time::timeout(LOGIN_TIMEOUT, comes_in);
    let (mut wire, shown, admitted) = tokio::select! {
        admitted = comes_in => admitted.map_err(late)??,
        () = stop.cancelled() => return Ok(()),
    };
    let (mut guest, both) = match admitted {
        Ok(admitted) => admitted,
        Err(Refused::Broken(broken)) => return Err(broken),
        Err(Refused::Told(failure)) => {
            wire.put(&failure.packet());
            wire.flush().await?;
            wire.close().await;
            return Ok(());
        }
    };
    let schema = guest.schema.take();
    Session::new((services, &open), wire, (host, shown, both), guest).run(schema, stop).await
}
