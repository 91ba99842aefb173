//! Notices edits of the configuration file. Nothing sends SIGHUP when Kubernetes updates a ConfigMap.

use std::path::PathBuf;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Yields whenever the file's contents have changed since this call or the previous item. A file that becomes
/// unreadable has changed too. Without a file, the stream is empty.
pub(crate) fn edits(path: Option<PathBuf>) -> impl Stream<Item = ()> {
    let known = path.as_ref().and_then(|path| std::fs::read(path).ok());
    let edits = stream::unfold(known, move |known| {
        let path = path.clone();
        async move { Some(((), changed_contents(path?, known).await)) }
    });
    edits.fuse()
}

async fn changed_contents(path: PathBuf, known: Option<Vec<u8>>) -> Option<Vec<u8>> {
    let mut previous = known.clone();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        // A hung mount blocks one thread, because the next read waits for this one.
        let path = path.clone();
        let current = tokio::task::spawn_blocking(move || std::fs::read(path)).await.ok().and_then(Result::ok);
        // Require two equal reads, because a file that is half written can be valid.
        if current != known && current == previous {
            return current;
        }
        previous = current;
    }
}
