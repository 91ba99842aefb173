//! The parent and child sides of a helper subprocess.

use std::io::{Read, Write};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdin, ChildStdout, Command};

use super::frame::{LENGTH_BYTES, decoded, encoded, length};
use super::kind::{ARGUMENT, Kind};

/// A handle to a helper process. Dropping it kills the process, or abandons it if it cannot be killed.
#[derive(Debug)]
pub(super) struct Child {
    process: tokio::process::Child,
    to: ChildStdin,
    from: ChildStdout,
}

impl Child {
    pub(super) fn start(program: &Path, kind: &str) -> Result<Self, String> {
        let mut command = Command::new(program);
        command.arg(ARGUMENT).arg(kind);
        // Without transparent huge pages, a helper uses 1 MB instead of 4 MB.
        command.env("MIMALLOC_ALLOW_THP", "0");
        // Do not inherit the parent's pipes: a hung child would keep their readers from seeing EOF.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        // Use a separate process group, so that Ctrl-C reaches only the parent.
        #[cfg(unix)]
        command.process_group(0);
        let started = command.kill_on_drop(true).spawn();
        let mut process = started.map_err(|e| format!("cannot start {}: {e}", program.display()))?;
        match (process.stdin.take(), process.stdout.take()) {
            (Some(to), Some(from)) => Ok(Self { process, to, from }),
            _ => Err("cannot open pipes to the helper process".into()),
        }
    }

    pub(super) async fn ask<Q: Serialize, A: DeserializeOwned>(&mut self, question: &Q) -> Result<A, String> {
        let question = encoded(question)?;
        let ended = |e: std::io::Error| format!("the helper process exited: {e}");
        self.to.write_all(&question).await.map_err(ended)?;
        let mut prefix = [0; LENGTH_BYTES];
        self.from.read_exact(&mut prefix).await.map_err(ended)?;
        let mut answer = vec![0; length(prefix)?];
        self.from.read_exact(&mut answer).await.map_err(ended)?;
        decoded(&answer)
    }

    /// Kills the process and returns whether it exited within `time`.
    pub(super) async fn end_within(&mut self, time: Duration) -> bool {
        // An error means that the child has already exited.
        let _ = self.process.start_kill();
        tokio::time::timeout(time, self.process.wait()).await.is_ok()
    }

    /// Kills the process and returns whether it has exited, without waiting.
    pub(super) fn kill_and_poll(&mut self) -> bool {
        let _ = self.process.start_kill();
        matches!(self.process.try_wait(), Ok(Some(_)))
    }
}

/// The helper's main loop: serves requests from stdin until EOF. Returns `false` on failure.
pub(crate) fn serve<K: Kind>() -> bool {
    let (mut from, mut to) = (std::io::stdin().lock(), std::io::stdout().lock());
    let mut kind = K::start();
    let mut prefix = [0; LENGTH_BYTES];
    while from.read_exact(&mut prefix).is_ok() {
        let answered = length(prefix).and_then(|length| {
            let mut question = vec![0; length];
            from.read_exact(&mut question).map_err(|e| e.to_string())?;
            let answer = encoded(&kind.answer(decoded(&question)?))?;
            to.write_all(&answer).and_then(|()| to.flush()).map_err(|e| e.to_string())
        });
        if answered.is_err() {
            return false;
        }
    }
    true
}
