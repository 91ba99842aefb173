//! Standard output of the subcommands.

use std::io::Write;

use unum_host::terminal;
use unum_sdk::Error;

/// Prints a line that may contain untrusted text.
pub(crate) fn print(line: &str) -> Result<(), Error> {
    writeln!(std::io::stdout(), "{}", terminal::escape_message(line))
        .map_err(|e| Error::Refused(format!("cannot write to standard output: {e}")))
}
