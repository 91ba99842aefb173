//! The program that `chaos-tests/bench/run node` measures. That benchmark describes its arguments and its input.

#![allow(clippy::print_stdout)]

use std::io::stdin;
use std::time::SystemTime;

use unum_node::{Node, Setting, TableOptions};

#[derive(Clone, serde::Serialize, serde::Deserialize)]
struct Session {
    id: u64,
    client: String,
    requests: u64,
    latency_s: f64,
    is_active: bool,
    opened_at: SystemTime,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, rows] = arguments.as_slice() else { return Err("usage: cost ENDPOINTS ROWS".into()) };
    let session = |id: u64| Session {
        id,
        client: format!("client-{id:06}.example.com"),
        requests: 0,
        latency_s: 0.0,
        is_active: true,
        opened_at: SystemTime::now(),
    };
    let mut sessions: Vec<Session> = (0..rows.parse::<u64>()?).map(session).collect();
    println!("ready");
    stdin().read_line(&mut String::new())?;

    // Every row changes between pushes.
    let provider = move || {
        for session in &mut sessions {
            session.requests += 1 + session.id % 7;
            session.latency_s = (session.requests * 7919 % 1000) as f64 / 1e4;
        }
        sessions.clone()
    };
    let _node = Node::builder(endpoints.split(','), "bench", "cost")
        .table_with("bench_sessions", provider, TableOptions::new().key(["id"]).counters(["requests"]))
        .setting("log.level", Setting::one_of("info", ["debug", "info", "warn"]))
        .start()?;
    stdin().read_line(&mut String::new())?;
    Ok(())
}
