//! The `slow_query` table, from `SLOWLOG GET`.

use ::redis::Value as Reply;
use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas;

use super::Info;
use crate::readers::rows::Rows;

/// Converts slow log entries: ID, time, duration in microseconds, arguments, client address and client name.
pub(super) fn table(log: Vec<Vec<Reply>>, info: &Info<'_>, redact: bool) -> TableSnapshot {
    let mut table = Rows::of(&schemas::slow_query::TABLE);
    let number = |reply: Option<&Reply>| match reply {
        Some(Reply::Int(number)) => *number,
        _ => 0,
    };
    let text = |reply: &Reply| match reply {
        Reply::BulkString(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::SimpleString(text) => text.clone(),
        _ => String::new(),
    };
    for entry in log {
        let words: Vec<String> = match entry.get(3) {
            Some(Reply::Array(words)) => words.iter().map(text).collect(),
            _ => Vec::new(),
        };
        let command = words.first().map(|word| word.to_uppercase()).unwrap_or_default();
        let subcommand = words.get(..2).map(|words| words.join("|").to_lowercase());
        let digest = subcommand
            .filter(|name| info.get(&format!("cmdstat_{name}")).is_some())
            .unwrap_or_else(|| command.to_lowercase());
        let masked = std::iter::once(command.clone()).chain(words.iter().skip(1).map(|_| "?".to_owned()));
        let query = if redact { masked.collect::<Vec<_>>().join(" ") } else { words.join(" ") };
        table.add([
            ("time", Value::Timestamp(number(entry.get(1)).saturating_mul(1_000_000))),
            ("query_time", (number(entry.get(2)) as f64 / 1e6).into()),
            ("host", entry.get(4).map(text).unwrap_or_default().into()),
            ("session_alias", entry.get(5).map(text).filter(|name| !name.is_empty()).map_or(Value::Null, Into::into)),
            ("digest", digest.into()),
            ("query", query.into()),
        ]);
    }
    table.snapshot()
}
