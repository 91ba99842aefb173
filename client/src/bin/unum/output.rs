//! Output of the subcommands.

use std::io::Write;

use unum_host::terminal;
use unum_sdk::Error;

/// Prints a line that may contain untrusted text.
pub(crate) fn print(line: &str) -> Result<(), Error> {
    print_verbatim(format!("{}\n", terminal::escape_message(line)).as_bytes())
}

/// Prints a document as it is.
pub(crate) fn print_verbatim(bytes: &[u8]) -> Result<(), Error> {
    std::io::stdout().write_all(bytes).map_err(|e| Error::Refused(format!("cannot write to standard output: {e}")))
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
