//! A short-lived worker: it publishes once, and leaves no node behind. docs/PUBLISH.md quotes it.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run -p unum-node --example worker`

#![allow(clippy::print_stdout)]

use std::time::{Duration, SystemTime};

use unum_node::{Node, Setting};

#[derive(serde::Serialize, serde::Deserialize)]
struct SpoolFile {
    name: String,
    size_bytes: u64,
    modified_at: Option<SystemTime>,
}

fn spool_files() -> std::io::Result<Vec<SpoolFile>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(".")? {
        let entry = entry?;
        let (name, metadata) = (entry.file_name().to_string_lossy().into_owned(), entry.metadata()?);
        files.push(SpoolFile { name, size_bytes: metadata.len(), modified_at: metadata.modified().ok() });
    }
    Ok(files)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());

    let timeout = Setting::new(Duration::from_secs(30))
        .description("Time limit of one job")
        .validate(|timeout| if timeout.is_zero() { Err("use a positive duration") } else { Ok(()) })
        .on_change(|timeout| println!("jobs now get {timeout:?}"));

    let node = Node::builder(endpoints.split(','), "worker", "worker_1")
        .try_table("spool_files", spool_files)
        .setting("job.timeout", timeout)
        .interval(Duration::from_secs(1))
        .label("zone", "east")
        .version(env!("CARGO_PKG_VERSION"))
        .remove_on_stop()
        .start()?;
    let origin = node.wait_for_settings(Duration::from_secs(3));
    let revision = node.push_now().wait()?; // In async code: node.push_now().await?
    node.stop();

    println!("pushed at revision {revision}, with settings from {origin:?}");
    Ok(())
}
