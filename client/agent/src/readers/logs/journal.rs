//! Reads what a systemd unit wrote to the journal, through `journalctl`.

use std::process::Stdio;
use std::time::Duration;

use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;
use unum_host::tail::{BATCH_BYTES_MAX, Batch, Chunk};

/// The time after which a read returns the entries that it has.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of entries that are read first if there is no cursor.
const BACKLOG_ENTRIES: usize = 1_000;

/// The size limit of an entry as JSON. journald splits a stream into entries of 48 KiB by default.
const ENTRY_BYTES_MAX: u64 = 1024 * 1024;

const COMPLAINT_BYTES_MAX: u64 = 1024;

#[derive(Debug)]
pub(super) struct Journal {
    unit: String,
    /// The cursor of the last entry that was read.
    pub cursor: Option<String>,
    /// Whether journald dropped entries, or some could not be read.
    pub has_dropped: bool,
}

#[derive(Debug, Deserialize)]
struct Entry {
    #[serde(rename = "__CURSOR")]
    cursor: String,
    #[serde(rename = "MESSAGE")]
    message: Option<Message>,
    #[serde(rename = "_LINE_BREAK")]
    line_break: Option<String>,
    /// Set in journald's own entry about its rate limit.
    #[serde(rename = "N_DROPPED")]
    dropped: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Message {
    Text(String),
    /// Text with control characters, or in another encoding than UTF-8.
    Bytes(Vec<u8>),
}

/// The output of one run of `journalctl`, as the text that the unit wrote.
#[derive(Debug, Default)]
struct Output {
    /// The cursor at which the run started.
    start: Option<String>,
    last: Option<String>,
    text: Vec<u8>,
    is_position_lost: bool,
    has_dropped: bool,
}

impl Output {
    fn add(&mut self, json: &[u8]) {
        let Ok(entry) = serde_json::from_slice::<Entry>(json) else {
            self.has_dropped = true;
            return;
        };
        let is_repeated = self.start.as_ref() == Some(&entry.cursor);
        self.is_position_lost |= self.last.is_none() && self.start.is_some() && !is_repeated;
        self.last = Some(entry.cursor);
        if is_repeated {
            return;
        }
        self.has_dropped |= entry.dropped.is_some();
        match entry.message {
            Some(Message::Text(text)) => self.text.extend_from_slice(text.as_bytes()),
            Some(Message::Bytes(bytes)) => self.text.extend_from_slice(&bytes),
            None => return,
        }
        if entry.line_break.as_deref() != Some("line-max") {
            self.text.push(b'\n');
        }
    }
}

impl Journal {
    pub(super) fn new(unit: String, cursor: Option<String>) -> Self {
        Self { unit, cursor, has_dropped: false }
    }

    /// Returns the text that was logged since the last call. A failed or cancelled call loses nothing.
    pub(super) async fn read(&mut self) -> Result<Batch, String> {
        let mut output = Output { start: self.cursor.clone(), ..Output::default() };
        let ended = tokio::time::timeout(READ_TIMEOUT, self.run(&mut output)).await;
        let failure = |why: &str| format!("the journal of {}: {why}", self.unit);
        let is_at_end = match ended {
            Ok(Err(why)) => return Err(failure(&why)),
            Ok(Ok(_)) if output.last.is_none() => {
                return Err(failure(
                    "no readable entries; check the unit's name, and add the agent's user to the group systemd-journal",
                ));
            }
            Ok(Ok(is_at_end)) => is_at_end,
            Err(_) if output.text.is_empty() => return Err(failure("journalctl did not respond in time")),
            Err(_) => false,
        };
        let is_backlog = std::mem::replace(&mut self.cursor, output.last).is_none();
        self.has_dropped |= output.has_dropped && !is_backlog;
        let is_same_file = !is_backlog && !output.is_position_lost;
        let chunk = Chunk { bytes: output.text, is_same_file, skipped_bytes: 0, is_backlog, is_at_end };
        Ok(Batch { chunks: vec![chunk], has_more: !is_at_end, is_position_lost: output.is_position_lost })
    }

    /// Returns whether the journal was read to its end.
    async fn run(&self, output: &mut Output) -> Result<bool, String> {
        let mut command = Command::new("journalctl");
        command.args([
            "--output=json",
            "--output-fields=MESSAGE,_LINE_BREAK,N_DROPPED",
            "--all",
            "--quiet",
            "--no-pager",
        ]);
        command.arg(format!("--unit={}", self.unit));
        // Unlike `--after-cursor`, `--cursor` shows whether that entry still exists.
        command.arg(match &self.cursor {
            Some(cursor) => format!("--cursor={cursor}"),
            None => format!("--lines={BACKLOG_ENTRIES}"),
        });
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let failed = |error: std::io::Error| format!("cannot run journalctl: {error}");
        let mut child = command.spawn().map_err(failed)?;
        let (Some(stdout), Some(stderr)) = (child.stdout.take(), child.stderr.take()) else {
            return Err("cannot open pipes to journalctl".to_owned());
        };
        let (mut stdout, mut line) = (BufReader::new(stdout), Vec::new());
        while (&mut stdout).take(ENTRY_BYTES_MAX).read_until(b'\n', &mut line).await.map_err(failed)? > 0 {
            output.add(&line);
            line.clear();
            if output.text.len() as u64 >= BATCH_BYTES_MAX {
                return Ok(false);
            }
        }
        stderr.take(COMPLAINT_BYTES_MAX).read_to_end(&mut line).await.map_err(failed)?;
        let status = child.wait().await.map_err(failed)?;
        if !status.success() {
            return Err(format!("journalctl failed ({status}): {}", String::from_utf8_lossy(&line).trim()));
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of systemd 252 for a stream with a Latin-1 byte and an overlong line. Long fields are shortened.
    const RECORDED: [&str; 4] = [
        r#"{"__REALTIME_TIMESTAMP":"1798719901429380","__CURSOR":"i=15f","MESSAGE":"STATEMENT:  SELECT 1/0,"}"#,
        r#"{"__CURSOR":"i=160","__MONOTONIC_TIMESTAMP":"552982556","MESSAGE":[9,39,99,97,102,233,39]}"#,
        r#"{"MESSAGE":"\txxx","__CURSOR":"i=162","_LINE_BREAK":"line-max"}"#,
        r#"{"__CURSOR":"i=163","MESSAGE":"xxx"}"#,
    ];

    fn read_from(start: Option<&str>) -> Output {
        let mut output = Output { start: start.map(str::to_owned), ..Output::default() };
        RECORDED.iter().for_each(|line| output.add(line.as_bytes()));
        output
    }

    #[test]
    fn entries_after_the_cursor_give_the_bytes_that_the_unit_wrote() {
        let output = read_from(Some("i=15f"));
        assert_eq!(output.text, b"\t'caf\xe9'\n\txxxxxx\n");
        assert_eq!(
            (output.last.as_deref(), output.is_position_lost, output.has_dropped),
            (Some("i=163"), false, false)
        );
    }

    #[test]
    fn a_deleted_cursor_and_an_unreadable_entry_are_noticed() {
        let (mut fresh, late) = (read_from(None), read_from(Some("i=1")));
        assert!(late.is_position_lost && !fresh.is_position_lost && late.text == fresh.text);
        fresh.add(&RECORDED[0].as_bytes()[..50]);
        assert!(fresh.has_dropped);
    }
}
