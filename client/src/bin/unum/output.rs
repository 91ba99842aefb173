//! Output of the subcommands.

use std::io::Write;

use unum_host::terminal;
use unum_sdk::Error;

/// Prints a line that may contain untrusted text.
pub(crate) fn print(line: &str) -> Result<(), Error> {
    writeln!(std::io::stdout(), "{}", terminal::escape_message(line))
        .map_err(|e| Error::Refused(format!("cannot write to standard output: {e}")))
}

/// Warns about input that is accepted but probably a mistake.
pub(crate) fn warn(message: &str) {
    // A failed write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr(), "warning: {}", terminal::escape_message(message));
}

/// Prints a remark to standard error, where it does not mix with the command's result.
pub(crate) fn note(message: &str) {
    // A failed write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr(), "note: {message}");
}
