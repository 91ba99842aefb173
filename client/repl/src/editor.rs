//! Editing of the previous statement in the user's external editor.

use std::io::Write;
use std::process::Command;

use unum_proto::io_error;
use unum_sdk::Error;

use crate::typeahead::Mode;

/// Opens `text` in `$VISUAL`, `$EDITOR` or vi, and returns the edited text.
pub(crate) fn edit(text: &str) -> Result<String, Error> {
    let failed = |what: &str, e: &std::io::Error| Error::Refused(format!("{what}: {}", io_error::explain(e)));
    let chosen = ["VISUAL", "EDITOR"].iter().filter_map(|name| std::env::var(name).ok()).find(|e| !e.trim().is_empty());
    let editor = chosen.unwrap_or_else(|| "vi".to_owned());
    let mut file = tempfile::Builder::new()
        .prefix("unum-")
        .suffix(".sql")
        .tempfile()
        .map_err(|e| failed("cannot create a temporary file for the editor", &e))?;
    writeln!(file, "{text};").map_err(|e| failed("cannot write the temporary file for the editor", &e))?;
    // Use a shell, because the editor command may include options.
    let line = format!("{editor} \"$1\"");
    let _mode = Mode::usual();
    let status = Command::new("sh").args(["-c", &line, "sh"]).arg(file.path()).status();
    let status = status.map_err(|e| failed("cannot start the editor", &e))?;
    if !status.success() {
        return Err(Error::Refused(format!("the editor {editor} failed: {status}; set VISUAL to an installed editor")));
    }
    // Read by path, because the editor may have replaced the file.
    unum_proto::text::read_file(file.path()).map_err(|e| failed("cannot read the edited file", &e))
}
