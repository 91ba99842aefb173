//! A TCP proxy through which a test delays, records, drops or distributes traffic.

use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// One direction of a proxied connection. Dropping it closes that direction.
#[derive(Debug)]
pub struct Pipe {
    pub from: OwnedReadHalf,
    pub to: OwnedWriteHalf,
}

impl Pipe {
    /// Forwards all bytes unchanged.
    pub async fn copy(mut self) -> std::io::Result<u64> {
        tokio::io::copy(&mut self.from, &mut self.to).await
    }
}

/// Listens on loopback until the runtime stops, and returns the address.
///
/// `handle` gets the requests and the replies of each connection to `target`, and spawns the tasks that forward them.
pub async fn start(target: String, handle: impl Fn(Pipe, Pipe) + Send + 'static) -> anyhow::Result<String> {
    listen(vec![target], handle).await
}

/// Like [`start`], for a load balancer without health checks, which gives each connection to the next target.
pub async fn balance(targets: Vec<String>) -> anyhow::Result<String> {
    listen(targets, |requests: Pipe, replies: Pipe| {
        tokio::spawn(requests.copy());
        tokio::spawn(replies.copy());
    })
    .await
}

async fn listen(targets: Vec<String>, handle: impl Fn(Pipe, Pipe) + Send + 'static) -> anyhow::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    tokio::spawn(async move {
        for target in targets.into_iter().cycle() {
            let Ok((client, _)) = listener.accept().await else { break };
            // If the target is down, the client sees its connection close.
            let Ok(server) = TcpStream::connect(&target).await else { continue };
            let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
            handle(Pipe { from: from_client, to: to_server }, Pipe { from: from_server, to: to_client });
        }
    });
    Ok(address)
}
