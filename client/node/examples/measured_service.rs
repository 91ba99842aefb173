//! A web service whose counters let a rollout judge its settings. It stops on Ctrl-C.
//!
//! `cargo run -p unum-node --example measured_service 127.0.0.1:7400 web_1 1.0 127.0.0.1:8080`

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use unum_node::{Histogram, Node, Setting, TableOptions};

#[derive(Debug, Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
struct Requests {
    requests: u64,
    errors: u64,
    seconds: f64,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = <[String; 4]>::try_from(Vec::from_iter(std::env::args().skip(1)));
    let [endpoints, id, version, address] = arguments.map_err(|_| "expected ENDPOINTS ID VERSION ADDRESS")?;
    let (delay, page_size) = (Setting::new(Duration::from_millis(40)), Setting::new(20_u32));
    let (counters, latency) = (Arc::new(Mutex::new(Requests::default())), Histogram::new([]));

    let published = Arc::clone(&counters);
    let roles = TableOptions::new().requests("requests").failures("errors").seconds("seconds");
    let node = Node::builder(endpoints.split(','), "web", &id)
        .version(version.clone())
        .interval(Duration::from_secs(1))
        .table_with("http", move || [*published.lock().expect("no request panics")], roles)
        .histogram("latency", &latency)
        .setting("delay", delay.clone())
        .setting("page_size", page_size.clone());
    let node = tokio::task::spawn_blocking(|| node.start()).await??;

    let page = move || async move {
        let started = Instant::now();
        tokio::time::sleep(delay.get()).await;
        let pages = 100_u32.checked_div(page_size.get());

        let (mut counters, seconds) = (counters.lock().expect("no request panics"), started.elapsed().as_secs_f64());
        counters.requests += 1;
        counters.errors += u64::from(pages.is_none());
        counters.seconds += seconds;
        latency.observe([], seconds);
        (if pages.is_some() { StatusCode::OK } else { StatusCode::INTERNAL_SERVER_ERROR }, version)
    };
    let server = axum::serve(tokio::net::TcpListener::bind(address).await?, Router::new().route("/", get(page)));
    tokio::select! {
        served = server.into_future() => served?,
        signal = tokio::signal::ctrl_c() => signal?,
    }
    // Dropping the node pushes the last counts.
    Ok(tokio::task::spawn_blocking(|| drop(node)).await?)
}
