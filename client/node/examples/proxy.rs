//! A TCP proxy that follows its healthy backends. `backend.rs` is the other half.
//!
//! usage: proxy ENDPOINTS LISTEN_ADDRESS

use std::error::Error;
use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use unum_node::Node;

#[derive(serde::Deserialize)]
struct Backend {
    address: String,
    weight: usize,
}

const BACKENDS: &str = "
    SELECT b.address, COALESCE(n.cores, 1) AS weight
    FROM cluster_backends b
    JOIN cluster_node_infos n ON n.node_type = b.node_type AND n.node_id = b.node_id
    WHERE b.is_ready AND b.status = 'up'
    ORDER BY b.address";

fn main() -> Result<(), Box<dyn Error>> {
    let [_, endpoints, address] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: proxy ENDPOINTS LISTEN_ADDRESS".into());
    };
    let node = Node::builder(endpoints.split(','), "proxy", "proxy_1").start()?;
    let backends = node.follow::<Backend>(BACKENDS);
    backends.wait_for_result(Duration::from_secs(60)).wait()?;

    for (turn, client) in TcpListener::bind(address)?.incoming().enumerate() {
        // This never blocks. While Unum is unreachable, it returns the last known backends.
        let backend = backends.get().and_then(|now| choose(&now.rows, turn));
        std::thread::spawn(move || forward(client, backend).inspect_err(|error| eprintln!("request failed: {error}")));
    }
    Ok(())
}

/// Weighted round robin.
fn choose(backends: &[Backend], turn: usize) -> Option<String> {
    let mut turns = backends.iter().flat_map(|backend| std::iter::repeat_n(&backend.address, backend.weight));
    let count = turns.clone().count();
    turns.nth(turn.checked_rem(count)?).cloned()
}

fn forward(client: io::Result<TcpStream>, backend: Option<String>) -> io::Result<()> {
    let client = client?;
    let backend = TcpStream::connect(backend.ok_or_else(|| io::Error::other("no backend is ready"))?)?;
    std::thread::scope(|scope| {
        let upload = scope.spawn(|| copy(&client, &backend));
        copy(&backend, &client).and(upload.join().expect("copying does not panic"))
    })
}

fn copy(mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    io::copy(&mut from, &mut to).and(to.shutdown(Shutdown::Write))
}
