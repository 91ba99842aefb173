//! Publication of the host as a node, with the tables that [`HostTables`] collects.

use std::time::Duration;

use unum_host::collect::HostTables;
use unum_sdk::NodeDescription;

use super::feed::Feeder;
use super::node_info::Database;
use super::push_loop::new_ip;
use super::update::FeedUpdate;

/// Reads the host every interval.
pub async fn feed(
    tables: HostTables,
    mut node: NodeDescription,
    follows_route: bool,
    mut database: Option<Database>,
    every: Duration,
    feeder: Feeder,
) {
    let mut tables = tables.with_paced_processes();
    let mut rounds = feeder.rounds(every);
    loop {
        rounds.next().await;
        if let Some(ip) = new_ip(&node.ip).filter(|_| follows_route) {
            node.ip = ip;
        }
        match tables.collect(&node).await {
            Ok(mut collected) => {
                let info = collected.tables.iter().position(|table| table.schema.name.as_str() == "node_info");
                let mut news = match database.as_mut().zip(info) {
                    Some((database, at)) => database.node_info(&node, Some(&collected.tables.remove(at))).await,
                    None => FeedUpdate::default(),
                };
                news.tables.extend(collected.tables);
                news.unread = Some(collected.unread);
                if rounds.push(news).await {
                    tables.acknowledged();
                }
            }
            Err(error) => tracing::error!(%error, "collected host data is invalid or exceeds a limit"),
        }
    }
}
