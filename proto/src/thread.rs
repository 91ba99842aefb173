//! Blocking calls from async code that runs inside someone else's program.

use std::io;

use tokio::sync::oneshot;

/// Runs `call` on a new thread. The receiver gets its result, or an error if it panics.
///
/// # Errors
/// If the OS refuses the thread. Tokio's `spawn_blocking` would panic, or queue the call behind one that hangs.
pub fn spawn<T: Send + 'static>(
    name: &str,
    call: impl FnOnce() -> T + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (reply, result) = oneshot::channel();
    let run = move || {
        // The caller may have stopped waiting.
        let _ = reply.send(call());
    };
    match std::thread::Builder::new().name(name.to_owned()).spawn(run) {
        Ok(_) => Ok(result),
        Err(error) => Err(io::Error::new(error.kind(), format!("cannot start a thread: {error}"))),
    }
}

/// Like [`spawn`], and waits for the result.
pub(crate) async fn run<T: Send + 'static>(name: &str, call: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    spawn(name, call)?.await.map_err(|_| io::Error::other(format!("the thread {name} panicked")))
}
