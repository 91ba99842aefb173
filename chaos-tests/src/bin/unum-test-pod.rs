//! `unum-test-pod ENDPOINTS TYPE ID [CERTS]`: a process of a service, with a kill switch and a secret. It prints their
//! origin and values once it has started, and at each change. With `ONCE` set, it stops after the first line.

use std::io::Write;
use std::time::Duration;

use unum_client::{Node, Setting};

const POLL: Duration = Duration::from_millis(20);

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, node_type, id, certs @ ..] = arguments.as_slice() else {
        anyhow::bail!("usage: unum-test-pod ENDPOINTS TYPE ID [CERTS]")
    };
    let (pay, api_key) = (Setting::new(true), Setting::new(String::new()).secret());
    let mut builder = Node::builder(endpoints.split(','), node_type, id)
        .interval(Duration::from_millis(500))
        .remove_on_stop()
        .setting("pay", pay.clone())
        .setting("api_key", api_key.clone());
    if let [certs] = certs {
        builder = builder.certs(certs);
    }

    let node = builder.start()?;
    let mut printed = String::new();
    loop {
        let origin = format!("{:?}", node.wait_for_settings(Duration::ZERO)).to_lowercase();
        let line = format!("{origin} {} {}", pay.get(), api_key.get());
        if line != printed {
            writeln!(std::io::stdout(), "{line}")?;
            printed = line;
        }
        if std::env::var_os("ONCE").is_some() {
            return Ok(());
        }
        std::thread::sleep(POLL);
    }
}
