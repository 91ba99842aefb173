//! Non-blocking log output to standard error for daemons.
//!
//! A dedicated thread does the writing. If the reader is slow, hung or gone, lines are dropped and counted. The count
//! is reported when output resumes.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Queue capacity. Further lines are dropped.
const LINES_MAX: usize = 4096;

/// The maximum length of a log line. Longer lines are truncated.
const LINE_BYTES_MAX: usize = 16 * 1024;

/// Poll interval while the queue is full.
const ROOM_PAUSE: Duration = Duration::from_millis(5);

enum Message {
    Line(Vec<u8>),
    /// Signals the sender once all earlier lines are written.
    Flush(SyncSender<()>),
}

/// A non-blocking log writer. Clones share the queue and the sink.
#[derive(Debug, Clone)]
pub struct LogLines {
    lines: SyncSender<Message>,
    lost: Arc<AtomicU64>,
    is_journal: bool,
    /// The syslog priority that precedes each line, which journald removes.
    prefix: &'static str,
}

/// Whether standard error goes to the journal. The variable alone is not enough, because child processes inherit it.
#[cfg(target_os = "linux")]
fn is_journal() -> bool {
    let stream = rustix::fs::fstat(std::io::stderr()).map(|stat| format!("{}:{}", stat.st_dev, stat.st_ino));
    stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM").is_ok_and(|journal| journal == stream))
}

#[cfg(not(target_os = "linux"))]
fn is_journal() -> bool {
    false
}

impl LogLines {
    /// Starts a thread that writes each line to `sink` in a single write.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn to(sink: impl Write + Send + 'static) -> std::io::Result<Self> {
        let (lines, waiting) = sync_channel(LINES_MAX);
        let lost = Arc::<AtomicU64>::default();
        let counted = Arc::clone(&lost);
        std::thread::Builder::new().name("unum-log".into()).spawn(move || write_all(&waiting, sink, &counted))?;
        Ok(Self { lines, lost, is_journal: false, prefix: "" })
    }

    /// Gives each line its priority if standard error, which must be the sink, goes to the systemd journal.
    #[doc(hidden)]
    pub fn with_journal_priorities(self) -> Self {
        Self { is_journal: is_journal(), ..self }
    }

    fn at(&self, level: Level) -> Self {
        let prefix = match level {
            _ if !self.is_journal => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        };
        Self { prefix, ..self.clone() }
    }

    /// Queues a line, bypassing the log filter.
    pub fn line(&self, line: &str) {
        // `write` never fails.
        let _ = self.clone().write(format!("{line}\n").as_bytes());
    }

    /// Routes panic messages to this log. The default hook writes to stderr, which can block forever.
    pub fn take_panics(&self) {
        let log = self.at(Level::ERROR);
        std::panic::set_hook(Box::new(move |panic| {
            let thread = std::thread::current();
            let trace = Backtrace::capture();
            let trace = if trace.status() == BacktraceStatus::Captured { format!("\n{trace}") } else { String::new() };
            log.line(&format!("thread {:?} {panic}{trace}", thread.name().unwrap_or("unnamed")));
        }));
    }

    /// The number of dropped lines.
    pub fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// Queues a final line and waits up to `time` for it to be written.
    pub fn last_line(&self, line: &str, time: Duration) {
        let until = Instant::now() + time;
        self.send_until(Message::Line(format!("{}{line}\n", self.at(Level::ERROR).prefix).into()), until);
        self.flush_until(until);
    }

    /// Waits up to `time` for all queued lines to be written.
    pub fn flush_within(&self, time: Duration) {
        self.flush_until(Instant::now() + time);
    }

    fn flush_until(&self, until: Instant) {
        let (written, wait) = sync_channel(1);
        self.send_until(Message::Flush(written), until);
        // Give up on a blocked sink at the deadline.
        let _ = wait.recv_timeout(until.saturating_duration_since(Instant::now()));
    }

    /// Waits for queue space until the deadline, then drops the message.
    fn send_until(&self, mut message: Message, until: Instant) {
        while let Err(TrySendError::Full(back)) = self.lines.try_send(message) {
            if Instant::now() >= until {
                return;
            }
            message = back;
            std::thread::sleep(ROOM_PAUSE);
        }
    }
}

fn write_all(lines: &Receiver<Message>, mut sink: impl Write, lost: &AtomicU64) {
    let mut told = 0;
    while let Ok(message) = lines.recv() {
        match message {
            Message::Line(line) => {
                let all = lost.load(Ordering::Relaxed);
                // There is nowhere else to report a write error.
                if all > told
                    && writeln!(sink, "{} log lines dropped: the log output was blocked or not writable", all - told)
                        .is_ok()
                {
                    told = all;
                }
                if sink.write_all(&line).is_err() {
                    lost.fetch_add(1, Ordering::Relaxed);
                }
            }
            Message::Flush(written) => {
                let _ = written.send(());
            }
        }
    }
}

impl Write for LogLines {
    /// Queues a line. Never fails or blocks.
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let mut kept = [self.prefix.as_bytes(), &line[..line.len().min(LINE_BYTES_MAX)]].concat();
        if line.len() > LINE_BYTES_MAX {
            kept.extend("…\n".as_bytes());
        }
        if self.lines.try_send(Message::Line(kept)).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for LogLines {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self {
        self.at(*metadata.level())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Condvar, Mutex};

    use super::*;

    /// A sink that blocks until it is opened.
    #[derive(Clone, Default)]
    struct Gate(Arc<Shared>);

    #[derive(Default)]
    struct Shared {
        is_open: Mutex<bool>,
        opened: Condvar,
        written: Mutex<Vec<u8>>,
    }

    impl Gate {
        fn open(&self) {
            *self.0.is_open.lock().unwrap() = true;
            self.0.opened.notify_all();
        }

        fn written(&self) -> String {
            String::from_utf8(self.0.written.lock().unwrap().clone()).unwrap()
        }
    }

    impl Write for Gate {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            drop(self.0.opened.wait_while(self.0.is_open.lock().unwrap(), |is_open| !*is_open).unwrap());
            self.0.written.lock().unwrap().extend(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn blocked_sink_drops_lines_without_blocking_and_reports_them_later() {
        let gate = Gate::default();
        let log = LogLines::to(gate.clone()).unwrap();
        for number in 0..2 * LINES_MAX {
            log.line(&number.to_string());
        }
        let lost = log.lost();
        assert!((LINES_MAX as u64 - 2..=LINES_MAX as u64).contains(&lost), "{lost}");
        log.flush_within(Duration::from_millis(1));

        gate.open();
        log.last_line("last", Duration::from_secs(60));
        let written = gate.written();
        assert!(written.contains(" log lines dropped") && written.ends_with("last\n"), "{written}");
    }

    #[test]
    fn only_lines_for_the_journal_start_with_their_priority() {
        for (is_journal, expected) in [(true, "<4>slow\n<3>last\n"), (false, "slow\nlast\n")] {
            let gate = Gate::default();
            gate.open();
            let log = LogLines { is_journal, ..LogLines::to(gate.clone()).unwrap() };
            log.at(Level::WARN).line("slow");
            log.last_line("last", Duration::from_secs(60));
            assert_eq!(gate.written(), expected);
        }
    }

    #[test]
    fn overlong_line_is_truncated() {
        let gate = Gate::default();
        gate.open();
        let mut log = LogLines::to(gate.clone()).unwrap();
        log.write_all(&vec![b'x'; 10 * LINE_BYTES_MAX]).unwrap();
        log.flush_within(Duration::from_secs(60));
        assert_eq!(gate.written().len(), LINE_BYTES_MAX + "…\n".len());
    }
}
