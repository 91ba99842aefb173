//! A workload with online checking: writers increment counters, and a read must never return less than the value
//! acknowledged before it began.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::task::JoinHandle;
use unum_client::Client;

use crate::counter::{counter, counter_with, publisher, read_counter};
use crate::harness::cluster::Cluster;
use crate::violation::Violation;

/// The results of one or more writers and readers.
#[derive(Debug, Default, Clone)]
pub struct Tally {
    /// Acknowledged pushes.
    pub pushes: u64,
    /// Answered reads.
    pub reads: u64,
    /// Stale reads, and requests that failed despite the SDK's retries.
    pub failures: Vec<String>,
    /// The maximum push latency.
    pub longest_push: Duration,
    /// The maximum read latency.
    pub longest_read: Duration,
    /// The last acknowledged push of each writer.
    pub last: Vec<Last>,
}

/// A writer's last acknowledged push.
#[derive(Debug, Clone)]
pub struct Last {
    /// The writer's node.
    pub node: String,
    /// The pushed counter value.
    pub value: i64,
    /// The revision in the acknowledgement.
    pub revision: u64,
}

impl Tally {
    /// Checks that no request failed, and that each writer's last push is stored at its acknowledged revision. A push
    /// applied twice would have a later one.
    pub async fn check(&self, client: &Client) -> anyhow::Result<()> {
        anyhow::ensure!(self.failures.is_empty(), "{}", self.failures.join("\n"));
        for Last { node, value, revision } in &self.last {
            let sql = format!("SELECT value, revision FROM cluster_counter WHERE node_id = '{node}'");
            let result = client.query(&sql).await?;
            let row = result.rows().next().with_context(|| format!("{node} has no row"))?;
            let found: (i64, u64) = (row.get("value")?, row.get("revision")?);
            Violation::Lost.ensure(found == (*value, *revision), || {
                format!("{node} is at {found:?}, acknowledged {value} at {revision}")
            })?;
        }
        Ok(())
    }
}

/// Writers and readers that run until they are stopped.
#[derive(Debug)]
pub struct Load {
    acked: Arc<Vec<AtomicI64>>,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Tally>>,
}

impl Load {
    /// Starts writers and readers that share a client. Each writer has pushed once when this returns.
    pub async fn start(client: &Client, writers: usize, readers: usize) -> anyhow::Result<Self> {
        Self::start_with(client, writers, readers, 0).await
    }

    /// Like `start`, with `payload` extra bytes of text in each push.
    pub async fn start_with(client: &Client, writers: usize, readers: usize, payload: usize) -> anyhow::Result<Self> {
        Self::start_on(vec![client.clone(); writers], client, readers, payload).await
    }

    /// Like `start`, with writers on all replicas. Each has its own client, because a client's publishers share a replica.
    pub async fn start_spread(cluster: &Cluster, writers: usize, readers: usize) -> anyhow::Result<Self> {
        let writers = (0..writers).map(|_| cluster.client_of_all()).collect::<anyhow::Result<Vec<_>>>()?;
        Self::start_on(writers, &cluster.client_of_all()?, readers, 0).await
    }

    async fn start_on(writers: Vec<Client>, client: &Client, readers: usize, payload: usize) -> anyhow::Result<Self> {
        let acked: Arc<Vec<_>> = Arc::new((0..writers.len()).map(|_| AtomicI64::new(0)).collect());
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = Vec::new();
        for (writer, own) in writers.iter().enumerate() {
            let mut publisher = publisher(own, &node(writer));
            publisher.push(counter(1)).await?;
            acked[writer].store(1, Ordering::SeqCst);
            tasks.push(tokio::spawn(write(publisher, writer, payload, Arc::clone(&acked), Arc::clone(&stop))));
        }
        for reader in 0..readers {
            tasks.push(tokio::spawn(read(client.clone(), reader, Arc::clone(&acked), Arc::clone(&stop))));
        }
        Ok(Self { acked, stop, tasks })
    }

    /// The sum of the writers' last acknowledged values, as a measure of progress.
    pub fn acked(&self) -> i64 {
        self.acked.iter().map(|acked| acked.load(Ordering::SeqCst)).sum()
    }

    /// The last acknowledged value of each writer's node.
    pub fn acked_by_node(&self) -> Vec<(String, i64)> {
        let value = |(writer, acked): (usize, &AtomicI64)| (node(writer), acked.load(Ordering::SeqCst));
        self.acked.iter().enumerate().map(value).collect()
    }

    /// Stops all tasks and sums their results.
    pub async fn stop(self) -> anyhow::Result<Tally> {
        self.stop.store(true, Ordering::SeqCst);
        let mut sum = Tally::default();
        for task in self.tasks {
            let tally = task.await?;
            sum.pushes += tally.pushes;
            sum.reads += tally.reads;
            sum.failures.extend(tally.failures);
            sum.last.extend(tally.last);
            sum.longest_push = sum.longest_push.max(tally.longest_push);
            sum.longest_read = sum.longest_read.max(tally.longest_read);
        }
        Ok(sum)
    }
}

fn node(writer: usize) -> String {
    format!("writer_{writer}")
}

async fn write(
    mut publisher: unum_client::Publisher,
    writer: usize,
    payload: usize,
    acked: Arc<Vec<AtomicI64>>,
    stop: Arc<AtomicBool>,
) -> Tally {
    let mut tally = Tally::default();
    let mut value = 1;
    while !stop.load(Ordering::SeqCst) {
        value += 1;
        let asked = Instant::now();
        match publisher.push(counter_with(value, payload)).await {
            Ok(ack) => {
                acked[writer].store(value, Ordering::SeqCst);
                tally.pushes += 1;
                tally.last = vec![Last { node: node(writer), value, revision: ack.revision }];
            }
            Err(error) => tally.failures.push(format!("push {value} of writer {writer}: {error}")),
        }
        tally.longest_push = tally.longest_push.max(asked.elapsed());
    }
    tally
}

async fn read(client: Client, reader: usize, acked: Arc<Vec<AtomicI64>>, stop: Arc<AtomicBool>) -> Tally {
    let mut tally = Tally::default();
    for turn in reader.. {
        if stop.load(Ordering::SeqCst) {
            break;
        }
        let writer = turn % acked.len();
        let at_least = acked[writer].load(Ordering::SeqCst);
        let asked = Instant::now();
        match read_counter(&client, &node(writer)).await {
            Ok(value) if value >= at_least => tally.reads += 1,
            Ok(value) => {
                let stale = format!("read {value} of writer {writer} after {at_least}");
                tally.failures.push(Violation::Stale.error(stale).to_string());
            }
            Err(error) => tally.failures.push(format!("read of writer {writer}: {error}")),
        }
        tally.longest_read = tally.longest_read.max(asked.elapsed());
    }
    tally
}
