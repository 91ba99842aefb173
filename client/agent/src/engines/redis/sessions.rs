//! Session samples. Redis runs one command at a time, so a sample can see only the clients that are blocked.

use std::time::Instant;

use ::redis::RedisError;
use ::redis::aio::MultiplexedConnection;

use super::refusals::Refusals;
use super::{Info, clients, field, text};
use crate::readers::redact::Dialect;
use crate::readers::rows::Named;
use crate::readers::samples::Samples;

/// Clients that are blocked in these commands are idle consumers.
const WAITS_FOR_DATA: [&str; 10] =
    ["blpop", "brpop", "brpoplpush", "blmove", "blmpop", "bzpopmin", "bzpopmax", "bzmpop", "xread", "xreadgroup"];

pub(super) async fn sample(
    connection: &mut MultiplexedConnection,
    refusals: &Refusals,
    samples: &mut Samples,
    rows_max: usize,
) -> Result<(), RedisError> {
    samples.begin();
    let info = text(connection, &["INFO", "clients"]).await?;
    let info = Info::of(&info);
    let list = match info.count("blocked_clients") > 0 && !clients::are_too_many(&info, rows_max) {
        true => clients::list_all(connection, refusals).await?,
        false => String::new(),
    };
    samples.add(&list.lines().filter_map(blocked).collect::<Vec<_>>(), Dialect::MySql, rows_max, Instant::now());
    Ok(())
}

fn blocked(client: &str) -> Option<Named> {
    let of = |name: &str| field(client, ' ', name).filter(|value| !value.is_empty());
    of("flags").filter(|flags| flags.contains('b'))?;
    let command = of("cmd").filter(|command| !WAITS_FOR_DATA.contains(command))?;
    let (class, event) = match command {
        "wait" | "waitaof" => ("commit", "replication or fsync"),
        _ => ("other", "client pause or module"),
    };
    let statement = command.to_uppercase().replace('|', " ");
    let cells = [
        ("digest", Some(command)),
        ("query", Some(statement.as_str())),
        ("wait_class", Some(class)),
        ("wait_event", Some(event)),
        ("user", of("user")),
        ("application", of("name").or(of("lib-name"))),
        ("client", of("addr")),
    ];
    Some(cells.map(|(name, value)| (name.to_owned(), value.into())).to_vec())
}
