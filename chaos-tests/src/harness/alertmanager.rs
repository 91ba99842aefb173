//! A real Alertmanager on a loopback port.

use std::path::Path;

use serde_json::Value;

use super::cluster::{Process, free_address, until};

/// Debian's name for the binary.
pub const PROGRAM: &str = "prometheus-alertmanager";

/// The directory and address of an Alertmanager, which exist before it starts.
#[derive(Debug)]
pub struct Alertmanager {
    dir: tempfile::TempDir,
    /// Its host and port.
    pub address: String,
}

impl Alertmanager {
    /// Writes the configuration. To require TLS or a password, replace `web.yml` before the start.
    pub fn prepare(config: &Value) -> anyhow::Result<Self> {
        let this = Self { dir: tempfile::tempdir()?, address: free_address()? };
        std::fs::write(this.path("config.yml"), config.to_string())?;
        std::fs::write(this.path("web.yml"), "{}")?;
        Ok(this)
    }

    /// The path of a file in its directory.
    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// Starts the process, and waits until it listens.
    pub async fn start(&self) -> anyhow::Result<Process> {
        let args = [
            format!("--config.file={}", self.path("config.yml")),
            format!("--web.config.file={}", self.path("web.yml")),
            format!("--storage.path={}", self.path("data")),
            format!("--web.listen-address={}", self.address),
            "--cluster.listen-address=".to_owned(),
        ];
        let process = Process::spawn(Path::new(PROGRAM), &args, Path::new(&self.path("log")))?;
        until("Alertmanager listens", async || tokio::net::TcpStream::connect(&self.address).await.ok()).await?;
        Ok(process)
    }
}
