//! Real proxies and servers.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Process, ports, until};
use unum_chaos_tests::harness::host::{missing, skip};

use super::{path, render_recipe, until_logged, write};

pub(super) fn lacks(programs: &[&str]) -> bool {
    missing(false, programs).inspect(|why| skip(why)).is_some()
}

/// A program with workers, which SIGKILL would leave behind.
pub(super) struct Daemon(Option<Process>);

impl Daemon {
    /// Runs a shell command that ends with the program, and waits until that listens.
    pub(super) async fn start(cluster: &Cluster, name: &str, command: &str, address: &str) -> Result<Self> {
        let (args, log) = (["-c".to_owned(), format!("exec {command}")], cluster.dir().join(format!("{name}.out")));
        let daemon = Self(Some(Process::spawn(Path::new("sh"), &args, &log)?));
        let listening = until(&format!("{name} listens"), async || TcpStream::connect(address).ok()).await;
        listening.map_err(|error| error.context(daemon.process().log()))?;
        Ok(daemon)
    }

    pub(super) fn process(&self) -> &Process {
        self.0.as_ref().expect("only `drop` takes it")
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // After a timeout, dropping the process kills it.
        drop(self.0.take().map(|process| process.terminate(Duration::from_secs(10))));
    }
}

/// Starts Python's file server, which knows nothing of Unum. `GET /` returns `name`.
pub(super) async fn file_server(cluster: &Cluster, name: &str, address: &str) -> Result<Daemon> {
    let directory = path(cluster, name);
    std::fs::create_dir_all(&directory)?;
    write(cluster, &format!("{name}/index.html"), name)?;
    let (host, port) = address.split_once(':').expect("an address");
    Daemon::start(cluster, name, &format!("python3 -m http.server -b {host} -d {directory} {port}"), address).await
}

/// nginx with its renderer, as in the manual. It never retries a request. `/api` and `/web` lead to those services.
pub(super) struct Nginx {
    pub(super) address: String,
    pub(super) upstreams: String,
    pub(super) renderer: Process,
    pub(super) daemon: Daemon,
}

impl Nginx {
    /// The reload takes effect `delay_s` after its command has returned.
    pub(super) async fn start(cluster: &Cluster, name: &str, delay_s: u32) -> Result<Self> {
        let (address, directory) = (ports::free_address()?, path(cluster, name));
        std::fs::create_dir(&directory)?;
        let (upstreams, pid_file) = (format!("{directory}/upstreams.conf"), format!("{directory}/pid"));
        let temporary =
            ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
        let config = format!(
            "daemon off; pid {pid_file}; error_log stderr; events {{}}
             http {{
                 access_log off; {} include {upstreams};
                 server {{
                     listen {address}; proxy_next_upstream off;
                     location /api {{ proxy_pass http://api/; }}
                     location /web {{ proxy_pass http://web/; }}
                 }}
             }}",
            temporary.join(" ")
        );
        let nginx = format!("nginx -p {directory} -c {}", write(cluster, &format!("{name}/nginx.conf"), &config)?);

        let check = format!("{nginx} -t");
        let reload = match delay_s {
            0 => format!("{nginx} -s reload"),
            _ => format!("test -s {pid_file} && {{ (sleep {delay_s}; {nginx} -s reload) >/dev/null 2>&1 & }}"),
        };
        let commands = ["--check", &check, "--reload", &reload, "--pid-file", &pid_file];
        let args = [&commands[..], &["--output", &upstreams, "--publish", "routes"]].concat();
        let renderer = render_recipe(cluster, name, "nginx", &args)?;
        // Until then, the check may be listening on the proxy's port.
        until_logged(&renderer, "--reload failed").await?;

        let daemon = Daemon::start(cluster, name, &nginx, &address).await?;
        Ok(Self { address, upstreams, renderer, daemon })
    }
}
