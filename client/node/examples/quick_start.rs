//! Publishes a table and a setting until it is killed. The README and docs/PUBLISH.md quote it.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run -p unum-node --example quick_start`

#![allow(clippy::print_stdout)]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use unum_node::{Node, Setting};

#[derive(Clone, serde::Serialize, serde::Deserialize)]
struct Queue {
    name: String,
    depth: u64,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());
    let queues = Arc::new(Mutex::new(vec![Queue { name: "mail".into(), depth: 12 }]));

    let level = Setting::one_of("info", ["debug", "info", "warn"]);
    let node = Node::builder(endpoints.split(','), "web", "web_1")
        .table("queues", move || queues.lock().expect("not poisoned").clone())
        .setting("log.level", level.clone())
        .start()?;

    loop {
        println!("log.level is {}; {:?}", level.get(), node.status());
        std::thread::sleep(Duration::from_secs(5));
    }
}
