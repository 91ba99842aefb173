//! Clients of a test cluster, and requests that inspect its health and leadership.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use unum_client::{Certificates, Change, Client};

use super::Cluster;
use super::authority::Authority;
use super::binaries::binary;
use super::process::{Finished, run};
use super::wait::{POLL_MIN, WAIT_TIMEOUT, until};
use crate::harness::http::{Http, Response};
use crate::harness::query;

/// Timeout for requests that are expected to succeed.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for one poll of the cluster's state.
const POLL_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for probing a running replica.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

impl Cluster {
    /// A client that connects only to replica `id`.
    pub fn client(&self, id: u64) -> anyhow::Result<Client> {
        self.client_at([self.member(id).addr.clone()])
    }

    /// A client that fails over between all replicas.
    pub fn client_of_all(&self) -> anyhow::Result<Client> {
        self.client_at(self.endpoints())
    }

    /// Like [`Self::client_of_all`], with another identity than the operator's.
    pub fn client_as(&self, certificates: Certificates) -> anyhow::Result<Client> {
        Ok(Client::builder(self.endpoints()).timeout(CLIENT_TIMEOUT).certificates(Some(certificates)).build()?)
    }

    fn client_at(&self, endpoints: impl IntoIterator<Item = String>) -> anyhow::Result<Client> {
        let certificates = self.authority.as_ref().map(Authority::operator).transpose()?;
        Ok(Client::builder(endpoints).timeout(CLIENT_TIMEOUT).certificates(certificates).build()?)
    }

    /// Runs `unum` with the endpoints of all replicas, and without credentials.
    pub fn unum(&self, args: &[&str]) -> anyhow::Result<Finished> {
        run(&binary("unum")?, &[args, &["--endpoints", &self.endpoints().join(",")]].concat(), "")
    }

    /// Whether a replica answers a linearizable query.
    pub async fn answers(&self, id: u64) -> bool {
        let Ok(client) = self.client(id) else { return false };
        client.with_timeout(ANSWER_TIMEOUT).query("SELECT 1").await.is_ok()
    }

    /// Waits until a replica answers a linearizable query.
    pub async fn wait_until_answers(&mut self, id: u64) -> anyhow::Result<()> {
        let client = self.client(id)?.with_timeout(ANSWER_TIMEOUT);
        let position = self.position(id);
        let started = Instant::now();
        loop {
            let error = match client.query("SELECT 1").await {
                Ok(_) => return Ok(()),
                Err(error) => error,
            };
            let process = self.members[position].process.as_mut().context("the replica is not running")?;
            if let Some((code, log)) = process.ended()? {
                bail!("replica {id} has ended with {code:?}:\n{log}");
            }
            if started.elapsed() > WAIT_TIMEOUT {
                bail!("replica {id} does not answer: {error}\n{}", process.log());
            }
            tokio::time::sleep(POLL_MIN).await;
        }
    }

    pub fn http_get(&self, id: u64, path: &str) -> anyhow::Result<Response> {
        Http::new(&self.member(id).http_addr)
            .with("Host", "x")
            .with_timeout(ANSWER_TIMEOUT)
            .send(&format!("GET {path}"), "")
    }

    /// Reads a metric. Returns `None` if the replica is unreachable or has not recorded it yet.
    pub fn metric(&self, id: u64, name: &str) -> Option<f64> {
        let metrics = self.http_get(id, "/metrics").ok()?.text();
        let line = metrics.lines().find(|line| line.split([' ', '{']).next() == Some(name))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    /// The ID and role of every replica.
    pub async fn roles(&self) -> anyhow::Result<Vec<(u64, String)>> {
        let result =
            self.client_of_all()?.with_timeout(POLL_TIMEOUT).query("SELECT id, role FROM replicas ORDER BY id").await?;
        result.rows().map(|row| Ok((row.get("id")?, row.get("role")?))).collect()
    }

    /// The current Raft term.
    pub async fn term(&self) -> anyhow::Result<u64> {
        query::term(&self.client_of_all()?.with_timeout(POLL_TIMEOUT)).await
    }

    /// Waits until replica `of` knows a leader, and returns its ID.
    pub async fn leader(&self, of: u64) -> anyhow::Result<u64> {
        let client = self.client(of)?.with_timeout(POLL_TIMEOUT);
        let leader = async || -> anyhow::Result<Option<u64>> {
            let result = client.query("SELECT id FROM replicas WHERE role = 'leader'").await?;
            Ok(result.rows().next().map(|row| row.get("id")).transpose()?)
        };
        until("a leader is known", async || leader().await.ok().flatten()).await
    }

    /// Transfers leadership to a replica, and waits until it leads.
    pub async fn make_leader(&self, id: u64) -> anyhow::Result<()> {
        let client = self.client_of_all()?;
        until("leadership is transferred", async || {
            client.change(Change::TransferLeader { to: Some(id.into()) }).await.ok()?;
            (self.leader(id).await.ok()? == id).then_some(())
        })
        .await
    }
}
