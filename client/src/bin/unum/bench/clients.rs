//! Creates the clients of a benchmark. Unum and etcd get equally many, and the nodes share them in the same way.

use std::time::Duration;

use unum_sdk::{Certificates, Client, ClusterId, Consistency, Error};

use super::etcd::Etcd;

/// The open files that a benchmark needs besides its sockets.
const OTHER_FILES: u64 = 128;

/// Fails if this process cannot open that many sockets. `users` names what needs them, in the plural.
pub(super) fn check_open_files(users: &str, sockets: u64) -> Result<(), Error> {
    let needed = sockets + OTHER_FILES;
    match rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        Some(limit) if limit < needed => Err(Error::Refused(format!(
            "{users} need {needed} open files and the limit is {limit}; raise it (ulimit -n) or reduce --nodes"
        ))),
        _ => Ok(()),
    }
}

/// Creates connections to the system under test.
#[derive(Clone)]
pub(super) struct Clients {
    pub(super) endpoints: Vec<String>,
    /// The address of an etcd member, which replaces the endpoints.
    pub(super) etcd: Option<String>,
    /// Query clients that share a connection, if their protocol allows it.
    pub(super) per_connection: usize,
    /// Nodes that push through one client. The SDK opens further connections for a client with many publishers.
    pub(super) nodes_per_client: usize,
    pub(super) timeout: Duration,
    pub(super) consistency: Consistency,
    pub(super) certificates: Option<Certificates>,
    pub(super) cluster_id: Option<ClusterId>,
}

impl Clients {
    /// Creates connection `number`, assigning endpoints round-robin.
    pub(super) fn connect(&self, number: usize) -> Result<Client, Error> {
        let mut endpoints = self.endpoints.clone();
        let turn = number % endpoints.len();
        endpoints.rotate_left(turn);
        let client = Client::builder(endpoints).timeout(self.timeout).consistency(self.consistency);
        client.certificates(self.certificates.clone()).cluster_id(self.cluster_id).build()
    }

    /// `count` clients. Those on the same connection are clones of one `Client`, and share its session.
    pub(super) fn shared(&self, count: usize, per_connection: usize) -> Result<Vec<Client>, Error> {
        share(count, per_connection, |number| self.connect(number))
    }

    /// Like `shared`, but creates etcd clients. Returns `None` if Unum is under test.
    pub(super) fn shared_etcd(&self, count: usize, per_connection: usize) -> Result<Option<Vec<Etcd>>, Error> {
        let connect = |addr| share(count, per_connection, |_| Etcd::connect(addr, self.timeout, self.consistency));
        self.etcd.as_deref().map(connect).transpose()
    }
}

fn share<C: Clone>(
    count: usize,
    per_connection: usize,
    connect: impl Fn(usize) -> Result<C, Error>,
) -> Result<Vec<C>, Error> {
    let connections = (0..count.div_ceil(per_connection)).map(connect).collect::<Result<Vec<_>, _>>()?;
    Ok((0..count).map(|number| connections[number / per_connection].clone()).collect())
}
