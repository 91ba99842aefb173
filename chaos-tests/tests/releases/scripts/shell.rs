//! Runs steps with `sh -eu`, in one working directory and against one replica.
//!
//! `unum` and `unumd` are in `PATH`, and Python finds `unum_client`. The replica's alerts are appended to
//! `alerts.ndjson`, and its webhook's requests to `webhook.ndjson`. Scripts get these variables:
//!
//! | Variable | Value |
//! |---|---|
//! | `UNUM_ENDPOINTS` | The replica's client address |
//! | `HTTP_ADDRESS` | The replica's HTTP address |
//! | `DATA_DIR` | The replica's data directory |
//! | `CLOSED_ADDRESS` | An address that refuses connections |

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::net::{TcpListener, TcpSocket};
use tokio::process::Command;
use tokio::task::JoinHandle;
use unum_chaos_tests::harness::cluster::{Cluster, binary, until};
use unum_chaos_tests::harness::source_path;

use super::transcript::{Step, escaped};
use super::{fields, http};

const STEP_TIMEOUT: Duration = Duration::from_secs(180);

const PYTHON_PACKAGE: &str = "client/python/src";

pub(super) struct Shell {
    cluster: Cluster,
    dir: PathBuf,
    /// A socket that refuses connections. It is bound, so that no other test gets its port, but does not listen.
    closed: TcpSocket,
    alert_listener: JoinHandle<()>,
}

#[derive(Debug)]
pub(super) struct StepResult {
    /// `exit CODE`, followed by the output in the form of [`Step::expected`].
    pub lines: Vec<String>,
    pub stderr: String,
}

/// A script's process group. Dropping it kills the group, including the script's background processes.
struct ProcessGroup(Pid);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // This fails if all processes have exited.
        let _ = kill_process_group(self.0, Signal::KILL);
    }
}

impl Shell {
    pub(super) async fn start() -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let config = format!("[alertmanager]\nurls = ['{url}']\n[[webhook]]\nname = 'hook'\nurl = '{url}/webhook'\n");
        let cluster = Cluster::start_with(1, &config).await?;
        let client = cluster.client(1)?;
        let rules =
            async || client.query("SELECT name FROM inspection.rules").await.ok().filter(|rules| rules.row_count() > 0);
        until("the built-in rules are installed", rules).await?;
        let dir = cluster.dir().join("scripts");
        std::fs::create_dir(&dir)?;
        let closed = TcpSocket::new_v4()?;
        closed.bind("127.0.0.1:0".parse()?)?;
        let alerts = http::receive_alerts(listener, dir.clone());
        let alert_listener = tokio::spawn(async { alerts.await.unwrap() });
        Ok(Self { cluster, dir, closed, alert_listener })
    }

    pub(super) async fn run(&self, step: &Step) -> anyhow::Result<StepResult> {
        tokio::time::timeout(STEP_TIMEOUT, self.run_untimed(step)).await.context("the step timed out")?
    }

    async fn run_untimed(&self, step: &Step) -> anyhow::Result<StepResult> {
        let (replica, unum) = (self.cluster.member(1), binary("unum")?);
        let path = format!("{}:{}", unum.parent().unwrap().display(), std::env::var("PATH")?);
        let child = Command::new("sh")
            .args(["-euc", &step.script])
            .current_dir(&self.dir)
            .env_clear()
            .envs([("PATH", path.as_str()), ("TZ", "UTC"), ("UNUM_ENDPOINTS", &replica.addr)])
            .envs([("HOME", &self.dir), ("UNUM_STATE_DIR", &self.dir.join("state")), ("DATA_DIR", &replica.data_dir)])
            .envs([("PYTHONPATH", &source_path(PYTHON_PACKAGE)), ("HTTP_ADDRESS", &replica.http_addr)])
            .env("CLOSED_ADDRESS", self.closed.local_addr()?.to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let _group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())).context("no process ID")?);
        let output = child.wait_with_output().await?;
        let (mut text, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);

        if step.is_http {
            for request in std::mem::take(&mut text).lines() {
                let response = http::send(&replica.http_addr, request).await.with_context(|| request.to_owned())?;
                text += &if step.fields.is_some() { response.body } else { response.head + &response.body };
            }
        }
        let mut lines = vec![format!("exit {}", output.status.code().with_context(|| output.status.to_string())?)];
        match &step.fields {
            Some(keys) => lines.extend(fields::describe(&text, keys).with_context(|| format!("{text}\n{stderr}"))?),
            None => lines.extend(escaped(&text).into_iter().map(|line| step.masked(line))),
        }
        Ok(StepResult { lines, stderr })
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        self.alert_listener.abort();
    }
}
