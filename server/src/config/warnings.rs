//! Warnings about flags that are valid but probably a mistake.

use unum_storage::SledEngine;

use super::options::Options;

impl Options {
    /// Logs each probable mistake. Call it before the data directory is created.
    pub(crate) fn log_warnings(&self) {
        let dir = &self.data_dir;
        if dir.starts_with("~") {
            tracing::warn!("~ in --data-dir is not expanded, and names a directory here; use an absolute path");
        }
        // Ignore I/O errors here. They are reported when the data directory is opened.
        let mut names = dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
        if matches!(SledEngine::is_new(dir), Ok(true)) && names.any(|name| name != "lost+found" && name != "LOCK") {
            tracing::warn!("--data-dir has other files, and becomes private to this user; use an empty directory");
        }
        if self.certificates.is_none() && !self.metrics_from.is_empty() {
            tracing::warn!("--metrics-from restricts nothing without authentication; pass --certs from `unum setup`");
        }
        if !self.listen.ip().is_loopback() && self.http_listen.ip().is_loopback() && self.certificates.is_some() {
            tracing::info!("the console is local, because it does not follow --listen; to share it, set --http-listen");
        }
        let (client, peer) = (self.listen.port(), self.peer_listen.port());
        let advertised = self.consensus.advertise.as_ref().map(ToString::to_string);
        if client != peer && advertised.is_some_and(|address| address.ends_with(&format!(":{client}"))) {
            tracing::warn!("--advertise has the client port; unless ports are mapped, use the peer port, {peer}");
        }
    }
}
