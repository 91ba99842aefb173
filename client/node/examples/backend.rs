//! An HTTP server that announces itself to proxies. On Ctrl-C, it withdraws and exits once they have let go of it.
//!
//! usage: backend ENDPOINTS ID

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::de::IgnoredAny;
use unum_node::Node;

const ROUTES: &str = "SELECT node_id FROM last_known.routes WHERE address = ?";

static IS_PASSING: AtomicBool = AtomicBool::new(true);

#[derive(serde::Serialize, serde::Deserialize)]
struct Check {
    address: String,
    is_passing: bool,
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

    let node = Node::builder(endpoints.split(','), "api", id)
        .table("checks", move || {
            [Check { address: address.to_string(), is_passing: IS_PASSING.load(Ordering::SeqCst) }]
        })
        .remove_on_stop()
        .start()?;

    tokio::signal::ctrl_c().await?;
    IS_PASSING.store(false, Ordering::SeqCst);
    let withdrawal = node.push_now().await?;
    let routes = node.follow_with::<IgnoredAny>(ROUTES, [address.to_string().into()]);
    routes.wait_until_empty(withdrawal, Duration::from_secs(60)).await?;
    Ok(())
}
