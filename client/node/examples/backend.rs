//! An HTTP server that announces itself to `proxy.rs`, and withdraws before it exits on Ctrl-C.
//!
//! usage: backend ENDPOINTS ID

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use unum_node::Node;

/// The time for proxies to learn of the withdrawal, and for their requests to end.
const DRAIN_TIME: Duration = Duration::from_secs(2);

static IS_READY: AtomicBool = AtomicBool::new(true);

#[derive(serde::Serialize, serde::Deserialize)]
struct Backend {
    address: String,
    is_ready: bool,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let [_, endpoints, id] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: backend ENDPOINTS ID".into());
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let name = id.clone();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async move || name)).into_future());

    let node = Node::builder(endpoints.split(','), "backend", id)
        .table("backends", move || {
            [Backend { address: address.to_string(), is_ready: IS_READY.load(Ordering::SeqCst) }]
        })
        .remove_on_stop()
        .start()?;

    tokio::signal::ctrl_c().await?;
    IS_READY.store(false, Ordering::SeqCst);
    node.push_now().await?;
    tokio::time::sleep(DRAIN_TIME).await;
    Ok(())
}
