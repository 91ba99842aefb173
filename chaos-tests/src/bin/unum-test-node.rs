//! `unum-test-node ENDPOINTS FILE`: a program without an async runtime that runs the node `test/program` until FILE
//! exists. It logs to standard error. The provider of its table `hung` never returns. While `FILE.no_threads` exists,
//! the OS refuses it new threads, unless it runs as root.

use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use unum_client::{Node, Setting};

const POLL: Duration = Duration::from_millis(20);

#[derive(serde::Serialize, serde::Deserialize)]
struct Reading {
    value: u64,
}

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, file] = arguments.as_slice() else { anyhow::bail!("usage: unum-test-node ENDPOINTS FILE") };
    tracing_subscriber::fmt().with_ansi(false).with_writer(std::io::stderr).init();
    let mut value = 0_u64;
    let count = move || {
        value += 1;
        tracing::info!(value, "provider called");
        [Reading { value }]
    };
    let hang = || -> Vec<Reading> {
        tracing::info!("provider hangs");
        loop {
            std::thread::park();
        }
    };
    let node = Node::builder(endpoints.split(','), "test", "program")
        .interval(Duration::from_millis(200))
        .table("readings", count)
        .table("hung", hang)
        .setting("level", Setting::new(1_u8))
        .start()?;
    let usual = getrlimit(Resource::Nproc);
    while !Path::new(file).exists() {
        let current = if Path::new(file).with_extension("no_threads").exists() { Some(0) } else { usual.current };
        setrlimit(Resource::Nproc, Rlimit { current, maximum: usual.maximum })?;
        std::thread::sleep(POLL);
    }
    let started = Instant::now();
    drop(node);
    tracing::info!("dropped after {} s", started.elapsed().as_secs());
    Ok(())
}
