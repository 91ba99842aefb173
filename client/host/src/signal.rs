//! Signal handling for shutdown, reload and status requests.

use std::future::Future;

/// Installs handlers for SIGINT, SIGTERM and SIGHUP (terminal closed) immediately. The future yields the name of the
/// first signal received.
#[cfg(unix)]
pub fn stop() -> impl Future<Output = &'static str> + Send {
    unix::first_of([unix::INTERRUPT, unix::TERMINATE, unix::HANGUP])
}

/// Like `stop`, but leaves SIGINT to the interactive prompt.
#[cfg(unix)]
pub fn stop_but_interrupt() -> impl Future<Output = &'static str> + Send {
    unix::first_of([unix::TERMINATE, unix::HANGUP])
}

/// Installs a handler for SIGHUP, which asks a daemon to reload its files.
#[cfg(unix)]
pub fn hangups() -> Requests {
    Requests(unix::register(unix::HANGUP))
}

/// Installs a handler for SIGUSR1, which asks a daemon to report its status.
#[cfg(unix)]
pub fn questions() -> Requests {
    Requests(unix::register(unix::USER_1))
}

/// A stream of deliveries of one signal.
#[derive(Debug)]
pub struct Requests(#[cfg(unix)] Option<tokio::signal::unix::Signal>);

impl Requests {
    /// Waits for the next signal.
    pub async fn next(&mut self) {
        #[cfg(unix)]
        if let Some(signal) = &mut self.0
            && signal.recv().await.is_some()
        {
            return;
        }
        std::future::pending().await
    }
}

/// The signals that end a daemon: SIGINT and SIGTERM. The future returns at the first of them, with its name.
///
/// From this call on, SIGUSR1 and SIGUSR2 do not terminate the process.
#[cfg(unix)]
pub fn end() -> impl Future<Output = &'static str> + Send {
    // Tokio never uninstalls a handler.
    drop([unix::USER_1, unix::USER_2].map(unix::register));
    unix::first_of([unix::INTERRUPT, unix::TERMINATE])
}

/// Waits for Ctrl-C and returns its name.
#[cfg(not(unix))]
pub fn end() -> impl Future<Output = &'static str> + Send {
    stop()
}

/// Never fires, because this platform lacks the signal.
#[cfg(not(unix))]
pub fn hangups() -> Requests {
    Requests()
}

/// Never fires, because this platform lacks the signal.
#[cfg(not(unix))]
pub fn questions() -> Requests {
    Requests()
}

#[cfg(unix)]
mod unix {
    use futures::FutureExt;
    use futures::future::select_all;
    use tokio::signal::unix::{Signal, SignalKind, signal};

    /// A signal, and its name.
    pub(super) type Named = (fn() -> SignalKind, &'static str);

    pub(super) const INTERRUPT: Named = (SignalKind::interrupt, "SIGINT");
    pub(super) const TERMINATE: Named = (SignalKind::terminate, "SIGTERM");
    pub(super) const HANGUP: Named = (SignalKind::hangup, "SIGHUP");
    pub(super) const USER_1: Named = (SignalKind::user_defined1, "SIGUSR1");
    pub(super) const USER_2: Named = (SignalKind::user_defined2, "SIGUSR2");

    /// Installs the handlers immediately. The future yields the name of the first signal received.
    pub(super) fn first_of<const N: usize>(signals: [Named; N]) -> impl Future<Output = &'static str> + Send {
        let received = signals.map(|named| received(register(named), named.1).boxed());
        async { select_all(received).await.0 }
    }

    pub(super) fn register((kind, name): Named) -> Option<Signal> {
        signal(kind()).inspect_err(|error| tracing::warn!(%error, "cannot install the {name} handler")).ok()
    }

    async fn received(signal: Option<Signal>, name: &'static str) -> &'static str {
        match signal {
            Some(mut signal) => drop(signal.recv().await),
            None => std::future::pending().await,
        }
        name
    }
}

/// Waits for Ctrl-C and returns its name.
#[cfg(not(unix))]
pub fn stop() -> impl Future<Output = &'static str> + Send {
    async {
        if let Err(error) = tokio::signal::ctrl_c().await {
            tracing::warn!(%error, "cannot install the Ctrl-C handler");
            std::future::pending::<()>().await;
        }
        "Ctrl-C"
    }
}

/// Never completes, because Ctrl-C is this platform's only signal.
#[cfg(not(unix))]
pub fn stop_but_interrupt() -> impl Future<Output = &'static str> + Send {
    std::future::pending()
}
