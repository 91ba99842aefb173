//! Two programs that are no databases, for the browser tests.
//!
//! | Table | Contents |
//! |---|---|
//! | `queues` | 250 rows on `web/web_1` and one on `web/web_2`, in columns with awkward names and types |
//! | `jobs` | Stale on `web/web_1` since the last sample. Its own `status` column says `up`. |
//! | `idle` | No rows |
//! | `wide` | 512 columns |
//! | `broken` | Never collected |

use anyhow::Result;
use unum_client::{Client, DataType, NodeDescription, NodeKey, Publisher, Table, TableRefusal, TableSnapshot, Value};

use super::fleet::HOSTILE;

/// Longer than the tests, so that the nodes stay up without pushing.
const TTL_MS: u32 = 3_600_000;

fn publisher(client: &Client, id: &str) -> Result<Publisher> {
    let mut node = NodeDescription::new(NodeKey::parse("web", id)?);
    node.labels.insert("zone".to_owned(), "east".to_owned());
    node.labels.insert("unum.push_keys".to_owned(), "internal".to_owned());
    node.ttl_ms = TTL_MS;
    Ok(client.publisher(node))
}

fn node_info(id: &str) -> Result<TableSnapshot> {
    let columns = [
        ("node_type", DataType::Text, ""),
        ("id", DataType::Text, ""),
        ("process_cpu", DataType::Float64, ""),
        ("process_memory", DataType::UInt64, ""),
    ];
    let row = [Value::from("web"), Value::from(id), Value::Float64(2.5), Value::UInt64(64 << 20)];
    Ok(Table::new("node_info", &columns)?.row(row).snapshot())
}

fn queues(rows: u32) -> Result<TableSnapshot> {
    let columns = [
        ("key", DataType::Text, ""),
        ("order", DataType::Int64, ""),
        ("status", DataType::Text, ""),
        ("id", DataType::UInt64, ""),
        ("payload", DataType::Bytes, ""),
        ("sample_id", DataType::Int64, ""),
    ];
    let row = |number: u32| {
        [
            Value::from(if number.is_multiple_of(2) { "mail" } else { HOSTILE }),
            Value::Int64(number.into()),
            Value::from("busy"),
            Value::UInt64(u64::MAX - u64::from(number)),
            Value::Bytes(vec![0xca, 0xfe]),
            Value::Int64(1000),
        ]
    };
    Ok((0..rows).map(row).fold(Table::new("queues", &columns)?, Table::row).snapshot())
}

fn wide() -> Result<TableSnapshot> {
    let names: Vec<String> = (0..512).map(|number| format!("c{number}")).collect();
    let columns: Vec<_> = names.iter().map(|name| (name.as_str(), DataType::Int64, "")).collect();
    Ok(Table::new("wide", &columns)?.row((9000..9512).map(Value::Int64)).snapshot())
}

/// Pushes the tables, and takes three samples.
pub(super) async fn push(client: &Client) -> Result<()> {
    let columns = [("status", DataType::Text, ""), ("value", DataType::Int64, "")];
    let jobs = Table::new("jobs", &columns)?.row([Value::from("up"), Value::Int64(7)]).snapshot();
    let idle = Table::new("idle", &columns)?.snapshot();
    let mut first = publisher(client, "web_1")?;
    first.push_whole(vec![node_info("web_1")?, queues(250)?, jobs, idle, wide()?]).await?;
    publisher(client, "web_2")?.push_whole(vec![node_info("web_2")?, queues(1)?]).await?;
    client.query("CREATE SAMPLE").await?;
    client.query("CREATE SAMPLE").await?;

    first.leave_out(vec![TableRefusal::stale("jobs", HOSTILE), TableRefusal::stale("broken", "the provider panicked")]);
    first.push(vec![node_info("web_1")?]).await?;
    client.query("CREATE SAMPLE").await?;
    Ok(())
}
