//! Publishes a struct with a time, a list and a map, one that has only `Serialize`, and one with counters.
//! docs/reference/SDK.md quotes it.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run -p unum-node --example nested`

#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use unum_node::{DataType, Node, TableOptions};

#[derive(serde::Serialize, serde::Deserialize)]
struct Job {
    started_at: DateTime<Utc>,
    tags: Vec<String>,
    retries: BTreeMap<String, u32>,
}

#[derive(serde::Serialize)]
struct Pool {
    size: u32,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Route {
    route: &'static str,
    code: u16,
    requests: u64,
    seconds: f64,
}

fn routes() -> Vec<Route> {
    vec![Route { route: "/", code: 200, requests: 3, seconds: 0.25 }]
}

fn jobs() -> Vec<Job> {
    vec![Job { started_at: Utc::now(), tags: vec!["mail".into()], retries: BTreeMap::from([("smtp".into(), 3)]) }]
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS")?;
    let options = TableOptions::new().key(["route", "code"]).counters(["requests", "seconds"]);
    let _web = Node::builder(endpoints.split(','), "web", "web_3").table_with("http", routes, options).start()?;

    let node = Node::builder(endpoints.split(','), "worker", "worker_2")
        .table_with("jobs", jobs, TableOptions::new().column("started_at", DataType::Timestamp))
        .table_with("pools", || [Pool { size: 4 }], TableOptions::from_rows())
        .start()?;
    println!("pushed at revision {}", node.push_now().wait()?);
    Ok(())
}
