//! External destination for audit log entries: a file or syslog.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};

use unum_common::log_throttle::LogThrottle;

/// The path of the syslog socket.
const SYSLOG: &str = "/dev/log";

/// Facility "log audit", severity "notice", as RFC 3164 has them.
const PRIORITY: u32 = 13 * 8 + 5;

/// Capacity of the write queue. Further lines are dropped and counted in a metric.
const WAITING_MAX: usize = 10_000;

/// Writes JSON lines to a file or to syslog. Clones share the destination.
#[derive(Debug, Clone)]
pub struct AuditSink(SyncSender<String>);

enum Sink {
    /// Reopened for each batch, to allow log rotation.
    File(PathBuf),
    /// The syslog daemon may restart at any time.
    Syslog(UnixDatagram),
}

fn syslog() -> std::io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    socket.connect(SYSLOG)?;
    Ok(socket)
}

impl AuditSink {
    /// Opens `target`: a file to append to, or `syslog`.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn open(target: &str) -> std::io::Result<Self> {
        let mut sink = match target {
            "syslog" => Sink::Syslog(syslog()?),
            path => {
                append(Path::new(path))?;
                Sink::File(path.into())
            }
        };
        let (sender, lines) = sync_channel::<String>(WAITING_MAX);
        std::thread::Builder::new().name("unum-journal".into()).spawn(move || {
            let seldom = LogThrottle::new();
            while let Ok(line) = lines.recv() {
                if let Err(error) = sink.write(&line)
                    && let Some(before) = seldom.now()
                {
                    tracing::error!(%error, before, "cannot write an audit entry to the --audit-log destination");
                }
            }
        })?;
        Ok(Self(sender))
    }

    /// Queues a line without blocking, or drops it if the queue is full.
    pub(crate) fn write(&self, line: &serde_json::Value) {
        if self.0.try_send(line.to_string()).is_err() {
            metrics::counter!("unum_audit_lines_lost_total").increment(1);
        }
    }
}

fn append(path: &Path) -> std::io::Result<std::fs::File> {
    std::fs::OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

impl Sink {
    fn write(&mut self, line: &str) -> std::io::Result<()> {
        match self {
            Self::File(path) => append(path)?.write_all(format!("{line}\n").as_bytes()),
            Self::Syslog(socket) => {
                let message = format!("<{PRIORITY}>unumd[{}]: {line}", std::process::id());
                if socket.send(message.as_bytes()).is_err() {
                    *socket = syslog()?;
                    socket.send(message.as_bytes())?;
                }
                Ok(())
            }
        }
    }
}
