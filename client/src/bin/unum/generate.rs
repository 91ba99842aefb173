//! `unum completions` and `unum man`: shell completions and man pages, generated from the argument definitions.

use std::path::Path;

use clap::Command;
use clap_complete::Shell;
use unum_proto::io_error;
use unum_sdk::Error;

pub(crate) fn completions(mut command: Command, shell: Shell) -> Result<(), Error> {
    // clap_complete panics if its writer fails, as a closed pipe does.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "unum", &mut script);
    crate::output::print_verbatim(&script)
}

pub(crate) fn man_pages(command: Command, dir: &Path) -> Result<(), Error> {
    let written = std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(command, dir));
    written.map_err(|e| {
        Error::Refused(format!("cannot write the man pages to {}: {}", dir.display(), io_error::explain_at(dir, &e)))
    })
}
