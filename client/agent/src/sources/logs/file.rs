//! Follows a log file and reports the parts of it that could not be read.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use unum_host::Program;
use unum_host::tail::Followed;
use unum_proto::schemas::evidence::LOG;

use super::lines::Lines;
use super::{LINE_BYTES_MAX, LogFormat, Record};
use crate::sources::Missing;

/// The maximum backlog of unread bytes. Beyond it, the reader skips ahead, because recent messages matter most.
const BEHIND_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The number of bytes parsed before yielding to other tasks.
const BATCH_BYTES: usize = 64 * 1024;

/// How long the warning about skipped log input stays visible, so that a history sample records it.
const LOSS_REPORTED_FOR: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(in crate::sources) struct LogFile {
    file: Followed,
    format: &'static LogFormat,
    lines: Lines,
    was_read: bool,
    has_content: bool,
    has_records: bool,
    loss: Option<(Instant, Missing)>,
}

impl LogFile {
    pub(in crate::sources) fn new(program: &Program, path: PathBuf, format: &'static LogFormat) -> Self {
        let suffix = if format.extension.is_empty() { ".log" } else { format.extension };
        let file = Followed::with_limit(program, path, suffix, BEHIND_BYTES_MAX);
        Self {
            file,
            format,
            lines: Lines::new(format),
            was_read: false,
            has_content: false,
            has_records: false,
            loss: None,
        }
    }

    pub(in crate::sources) fn is(&self, path: &Path, format: &LogFormat) -> bool {
        self.file.path() == path && self.format.name == format.name
    }

    /// Passes each new record to `add`, with a flag that is true if the record was written before the file was first
    /// read.
    pub(in crate::sources) async fn read(&mut self, mut add: impl FnMut(Record, bool)) -> Result<(), String> {
        let mut records = Vec::new();
        for chunk in self.file.chunks().await? {
            if !chunk.is_same_file || chunk.skipped_bytes > 0 {
                self.lines.restart(chunk.skipped_bytes > 0, &mut records);
            }
            // After a hang, a new helper process reads the end of the file again.
            let is_repeated = std::mem::replace(&mut self.was_read, true) && chunk.is_backlog;
            if is_repeated {
                self.lose("entries were skipped while the file was unresponsive", "check its file system");
            } else if chunk.skipped_bytes > 0 && !chunk.is_backlog {
                let why = format!("{} bytes were skipped because the log grows too fast", chunk.skipped_bytes);
                self.lose(&why, "make the server log less, or lower the source's interval");
            }
            self.has_content |= chunk.bytes.contains(&b'\n') || chunk.bytes.contains(&b'\r');
            let mut deliver = |records: &mut Vec<Record>| {
                self.has_records |= !records.is_empty();
                records.drain(..).filter(|_| !is_repeated).for_each(|record| add(record, chunk.is_backlog));
            };
            for batch in chunk.bytes.chunks(BATCH_BYTES) {
                self.lines.feed(batch, &mut records);
                deliver(&mut records);
                tokio::task::yield_now().await;
            }
            if chunk.is_at_end {
                self.lines.idle(&mut records);
            }
            deliver(&mut records);
        }
        if std::mem::take(&mut self.lines.oversized) > 0 {
            self.lose(&format!("lines of over {} KiB were skipped", LINE_BYTES_MAX / 1024), "read them in the file");
        }
        Ok(())
    }

    fn lose(&mut self, why: &str, remedy: &str) {
        self.loss = Some((Instant::now(), self.missing(why, remedy)));
    }

    fn missing(&self, why: &str, remedy: &str) -> Missing {
        Missing::new(LOG.name, format!("{}: {why}", self.file.path().display()), remedy)
    }

    /// Why the records may be incomplete.
    pub(in crate::sources) fn gap(&self) -> Option<Missing> {
        match &self.loss {
            Some((at, loss)) if at.elapsed() < LOSS_REPORTED_FOR => Some(loss.clone()),
            _ if self.has_content && !self.has_records => Some(self.missing(
                &format!("no entry in the {} format was found", self.format.name),
                "set error_log to the error log that this server writes, not to a query log, syslog or archive",
            )),
            _ => None,
        }
    }
}
