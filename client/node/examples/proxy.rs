//! A TCP proxy that follows its healthy backends, and publishes those that it uses. `backend.rs` is the other half.
//!
//! usage: proxy ENDPOINTS LISTEN_ADDRESS

use std::error::Error;
use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use unum_node::{Follower, LiveResult, Node};

#[derive(Clone, PartialEq, serde::Serialize, serde::Deserialize)]
struct Backend {
    address: String,
}

const BACKENDS: &str = "SELECT address FROM cluster_checks WHERE is_passing AND status = 'up' ORDER BY address";

const TIMEOUT: Duration = Duration::from_secs(5);

/// The backends for new connections. Each connection keeps its own alive.
static IN_USE: Mutex<Vec<Arc<Backend>>> = Mutex::new(Vec::new());

/// The table `routes` has those of these that are still alive.
static LISTED: Mutex<Vec<Weak<Backend>>> = Mutex::new(Vec::new());

fn main() -> Result<(), Box<dyn Error>> {
    let [_, endpoints, address] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: proxy ENDPOINTS LISTEN_ADDRESS".into());
    };
    let node = Node::builder(endpoints.split(','), "proxy", "proxy_1")
        .table("routes", || {
            let mut listed = lock(&LISTED);
            listed.retain(|backend| backend.strong_count() > 0);
            Vec::from_iter(listed.iter().filter_map(Weak::upgrade).map(Arc::unwrap_or_clone))
        })
        .interval(Duration::from_secs(1))
        .start()?;
    let backends = node.follow::<Backend>(BACKENDS);
    let mut applied = adopt(&node, &backends, &backends.wait_for_result(Duration::from_secs(60)).wait()?)?;

    // While Unum is unreachable, the proxy keeps its last backends.
    std::thread::spawn(move || {
        loop {
            let changed = backends.wait_for_change(&applied, TIMEOUT).wait();
            applied = changed.and_then(|result| adopt(&node, &backends, &result)).unwrap_or(applied);
        }
    });

    for (turn, client) in TcpListener::bind(address)?.incoming().enumerate() {
        let backends = lock(&IN_USE);
        let backend = turn.checked_rem(backends.len()).map(|position| Arc::clone(&backends[position]));
        std::thread::spawn(move || forward(client, backend).inspect_err(|error| eprintln!("request failed: {error}")));
    }
    Ok(())
}

/// Publishes a result's backends, and then uses those that have not withdrawn meanwhile. The others may have exited.
fn adopt(
    node: &Node,
    backends: &Follower<Backend>,
    result: &LiveResult<Backend>,
) -> Result<LiveResult<Backend>, unum_node::Error> {
    let mut wanted = Vec::from_iter(result.rows.iter().cloned().map(Arc::new));
    lock(&LISTED).extend(wanted.iter().map(Arc::downgrade));
    let later = backends.wait_for_revision(node.push_now().wait()?, TIMEOUT).wait()?;
    wanted.retain(|backend| later.rows.contains(backend));
    *lock(&IN_USE) = wanted;
    Ok(result.clone())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn forward(client: io::Result<TcpStream>, backend: Option<Arc<Backend>>) -> io::Result<()> {
    let (client, backend) = (client?, backend.ok_or_else(|| io::Error::other("no backend is ready"))?);
    let server = TcpStream::connect(&backend.address)?;
    std::thread::scope(|scope| {
        let upload = scope.spawn(|| copy(&client, &server));
        copy(&server, &client).and(upload.join().expect("copying does not panic"))
    })
}

fn copy(mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    io::copy(&mut from, &mut to).and(to.shutdown(Shutdown::Write))
}
