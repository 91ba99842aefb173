//! Paging of long results.

use std::io::{ErrorKind, Write};
use std::process::{Command, Stdio};

/// How to display a result that does not fit the terminal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Pager {
    /// Print directly.
    Off,
    /// Pipe through a shell command.
    Command(String),
}

/// Pager options: exit if the text fits, show colors, do not wrap, and leave the text on the terminal.
const DEFAULT: &str = "less -SRFX";

impl Pager {
    /// `$PAGER`, or less.
    pub(crate) fn from_environment() -> Self {
        match std::env::var("PAGER") {
            Ok(command) if !command.trim().is_empty() => Self::Command(command),
            _ => Self::Command(DEFAULT.to_owned()),
        }
    }

    /// Accepts a command or `off`. `None` selects the environment's pager.
    pub(crate) fn new(command: Option<String>) -> Self {
        match command {
            None => Self::from_environment(),
            Some(off) if off == "off" => Self::Off,
            Some(command) => Self::Command(command),
        }
    }

    /// Writes a text to `out`, or shows it with the pager if it is larger than the terminal.
    pub(crate) fn show(&self, text: &[u8], out: &mut dyn Write) -> std::io::Result<()> {
        if let Self::Command(command) = self
            && let Ok((columns, lines)) = crossterm::terminal::size()
            && !fits(text, columns.into(), lines.into())
            && paged(command, text)?
        {
            return Ok(());
        }
        out.write_all(text)?;
        out.flush()
    }
}

/// Whether `text` fits on one screen, with a line left for the prompt.
fn fits(text: &[u8], columns: usize, lines: usize) -> bool {
    let text = String::from_utf8_lossy(text);
    let within = |line: &str| line.chars().count() <= columns;
    text.lines().count() < lines && text.lines().all(within)
}

/// Pipes `text` to the pager, which may quit before reading it all. Returns `false` if the pager could not run.
fn paged(command: &str, text: &[u8]) -> std::io::Result<bool> {
    let started = Command::new("sh").args(["-c", command]).stdin(Stdio::piped()).spawn();
    let Ok(mut pager) = started else { return Ok(false) };
    if let Some(mut stdin) = pager.stdin.take() {
        match stdin.write_all(text) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(error),
            _ => {}
        }
    }
    // The shell's exit code for "command not found".
    const NOT_FOUND: i32 = 127;
    Ok(pager.wait()?.code() != Some(NOT_FOUND))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_wider_or_taller_than_the_terminal_does_not_fit() {
        for (text, expected) in [("a\nb\n", true), ("a\nb\nc\n", false), ("12345\n", true), ("123456\n", false)] {
            assert_eq!(fits(text.as_bytes(), 5, 3), expected, "{text:?}");
        }
    }

    #[test]
    fn missing_pager_falls_back_to_direct_output() {
        assert!(!paged("exec no-such-pager-anywhere 2>/dev/null", b"x").unwrap());
        assert!(paged("cat > /dev/null", b"x").unwrap());
        assert!(paged("true", &vec![b'x'; 1 << 20]).unwrap());
    }
}
