//! The benchmark's synthetic nodes and their rows.

use std::net::Ipv4Addr;

use unum_host::Program;
use unum_host::collect::HostTables;
use unum_proto::model::limits::TTL_MS_MAX;
use unum_sdk::{Client, DataType, Error, NodeDescription, NodeKey, Publisher, Table, TableSnapshot, Value};

use super::clients::Clients;
use super::etcd::Etcd;
use super::load;

const TYPES: [&str; 4] = ["bench_pd", "bench_tidb", "bench_tiflash", "bench_tikv"];

/// Pushes in flight while the catalog is filled.
const FILLING: usize = 64;

/// Rows in each node's process list.
const PROCESSES: i64 = 2;

/// Rows in each node's labels table.
const LABELS: i64 = 5;

/// Simulated nodes. Each publishes this host's `node_info` under its own name.
pub(super) struct Nodes {
    count: u32,
    template: TableSnapshot,
    /// Bytes added to each row to reach the requested size.
    padding: usize,
    /// Bytes of the values of one row.
    row_bytes: usize,
    texts: Texts,
    pushed: Pushed,
}

/// Stores one node's data.
pub(super) enum Writer {
    Unum(Box<Publisher>),
    Etcd(Box<Etcd>),
}

/// The contents of each node's push.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Pushed {
    /// The number of tables.
    pub tables: u8,
    /// Whether to add a key-value row keyed by the node's ID.
    pub value: bool,
    /// Whether every push has identical contents.
    pub unchanged: bool,
    /// Whether the nodes differ in all numbers and times.
    pub distinct: bool,
}

/// 1 MiB of deterministic pseudo-random letters. Compressible data would skew comparisons with systems that do not
/// compress.
struct Texts(String);

impl Texts {
    const BYTES: usize = 1 << 20;

    fn new(bytes_max: usize) -> Self {
        const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let mut state = 0x9E37_79B9_7F4A_7C15_u64;
        let letter = |_| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            char::from(LETTERS[(state >> 58) as usize])
        };
        Self((0..Self::BYTES + bytes_max).map(letter).collect())
    }

    /// A slice of `bytes` bytes whose offset depends on `number`.
    fn slice(&self, number: u64, bytes: usize) -> &str {
        let start = number.wrapping_mul(7919) as usize % Self::BYTES;
        &self.0[start..start + bytes]
    }
}

/// Makes a number or a time differ between nodes.
fn shift(value: &mut Value, node: u32) {
    match value {
        Value::Int64(number) | Value::Timestamp(number) => *number = number.saturating_add(node.into()),
        Value::UInt64(number) => *number = number.saturating_add(node.into()),
        // Sums would have more digits than measured values.
        Value::Float64(number) => *number = ((*number * 100.0).round() + f64::from(node)) / 100.0,
        _ => {}
    }
}

impl Nodes {
    /// Creates `count` nodes whose rows are padded to `row_bytes`.
    pub(super) async fn new(program: &Program, count: u32, row_bytes: u32, pushed: Pushed) -> Result<Self, Error> {
        let (template, _) = HostTables::new(program, 0).collect_info(&description(0)?).await?;
        let bytes: usize = template.rows[0].iter().map(Value::bytes).sum();
        let row_bytes = row_bytes as usize;
        let padding = row_bytes.saturating_sub(bytes);
        Ok(Self { count, template, padding, row_bytes, texts: Texts::new(row_bytes), pushed })
    }

    pub(super) fn count(&self) -> u32 {
        self.count
    }

    pub(super) fn id(number: u32) -> String {
        format!("n{number:06}")
    }

    /// The `node_info` of node `number`. `busy` varies the values between pushes.
    pub(super) fn node_info(&self, number: u32, busy: u64) -> TableSnapshot {
        let mut table = self.template.clone();
        if self.pushed.distinct {
            table.rows[0].iter_mut().for_each(|value| shift(value, number));
        }
        let position = |name: &str| table.schema.position(name);
        let cells = [
            (position("node_type"), Value::from(node_type(number))),
            (position("id"), Self::id(number).as_str().into()),
            (position("cpu"), (busy as f64 % 10_000.0 / 100.0).into()),
            (position("kernel"), self.texts.slice(31 * u64::from(number) + busy, self.padding).into()),
        ];
        for (position, value) in cells {
            if let Some(position) = position {
                table.rows[0][position] = value;
            }
        }
        table
    }

    fn processlist(&self, number: u32, turn: u64) -> Result<TableSnapshot, Error> {
        let columns = [("id", DataType::UInt64, ""), ("time", DataType::Int64, ""), ("info", DataType::Text, "")];
        let mut table = Table::new("processlist", &columns)?;
        for process in 0..PROCESSES {
            table = table.row([
                (process as u64).into(),
                ((u64::from(number) + turn) as i64 % 60).into(),
                "SELECT 1".into(),
            ]);
        }
        Ok(table.snapshot())
    }

    /// A key-value row keyed by the node's ID.
    fn value(&self, number: u32) -> Result<TableSnapshot, Error> {
        let columns = [("key", DataType::Text, ""), ("value", DataType::Text, "")];
        let value = self.texts.slice(number.into(), self.row_bytes);
        Ok(Table::new("bench_values", &columns)?.row([Self::id(number).into(), value.into()]).snapshot())
    }

    fn labels(&self, turn: u64) -> Result<TableSnapshot, Error> {
        let mut table = Table::new("bench_labels", &[("name", DataType::Text, ""), ("value", DataType::Text, "")])?;
        for label in 0..LABELS {
            table = table.row([format!("label_{label}").into(), format!("value {turn}").into()]);
        }
        Ok(table.snapshot())
    }

    /// The tables of node `number` for push number `turn`.
    fn tables(&self, number: u32, turn: u64) -> Result<Vec<TableSnapshot>, Error> {
        let Pushed { tables, value, .. } = self.pushed;
        let mut all = vec![self.node_info(number, turn)];
        if tables > 1 {
            all.push(self.processlist(number, turn)?);
        }
        if tables > 2 {
            all.push(self.labels(turn)?);
        }
        if value {
            all.push(self.value(number)?);
        }
        Ok(all)
    }

    /// Stores the data of node `number` for push number `turn`.
    pub(super) async fn write(&self, writer: &mut Writer, number: u32, turn: u64) -> Result<(), Error> {
        let turn = if self.pushed.unchanged { 0 } else { turn };
        match writer {
            Writer::Unum(publisher) => publisher.push_whole(self.tables(number, turn)?).await.map(drop),
            Writer::Etcd(etcd) => {
                etcd.put(&Self::id(number), self.texts.slice(31 * u64::from(number) + turn, self.row_bytes)).await
            }
        }
    }

    /// Pushes each node once; returns their writers in order.
    pub(super) async fn push_all(&self, clients: &Clients) -> Result<Vec<Writer>, Error> {
        let count = self.count as usize;
        let writers: Vec<Writer> = match clients.shared_etcd(count, clients.nodes_per_client)? {
            Some(connections) => connections.into_iter().map(Box::new).map(Writer::Etcd).collect(),
            None => {
                // Take over from earlier runs, whose leases last a day.
                let writer = |(client, number): (&Client, u32)| {
                    Ok(Writer::Unum(Box::new(client.publisher(description(number)?).taking_over())))
                };
                let connections = clients.shared(count, clients.nodes_per_client)?;
                connections.iter().zip(0..).map(writer).collect::<Result<_, Error>>()?
            }
        };
        load::each(writers.into_iter().zip(0..).collect(), FILLING, async |(mut writer, number): (Writer, u32)| {
            self.write(&mut writer, number, 0).await.map(|()| writer)
        })
        .await
    }
}

fn node_type(number: u32) -> &'static str {
    TYPES[number as usize % TYPES.len()]
}

/// Each node has its own address, because quotas apply per address.
pub(super) fn ip(number: u32) -> String {
    Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + number).to_string()
}

fn description(number: u32) -> Result<NodeDescription, Error> {
    let mut node = NodeDescription::new(NodeKey::parse(node_type(number), &Nodes::id(number))?);
    node.ip = ip(number);
    // Use the longest TTL, because no heartbeats follow the benchmark.
    node.ttl_ms = TTL_MS_MAX;
    Ok(node)
}
