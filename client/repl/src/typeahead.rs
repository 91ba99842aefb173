//! Keeps what the user types while a statement runs.
//!
//! The line editor reads up to a carriage return, and discards whatever it has read beyond a complete statement. Between
//! prompts, a terminal normally turns carriage returns into line feeds, so the editor would read all waiting lines at once.

use std::io::stdin;

use rustix::termios::{InputModes, LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// Restores the terminal's previous mode when dropped.
pub(crate) struct Mode(Termios);

impl Mode {
    /// Leaves typed text unchanged and invisible until the next prompt.
    pub(crate) fn hold_input() -> Option<Self> {
        Self::set(false)
    }

    /// The mode that other programs expect.
    pub(crate) fn usual() -> Option<Self> {
        Self::set(true)
    }

    /// Returns `None` if standard input is not a terminal.
    fn set(is_usual: bool) -> Option<Self> {
        let previous = tcgetattr(stdin()).ok()?;
        let mut mode = previous.clone();
        mode.input_modes.set(InputModes::ICRNL, is_usual);
        mode.local_modes.set(LocalModes::ECHO, is_usual);
        apply(&mode);
        Some(Self(previous))
    }
}

impl Drop for Mode {
    fn drop(&mut self) {
        apply(&self.0);
    }
}

fn apply(mode: &Termios) {
    if let Err(error) = tcsetattr(stdin(), OptionalActions::Now, mode) {
        tracing::warn!(%error, "cannot set the terminal's mode");
    }
}
