//! Connections to the replicas under test.

use std::time::Duration;

use unum_sdk::{Certificates, Client, ClusterId, Consistency, Error};

/// Clients that share a connection.
pub(super) const CLIENTS_PER_CONNECTION: usize = 8;

/// Publishers that share a connection: each has a stream of its own on it.
pub(super) const PUBLISHERS_PER_CONNECTION: usize = 256;

/// Creates connections to the replicas under test.
pub(super) struct Clients<'a> {
    pub(super) endpoints: &'a [String],
    pub(super) timeout: Duration,
    pub(super) consistency: Consistency,
    pub(super) certificates: Option<Certificates>,
    pub(super) cluster_id: Option<ClusterId>,
}

impl Clients<'_> {
    /// Creates connection `number`, assigning endpoints round-robin.
    pub(super) fn connect(&self, number: usize) -> Result<Client, Error> {
        let mut endpoints = self.endpoints.to_vec();
        let turn = number % endpoints.len();
        endpoints.rotate_left(turn);
        let client = Client::builder(endpoints).timeout(self.timeout).consistency(self.consistency);
        client.certificates(self.certificates.clone()).cluster_id(self.cluster_id).build()
    }

    /// `count` clients, some of which share a connection.
    pub(super) fn shared(&self, count: usize, per_connection: usize) -> Result<Vec<Client>, Error> {
        let connections =
            (0..count.div_ceil(per_connection)).map(|number| self.connect(number)).collect::<Result<Vec<_>, _>>()?;
        // Clients on the same connection are clones of one `Client`.
        Ok((0..count).map(|number| connections[number / per_connection].clone()).collect())
    }
}
