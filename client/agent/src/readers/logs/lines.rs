//! Splits a stream of bytes into lines for a parser, in bounded memory.

use super::{LINE_BYTES_MAX, LogFormat, LogParser, LogSettings, Record};

#[derive(Debug)]
pub(crate) struct Lines {
    format: &'static LogFormat,
    settings: LogSettings,
    parser: Box<dyn LogParser>,
    /// The start of the current line.
    pending: Vec<u8>,
    /// Whether the rest of the current line is discarded.
    is_skipping: bool,
    /// The number of lines that were skipped because they exceeded the limit.
    pub oversized: u64,
}

impl Lines {
    pub(crate) fn new(format: &'static LogFormat) -> Self {
        let (settings, parser) = (LogSettings::default(), (format.parser)());
        Self { format, settings, parser, pending: Vec::new(), is_skipping: false, oversized: 0 }
    }

    pub(crate) fn configure(&mut self, settings: &LogSettings) {
        self.settings.clone_from(settings);
        self.parser.configure(settings);
    }

    /// Prepares for input that does not continue the previous input.
    pub(crate) fn restart(&mut self, is_within_line: bool, out: &mut Vec<Record>) {
        self.parser.idle(out);
        self.parser = (self.format.parser)();
        self.parser.configure(&self.settings);
        self.pending.clear();
        self.is_skipping = is_within_line;
    }

    pub(crate) fn feed(&mut self, bytes: &[u8], out: &mut Vec<Record>) {
        for mut piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.pending.is_empty() {
                // Skip leading NUL bytes. A writer that is not in append mode leaves such a hole after its file is
                // truncated.
                piece = &piece[piece.iter().take_while(|byte| **byte == 0).count()..];
            }
            if !self.is_skipping && self.pending.len() + piece.len() > LINE_BYTES_MAX {
                self.pending.extend_from_slice(&piece[..LINE_BYTES_MAX - self.pending.len()]);
                let start = std::mem::take(&mut self.pending);
                self.is_skipping = true;
                if !self.parser.cut_line(String::from_utf8_lossy(&start).trim_start_matches('\u{feff}'), out) {
                    self.oversized += 1;
                    self.restart(true, out);
                }
            }
            if !self.is_skipping {
                self.pending.extend_from_slice(piece);
            }
            if piece.ends_with(b"\n") && !std::mem::take(&mut self.is_skipping) {
                let line = String::from_utf8_lossy(&self.pending);
                self.parser.line(line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']), out);
                self.pending.clear();
            }
        }
    }

    /// Completes the last entry, unless the writer is within a line.
    pub(crate) fn idle(&mut self, out: &mut Vec<Record>) {
        if self.pending.is_empty() && !self.is_skipping {
            self.parser.idle(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines;
    use crate::source::Kind;

    fn redis_format() -> &'static LogFormat {
        engines::of(Kind::Redis).logging().formats[0]
    }

    #[test]
    fn an_oversized_line_is_skipped_in_bounded_memory() {
        let (mut lines, mut records) = (Lines::new(redis_format()), Vec::new());
        let entry = "1:M 27 Dec 2026 13:00:00.000 * Server initialized";
        for _ in 0..50 {
            lines.feed(entry.repeat(1_000).as_bytes(), &mut records);
            assert!(lines.pending.len() <= LINE_BYTES_MAX);
        }
        lines.feed(format!("{entry}\n\0\0{entry}\r\n").as_bytes(), &mut records);
        assert_eq!((records.len(), lines.oversized), (1, 1));
    }
}
