//! Paths of per-user files (XDG base directories).

use std::path::PathBuf;

/// Returns `unum/NAME` under `$variable` (such as `XDG_CONFIG_HOME`), or else under `in_home` (such as `.config`) in
/// the home directory. `None` if neither is set.
pub fn user_path(variable: &str, in_home: &str, name: &str) -> Option<PathBuf> {
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let base = absolute(variable).or_else(|| Some(absolute("HOME")?.join(in_home)))?;
    Some(base.join("unum").join(name))
}
