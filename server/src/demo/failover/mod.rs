//! The `failover` scenario: programs push and clients read while the leader crashes and returns.

mod ledger;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use unum_node::Node;
use unum_proto::model::ReplicaId;
use unum_sdk::Client;

use self::ledger::{Counts, Ledger, PROGRAMS, Tally};
use super::cluster::Cluster;
use super::{START_TIMEOUT, print_status};

/// The time before the crash, in which the user can open the console.
const CALM: Duration = Duration::from_secs(10);

/// How long the leader stays down. The console refreshes twice meanwhile.
const OUTAGE: Duration = Duration::from_secs(12);

/// How long the checks continue after its restart.
const RECOVERY: Duration = Duration::from_secs(3);

/// The pause between the pushes of a program, and between the reads of a client.
const PAUSE: Duration = Duration::from_millis(50);

const ELECTION_POLL: Duration = Duration::from_millis(5);

const READ: &str = "SELECT program, pushes FROM cluster_progress";

#[derive(Serialize, Deserialize)]
struct Progress {
    program: u64,
    pushes: u64,
}

/// The programs, which keep publishing at their own interval after the scenario.
pub(super) struct Failover {
    nodes: Vec<Arc<Node>>,
    ledger: Arc<Mutex<Ledger>>,
}

impl Failover {
    pub(super) fn start(endpoints: &[String]) -> anyhow::Result<Self> {
        let ledger = Arc::<Mutex<Ledger>>::default();
        let start = |program: usize| {
            let ledger = Arc::clone(&ledger);
            let progress = move || [Progress { program: program as u64, pushes: ledger.lock().sent[program] }];
            let node = Node::builder(rotated(endpoints, program), "worker", &format!("worker_{program}"));
            node.table("progress", progress).start().map(Arc::new)
        };
        Ok(Self { nodes: (0..PROGRAMS).map(start).collect::<Result<_, _>>()?, ledger })
    }

    /// Blocks until the programs have stopped.
    pub(super) fn stop(self) {
        self.nodes.iter().for_each(|node| node.stop());
    }

    /// Plays the scenario and prints its measurements. Fails if a read was wrong.
    pub(super) async fn play(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        print_status(&format!(
            "Scenario: {PROGRAMS} programs push a growing count, and every read is checked against their acknowledged \
             pushes.\nIn {} s, the leader crashes. The console shows the election under \"Unum replicas\".",
            CALM.as_secs(),
        ));
        let mut traffic = JoinSet::new();
        for (program, node) in self.nodes.iter().enumerate() {
            node.push_now().await.context("a program cannot push")?;
            traffic.spawn(push_forever(Arc::clone(node), program, Arc::clone(&self.ledger)));
        }
        let endpoints = cluster.endpoints();
        for first in 0..endpoints.len() {
            let client = Client::connect(rotated(&endpoints, first)).await?;
            traffic.spawn(read_forever(client, Arc::clone(&self.ledger)));
        }
        sleep(CALM).await;

        let old = wait_for_leader(cluster).await?;
        print_status(&format!("Replica {old}, the leader, crashes."));
        let crashed_at = Instant::now();
        cluster.crash(old).await;
        let new = wait_for_leader(cluster).await?;
        print_status(&format!("Replica {new} is the leader after {:.2} s.", crashed_at.elapsed().as_secs_f64()));
        sleep(OUTAGE).await;

        let restarted_at = Instant::now();
        cluster.restart(old).await.with_context(|| format!("cannot restart replica {old}"))?;
        // This client has no other replica, so it would see any state from before the crash.
        let client = Client::connect([cluster.endpoint(old)]).await?.with_timeout(START_TIMEOUT);
        read_once(&client, &self.ledger).await.with_context(|| format!("replica {old} does not answer"))?;
        let took = restarted_at.elapsed().as_secs_f64();
        print_status(&format!("Replica {old} has restarted, and answers queries after {took:.2} s."));
        traffic.spawn(read_forever(client, Arc::clone(&self.ledger)));
        sleep(RECOVERY).await;

        ensure!(traffic.try_join_next().is_none(), "a program or a reader ended early");
        traffic.shutdown().await;
        report(&self.ledger.lock())
    }
}

/// The endpoints in an order that starts at another replica for each client.
fn rotated(endpoints: &[String], first: usize) -> Vec<String> {
    endpoints.iter().cycle().skip(first).take(endpoints.len()).cloned().collect()
}

async fn wait_for_leader(cluster: &Cluster) -> anyhow::Result<ReplicaId> {
    let elected = async {
        loop {
            match cluster.leader() {
                Some(leader) => return leader,
                None => sleep(ELECTION_POLL).await,
            }
        }
    };
    timeout(START_TIMEOUT, elected).await.context("no leader was elected")
}

async fn push_forever(node: Arc<Node>, program: usize, ledger: Arc<Mutex<Ledger>>) {
    for count in 1.. {
        ledger.lock().sent[program] = count;
        let began = Instant::now();
        match node.push_now().await {
            Ok(_) => ledger.lock().acknowledge(program, count, began),
            Err(error) => {
                ledger.lock().pushes.failed += 1;
                tracing::warn!(program, %error, "a push failed");
            }
        }
        sleep(PAUSE).await;
    }
}

async fn read_forever(client: Client, ledger: Arc<Mutex<Ledger>>) {
    loop {
        if let Err(error) = read_once(&client, &ledger).await {
            ledger.lock().reads.failed += 1;
            tracing::warn!(%error, "a read failed");
        }
        sleep(PAUSE).await;
    }
}

async fn read_once(client: &Client, ledger: &Mutex<Ledger>) -> anyhow::Result<()> {
    let (visible, began) = (ledger.lock().visible, Instant::now());
    let result = client.query(READ).await?;
    let mut counts = Counts::default();
    for row in result.rows() {
        let program: u64 = row.get("program")?;
        *counts.get_mut(program as usize).context("a row of an unknown program")? = row.get("pushes")?;
    }
    ledger.lock().check_read(visible, counts, began);
    Ok(())
}

fn report(ledger: &Ledger) -> anyhow::Result<()> {
    for (name, Tally { succeeded, failed, longest }) in [("Pushes", &ledger.pushes), ("Reads", &ledger.reads)] {
        let longest = longest.as_secs_f64();
        print_status(&format!("{name}: {succeeded} succeeded, {failed} failed. The slowest took {longest:.2} s."));
    }
    if let Some(violation) = &ledger.first_violation {
        bail!("{} reads were not linearizable; the first returned {violation}", ledger.wrong_reads);
    }
    print_status("Every read included all pushes that were acknowledged before it began.");
    Ok(())
}
