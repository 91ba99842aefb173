//! A model of the history: what each sample must contain, according to the acknowledged pushes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use unum_client::{Client, DataType, Error, Publisher, Table};

use crate::counter::publisher;
use crate::harness::cluster::{Cluster, until};
use crate::harness::query::first;
use crate::violation::Violation;

const NODES: [&str; 3] = ["a", "b", "c"];

/// Node and value of each row, sorted.
pub type Rows = Vec<(String, i64)>;

/// Pushes random rows to the table `items`, and remembers what each sample must contain.
#[derive(Debug)]
pub struct Model {
    /// A client of all replicas.
    pub client: Client,
    publishers: Vec<Publisher>,
    random: SmallRng,
    current: BTreeMap<&'static str, Vec<i64>>,
    /// The expected rows by sample ID.
    pub samples: BTreeMap<u64, Rows>,
}

impl Model {
    /// Turns automatic samples off, so that the model knows all samples.
    pub async fn new(cluster: &Cluster) -> anyhow::Result<Self> {
        let client = cluster.client_of_all()?;
        client.query("ALTER HISTORY OFF").await?;
        let publishers = NODES.map(|node| publisher(&client, node)).into();
        let (current, samples) = Default::default();
        Ok(Self { client, publishers, random: SmallRng::seed_from_u64(7), current, samples })
    }

    /// Takes samples, each after one node has pushed. The rows include duplicates and empty tables.
    pub async fn sample(&mut self, count: u64) -> anyhow::Result<()> {
        for _ in 0..count {
            let node = self.random.random_range(0..NODES.len());
            let values: Vec<i64> =
                (0..self.random.random_range(0..6)).map(|_| self.random.random_range(0..5)).collect();
            let table = Table::new("items", &[("value", DataType::Int64, "")])?;
            let table = values.iter().fold(table, |table, value| table.row([(*value).into()]));
            self.publishers[node].push(vec![table.snapshot()]).await?;
            self.current.insert(NODES[node], values);
            let rows =
                self.current.iter().flat_map(|(node, values)| values.iter().map(|value| (node.to_string(), *value)));
            let mut rows: Rows = rows.collect();
            rows.sort();
            let id = first::<u64>(&self.client, "CREATE SAMPLE", "sample_id").await?;
            ensure!(id == self.samples.last_key_value().map_or(1, |(last, _)| last + 1), "sample {id} is out of order");
            self.samples.insert(id, rows);
        }
        Ok(())
    }

    /// Checks that `replica` returns the model's rows for each sample in `ids`. A query may fail while the replica
    /// lacks history files, but must never return wrong rows.
    pub async fn verify(
        &self,
        cluster: &Cluster,
        replica: u64,
        ids: impl IntoIterator<Item = u64>,
    ) -> anyhow::Result<()> {
        let client = cluster.client(replica)?.with_timeout(Duration::from_secs(5));
        for id in ids {
            let mut last = None;
            let read = async || as_of(&client, id).await.map_err(|error| last = Some(error)).ok();
            let rows = until("the sample is readable", read).await;
            let rows = rows.with_context(|| format!("sample {id}: {last:?}\n{}", cluster.log(replica)))?;
            let expected = &self.samples[&id];
            let difference = || format!("sample {id} on replica {replica} has {rows:?} instead of {expected:?}");
            Violation::WrongRows.ensure(rows == *expected, difference)?;
        }
        Ok(())
    }
}

/// The rows of `items` in a sample.
pub async fn as_of(client: &Client, id: u64) -> Result<Rows, Error> {
    let sql = format!("SELECT node_id, value FROM cluster_items AS OF SAMPLE {id} ORDER BY node_id, value");
    client.query(&sql).await?.rows().map(|row| Ok((row.get("node_id")?, row.get("value")?))).collect()
}

/// The IDs of the samples that meet a condition on `history_samples`.
pub async fn samples_where(client: &Client, condition: &str) -> anyhow::Result<Vec<u64>> {
    let sql = format!("SELECT sample_id FROM information_schema.history_samples WHERE {condition} ORDER BY 1");
    Ok(client.query(&sql).await?.rows().map(|row| row.get("sample_id")).collect::<Result<_, _>>()?)
}
