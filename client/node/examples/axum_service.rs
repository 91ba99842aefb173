//! A web service with a table and a setting. The lines that Unum adds end with `// +`. `.ci/outside` runs it.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 PORT=8080 cargo run -p unum-node --example axum_service`

use std::env;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::routing::get;

#[rustfmt::skip]
#[derive(serde::Serialize, serde::Deserialize)] // +
struct Route { // +
    path: &'static str, // +
    requests: u64, // +
} // +

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let requests = Arc::new(AtomicU64::new(0));

    let size = unum_node::Setting::new(20_u32).validate(|size| if *size > 0 { Ok(()) } else { Err("too small") }); // +
    let counted = Arc::clone(&requests); // +
    let node = unum_node::Node::builder(env::var("UNUM_ENDPOINTS")?.split(','), "web", "web_1") // +
        .table("routes", move || [Route { path: "/", requests: counted.load(Ordering::Relaxed) }]) // +
        .setting("page.size", size.clone()); // +
    let node = if let Ok(dir) = env::var("UNUM_CERTS") { node.certs(dir) } else { node }; // +
    let _node = tokio::task::spawn_blocking(|| node.start()).await??; // +

    let page = move || async move {
        requests.fetch_add(1, Ordering::Relaxed);
        format!("{} items\n", size.get()) // +
    };
    let listener = tokio::net::TcpListener::bind(format!("127.0.0.1:{}", env::var("PORT")?)).await?;
    Ok(axum::serve(listener, Router::new().route("/", get(page))).await?)
}
