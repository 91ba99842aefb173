//! Makes mimalloc return freed memory to the system promptly.
//!
//! By default it waits one second, so a series of large queries keeps three times their memory resident. It reads its
//! options from the environment before `main`, and has no safe API for changing them.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;

const PURGE_DELAY_MS: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "10");

/// The mimalloc option that limits the size of arena allocations. Larger allocations are mapped separately, and
/// unmapped without delay.
const OBJECT_SIZE_MAX: (&str, &str) = ("MIMALLOC_ARENA_MAX_OBJECT_SIZE", "4MiB");

/// Re-executes the process with the mimalloc options above in its environment, unless `MIMALLOC_PURGE_DELAY` is already
/// set. Call this before starting threads.
pub(crate) fn shorten_purge_delay() {
    let (variable, value) = PURGE_DELAY_MS;
    if std::env::var_os(variable).is_some() {
        return;
    }
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).arg0(name).args(args).envs([PURGE_DELAY_MS, OBJECT_SIZE_MAX]).exec(),
        Err(error) => error,
    };
    let _ = writeln!(io::stderr(), "warning: cannot configure the allocator: {error}; set {variable}={value}");
}
