//! Which users of its own host a replica without authentication serves. Each of them has full access.

mod socket_owner;

use std::net::SocketAddr;

use tokio::sync::Semaphore;
use tonic::transport::server::Connected;

use super::connections::Connection;

/// The group whose members are served.
const GROUP: &str = "unum-users";

/// The account of the packaged agent.
const AGENT: &str = "unum-agent";

/// Bounds the threads that wait for the user database, which may be a directory server that is down.
static LOOKUPS: Semaphore = Semaphore::const_new(4);

/// The local users that a port serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalUsers {
    /// Anyone who can connect.
    All,
    /// Root, the replica's user, the agent's user and the members of [`GROUP`].
    Admitted,
}

impl LocalUsers {
    /// Checks the owner of a connection from this host. The error tells the client how to get access.
    pub(super) async fn admit(self, connection: &Connection) -> Result<(), String> {
        // Other systems do not report a socket's owner.
        if self == Self::All || !cfg!(target_os = "linux") {
            return Ok(());
        }
        let socket = connection.connect_info();
        let (client, server) = socket.remote_addr().zip(socket.local_addr()).ok_or("the connection is closed")?;
        let uid = owner(client, server)?;
        if uid == 0 || uid == rustix::process::geteuid().as_raw() {
            return Ok(());
        }
        let turn = LOOKUPS.acquire().await.map_err(|error| error.to_string())?;
        let lookup = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            check_account(uid)
        });
        lookup.await.map_err(|error| error.to_string())?
    }
}

fn owner(client: SocketAddr, server: SocketAddr) -> Result<u32, String> {
    socket_owner::of(client, server).map_err(|error| {
        format!(
            "cannot tell which local user connects from {client} ({error}); start unumd with --certs DIR from \
             `unum setup`, or with --all-local-users to give every user of this host full access"
        )
    })
}

/// Reads the user database on each connection, so that a change of the group needs no new login or restart.
fn check_account(uid: u32) -> Result<(), String> {
    let Some(user) = uzers::get_user_by_uid(uid) else {
        return Err(format!(
            "local user ID {uid} has no access, and no account that could join the group {GROUP}; create the \
             account, or start unumd with --all-local-users"
        ));
    };
    if user.name() == AGENT || user.groups().into_iter().flatten().any(|group| group.name() == GROUP) {
        return Ok(());
    }
    let name = user.name().display();
    let create = if uzers::get_group_by_name(GROUP).is_some() { "" } else { "sudo addgroup --system unum-users && " };
    Err(format!(
        "local user {name} has no access; to grant full access, run `{create}sudo adduser {name} {GROUP}`, or start \
         unumd with --all-local-users"
    ))
}
