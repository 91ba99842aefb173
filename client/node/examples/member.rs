//! Publishes one address at default settings, until Ctrl-C or SIGTERM. The benchmark of departures runs it.
//!
//! usage: member ENDPOINTS ID ADDRESS

use std::error::Error;

use tokio::signal::unix::{SignalKind, signal};
use unum_node::Node;

#[derive(Clone, serde::Serialize, serde::Deserialize)]
struct Member {
    address: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let [_, endpoints, id, address] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: member ENDPOINTS ID ADDRESS".into());
    };
    let mut terminate = signal(SignalKind::terminate())?;
    let member = Member { address: address.clone() };
    let node = Node::builder(endpoints.split(','), "web", id).table("members", move || [member.clone()]).start()?;

    tokio::select! {
        _ = terminate.recv() => {}
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    node.stop();
    Ok(())
}
