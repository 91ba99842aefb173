//! Follows a log and reports the parts of it that could not be read.

use std::time::{Duration, Instant};

use unum_host::Program;
use unum_host::tail::{Chunk, Followed};
use unum_proto::model::DiagnosticCode;
use unum_proto::schemas::evidence::LOG;

use super::journal::Journal;
use super::lines::Lines;
use super::saved::Position;
use super::{LINE_BYTES_MAX, Location, Log, Record};
use crate::source::Missing;

/// The number of bytes parsed before yielding to other tasks.
const PIECE_BYTES: usize = 64 * 1024;

/// How long the warning about skipped log input stays visible, so that a history sample records it.
const LOSS_REPORTED_FOR: Duration = Duration::from_secs(120);

#[derive(Debug)]
enum Stream {
    Files(Box<Followed>),
    Journal(Journal),
}

#[derive(Debug)]
pub(crate) struct LogReader {
    log: Log,
    stream: Stream,
    lines: Lines,
    has_content: bool,
    has_records: bool,
    is_behind: bool,
    loss: Option<(Instant, Missing)>,
}

impl LogReader {
    pub(crate) fn new(program: &Program, log: Log, position: Option<Position>) -> Self {
        let (bookmark, cursor) = match position {
            Some(Position::Files(bookmark)) => (Some(bookmark), None),
            Some(Position::Journal(cursor)) => (None, Some(cursor)),
            None => (None, None),
        };
        let stream = match log.location.clone() {
            Location::Files(files) => Stream::Files(Box::new(Followed::new(program, files, bookmark))),
            Location::Journal(unit) => Stream::Journal(Journal::new(unit, cursor)),
        };
        let mut lines = Lines::new(log.format);
        lines.configure(&log.settings);
        Self { log, stream, lines, has_content: false, has_records: false, is_behind: false, loss: None }
    }

    /// Adopts changed settings or file names. Returns false if `log` needs a new reader.
    pub(crate) fn switch_to(&mut self, log: &Log) -> bool {
        match (&mut self.stream, &log.location) {
            _ if self.log.is_same_stream(log) => {}
            (Stream::Files(followed), Location::Files(files)) if self.log.format.name == log.format.name => {
                followed.redirect(files.clone());
            }
            _ => return false,
        }
        if self.log.settings != log.settings {
            self.lines.configure(&log.settings);
        }
        self.log = log.clone();
        true
    }

    pub(crate) fn position(&self) -> Option<Position> {
        match &self.stream {
            Stream::Files(followed) => followed.bookmark().cloned().map(Position::Files),
            Stream::Journal(journal) => journal.cursor.clone().map(Position::Journal),
        }
    }

    /// Passes each new record to `add`, with a flag that is true for the backlog. Reads one batch at a time, until the
    /// log ends or `time_max` has passed.
    pub(crate) async fn read(&mut self, time_max: Duration, mut add: impl FnMut(Record, bool)) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let (batch, has_dropped) = match &mut self.stream {
                Stream::Files(followed) => (followed.read().await?, false),
                Stream::Journal(journal) => (journal.read().await?, std::mem::take(&mut journal.has_dropped)),
            };
            if has_dropped {
                self.lose("entries were dropped or unreadable", "raise the unit's LogRateLimitBurst, or log to a file");
            }
            if batch.is_position_lost {
                let why = "the last entry that was read no longer exists, so later ones may have been missed";
                self.lose(why, "keep old entries longer, as with logrotate's delaycompress");
            }
            for chunk in batch.chunks {
                self.parse(chunk, &mut add).await;
            }
            self.is_behind = batch.has_more;
            if !self.is_behind || began.elapsed() >= time_max {
                return Ok(());
            }
        }
    }

    async fn parse(&mut self, chunk: Chunk, add: &mut impl FnMut(Record, bool)) {
        let mut records = Vec::new();
        if !chunk.is_same_file || chunk.skipped_bytes > 0 {
            self.lines.restart(chunk.skipped_bytes > 0, &mut records);
        }
        if chunk.skipped_bytes > 0 && !chunk.is_backlog {
            let why = format!("{} bytes were skipped because the log grows too fast", chunk.skipped_bytes);
            self.lose(&why, "make the server log less");
        }
        self.has_content |= chunk.bytes.contains(&b'\n') || chunk.bytes.contains(&b'\r');
        let mut deliver = |records: &mut Vec<Record>| {
            self.has_records |= !records.is_empty();
            records.drain(..).for_each(|record| add(record, chunk.is_backlog));
        };
        for piece in chunk.bytes.chunks(PIECE_BYTES) {
            self.lines.feed(piece, &mut records);
            deliver(&mut records);
            tokio::task::yield_now().await;
        }
        if chunk.is_at_end {
            self.lines.idle(&mut records);
        }
        deliver(&mut records);
        if std::mem::take(&mut self.lines.oversized) > 0 {
            self.lose(&format!("lines of over {} KiB were skipped", LINE_BYTES_MAX / 1024), "read them in the log");
        }
    }

    fn lose(&mut self, why: &str, remedy: &str) {
        self.loss = Some((Instant::now(), self.missing(why, remedy).with_code(DiagnosticCode::Truncated)));
    }

    fn missing(&self, why: &str, remedy: &str) -> Missing {
        Missing::new(LOG.name, format!("{}: {why}", self.log.location), remedy)
    }

    /// Why the records may be incomplete.
    pub(crate) fn gap(&self) -> Option<Missing> {
        match &self.loss {
            Some((at, loss)) if at.elapsed() < LOSS_REPORTED_FOR => Some(loss.clone()),
            _ if self.has_content && !self.has_records => Some(self.missing(
                &format!("no entry in the {} format was found", self.log.format.name),
                "set error_log to the error log that this server writes, not to a query log, syslog or archive",
            )),
            _ if self.is_behind => Some(
                self.missing("the latest entries have not been read yet", "if this lasts, make the server log less")
                    .with_code(DiagnosticCode::Truncated),
            ),
            _ => None,
        }
    }
}
